/**
 * Keeps session tokens in a file, so that a session spans several commands and nodes.
 *
 *     hearsay set cart tea --session ./s          # starts a session, because ./s does not exist
 *     hearsay get cart --session ./s --url …      # waits until that node has the write
 *
 * A session belongs to one space, so the file has a line per space. The default space's line is its bare token. Any
 * other line is a token, a tab and the space's name as a JSON string.
 */
import { existsSync, writeFileSync } from 'node:fs';
import { jsonText } from '../output/controls.ts';
import { EXIT, Failure } from '../output/failure.ts';
import { readText } from '../input/text-file.ts';

export const SESSION_HEADER = 'hearsay-session';

const NAME = /\t".*"$/;

export class SessionFile {
  readonly #file: string | undefined;
  /** What follows the token on this space's line. */
  readonly #suffix: string;

  constructor(file: string | undefined, space?: string) {
    this.#file = file;
    this.#suffix = space ? `\t${jsonText(space)}` : '';
  }

  /** Returns the headers to send with a request. */
  headers(): Readonly<Record<string, string>> {
    if (this.#file === undefined) return {};
    const own = linesOf(this.#file).filter((line) => this.#isOwn(line));
    const token = own.map((line) => line.replace(NAME, '')).join('\n');
    // Replace characters that are illegal in a header, so that the node rejects the token like any other invalid one.
    return { [SESSION_HEADER]: token.replace(/[^\u0021-\u007e]/g, '?') || 'new' };
  }

  #isOwn(line: string): boolean {
    return (NAME.exec(line)?.[0] ?? '') === this.#suffix;
  }

  /** Saves the token from a response. */
  keep(headers: { get(name: string): string | null }): void {
    const token = headers.get(SESSION_HEADER);
    if (this.#file === undefined || token === null) return;
    const others = linesOf(this.#file).filter((line) => !this.#isOwn(line));
    try {
      writeFileSync(this.#file, [...others, token + this.#suffix, ''].join('\n'), { mode: 0o600 });
    } catch (error) {
      const text = `Cannot write the session to ${this.#file} (${(error as Error).message}).`;
      throw new Failure(EXIT.failed, 'OutputFailed', text, { cause: error });
    }
  }
}

const linesOf = (file: string): string[] =>
  (existsSync(file) ? readText(file) : '')
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '');
