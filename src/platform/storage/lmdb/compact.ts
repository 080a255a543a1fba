/**
 * Compacts a data file. LMDB reuses free pages but never returns them to the file system, and deletes leave others
 * partly empty. Writing the entries to a new file in key order fills its pages. That copy replaces the original:
 *
 *     data.mdb ──copy──▶ compacting/data.mdb ──fsync, rename──▶ data.mdb
 *
 * The entries of an older layout are packed on the way. That is the migration to the current format.
 * Until the rename the original is unchanged, so a crash at any point leaves one whole store. The next writer removes
 * the copy (abandoned-work.ts).
 *
 * Compaction holds the writer lock throughout, so no write can be lost. Existing readers continue to read the old file.
 * Windows cannot replace a file that has readers.
 *
 * ⚑ reader-seen: LMDB's table of active readers (`lock.mdb`) is deleted too, so that readers of the old file are not
 * mistaken for readers of the new one.
 */
import { mkdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { HearsayError, hasCode } from '../../../../crdts/errors/error.ts';
import type { Key, OrderedStore } from '../../../../crdts/ordered/store.ts';
import { markCleanShutdown } from '../integrity/clean-shutdown.ts';
import type { Storage } from '../contract.ts';
import { CorruptStorage } from '../integrity/corrupt-storage.ts';
import { removeCompaction, WORK_DIR } from './abandoned-work.ts';
import { COPIED_BYTES_AT_ONCE, copyIfPacked, emptyLog, finishLmdb, KEYS_END } from './data-file.ts';
import { DATA_FILE, LOCK_FILE } from './directory.ts';
import { RECORDS, SPACES_FORMATS } from './format.ts';
import { openLmdb } from './lmdb.ts';
import { type DirectoryLock, lockDirectory } from './lock.ts';
import { LogFilesOfDirectory } from '../wal/log-files.ts';
import { giveToOwner } from './owner.ts';
import { isSound } from '../integrity/soundness.ts';
import { isFull, shortageText } from '../disk-space.ts';
import { corruptPageError, storageFailed } from '../storage-errors.ts';
import { syncDirectory, syncFile } from '../fsync.ts';
import { isHeld, removePath, renamePath } from '../held-files.ts';

export interface CompactResult {
  /** The size of the data file. */
  readonly bytesBefore: number;
  readonly bytesAfter: number;
}

/** A key range, from `start` (inclusive) to `end` (exclusive), in which entries may be missing. */
export interface Gap {
  readonly start: Key;
  readonly end: Key;
}

/** `hadSpaces` is true if the original has the format of a store with keys of spaces. */
export type Settle = (store: Storage, gaps: readonly Gap[], hadSpaces: boolean) => Promise<void> | void;

/**
 * Compacts the store in `dir`. If `settle` is null, a corrupt file is rejected. Otherwise the readable data is
 * salvaged, and `settle` is called with that data and the gaps before the new file replaces the old one. Throws the
 * same errors as `openLmdb`, or the reason of `signal`.
 */
export async function compactLmdb(
  dir: string,
  settle: Settle | null = null,
  signal?: AbortSignal,
): Promise<CompactResult> {
  // Check that this is a store before creating a lock file in it.
  await (await openLmdb({ dir, readOnly: true })).close();
  const lock = await lockDirectory(dir);
  const workDir = join(dir, WORK_DIR);
  try {
    // A killed compaction may have left this directory behind.
    await removeCompaction(dir);
    await mkdir(workDir, { mode: 0o700 }).catch((cause: NodeJS.ErrnoException) =>
      Promise.reject(cause.code === 'EEXIST' ? nameTaken(dir, cause) : cause),
    );
    // The node's user must be able to remove it if this process is killed.
    await giveToOwner(dir, [WORK_DIR]);
    const [data, copy] = [join(dir, DATA_FILE), join(workDir, DATA_FILE)];
    if (await isWhole(dir, lock, settle === null)) await copyWhole(dir, workDir, signal);
    else await salvage(dir, workDir, settle as Settle, signal);
    const [{ size: bytesBefore }, { size: bytesAfter }] = [await stat(data), await stat(copy)];
    // ⚑ only-original: the copy must be on disk before it replaces the original.
    await syncFile(copy);
    signal?.throwIfAborted();
    await renamePath(copy, data).catch((cause: unknown) =>
      Promise.reject(isHeld(cause) ? stillOpen(dir, cause) : cause),
    );
    await giveToOwner(dir, [DATA_FILE]);
    await removePath(join(dir, LOCK_FILE));
    await syncDirectory(dir);
    // Everything readable in the write-ahead log is in the copy.
    await new LogFilesOfDirectory(dir).remove();
    await markCleanShutdown(dir, data);
    return { bytesBefore, bytesAfter };
  } catch (cause) {
    if (cause === signal?.reason) throw cause;
    if (isFull(cause) || hasCode(cause, ['StorageFull'])) throw noRoom(dir, cause);
    throw cause instanceof HearsayError ? cause : storageFailed(dir, cause);
  } finally {
    try {
      await removeCompaction(dir);
    } finally {
      await lock.release();
    }
  }
}

/**
 * Returns true if the store is intact, after checkpointing and deleting its write-ahead log. For a corrupt store,
 * throws `PageDamaged` if `isRefused` and returns false otherwise.
 */
async function isWhole(dir: string, lock: DirectoryLock, isRefused: boolean): Promise<boolean> {
  try {
    // ⚑ damage-first: LMDB silently skips some corruption and crashes on other kinds.
    if (!isSound(join(dir, DATA_FILE), RECORDS)) throw corruptPageError(dir);
    await emptyLog(dir, lock);
    return true;
  } catch (error) {
    if (!isRefused && error instanceof HearsayError && error.code === 'PageDamaged') return false;
    throw error;
  }
}

async function copyWhole(dir: string, workDir: string, signal?: AbortSignal): Promise<void> {
  const isCopied = await copyIfPacked(dir, workDir, signal);
  const storage = await openLmdb({ dir, readOnly: true });
  let entryCount: number;
  try {
    if (!isCopied) await migrate(storage, workDir, signal);
    entryCount = entryCountOf(storage);
  } finally {
    await storage.close();
  }
  await finishLmdb(workDir);
  await refuseOtherCopy(workDir, entryCount);
}

async function migrate(storage: Storage, workDir: string, signal?: AbortSignal): Promise<void> {
  const from = storage.snapshot();
  const to = await openLmdb({ dir: workDir, isUnfinished: true });
  try {
    await copyEntries(from, to, '', signal);
  } finally {
    from.close();
    await to.close();
  }
}

async function copyEntries(from: OrderedStore, to: Storage, start: Key, signal?: AbortSignal): Promise<void> {
  let bytes = 0;
  for (const [key, value] of from.range(start, KEYS_END)) {
    to.put(key, value);
    bytes += key.length + value.length;
    if (bytes < COPIED_BYTES_AT_ONCE) continue;
    bytes = 0;
    await to.commit();
    signal?.throwIfAborted();
  }
}

/** Copies every readable entry. */
async function salvage(dir: string, workDir: string, settle: Settle, signal?: AbortSignal): Promise<void> {
  const from = new CorruptStorage(dir, join(dir, DATA_FILE), RECORDS, new LogFilesOfDirectory(dir));
  const to = await openLmdb({ dir: workDir, isUnfinished: true });
  try {
    const gaps: Gap[] = [];
    for (let start: Key | undefined = ''; start !== undefined; start = gaps.at(-1)?.end) {
      const gap = await copyUpToCorruption(from, to, start, signal);
      if (gap === null) break;
      gaps.push(gap);
    }
    if (from.isLogCorrupt) gaps.push({ start: '', end: KEYS_END });
    await to.commit();
    const hasSpaces = SPACES_FORMATS.some((each) => each === from.format);
    await settle(to, gaps, hasSpaces);
  } finally {
    await to.close();
    await from.close();
  }
  await finishLmdb(workDir);
}

/** Returns the gap that stopped the copy, or null if the copy reached the end. */
async function copyUpToCorruption(from: Storage, to: Storage, start: Key, signal?: AbortSignal): Promise<Gap | null> {
  try {
    await copyEntries(from, to, start, signal);
    return null;
  } catch (error) {
    if (!(error instanceof HearsayError) || error.code !== 'PageDamaged') throw error;
    return { start: String(error.facts['start']), end: String(error.facts['end']) };
  }
}

function nameTaken(dir: string, cause: unknown): HearsayError {
  const text = `Compaction needs the path ${join(dir, WORK_DIR)}, which holds other data. Move that away, then compact again.`;
  return new HearsayError('FormatForeign', text, { dir }, cause);
}

function stillOpen(dir: string, cause: unknown): HearsayError {
  const text =
    `Windows cannot replace the data file in ${dir}: it is open in a program, or protected. Nothing was changed. ` +
    'Close everything that reads the store, then compact again.';
  return new HearsayError('StorageLocked', text, { dir }, cause);
}

function noRoom(dir: string, cause: unknown): HearsayError {
  const advice = shortageText(dir, cause, 'Free up as much space as its data takes, then compact again.');
  const text = `There is no room for a compacted copy of the store in ${dir}. Nothing was changed. ${advice}`;
  return new HearsayError('StorageFull', text, { dir }, cause);
}

/** ⚑ only-original: LMDB may mistake a corrupt page for the end of the data, so the copy is read back and counted. */
async function refuseOtherCopy(workDir: string, entryCount: number): Promise<void> {
  const copy = await openLmdb({ dir: workDir, readOnly: true });
  try {
    const copiedCount = entryCountOf(copy);
    if (copiedCount === entryCount) return;
    const text = `the copy has ${copiedCount} of ${entryCount} entries; the data file is corrupt and was left unchanged`;
    throw storageFailed(workDir, new Error(text));
  } finally {
    await copy.close();
  }
}

function entryCountOf(storage: Storage): number {
  let count = 0;
  for (const _ of storage.range('', KEYS_END)) count++;
  return count;
}
