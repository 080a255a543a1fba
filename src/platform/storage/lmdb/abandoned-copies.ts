/**
 * Removes the copy that a killed compaction or restore has left. It can be as large as the store, and it keeps data
 * that is deleted later. A copy is removed only under the lock that its maker held, so never while it is being made.
 *
 * A copy that cannot be removed does not stop a store from opening.
 */
import { existsSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { removePath } from '../held-files.ts';
import { type DirectoryLock, lockDirectory } from './lock.ts';
import { spaceDirectories } from './space-directories.ts';

/** The directory of a compaction's copy, inside the store's directory. */
export const WORK_DIR = 'compacting';

/** The directory of a restore into `home` has this path, followed by eight hexadecimal digits. */
export const restorePrefixOf = (home: string): string => join(dirname(home), `.${basename(home)}.restoring-`);

/**
 * Removes what killed compactions have left in a store, and in a leaf's spaces, which it may never open again. Returns
 * true if the store itself had a copy. Its next lock can then no longer tell that the last holder crashed.
 */
export async function removeCompactions(dir: string): Promise<boolean> {
  const stores = [dir, ...readableSpaces(dir)].filter((store) => existsSync(join(store, WORK_DIR)));
  for (const store of stores) await ifUnlocked(store, () => removePath(join(store, WORK_DIR)));
  return stores.includes(dir);
}

function readableSpaces(dir: string): string[] {
  try {
    return spaceDirectories(dir);
  } catch {
    return [];
  }
}

/** Removes what killed restores into `home` have left beside it. */
export async function removeRestores(home: string): Promise<void> {
  for (const name of await readdir(dirname(home)).catch(() => [])) {
    const dir = join(dirname(home), name);
    if (dir.replace(/[0-9a-f]{8}$/, '') !== restorePrefixOf(home)) continue;
    // A running restore releases its lock shortly before it ends, so a free lock proves nothing.
    await ifUnlocked(dir, async ({ isAfterCrash }) => (isAfterCrash ? removePath(dir) : undefined));
  }
}

async function ifUnlocked(dir: string, act: (lock: DirectoryLock) => Promise<void>): Promise<void> {
  const lock = await lockDirectory(dir).catch(() => undefined);
  if (lock === undefined) return;
  await act(lock).catch(() => {});
  await lock.release();
}
