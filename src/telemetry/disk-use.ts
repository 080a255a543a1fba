/** How large a store's files are, and how much room is beside them: asked of the file system, not of the store. */
import { readdir, stat, statfs } from 'node:fs/promises';
import { join } from 'node:path';

export interface DiskUse {
  /** Of the files in the directory. */
  readonly bytes: number;
  /** What this user may still write there. */
  readonly freeBytes: number;
}

/** null: it cannot be said, as of a directory that is gone. Looks at a few files, not into them. */
export async function diskUse(dir: string): Promise<DiskUse | null> {
  try {
    const [names, { bavail, bsize }] = await Promise.all([readdir(dir), statfs(dir)]);
    const sizes = await Promise.all(names.map((name) => sizeOf(join(dir, name))));
    return { bytes: sizes.reduce((sum, size) => sum + size, 0), freeBytes: bavail * bsize };
  } catch {
    return null;
  }
}

/** A file that has just gone has none. */
async function sizeOf(path: string): Promise<number> {
  try {
    const stats = await stat(path);
    return stats.isFile() ? stats.size : 0;
  } catch {
    return 0;
  }
}
