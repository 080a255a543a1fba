/**
 * Compacts a data file. LMDB reuses free pages but never returns them to the file system, and deletes leave others
 * partly empty. Writing the entries to a new file in key order fills its pages. That copy replaces the original
 * (rewrite.ts). The copy of an older store, whole or salvaged, has the current format.
 */
import { join } from 'node:path';
import { HearsayError, hasCode } from '../../../../crdts/errors/error.ts';
import type { Key, OrderedStore } from '../../../../crdts/ordered/store.ts';
import type { Storage } from '../contract.ts';
import { CorruptStorage } from '../integrity/corrupt-storage.ts';
import {
  buildLmdb,
  COPIED_BYTES_AT_ONCE,
  emptyLog,
  finishLmdb,
  inCommits,
  KEYS_END,
  readStored,
  refuseOtherCopy,
} from './data-file.ts';
import { DATA_FILE } from './directory.ts';
import { RECORDS, SPACES_FORMATS } from './format.ts';
import { openLmdb } from './lmdb.ts';
import { type DirectoryLock, lockDirectory } from './lock.ts';
import { LogFilesOfDirectory } from '../wal/log-files.ts';
import { type Rewritten, rewrite } from './rewrite.ts';
import { isSound } from '../integrity/soundness.ts';
import { copyPacked } from '../migrations/packed-layout.ts';
import { shortageText } from '../disk-space.ts';
import { corruptPageError } from '../storage-errors.ts';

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
export async function compactLmdb(dir: string, settle: Settle | null = null, signal?: AbortSignal): Promise<Rewritten> {
  // Check that this is a store before creating a lock file in it.
  await (await openLmdb({ dir, readOnly: true })).close();
  const lock = await lockDirectory(dir);
  const build = async (workDir: string): Promise<void> => {
    if (!(await isWhole(dir, lock, settle === null))) return salvage(dir, workDir, settle as Settle, signal);
    return readStored(dir, (stored, isPacked) => (isPacked ? copyAsStored : copyPacked)(stored, workDir, signal));
  };
  try {
    return await rewrite(dir, build, signal);
  } catch (cause) {
    throw hasCode(cause, ['StorageFull']) ? noRoom(dir, cause) : cause;
  } finally {
    await lock.release();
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

/** Copies byte for byte, so that even a corrupt pack is kept. */
async function copyAsStored(stored: OrderedStore, workDir: string, signal?: AbortSignal): Promise<void> {
  await buildLmdb(workDir, inCommits(stored), signal);
  await readStored(workDir, (copy) => refuseOtherCopy(workDir, stored, copy));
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
    await settle(to, gaps, SPACES_FORMATS.includes(from.format));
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

function noRoom(dir: string, cause: unknown): HearsayError {
  const advice = shortageText(dir, cause, 'Free up as much space as its data takes, then compact again.');
  const text = `There is no room for a compacted copy of the store in ${dir}. Nothing was changed. ${advice}`;
  return new HearsayError('StorageFull', text, { dir }, cause);
}
