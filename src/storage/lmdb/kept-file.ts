/**
 * Notices that somebody has removed a file which this process has open: the system would go on taking writes to it until the process ends, and lose them then.
 * Where it was moved it is still a file.
 */
import { closeSync, fstatSync, openSync } from 'node:fs';

export class KeptFile {
  /** undefined: it is not there. */
  readonly #handle: number | undefined;
  /** Not every file system counts the names of a file. */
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
