/**
 * Removes the copy that a killed compaction or migration has left. It can be as large as the store, and it keeps data
 * that is deleted later. A copy is removed only under the lock that its maker held, so never while it is being made.
 *
 * A copy that cannot be removed does not stop a store from opening.
 */
import { existsSync } from 'node:fs';
import { lstat, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { removePath } from '../held-files.ts';
import { lockDirectory } from './lock.ts';
import { spaceDirectories } from './space-directories.ts';

/** The directory of a compaction's copy, inside the store's directory. */
export const WORK_DIR = 'compacting';

/** The files that a store has while it is being built. */
const WORK_FILE = /^(data\.mdb|lock\.mdb(\.[0-9a-f-]{36})?|log\.[01]|closed|writer-\d+-[0-9a-f]{16}\.lock(\.new)?)$/;

/**
 * Removes the copy of a compaction of `dir`, whose lock the caller holds. A user may have something else under that
 * name, so other files stay, and a link is not followed.
 */
export async function removeCompaction(dir: string): Promise<void> {
  const workDir = join(dir, WORK_DIR);
  if ((await lstat(workDir).catch(() => undefined))?.isDirectory() !== true) return;
  const entries = await readdir(workDir, { withFileTypes: true });
  const own = entries.filter((entry) => !entry.isDirectory() && WORK_FILE.test(entry.name));
  if (own.length === entries.length) return removePath(workDir);
  for (const { name } of own) await removePath(join(workDir, name));
}

/**
 * Removes what killed compactions have left in a store, and in a leaf's spaces, which it may never open again. Returns
 * true if the store itself had a copy. Its next lock can then no longer tell that the last lock holder crashed.
 */
export async function removeCompactions(dir: string): Promise<boolean> {
  const stores = [dir, ...readableSpaces(dir)].filter((store) => existsSync(join(store, WORK_DIR)));
  for (const store of stores) await ifUnlocked(store, () => removeCompaction(store));
  return stores.includes(dir);
}

function readableSpaces(dir: string): string[] {
  try {
    return spaceDirectories(dir);
  } catch {
    return [];
  }
}

async function ifUnlocked(dir: string, act: () => Promise<void>): Promise<void> {
  const lock = await lockDirectory(dir).catch(() => undefined);
  if (lock === undefined) return;
  await act().catch(() => {});
  await lock.release();
}
