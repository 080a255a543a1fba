/**
 * Compaction: LMDB never gives room back to the file system, it only uses it again. Its compacting copy leaves out what is free,
 * and writes pages in their order.
 *
 *     data.mdb ──copy──▶ compacting/data.mdb ──fsync, rename──▶ data.mdb
 *
 * All of it under the writer's lock, so nobody writes what would be lost. Who reads the old file meanwhile goes on reading that;
 * ⚑ reader-seen: LMDB's table of readers goes with it, since a reader of the old file must not be taken for one of the new.
 */
import { mkdir, rename, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { HearsayError } from '../../../crdts/error.ts';
import type { Key } from '../../../crdts/store.ts';
import { noteLeft } from '../integrity/clean-shutdown.ts';
import type { Storage } from '../contract.ts';
import { CorruptStorage } from '../integrity/corrupt-storage.ts';
import { copyLmdb, DATA_FILE, emptyLog, finishLmdb, openLmdb, RECORDS } from './lmdb.ts';
import { type DirectoryLock, lockDirectory } from './lock.ts';
import { LogFilesOfDirectory } from '../wal/log-files.ts';
import { giveToOwner } from './owner.ts';
import { LOCK_FILE } from './reader-table.ts';
import { isSound } from '../integrity/soundness.ts';
import { isFull, corruptPageError, storageFailed } from '../storage-errors.ts';
import { syncDirectory, syncFile } from '../fsync.ts';

const WORKSHOP = 'compacting';

export interface CompactResult {
  /** Of the data file. */
  readonly bytesBefore: number;
  readonly bytesAfter: number;
}

/** Keys from `start` on and before `end`: some of them may be missing. */
export interface Gap {
  readonly start: Key;
  readonly end: Key;
}

export type Settle = (store: Storage, gaps: readonly Gap[]) => void;

/**
 * `settle`: the disk's damage is left out, if there is any; called with what is left then, and with where something is missing, before it takes
 * the place of the file. null: a damaged file is refused. Throws as `openLmdb` does.
 */
export async function compactLmdb(dir: string, settle: Settle | null = null): Promise<CompactResult> {
  // What is no store must not get a lock's file either.
  await (await openLmdb({ dir, readOnly: true })).close();
  const lock = await lockDirectory(dir);
  const workshop = join(dir, WORKSHOP);
  try {
    // Of one that was killed.
    await rm(workshop, { recursive: true, force: true });
    await mkdir(workshop);
    const [data, copy] = [join(dir, DATA_FILE), join(workshop, DATA_FILE)];
    if (await isWhole(dir, lock, settle === null)) await copyWhole(dir, workshop);
    else await salvage(dir, workshop, settle as Settle);
    const [{ size: bytesBefore }, { size: bytesAfter }] = [await stat(data), await stat(copy)];
    // ⚑ only-original: it is to take its place.
    await syncFile(copy);
    await rename(copy, data);
    await giveToOwner(dir, [DATA_FILE]);
    await rm(join(dir, LOCK_FILE), { force: true });
    await syncDirectory(dir);
    // What could be read of it is in the copy.
    await new LogFilesOfDirectory(dir).remove();
    await noteLeft(dir, data);
    return { bytesBefore, bytesAfter };
  } catch (cause) {
    if (cause instanceof HearsayError) throw cause;
    throw isFull(cause) ? noRoom(dir, cause) : storageFailed(dir, cause);
  } finally {
    await rm(workshop, { recursive: true, force: true });
    await lock.release();
  }
}

/** Whether the disk has damaged nothing; then the data file has everything, and there is no log. Throws `PageDamaged` where that is to be refused. */
async function isWhole(dir: string, lock: DirectoryLock, isRefused: boolean): Promise<boolean> {
  try {
    // ⚑ damage-first: LMDB copies some damage as if it were good, and other damage ends the process.
    if (!isSound(join(dir, DATA_FILE), RECORDS)) throw corruptPageError(dir);
    await emptyLog(dir, lock);
    return true;
  } catch (error) {
    if (!isRefused && error instanceof HearsayError && error.code === 'PageDamaged') return false;
    throw error;
  }
}

async function copyWhole(dir: string, workshop: string): Promise<void> {
  await copyLmdb(dir, workshop);
  const storage = await openLmdb({ dir, readOnly: true });
  let entryCount: number;
  try {
    entryCount = entryCountOf(storage);
  } finally {
    await storage.close();
  }
  await refuseOtherCopy(workshop, entryCount);
}

/** Entries that are written at a time. */
const SALVAGED_AT_ONCE = 5_000;

/** All that can be read, one by one. */
async function salvage(dir: string, workshop: string, settle: Settle): Promise<void> {
  const from = new CorruptStorage(dir, join(dir, DATA_FILE), RECORDS, new LogFilesOfDirectory(dir));
  const to = await openLmdb({ dir: workshop, isUnfinished: true });
  try {
    const gaps: Gap[] = [];
    for (let start: Key | undefined = ''; start !== undefined; start = gaps.at(-1)?.end) {
      const gap = await copyUpToCorruption(from, to, start);
      if (gap === null) break;
      gaps.push(gap);
    }
    if (from.isLogCorrupt) gaps.push({ start: '', end: KEYS_END });
    await to.commit();
    settle(to, gaps);
  } finally {
    await to.close();
    await from.close();
  }
  await finishLmdb(workshop);
}

/** Returns where one cannot read on; null: nowhere. */
async function copyUpToCorruption(from: Storage, to: Storage, start: Key): Promise<Gap | null> {
  let count = 0;
  try {
    for (const [key, value] of from.range(start, KEYS_END)) {
      to.put(key, value);
      if (++count % SALVAGED_AT_ONCE === 0) await to.commit();
    }
    return null;
  } catch (error) {
    if (!(error instanceof HearsayError) || error.code !== 'PageDamaged') throw error;
    return { start: String(error.facts['start']), end: String(error.facts['end']) };
  }
}

function noRoom(dir: string, cause: unknown): HearsayError {
  const text =
    `There is no room beside the store in ${dir} for a copy without its gaps. Nothing was changed: ` +
    'free as much space on its disk as its data takes, then compact it again.';
  return new HearsayError('StorageFull', text, { dir }, cause);
}

/** ⚑ only-original: LMDB copies a damaged page as if it were empty, and says nothing. Reading what hangs on it fails, here and in the copy. */
async function refuseOtherCopy(workshop: string, entryCount: number): Promise<void> {
  const copy = await openLmdb({ dir: workshop, readOnly: true });
  try {
    const copiedCount = entryCountOf(copy);
    if (copiedCount === entryCount) return;
    const text = `a copy of the store has ${copiedCount} of its ${entryCount} entries: its file is damaged, and was left as it is`;
    throw storageFailed(workshop, new Error(text));
  } finally {
    await copy.close();
  }
}

/** After every key. */
const KEYS_END = '\u0100';

function entryCountOf(storage: Storage): number {
  let count = 0;
  for (const _ of storage.range('', KEYS_END)) count++;
  return count;
}
