/**
 * Operations on the data file of a store that is not open for writing. Compaction, migration and restore use them.
 */
import { join } from 'node:path';
import { isSameBytes } from '../../../../crdts/encoding/bytes.ts';
import type { OrderedStore } from '../../../../crdts/ordered/store.ts';
import { Turns } from '../../system/turns.ts';
import { syncFile } from '../fsync.ts';
import { CorruptStorage } from '../integrity/corrupt-storage.ts';
import { commitFailure, corruptPageError, storageFailed } from '../storage-errors.ts';
import { LogFilesOfDirectory } from '../wal/log-files.ts';
import type { Entry } from '../../../../crdts/ordered/overlay.ts';
import { snapshotOf } from '../wal/read-only-view.ts';
import { checkpointPositionOf, recover } from '../wal/recovery.ts';
import { DATA_FILE, prepareDirectory } from './directory.ts';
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

/** How long a pass over a store may hold up the other work of the process. */
export const TURN_MS = 20;

/**
 * Calls `read` with the entries of the data file and its WAL, as they are stored. Throws the same errors as `openLmdb`.
 */
export async function readStored<T>(
  dir: string,
  read: (stored: OrderedStore, isPacked: boolean) => Promise<T>,
): Promise<T> {
  const tree = await openTree(await loadLmdb(thisMachine), { dir, readOnly: true }, thisMachine);
  try {
    if (tree instanceof CorruptStorage) throw corruptPageError(dir);
    return await read(snapshotOf(dir, tree, new LogFilesOfDirectory(dir)), tree.isPacked);
  } finally {
    await tree.close();
  }
}

/** Creates a finished and closed store in the empty directory `dir`. The entries are packed already, and in key order. */
export async function buildLmdb(dir: string, commits: Iterable<readonly Entry[]>, signal?: AbortSignal): Promise<void> {
  const lmdb = await loadLmdb(thisMachine);
  const lock = await prepareDirectory(dir, process.platform);
  let tree: LmdbTree | undefined;
  try {
    tree = (await openTree(lmdb, { dir, isUnfinished: true }, thisMachine, lock)) as LmdbTree;
    for (const entries of commits) {
      signal?.throwIfAborted();
      await tree.append(entries);
    }
  } finally {
    try {
      await tree?.close();
    } finally {
      await lock.release();
    }
  }
  await finishLmdb(dir);
}

/** ⚑ only-original: reads a copy back before it replaces the original. Throws `StorageFailed` if they differ. */
export async function refuseOtherCopy(workDir: string, original: OrderedStore, copy: OrderedStore): Promise<void> {
  const differs = (): Error =>
    storageFailed(workDir, new Error('the copy differs from the original, which was left unchanged'));
  const turns = new Turns(() => TURN_MS);
  const copied = copy.range('', KEYS_END)[Symbol.iterator]();
  for (const entries of inCommits(original)) {
    for (const [key, value] of entries) {
      const next = copied.next();
      if (next.done === true || next.value[0] !== key || !isSameBytes(next.value[1], value)) throw differs();
    }
    if (turns.isOver) await turns.next();
  }
  if (copied.next().done !== true) throw differs();
}

/** Yields all entries in key order, in groups of about `COPIED_BYTES_AT_ONCE`. */
export function* inCommits(store: OrderedStore): Generator<Entry[], void> {
  let commit: Entry[] = [];
  let bytes = 0;
  for (const entry of store.range('', KEYS_END)) {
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
