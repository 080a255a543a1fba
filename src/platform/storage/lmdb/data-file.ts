/**
 * Operations on the data file of a store that is not open for writing. Compaction and restore use them.
 */
import { LogFilesOfDirectory } from '../wal/log-files.ts';
import { noteOf, recover } from '../wal/recovery.ts';
import { markFinished } from './format.ts';
import type { LmdbTree } from './lmdb-tree.ts';
import type { DirectoryLock } from './lock.ts';
import { lmdbOptions, openRecords, openTree } from './open-tree.ts';
import { loadLmdb, thisMachine } from './platform.ts';

/**
 * Checkpoints a store's WAL, so that the data file holds everything. `lock` is the lock on its directory. Throws the
 * same errors as `openLmdb`.
 */
export async function emptyLog(dir: string, lock: DirectoryLock): Promise<void> {
  const lmdb = await loadLmdb(thisMachine);
  const reader = (await openTree(lmdb, { dir, readOnly: true }, thisMachine)) as LmdbTree;
  const isEmpty = noteOf(reader) === null;
  await reader.close();
  // Avoid opening it for writing, which fails if this process already has it open read-only.
  if (isEmpty) return;
  const tree = (await openTree(lmdb, { dir }, thisMachine, lock)) as LmdbTree;
  try {
    await recover(dir, tree, new LogFilesOfDirectory(dir));
  } finally {
    await tree.close();
  }
}

/**
 * Copies the data file, without its free pages, into the directory `to`. Returns false, and copies nothing, if the file
 * has an older layout. Rejects with LMDB's error.
 */
export async function copyIfPacked(dir: string, to: string): Promise<boolean> {
  const tree = (await openTree(await loadLmdb(thisMachine), { dir, readOnly: true }, thisMachine)) as LmdbTree;
  try {
    if (tree.isPacked) await tree.copyTo(to);
    return tree.isPacked;
  } finally {
    await tree.close();
  }
}

/**
 * Marks a store as complete, so that it can be opened. It must have been created with `isUnfinished`, and be closed.
 */
export async function finishLmdb(dir: string): Promise<void> {
  const lmdb = await loadLmdb(thisMachine);
  const root = lmdb.open(lmdbOptions({ dir }, thisMachine));
  try {
    markFinished(root, openRecords(root));
  } finally {
    await root.close();
  }
}
