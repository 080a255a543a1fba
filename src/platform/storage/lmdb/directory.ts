/**
 * Checks a data directory before the store in it is opened. For a writer, the directory must be writable, have no other
 * writer, and have room if the store is new. For a reader, it must hold a data file.
 */
import { accessSync, type Stats, statfsSync, statSync } from 'node:fs';
import { constants, mkdir, stat } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { syncDirectory } from '../fsync.ts';
import { messageOf } from '../refusals.ts';
import { isFull } from '../disk-space.ts';
import { storageFull, unreadable } from '../storage-errors.ts';
import { type DirectoryLock, lockDirectory } from './lock.ts';

export const DATA_FILE = 'data.mdb';
export const LOCK_FILE = 'lock.mdb';
/** The temporary directory of a restore, inside its target. */
export const RESTORING_DIR = '.restoring';

/**
 * With less free space, LMDB's files are not created. LMDB maps its lock file into memory, and a mapped page that
 * does not fit on the disk kills the process with SIGBUS.
 */
const FREE_BYTES_MIN = 256 * 1024;

/** Throws `StorageMissing` if the directory has no data file. */
export async function refuseMissing(dir: string): Promise<void> {
  const cause: unknown = await stat(join(dir, DATA_FILE)).then(
    () => null,
    (error: unknown) => error,
  );
  if (cause === null) return;
  if ((cause as NodeJS.ErrnoException).code === 'EACCES') {
    throw unreadable(dir, cause);
  }
  throw new HearsayError('StorageMissing', `There is no store in ${dir}. Check the path.`, { dir }, cause);
}

/** Throws `StorageTorn` if a restore into `dir` has not finished. A node would otherwise start there without its data. */
export function refuseRestoring(dir: string): void {
  if (!isDirectory(join(dir, RESTORING_DIR)) || statOf(join(dir, DATA_FILE)) !== undefined) return;
  const text = `A restore into ${dir} has not finished. Wait for it, or run it again.`;
  throw new HearsayError('StorageTorn', text, { dir });
}

/**
 * Creates the directory, checks its free space and locks it. Taking the lock also proves that files can be created
 * there.
 */
export async function prepareDirectory(
  dir: string,
  os: NodeJS.Platform,
  freeBytesMin = FREE_BYTES_MIN,
): Promise<DirectoryLock> {
  try {
    await makeDirectory(resolve(dir), 0o700);
    accessSync(dir, constants.W_OK);
    const { bavail, bsize } = statfsSync(dir);
    const freeBytes = bavail * bsize;
    const hasFiles = [DATA_FILE, LOCK_FILE].every((name) => (statOf(join(dir, name))?.blocks ?? 0) > 0);
    if (!hasFiles && freeBytes < freeBytesMin) throw storageFull(dir, undefined, { freeBytes, freeBytesMin });
    return await lockDirectory(dir, os);
  } catch (cause) {
    if (cause instanceof HearsayError) throw cause;
    if (isFull(cause)) throw storageFull(dir, cause);
    const text =
      `Cannot write to ${dir} (${messageOf(cause)}). It must be a directory in which this user can create files, ` +
      'on a local file system that is not mounted read-only.';
    throw new HearsayError('DirectoryNotWritable', text, { dir }, cause);
  }
}

/**
 * Creates a directory and its parents, trying each once. Node's `recursive` option loops forever if a directory exists
 * but nothing can be created in it, as in /proc.
 */
async function makeDirectory(dir: string, mode = 0o777): Promise<void> {
  if (isDirectory(dir)) return;
  const parent = dirname(dir);
  if (parent !== dir) await makeDirectory(parent);
  try {
    // The data directory is owner-only. Otherwise other users could bypass the node's access control.
    await mkdir(dir, { mode });
  } catch (error) {
    // Another process may have created it concurrently.
    if (!isDirectory(dir)) throw error;
  }
  // Otherwise a power cut can take the new directory away, with every acknowledged write in it.
  await syncDirectory(parent);
}

/**
 * Synchronous, like the other small file system calls at startup and like LMDB itself. The thread pool would make each
 * ten times slower.
 */
export function statOf(path: string): Stats | undefined {
  try {
    return statSync(path);
  } catch {
    return undefined;
  }
}

const isDirectory = (path: string): boolean => statOf(path)?.isDirectory() === true;
