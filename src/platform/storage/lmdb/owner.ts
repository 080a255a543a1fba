/**
 * Sets the owner of a store's files. Root may compact or inspect the store of a node that runs as another user. Any
 * file created then must belong to that user, or the node could not open it.
 */
import { constants, type Stats, statSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';

/** Returns the owner that files in `dir` should get, or null if they can stay with the current user. */
function ownerOf(dir: string): Stats | null {
  if (process.getuid?.() !== 0) return null;
  const found = statSync(dir);
  return found.uid === 0 ? null : found;
}

/** Gives the named files to the owner of the directory, if they exist and belong to root. */
export async function giveToOwner(dir: string, names: readonly string[]): Promise<void> {
  const owner = ownerOf(dir);
  for (const name of owner === null ? [] : names) {
    // Do not follow links: the directory's owner could point one at a file that they must not own.
    const file = await open(join(dir, name), constants.O_RDONLY | constants.O_NOFOLLOW).catch(() => null);
    const found = await file?.stat();
    if (found?.isFile() && found.nlink === 1 && found.uid === 0) await file?.chown(owner!.uid, owner!.gid);
    await file?.close();
  }
}

/**
 * Creates an empty file for the directory's owner, unless it exists. LMDB's reader table cannot be given away later,
 * because closing a second descriptor would release LMDB's locks on it.
 */
export async function makeOwned(dir: string, name: string): Promise<void> {
  const owner = ownerOf(dir);
  if (owner === null) return;
  const file = await open(join(dir, name), 'wx', 0o664).catch(() => null);
  await file?.chown(owner.uid, owner.gid);
  await file?.close();
}
