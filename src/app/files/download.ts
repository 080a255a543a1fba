/** Reads a file block by block, from a page's database or else from a member. Only verified bytes are yielded. */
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

/** Throws `FileUnavailable`, `FileCorrupt`, `NotPermitted`, or the signal's reason. */
export async function* blocksOf(download: Download): AsyncGenerator<Uint8Array, void> {
  const { description, hasher, kept, wait, received } = download;
  const { size } = description;
  if (size === 0) return;
  const keptOrFetched = async (
    index: number,
    isValid: (bytes: Uint8Array) => Promise<boolean>,
    fetch: () => Promise<Uint8Array>,
  ): Promise<Uint8Array> => {
    wait.signal.throwIfAborted();
    const known = await kept?.read(index);
    if (known !== undefined && (await isValid(known))) return known;
    const fetched = await fetch();
    await kept?.write(index, fetched);
    return fetched;
  };
  const isList = async (bytes: Uint8Array): Promise<boolean> =>
    bytes.length === HASH_BYTES * chunkCountOf(size) && (await hasher.ofList(bytes)) === description.hash;
  const hashes = await keptOrFetched(HASH_LIST, isList, () => fetchHashList(download, isList));
  for (let index = 0; index < blockCountOf(size); index++) {
    const first = index * BLOCK_CHUNKS;
    const block = await keptOrFetched(
      index,
      (bytes) => hasher.matches(bytes, first, BLOCK_CHUNKS, hashes, size),
      () => fetchBlock(download, first, hashes),
    );
    received(index * BLOCK_BYTES + block.length);
    yield block;
  }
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
async function fetchBlock(download: Download, first: number, hashes: Uint8Array): Promise<Uint8Array> {
  const { key, description, members, hasher, wait, received } = download;
  const { size } = description;
  const fetches = Array.from({ length: Math.min(BLOCK_CHUNKS, chunkCountOf(size) - first) }, (_, i) =>
    members.attempt(key, wait, async (ask) => {
      const { bytes } = await ask({ ...idOf(key, description), type: 'read', index: first + i });
      if (bytes === undefined || !(await hasher.matches(bytes, first + i, 1, hashes, size))) throw corrupt(key);
      return bytes;
    }),
  );
  // Only the first failure is awaited.
  for (const fetch of fetches) fetch.catch(() => {});
  const chunks: Uint8Array[] = [];
  for (const fetch of fetches) {
    if (chunks.length > 0) received((first + chunks.length) * CHUNK_BYTES);
    chunks.push(await fetch);
  }
  return concat(chunks);
}
