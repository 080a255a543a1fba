/**
 * Prompts for a secret on the terminal without echoing the characters or their number.
 *
 * The prompt goes to stderr, so that stdout has only the command's results. It fails if stdin is not a terminal.
 */
import { EXIT, Failure } from '../output/failure.ts';

/** The parts of `process.stdin` that the prompt uses. */
export interface Terminal {
  readonly isTTY?: boolean | undefined;
  setRawMode(isRaw: boolean): unknown;
  on(event: 'data', onData: (data: Buffer) => void): unknown;
  on(event: 'end', ended: () => void): unknown;
  off(event: 'data', onData: (data: Buffer) => void): unknown;
  off(event: 'end', ended: () => void): unknown;
  resume(): unknown;
  pause(): unknown;
}

/** Longer than any key or token. Further input is discarded. */
const CHARS_MAX = 8192;

/**
 * Resolves to the line without its line ending. Rejects with the `Failure` `NoTerminal`, or with `Cancelled` on Ctrl-C,
 * Ctrl-D or when the terminal closes. Always restores the terminal's mode.
 */
export function promptHidden(
  question: string,
  input: Terminal = process.stdin,
  write: (text: string) => void = (text) => void process.stderr.write(text),
): Promise<string> {
  if (input.isTTY !== true) {
    const hint = 'Put the key in a file that only you can read (--key-file), or in HEARSAY_KEY.';
    return Promise.reject(new Failure(EXIT.failed, 'NoTerminal', 'Cannot prompt without a terminal.', { hint }));
  }
  return new Promise((resolve, reject) => {
    let typed: string[] = [];
    const finish = (settle: () => void): void => {
      input.off('data', onData);
      input.off('end', ended);
      input.setRawMode(false);
      input.pause();
      write('\n');
      settle();
    };
    const ended = (): void => finish(() => reject(new Failure(EXIT.failed, 'Cancelled', 'The prompt was cancelled.')));
    const onData = (data: Buffer): void => {
      for (const character of data.toString('utf8')) {
        switch (character) {
          case '\r':
          case '\n':
            return finish(() => resolve(typed.join('')));
          case '\u0003':
          case '\u0004':
            return ended();
          case '\u0008':
          case '\u007f':
            typed.pop();
            break;
          case '\u0015':
            typed = [];
            break;
          default:
            if (character >= ' ' && typed.length < CHARS_MAX) typed.push(character);
        }
      }
    };
    // Disable echo before printing the prompt, so that early input is hidden too.
    input.setRawMode(true);
    input.on('data', onData);
    input.on('end', ended);
    write(question);
    input.resume();
  });
}
