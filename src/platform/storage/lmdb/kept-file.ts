/**
 * A descriptor of the data file, for two things that LMDB does not do: detecting that the file has been deleted, and
 * flushing the drive's cache.
 */
import { closeSync, fstatSync, fsync, openSync } from 'node:fs';
import { promisify } from 'node:util';

export class KeptFile {
  /** Undefined if the file could not be opened. */
  readonly #handle: number | undefined;
  /** Some file systems do not report a link count. */
  readonly #isCounted: boolean = true;
  /** Resolves when all syncs have ended, with or without success. */
  #idle: Promise<void> = Promise.resolve();
  /** The sync that has not begun yet. */
  #next: Promise<void> | undefined;

  constructor(path: string) {
    try {
      this.#handle = openSync(path, 'r');
      this.#isCounted = fstatSync(this.#handle).nlink > 0;
    } catch {}
  }

  /**
   * The operating system keeps accepting writes to a deleted file, and discards them when the process exits. A file
   * that was only moved does not count.
   */
  get isRemoved(): boolean {
    return this.#handle === undefined || (this.#isCounted && fstatSync(this.#handle).nlink === 0);
  }

  /** Resolves once everything written before the call is on disk. Calls during one sync share the next. */
  sync(): Promise<void> {
    if (this.#next !== undefined) return this.#next;
    this.#next = this.#idle.then(() => {
      this.#next = undefined;
      if (this.#handle === undefined) throw new Error('the data file cannot be opened');
      return promisify(fsync)(this.#handle);
    });
    this.#idle = this.#next.catch(() => {});
    return this.#next;
  }

  async close(): Promise<void> {
    await this.#idle;
    if (this.#handle !== undefined) closeSync(this.#handle);
  }
}
