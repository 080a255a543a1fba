/**
 * Reads a file block by block, from a page's database or else from a member. Only verified bytes are yielded.
 *
 * Later blocks are requested as soon as the connection's window reaches them, so the line does not drain between blocks.
 * Only the reader's progress moves the window. A stream that nobody reads therefore stops, and the call's signal ends the
 * requests that are left.
 *
 * blocks.ts defines *block*, and src/core/protocol/files.ts defines *chunk* and *hash list*. The *window* is the number
 * of requests that may be in flight (chunk-window.ts).
 */
import { concat } from '../../../crdts/encoding/bytes.ts';
import { CHUNK_BYTES, chunkCountOf, type FileDescription, HASH_BYTES } from '../../core/protocol/files.ts';
import { BLOCK_BYTES, BLOCK_CHUNKS, blockCountOf, corrupt, type Hasher } from './blocks.ts';
import type { Members, Wait } from './members.ts';
import { HASH_LIST } from './page-database.ts';
import { idOf } from './upload.ts';

/** The blocks of one file in a page's database. */
export interface KeptBlocks {
  read(index: number): Promise<Uint8Array | undefined>;
  write(index: number, bytes: Uint8Array): Promise<void>;
}

export interface Download {
  readonly key: string;
  readonly description: FileDescription;
  readonly members: Members;
  readonly hasher: Hasher;
  readonly kept: KeptBlocks | undefined;
  readonly wait: Wait;
  readonly received: (bytes: number) => void;
}

/** A block from the page's database, or the requests for its chunks. */
type BegunBlock = Uint8Array | Promise<Uint8Array>[];

/** Throws `FileUnavailable`, `FileCorrupt`, `NotPermitted`, or the signal's reason. */
export async function* blocksOf(download: Download): AsyncGenerator<Uint8Array, void> {
  const { description, members, kept, wait, received } = download;
  const { size } = description;
  if (size === 0) return;
  const hashes = await hashListOf(download);
  const ahead = new Map<number, Promise<BegunBlock>>();
  let nextIndex = 0;
  const readAheadOf = (chunk: number): void => {
    for (; nextIndex < blockCountOf(size) && nextIndex * BLOCK_CHUNKS <= chunk + members.windowSize; nextIndex++) {
      const index = nextIndex;
      const begun = beginBlock(download, index, hashes);
      ahead.set(index, begun);
      // A block that fails before its turn is begun again then. The network may be back when a paused stream continues.
      begun.then((block) => Promise.all(Array.isArray(block) ? block : [])).catch(() => ahead.delete(index));
    }
  };
  for (let index = 0; index < blockCountOf(size); index++) {
    wait.signal.throwIfAborted();
    const begun = ahead.get(index) ?? beginBlock(download, index, hashes);
    ahead.delete(index);
    nextIndex = Math.max(nextIndex, index + 1);
    let block = await begun;
    if (Array.isArray(block)) {
      const chunks: Uint8Array[] = [];
      for (const fetch of block) {
        const chunk = index * BLOCK_CHUNKS + chunks.length;
        if (chunks.length > 0) received(chunk * CHUNK_BYTES);
        readAheadOf(chunk);
        chunks.push(await fetch);
      }
      block = concat(chunks);
      await kept?.write(index, block);
    }
    received(index * BLOCK_BYTES + block.length);
    yield block;
  }
}

async function hashListOf(download: Download): Promise<Uint8Array> {
  const { description, hasher, kept, wait } = download;
  const isList = async (bytes: Uint8Array): Promise<boolean> =>
    bytes.length === HASH_BYTES * chunkCountOf(description.size) && (await hasher.ofList(bytes)) === description.hash;
  wait.signal.throwIfAborted();
  const known = await kept?.read(HASH_LIST);
  if (known !== undefined && (await isList(known))) return known;
  const fetched = await fetchHashList(download, isList);
  await kept?.write(HASH_LIST, fetched);
  return fetched;
}

function fetchHashList(
  { key, description, members, wait }: Download,
  isList: (bytes: Uint8Array) => Promise<boolean>,
): Promise<Uint8Array> {
  return members.attempt(key, wait, async (ask) => {
    const { bytes } = await ask({ ...idOf(key, description), type: 'hashes' });
    if (bytes === undefined || !(await isList(bytes))) throw corrupt(key);
    return Uint8Array.from(bytes);
  });
}

/** Each chunk is retried on its own, so an unreliable network still makes progress. */
async function beginBlock(download: Download, index: number, hashes: Uint8Array): Promise<BegunBlock> {
  const { key, description, members, hasher, kept, wait } = download;
  const { size } = description;
  const first = index * BLOCK_CHUNKS;
  const known = await kept?.read(index);
  if (known !== undefined && (await hasher.matches(known, first, BLOCK_CHUNKS, hashes, size))) return known;
  const fetches = Array.from({ length: Math.min(BLOCK_CHUNKS, chunkCountOf(size) - first) }, (_, i) =>
    members.attempt(key, wait, async (ask) => {
      const { bytes } = await ask({ ...idOf(key, description), type: 'read', index: first + i });
      if (bytes === undefined || !(await hasher.matches(bytes, first + i, 1, hashes, size))) throw corrupt(key);
      return bytes;
    }),
  );
  // Only the first failure is awaited.
  for (const fetch of fetches) fetch.catch(() => {});
  return fetches;
}
