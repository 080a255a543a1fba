/** Removes a store's files. The directory stays, and so does everything else in it. */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { HearsayError } from '../../../../crdts/error.ts';
import { syncDirectory } from '../fsync.ts';
import { forgetLeft } from '../integrity/clean-shutdown.ts';
import { storageFailed } from '../storage-errors.ts';
import { LogFilesOfDirectory } from '../wal/log-files.ts';
import { WORK_DIR } from './compact.ts';
import { DATA_FILE } from './directory.ts';
import { lockDirectory } from './lock.ts';
import { LOCK_FILE } from './reader-table.ts';

/** The store must be closed. Throws `StorageLocked` if it has been opened again, or `StorageFailed`. */
export async function eraseLmdb(dir: string): Promise<void> {
  try {
    const lock = await lockDirectory(dir);
    try {
      // The data file goes first: without it, the directory opens as a new store.
      for (const name of [DATA_FILE, LOCK_FILE, join(WORK_DIR, DATA_FILE)]) await rm(join(dir, name), { force: true });
      await new LogFilesOfDirectory(dir).remove();
      await forgetLeft(dir);
      await syncDirectory(dir);
    } finally {
      await lock.release();
    }
  } catch (cause) {
    throw cause instanceof HearsayError ? cause : storageFailed(dir, cause);
  }
}
