/**
 * Whose the files of a store are. An administrator may compact the store of a node that runs as a user of its own, or look into it: what is made then belongs to
 * that user, who could not open it otherwise.
 */
import { constants, type Stats, statSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';

/** To whom files in `dir` are to belong; null: to this user, as they do. */
function ownerOf(dir: string): Stats | null {
  if (process.getuid?.() !== 0) return null;
  const found = statSync(dir);
  return found.uid === 0 ? null : found;
}

/** Gives these files, where they are there and belong to root, to the owner of their directory. */
export async function giveToOwner(dir: string, names: readonly string[]): Promise<void> {
  const owner = ownerOf(dir);
  for (const name of owner === null ? [] : names) {
    // Whoever owns the directory may have put a link there, to a file that he is not to have.
    const file = await open(join(dir, name), constants.O_RDONLY | constants.O_NOFOLLOW).catch(() => null);
    const found = await file?.stat();
    if (found?.isFile() && found.nlink === 1 && found.uid === 0) await file?.chown(owner!.uid, owner!.gid);
    await file?.close();
  }
}

/**
 * Makes an empty file for him, where there is none. LMDB's table of readers cannot be given away later: to close it once more would give back the locks that LMDB has
 * on it.
 */
export async function makeOwned(dir: string, name: string): Promise<void> {
  const owner = ownerOf(dir);
  if (owner === null) return;
  const file = await open(join(dir, name), 'wx', 0o664).catch(() => null);
  await file?.chown(owner.uid, owner.gid);
  await file?.close();
}
