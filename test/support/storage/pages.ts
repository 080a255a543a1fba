/** Tests that corrupt pages need to know their size. LMDB's default is the machine's, which is 16 KiB on some. */
import { openLmdb } from '../../../src/platform/storage/lmdb/lmdb.ts';

export const PAGE_BYTES = 4_096;

/** Creates an empty store with pages of `PAGE_BYTES`, which it keeps until it is compacted. Returns `dir`. */
export async function withKnownPages(dir: string): Promise<string> {
  await (await openLmdb({ dir }, { pageBytes: PAGE_BYTES })).close();
  return dir;
}
