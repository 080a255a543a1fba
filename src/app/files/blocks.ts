/**
 * Contents in memory. A *block* is a sequence of chunks of about 1 MB: the unit that is read from a Blob, verified,
 * kept in IndexedDB and given to a stream. A transfer holds one or two blocks, and up to four more on a fast line.
 *
 * A *chunk* here is a piece of a file's contents. src/core/protocol/files.ts defines it, and also *description* and
 * *hash list*. Pages store blocks by their index (page-database.ts), so the size of a block must not change.
 */
import { concat } from '../../../crdts/encoding/bytes.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { CHUNK_BYTES, HASH_BYTES } from '../../core/protocol/files.ts';
import { hex } from '../../core/protocol/terms.ts';
import type { FileAccess } from '../../api/access/features.ts';

export const BLOCK_CHUNKS = 16;
export const BLOCK_BYTES = BLOCK_CHUNKS * CHUNK_BYTES;

export const blockCountOf = (size: number): number => Math.ceil(size / BLOCK_BYTES);

export const chunksOf = (block: Uint8Array): Uint8Array[] =>
  Array.from({ length: Math.ceil(block.length / CHUNK_BYTES) }, (_, i) =>
    block.subarray(i * CHUNK_BYTES, (i + 1) * CHUNK_BYTES),
  );

/** The contents of a file to be stored. Bytes are not put into a Blob, because each read of one copies them twice. */
export type Contents = Blob | Uint8Array;

export const sizeOf = (contents: Contents): number =>
  contents instanceof Uint8Array ? contents.length : contents.size;

/** The result must not be changed: it may be a view of `contents`. */
export async function blockOf(contents: Contents, index: number): Promise<Uint8Array> {
  const [start, end] = [index * BLOCK_BYTES, (index + 1) * BLOCK_BYTES];
  if (contents instanceof Uint8Array) return contents.subarray(start, end);
  return new Uint8Array(await contents.slice(start, end).arrayBuffer());
}

type Hashes = Pick<FileAccess, 'hash' | 'isHashNative'>;

export class Hasher {
  readonly #access: Hashes;

  constructor(access: Hashes) {
    this.#access = access;
  }

  async #sha256(bytes: Uint8Array): Promise<Uint8Array> {
    const { hash, isHashNative } = this.#access;
    if (hash !== undefined && (isHashNative === true || crypto.subtle === undefined)) return hash(bytes);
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
