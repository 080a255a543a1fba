/**
 * Reads the shell's lines from a terminal. Each prompt has its own readline interface. Between prompts the terminal is
 * in its normal mode, so Ctrl-C is a signal, and a command such as `top` can read keys itself.
 */
import { createInterface } from 'node:readline/promises';
import { type History, HISTORY_LINES_MAX } from './history.ts';

/** The user pressed Ctrl-C at the prompt. */
export const CANCELLED = Symbol('cancelled');

export class Terminal {
  readonly #history: History;
  readonly #completer: (text: string) => Promise<[string[], string]>;
  /** Pasted text can hold several lines, and the start of one more. */
  readonly #lines: string[] = [];
  #begun = '';

  constructor(history: History, completer: (text: string) => Promise<[string[], string]>) {
    this.#history = history;
    this.#completer = completer;
  }

  /** Returns undefined at the end of input. */
  async read(prompt: string): Promise<string | typeof CANCELLED | undefined> {
    if (this.#lines.length === 0 && (await this.#prompt(prompt)) === CANCELLED) return CANCELLED;
    return this.#lines.shift();
  }

  /** Drops pasted lines that have not run yet. */
  discard(): void {
    this.#lines.length = 0;
    this.#begun = '';
  }

  #prompt(prompt: string): Promise<typeof CANCELLED | undefined> {
    // Standard output has only results, unless it is the terminal too.
    const output = process.stdout.isTTY ? process.stdout : process.stderr;
    const reader = createInterface({
      input: process.stdin,
      output,
      prompt,
      completer: this.#completer,
      history: [...this.#history.lines],
      historySize: HISTORY_LINES_MAX,
    });
    return new Promise((resolve) => {
      reader.on('line', (line) => {
        if (this.#lines.push(line) > 1) return;
        reader.setPrompt('');
        // The other lines of the same chunk of input arrive first.
        setImmediate(() => {
          this.#begun = reader.line;
          reader.close();
        });
      });
      reader.on('SIGINT', () => {
        resolve(CANCELLED);
        this.discard();
        output.write('^C');
        reader.close();
      });
      // After Ctrl-Z and `fg`, readline stays paused.
      reader.on('SIGCONT', () => reader.prompt(true));
      reader.on('close', () => {
        if (this.#lines.length === 0 || this.#begun !== '') output.write('\n');
        resolve(undefined);
      });
      reader.prompt();
      reader.write(this.#begun);
      this.#begun = '';
    });
  }
}
