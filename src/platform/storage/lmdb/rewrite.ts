/**
 * Replaces a store's data file with a new one. Compaction, salvage and migration all work this way:
 *
 *     data.mdb, log.0, log.1 ──copy──▶ compacting/data.mdb ──fsync, rename──▶ data.mdb
 *
 * Until the rename the original is unchanged, so a crash at any point leaves one whole store. The next writer removes
 * the copy (abandoned-work.ts). The new file needs no write-ahead log, so a log that a crash leaves beside it is ignored.
 *
 * The caller holds the writer lock throughout, so no write can be lost. Existing readers keep their snapshots of the old
 * file. Windows cannot replace a file that has readers.
 */
import { mkdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { syncDirectory, syncFile } from '../fsync.ts';
import { isHeld, removePath, renamePath } from '../held-files.ts';
import { markCleanShutdown } from '../integrity/clean-shutdown.ts';
import { isFull } from '../disk-space.ts';
import { storageFailed, storageFull } from '../storage-errors.ts';
import { LogFilesOfDirectory } from '../wal/log-files.ts';
import { removeCompaction, WORK_DIR } from './abandoned-work.ts';
import { DATA_FILE, LOCK_FILE } from './directory.ts';
import { giveToOwner } from './owner.ts';

export interface Rewritten {
  /** The size of the data file. */
  readonly bytesBefore: number;
  readonly bytesAfter: number;
}

/**
 * `build` makes a finished and closed store in the directory that it is given, with everything that is readable in the
 * write-ahead log. Throws `StorageFull`, `StorageLocked`, `FormatForeign`, `StorageFailed`, the errors of `build`, or the
 * reason of `signal`.
 */
export async function rewrite(
  dir: string,
  build: (workDir: string) => Promise<void>,
  signal?: AbortSignal,
): Promise<Rewritten> {
  const workDir = join(dir, WORK_DIR);
  const [data, copy] = [join(dir, DATA_FILE), join(workDir, DATA_FILE)];
  try {
    // A killed rewrite may have left this directory behind.
    await removeCompaction(dir);
    await mkdir(workDir, { mode: 0o700 }).catch((cause: NodeJS.ErrnoException) =>
      Promise.reject(cause.code === 'EEXIST' ? nameTaken(dir, cause) : cause),
    );
    // The node's user must be able to remove it if this process is killed.
    await giveToOwner(dir, [WORK_DIR]);
    await build(workDir);
    // The directory may belong to root although the data file does not.
    await giveToOwner(workDir, [DATA_FILE], data);
    const [{ size: bytesBefore }, { size: bytesAfter }] = [await stat(data), await stat(copy)];
    // ⚑ only-original: the copy must be on disk before it replaces the original.
    await syncFile(copy);
    signal?.throwIfAborted();
    await renamePath(copy, data).catch((cause: unknown) =>
      Promise.reject(isHeld(cause) ? stillOpen(dir, cause) : cause),
    );
    // ⚑ reader-seen: readers of the old file must not be taken for readers of the new one.
    await removePath(join(dir, LOCK_FILE));
    await syncDirectory(dir);
    await new LogFilesOfDirectory(dir).remove();
    await markCleanShutdown(dir, data);
    return { bytesBefore, bytesAfter };
  } catch (cause) {
    if (cause === signal?.reason || cause instanceof HearsayError) throw cause;
    throw isFull(cause) ? storageFull(dir, cause) : storageFailed(dir, cause);
  } finally {
    await removeCompaction(dir);
  }
}

function nameTaken(dir: string, cause: unknown): HearsayError {
  const text = `A new data file is built in ${join(dir, WORK_DIR)}, but that path holds other data. Move that away, then retry.`;
  return new HearsayError('FormatForeign', text, { dir }, cause);
}

function stillOpen(dir: string, cause: unknown): HearsayError {
  const text =
    `Windows cannot replace the data file in ${dir}: it is open in a program, or protected. Nothing was changed. ` +
    'Close everything that reads the store, then retry.';
  return new HearsayError('StorageLocked', text, { dir }, cause);
}
