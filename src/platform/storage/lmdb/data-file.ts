/**
 * Operations on the data file of a store that is not open for writing. Compaction and restore use them.
 */
import { join } from 'node:path';
import { syncFile } from '../fsync.ts';
import { commitFailure } from '../storage-errors.ts';
import { LogFilesOfDirectory } from '../wal/log-files.ts';
import type { Entry } from '../wal/overlay.ts';
import { checkpointPositionOf, recover } from '../wal/recovery.ts';
import { DATA_FILE } from './directory.ts';
import { markFinished } from './format.ts';
import type { LmdbTree } from './lmdb-tree.ts';
import { type DirectoryLock, lockDirectory } from './lock.ts';
import { lmdbOptions, openRecords, openTree } from './open-tree.ts';
import { loadLmdb, thisMachine } from './platform.ts';

/**
 * Checkpoints a store's WAL, so that the data file holds everything. `lock` is the lock on its directory. Throws the
 * same errors as `openLmdb`.
 */
export async function emptyLog(dir: string, lock: DirectoryLock): Promise<void> {
  const lmdb = await loadLmdb(thisMachine);
  const reader = (await openTree(lmdb, { dir, readOnly: true }, thisMachine)) as LmdbTree;
  const isEmpty = checkpointPositionOf(reader) === null;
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

/** Sorts after every key. */
export const KEYS_END = '\u0100';

/** The size of a commit in a copy. */
export const COPIED_BYTES_AT_ONCE = 2 ** 20;

/**
 * Copies the stored entries to an unfinished store in the directory `to`, byte for byte, so that even a corrupt pack is
 * kept. Returns false, and copies nothing, if the file has an older layout. Throws the same errors as `openLmdb`.
 */
export async function copyIfPacked(dir: string, to: string, signal?: AbortSignal): Promise<boolean> {
  const lmdb = await loadLmdb(thisMachine);
  const from = (await openTree(lmdb, { dir, readOnly: true }, thisMachine)) as LmdbTree;
  let lock: DirectoryLock | undefined;
  let copy: LmdbTree | undefined;
  try {
    if (!from.isPacked) return false;
    lock = await lockDirectory(to);
    copy = (await openTree(lmdb, { dir: to, isUnfinished: true }, thisMachine, lock)) as LmdbTree;
    for (const entries of inCommits(from.snapshot().range('', KEYS_END))) {
      signal?.throwIfAborted();
      await copy.append(entries);
    }
    return true;
  } finally {
    try {
      await copy?.close();
    } finally {
      await Promise.all([lock?.release(), from.close()]);
    }
  }
}

function* inCommits(entries: Iterable<Entry>): Generator<Entry[], void> {
  let commit: Entry[] = [];
  let bytes = 0;
  for (const entry of entries) {
    commit.push(entry);
    bytes += entry[0].length + entry[1].length;
    if (bytes < COPIED_BYTES_AT_ONCE) continue;
    yield commit;
    [commit, bytes] = [[], 0];
  }
  if (commit.length > 0) yield commit;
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
  // See `LmdbSettings.needsFullSync`.
  await syncFile(join(dir, DATA_FILE)).catch((cause: unknown) => Promise.reject(commitFailure(dir, cause, 0)));
}
