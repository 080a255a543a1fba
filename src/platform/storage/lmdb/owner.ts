/**
 * Sets the owner and the mode of a store's files. Only the owner may use them, because any other account could bypass
 * the node's access control, and a directory from `mkdir` does not keep it out.
 *
 * Root may compact or inspect the store of a node that runs as another user. Any file created then must belong to that
 * user, or the node could not open it.
 */
import { randomUUID } from 'node:crypto';
import { constants, existsSync, type Stats, statSync } from 'node:fs';
import { chmod, link, lstat, open, rm } from 'node:fs/promises';
import { join } from 'node:path';

export const OWNER_ONLY = 0o600;

/** Closes the named files to other accounts. Skips a file that is missing, another user's, or on a disk without modes. */
export async function closeToOthers(dir: string, names: readonly string[]): Promise<void> {
  for (const path of names.map((name) => join(dir, name))) {
    const found = await lstat(path).catch(() => null);
    if (process.platform !== 'win32' && found?.isFile() && (found.mode & 0o077) !== 0)
      await chmod(path, found.mode & 0o700).catch(() => {});
  }
}

/** Returns the owner of `path`, or null if new files can stay with the current user. */
function ownerOf(path: string): Stats | null {
  if (process.getuid?.() !== 0) return null;
  const found = statSync(path);
  return found.uid === 0 ? null : found;
}

/** Gives the named files or directories to the owner of `model`, if they exist and belong to root. */
export async function giveToOwner(dir: string, names: readonly string[], model = dir): Promise<void> {
  const owner = ownerOf(model);
  for (const name of owner === null ? [] : names) {
    // Do not follow links: the directory's owner could point one at a file that they must not own.
    const file = await open(join(dir, name), constants.O_RDONLY | constants.O_NOFOLLOW).catch(() => null);
    const found = await file?.stat();
    const hasOneName = found?.isDirectory() || (found?.isFile() && found.nlink === 1);
    if (hasOneName && found?.uid === 0) await file?.chown(owner!.uid, owner!.gid);
    await file?.close();
  }
}

/**
 * Creates an empty file for the directory's owner, unless it exists. ⚑ reader-seen: the file gets its name only after
 * it is closed, because a concurrent open may lock it as soon as it has that name.
 */
export async function makeOwned(dir: string, name: string): Promise<void> {
  const owner = ownerOf(dir);
  const path = join(dir, name);
  if (owner === null || existsSync(path)) return;
  const draft = `${path}.${randomUUID()}`;
  const file = await open(draft, 'wx', OWNER_ONLY).catch(() => null);
  if (file === null) return;
  try {
    await file.chown(owner.uid, owner.gid);
    await file.close();
    // It fails if the file exists by now, or if the file system has no links. LMDB then creates the file.
    await link(draft, path).catch(() => {});
  } finally {
    await file.close();
    await rm(draft, { force: true });
  }
}
