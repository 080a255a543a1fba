/**
 * LMDB's reader table in `lock.mdb`, which tells a writer which pages are still being read. LMDB identifies a reading
 * process only by its pid. Each such process locks one byte of the file, at the offset equal to its pid, and LMDB tests
 * that lock to see whether the process is alive.
 *
 * ⚑ reader-seen: only LMDB may open `lock.mdb`. Closing any descriptor of a file drops all POSIX locks that the process
 * has on it, also those of other threads. The next process would then reset the table while it is in use.
 */
import { accessSync, constants } from 'node:fs';
import { join } from 'node:path';
import { LOCK_FILE, statOf } from './directory.ts';

/**
 * The maximum number of readers across all processes. Each takes 64 bytes of the file. Every snapshot uses one LMDB
 * reader slot, and every process one more. LMDB's default is 126, and a full table rejects all new readers, including
 * the node itself.
 */
export const READERS_MAX = 2_048;

/** Whether LMDB can register a reader of this process. If not, LMDB still reads, but the writer does not know. */
export function canRegister(dir: string): boolean {
  const file = join(dir, LOCK_FILE);
  // LMDB creates the file if it is missing.
  return isWritable(statOf(file) === undefined ? dir : file);
}

function isWritable(path: string): boolean {
  try {
    accessSync(path, constants.R_OK | constants.W_OK);
  } catch {
    return false;
  }
  // `access` tests the real user. After `seteuid`, another user opens the file.
  const user = process.geteuid?.();
  return user === process.getuid?.() || user === statOf(path)?.uid;
}
