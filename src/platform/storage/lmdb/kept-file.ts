/**
 * Detects that an open file has been deleted. The operating system would keep accepting writes to it, and discard them
 * when the process exits. A file that was only moved does not count as deleted.
 */
import { closeSync, fstatSync, openSync } from 'node:fs';

export class KeptFile {
  /** Undefined if the file could not be opened. */
  readonly #handle: number | undefined;
  /** Some file systems do not report a link count. */
  readonly #isCounted: boolean = true;

  constructor(path: string) {
    try {
      this.#handle = openSync(path, 'r');
      this.#isCounted = fstatSync(this.#handle).nlink > 0;
    } catch {}
  }

  get isRemoved(): boolean {
    return this.#handle === undefined || (this.#isCounted && fstatSync(this.#handle).nlink === 0);
  }

  close(): void {
    if (this.#handle !== undefined) closeSync(this.#handle);
  }
}
