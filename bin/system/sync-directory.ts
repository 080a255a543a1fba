/** Syncs a directory after a command has created or renamed something in it. Commands cannot import the storage's own helper. */
import { closeSync, fsyncSync, openSync } from 'node:fs';

/** The platform or the file system cannot sync this directory. The same codes as in src/platform/storage/fsync.ts. */
const UNSUPPORTED: ReadonlySet<unknown> = new Set([
  'EACCES',
  'EBADF',
  'EINVAL',
  'EISDIR',
  'ENOSYS',
  'ENOTSUP',
  'EPERM',
]);

export function syncDirectory(path: string): void {
  try {
    const descriptor = openSync(path, 'r');
    try {
      fsyncSync(descriptor);
    } finally {
      closeSync(descriptor);
    }
  } catch (error) {
    if (!UNSUPPORTED.has((error as NodeJS.ErrnoException).code)) throw error;
  }
}
