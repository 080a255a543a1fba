/**
 * Keeps Brotli copies of the web app's code. They are a sixth smaller than gzip's, but take 2 s per megabyte to make. So no
 * request waits for one: the first requests for a file get gzip (gzipped.ts), and the copy is made afterwards.
 *
 * Anyone may request files, so the work is bounded. One file is compressed at a time, and a copy that is in use is never
 * evicted for another. An app that exceeds the budget gets gzip for the rest.
 */
import type { Stats } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { brotliCompress } from 'node:zlib';
import { BYTES_MIN, isSettled } from './gzipped.ts';

/** What a page waits for, and what changes only with a deployment. */
const CODE = /\.(m?js|css|html?|wasm)$/i;

/** A process that exits waits for the file in progress, which is about 4 s at this size. */
const BYTES_MAX = 2 * 1024 * 1024;
/** The budget, in bytes of the originals. Their copies take less memory than that. */
const TOTAL_BYTES_MAX = 8 * 1024 * 1024;
/** A copy that nobody has requested for this long, such as one of an earlier deployment, gives way. */
const UNUSED_MS = 3_600_000;
/** The pause before each file. A process can exit during it. */
const PAUSE_MS = 50;

const compress = promisify(brotliCompress);

interface Copy {
  readonly etag: string;
  /** Of the original. */
  readonly size: number;
  requestedMs: number;
  bytes?: Buffer;
}

export class BrotliCopies {
  readonly #copies = new Map<string, Copy>();
  #totalBytes = 0;
  #last: Promise<void> = Promise.resolve();

  /**
   * Returns the copy if it is ready. Otherwise requests it, if the file qualifies. `etag` and `stats` must be current.
   */
  of(file: string, stats: Pick<Stats, 'size' | 'ctimeMs'>, etag: string, nowMs = Date.now()): Buffer | undefined {
    const known = this.#copies.get(file);
    if (known?.etag === etag) {
      known.requestedMs = nowMs;
      return known.bytes;
    }
    this.#forget(file);
    const { size } = stats;
    if (!CODE.test(file) || size < BYTES_MIN || size > BYTES_MAX || !isSettled(stats, nowMs)) return undefined;
    if (!this.#makeRoom(size, nowMs)) return undefined;
    const copy: Copy = { etag, size, requestedMs: nowMs };
    this.#copies.set(file, copy);
    this.#totalBytes += size;
    this.#last = this.#last.then(() => this.#fill(file, copy));
    return undefined;
  }

  /** Resolves when the copies that were ordered so far are ready. */
  get finished(): Promise<void> {
    return this.#last;
  }

  async #fill(file: string, copy: Copy): Promise<void> {
    await sleep(PAUSE_MS, undefined, { ref: false });
    if (this.#copies.get(file) !== copy) return;
    try {
      const plain = await readFile(file);
      // A file that has changed meanwhile has another ETag, so nobody gets this copy.
      if (plain.length === copy.size) copy.bytes = await compress(plain);
    } catch {
      // The file is sent in another encoding, which reports the error if it lasts.
    }
  }

  #makeRoom(size: number, nowMs: number): boolean {
    const fits = (): boolean => this.#totalBytes + size <= TOTAL_BYTES_MAX;
    if (fits()) return true;
    for (const [file, { requestedMs }] of this.#copies) if (nowMs - requestedMs > UNUSED_MS) this.#forget(file);
    return fits();
  }

  #forget(file: string): void {
    this.#totalBytes -= this.#copies.get(file)?.size ?? 0;
    this.#copies.delete(file);
  }
}
