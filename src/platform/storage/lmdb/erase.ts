/**
 * Removes a store's files, and those of its spaces. The directory stays, and so does everything else in it.
 *
 * On a leaf, each named space is a store of its own (space-directories.ts). While those are removed, the marker
 * `DESTROYED_FILE` exists, so that `finishErasure` can complete the removal after a crash.
 */
import { rmdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { syncDirectory } from '../fsync.ts';
import { removePath } from '../held-files.ts';
import { removeShutdownMarker } from '../integrity/clean-shutdown.ts';
import { storageFailed } from '../storage-errors.ts';
import { LogFilesOfDirectory } from '../wal/log-files.ts';
import { removeCompaction } from './abandoned-work.ts';
import { DATA_FILE, LOCK_FILE, statOf } from './directory.ts';
import { lockDirectory } from './lock.ts';
import { DESTROYED_FILE, SPACES_DIR, spaceDirectories } from './space-directories.ts';

/** The store must be closed. Throws `StorageLocked` if it has been opened again, or `StorageFailed`. */
export function eraseLmdb(dir: string): Promise<void> {
  return whileLocked(dir, () => eraseAll(dir));
}

/** Completes an `eraseLmdb` that was interrupted, if there was one. Call it before opening the store. */
export async function finishErasure(dir: string): Promise<void> {
  const isBegun = (): boolean => statOf(join(dir, DESTROYED_FILE)) !== undefined;
  if (isBegun()) await whileLocked(dir, async () => (isBegun() ? eraseAll(dir) : undefined));
}

/** Removes the directory of a closed space, if it exists. Throws like `eraseLmdb`. */
export async function eraseSpaceDirectory(dir: string): Promise<void> {
  if (statOf(dir) === undefined) return;
  await whileLocked(dir, async () => {
    await removePath(dir);
    await syncDirectory(dirname(dir));
  });
}

async function eraseAll(dir: string): Promise<void> {
  const [parent, marker, spaces] = [join(dir, SPACES_DIR), join(dir, DESTROYED_FILE), spaceDirectories(dir)];
  const isMarked = spaces.length > 0 || statOf(marker) !== undefined;
  if (isMarked) {
    await writeFile(marker, '');
    await syncDirectory(parent);
  }
  await removeCompaction(dir);
  // The data file goes before its log: without it, the directory opens as a new store.
  for (const name of [DATA_FILE, LOCK_FILE]) await removePath(join(dir, name));
  await new LogFilesOfDirectory(dir).remove();
  await removeShutdownMarker(dir);
  await syncDirectory(dir);
  if (isMarked) {
    for (const space of spaces) await removePath(space);
    await syncDirectory(parent);
    await removePath(marker);
    // A marker that came back after a power cut would erase the next user's store.
    await syncDirectory(parent);
  }
  await rmdir(parent).catch(() => {});
}

async function whileLocked(dir: string, erase: () => Promise<void>): Promise<void> {
  try {
    const lock = await lockDirectory(dir);
    try {
      await erase();
    } finally {
      await lock.release();
    }
  } catch (cause) {
    throw cause instanceof HearsayError ? cause : storageFailed(dir, cause);
  }
}
