/**
 * Keeps a session token in a file, so that a session spans several commands and nodes.
 *
 *     hearsay set cart tea --session ./s          # starts a session, because ./s does not exist
 *     hearsay get cart --session ./s --url …      # waits until that node has the write
 */
import { existsSync, writeFileSync } from 'node:fs';
import { EXIT, Failure } from './failure.ts';
import { readText } from './text-file.ts';

export const SESSION_HEADER = 'hearsay-session';

export class SessionFile {
  readonly #file: string | undefined;

  constructor(file: string | undefined) {
    this.#file = file;
  }

  /** Returns the headers to send with a request. */
  headers(): Readonly<Record<string, string>> {
    if (this.#file === undefined) return {};
    return { [SESSION_HEADER]: this.#read(this.#file) || 'new' };
  }

  #read(file: string): string {
    if (!existsSync(file)) return '';
    // Replace characters that are illegal in a header, so that the node rejects the token like any other invalid one.
    return readText(file)
      .trim()
      .replace(/[^\u0021-\u007e]/g, '?');
  }

  /** Saves the token from a response. */
  keep(headers: { get(name: string): string | null }): void {
    const token = headers.get(SESSION_HEADER);
    if (this.#file === undefined || token === null) return;
    try {
      writeFileSync(this.#file, `${token}\n`);
    } catch (error) {
      const text = `Cannot write the session to ${this.#file} (${(error as Error).message}).`;
      throw new Failure(EXIT.failed, 'OutputFailed', text, { cause: error });
    }
  }
}
