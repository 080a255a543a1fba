/**
 * Contents in memory. A *block* is a run of chunks of about 1 MB: the unit that is read from a Blob, verified, kept in
 * IndexedDB and given to a stream. A transfer holds one or two blocks at a time.
 */
import { concat } from '../../../crdts/bytes.ts';
import { HearsayError } from '../../../crdts/error.ts';
import { CHUNK_BYTES, HASH_BYTES } from '../../core/protocol/files.ts';
import { hex } from '../../core/protocol/terms.ts';

export const BLOCK_CHUNKS = 16;
export const BLOCK_BYTES = BLOCK_CHUNKS * CHUNK_BYTES;

export const blockCountOf = (size: number): number => Math.ceil(size / BLOCK_BYTES);

export const chunksOf = (block: Uint8Array): Uint8Array[] =>
  Array.from({ length: Math.ceil(block.length / CHUNK_BYTES) }, (_, i) =>
    block.subarray(i * CHUNK_BYTES, (i + 1) * CHUNK_BYTES),
  );

export const blockOf = async (blob: Blob, index: number): Promise<Uint8Array> =>
  new Uint8Array(await blob.slice(index * BLOCK_BYTES, (index + 1) * BLOCK_BYTES).arrayBuffer());

export class Hasher {
  readonly #fallback: ((bytes: Uint8Array) => Uint8Array) | undefined;

  /** `fallback` is used on pages served over plain HTTP, which have no `crypto.subtle`. */
  constructor(fallback: ((bytes: Uint8Array) => Uint8Array) | undefined) {
    this.#fallback = fallback;
  }

  async #sha256(bytes: Uint8Array): Promise<Uint8Array> {
    if (crypto.subtle === undefined && this.#fallback !== undefined) return this.#fallback(bytes);
    return new Uint8Array(await crypto.subtle.digest('SHA-256', bytes as Uint8Array<ArrayBuffer>));
  }

  /** The `hash` of a description. */
  async ofList(hashes: Uint8Array): Promise<string> {
    return hex(await this.#sha256(hashes));
  }

  /** The part of the hash list that covers these chunks. */
  async ofChunks(bytes: Uint8Array): Promise<Uint8Array> {
    return concat(await Promise.all(chunksOf(bytes).map((chunk) => this.#sha256(chunk))));
  }

  /** Whether `bytes` are the `count` chunks from number `first` of a file with this hash list and size. */
  async matches(bytes: Uint8Array, first: number, count: number, hashes: Uint8Array, size: number): Promise<boolean> {
    if (bytes.length !== Math.min(count * CHUNK_BYTES, size - first * CHUNK_BYTES)) return false;
    return (await this.ofChunks(bytes)).every((byte, i) => byte === hashes[first * HASH_BYTES + i]);
  }
}

export const corrupt = (key: string): HearsayError =>
  new HearsayError('FileCorrupt', `The contents of ${JSON.stringify(key)} do not match their hash.`, { key });
