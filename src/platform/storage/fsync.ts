/** Syncs a file or a directory by path. A failure is reported, unless the platform cannot sync directories. */
import { closeSync, fsyncSync, openSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { isFull } from './disk-space.ts';
import { storageFailed, storageFull } from './storage-errors.ts';

/**
 * Error codes that mean a directory cannot be synced although the disk is healthy. Windows and some network and FUSE
 * file systems do not support it, and a directory without read permission cannot be opened.
 */
const UNSUPPORTED: ReadonlySet<unknown> = new Set([
  'EACCES',
  'EBADF',
  'EINVAL',
  'EISDIR',
  'ENOSYS',
  'ENOTSUP',
  'EPERM',
]);

export const syncFile = (path: string): Promise<void> => sync(path, 'r+');

/** Makes files that were created, renamed or removed in the directory survive a power cut. */
export const syncDirectory = (path: string): Promise<void> => sync(path, 'r').catch(throwIfSupported);

/** `syncDirectory` for a data directory. Throws `StorageFull` or `StorageFailed`. */
export const syncStoreDirectory = (dir: string): Promise<void> =>
  syncDirectory(dir).catch((cause: unknown) => {
    throw isFull(cause) ? storageFull(dir, cause) : storageFailed(dir, cause);
  });

/** The synchronous version of `syncDirectory`. */
export function syncDirectoryNow(path: string): void {
  try {
    const descriptor = openSync(path, 'r');
    try {
      fsyncSync(descriptor);
    } finally {
      closeSync(descriptor);
    }
  } catch (error) {
    throwIfSupported(error);
  }
}

async function sync(path: string, flags: string): Promise<void> {
  const handle = await open(path, flags);
  try {
    await handle.sync();
  } finally {
    await handle.close();
  }
}

function throwIfSupported(error: unknown): void {
  if (!UNSUPPORTED.has((error as NodeJS.ErrnoException).code)) throw error;
}
