/**
 * Renames and removes files that another program may hold for a moment. On Windows, virus scanners and indexers open
 * each file that was just written, and both operations fail until they close it. Other systems try only once.
 */
import { renameSync } from 'node:fs';
import { rename, rm } from 'node:fs/promises';
import { setTimeout as pause } from 'node:timers/promises';

/** About 5 s in all. A missing permission has the same codes, so it is reported that much later. */
const PAUSES_MS = [10, 20, 50, 100, 200, 500, 1_000, 1_000, 2_000];
const HELD: ReadonlySet<unknown> = new Set(['EACCES', 'EBUSY', 'ENOTEMPTY', 'EPERM']);

/** Whether `error` can mean that another program has the file open. */
export const isHeld = (error: unknown): boolean =>
  process.platform === 'win32' && HELD.has((error as NodeJS.ErrnoException).code);

export const renamePath = (from: string, to: string): Promise<void> => retrying(() => rename(from, to));

/** Removes a file, or a directory with its contents, if it exists. */
export const removePath = (path: string): Promise<void> => retrying(() => rm(path, { recursive: true, force: true }));

/** The synchronous version of `renamePath`. It blocks the thread while it waits. */
export function renamePathNow(from: string, to: string): void {
  for (const pauseMs of PAUSES_MS) {
    try {
      return renameSync(from, to);
    } catch (error) {
      if (!isHeld(error)) throw error;
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, pauseMs);
    }
  }
  renameSync(from, to);
}

async function retrying(act: () => Promise<void>): Promise<void> {
  for (const pauseMs of PAUSES_MS) {
    try {
      return await act();
    } catch (error) {
      if (!isHeld(error)) throw error;
      await pause(pauseMs);
    }
  }
  await act();
}
