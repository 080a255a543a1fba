/**
 * Files of the web app as gzip, for browsers that take it: hearsay's own build is a third of its size then, and a phone waits for it.
 *
 * Each file is compressed once, when it is first asked for, and kept in memory until it changes or others need the room. One at a time:
 * so it takes one thread, and the memory of one file, whoever asks.
 *
 * Left to be sent as they are: parts of files, large ones, and types that gzip makes no smaller.
 */
import type { Stats } from 'node:fs';
import { readFile } from 'node:fs/promises';
import type { IncomingMessage } from 'node:http';
import { extname } from 'node:path';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';

/** What gzip makes smaller, with the types that the package send tells. */
const TYPES: Readonly<Record<string, string>> = {
  '.css': 'text/css; charset=utf-8',
  '.csv': 'text/csv; charset=utf-8',
  '.htm': 'text/html; charset=utf-8',
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.json': 'application/json; charset=utf-8',
  '.map': 'application/json; charset=utf-8',
  '.md': 'text/markdown; charset=utf-8',
  '.mjs': 'text/javascript; charset=utf-8',
  '.svg': 'image/svg+xml',
  '.txt': 'text/plain; charset=utf-8',
  '.wasm': 'application/wasm',
  '.webmanifest': 'application/manifest+json; charset=utf-8',
  '.xml': 'application/xml',
};

/** Below, it saves no packet. */
const BYTES_MIN = 1_024;
/** Above, it would be some 100 ms of work at once, and much memory. */
const BYTES_MAX = 4 * 1024 * 1024;
/** All that is kept. An app with more of them compresses some again at each load. */
const KEPT_BYTES_MAX = 16 * 1024 * 1024;

/** File systems tell the time of a change in steps of some ms: another one within the same step has the same ETag. */
const SETTLED_MS = 1_000;

/** `q=0`: anything but this. */
const ACCEPTED = /^gzip\s*(;\s*q=(?!0(\.0*)?$).*)?$/i;

const compress = promisify(gzip);

interface Kept {
  readonly etag: string;
  readonly bytes: Buffer;
}

/** The type of a file that may also come as gzip: caches have to know. */
export const textTypeOf = (file: string): string | undefined => TYPES[extname(file).toLowerCase()];

/** False: it asks for a part, or for nothing but whether the file has changed, which takes no compressing. */
export function wantsGzip({ headers }: IncomingMessage, etag: string): boolean {
  if (headers.range !== undefined || headers['if-match'] !== undefined) return false;
  const known = headers['if-none-match'] ?? '';
  if (known === '*' || known.includes(etag)) return false;
  const accepted = String(headers['accept-encoding'] ?? '').split(',');
  return accepted.some((each) => ACCEPTED.test(each.trim()));
}

export class Gzipped {
  /** By file; the one that was asked for last comes last. */
  readonly #kept = new Map<string, Kept>();
  #keptBytes = 0;
  #last: Promise<unknown> = Promise.resolve();

  /** The file as gzip; undefined where it is better sent as it is. `etag` and `stats` are of the file as it is now. */
  of(file: string, { size, ctimeMs }: Pick<Stats, 'size' | 'ctimeMs'>, etag: string): Promise<Buffer | undefined> {
    if (size < BYTES_MIN || size > BYTES_MAX) return Promise.resolve(undefined);
    const mayChangeUnseen = Date.now() - ctimeMs < SETTLED_MS;
    const found = this.#last.then(() => this.#find(file, etag, !mayChangeUnseen));
    this.#last = found;
    return found;
  }

  async #find(file: string, etag: string, isSettled: boolean): Promise<Buffer | undefined> {
    const kept = this.#kept.get(file);
    this.#forget(file);
    if (kept?.etag === etag) return this.#keep(file, kept);
    try {
      const plain = await readFile(file);
      // In one piece: each piece is a trip to another thread.
      const bytes = await compress(plain, { level: 9, chunkSize: plain.length + BYTES_MIN });
      return isSettled ? this.#keep(file, { etag, bytes }) : bytes;
    } catch {
      // Whoever sends it as it is finds out why, and says so.
      return undefined;
    }
  }

  #keep(file: string, kept: Kept): Buffer {
    this.#kept.set(file, kept);
    this.#keptBytes += kept.bytes.length;
    for (const oldest of this.#kept.keys()) {
      if (this.#keptBytes <= KEPT_BYTES_MAX) break;
      this.#forget(oldest);
    }
    return kept.bytes;
  }

  #forget(file: string): void {
    this.#keptBytes -= this.#kept.get(file)?.bytes.length ?? 0;
    this.#kept.delete(file);
  }
}
