/** The size of a store's files and the free disk space, as reported by the file system. */
import { readdir, stat, statfs } from 'node:fs/promises';
import { join } from 'node:path';

export interface DiskUse {
  /** The total size of the files in the directory. */
  readonly bytes: number;
  /** The space available to this user. */
  readonly freeBytes: number;
}

/** Reads only file metadata. Returns null on failure, for example if the directory is gone. */
export async function diskUse(dir: string): Promise<DiskUse | null> {
  try {
    const [names, { bavail, bsize }] = await Promise.all([readdir(dir), statfs(dir)]);
    const sizes = await Promise.all(names.map((name) => sizeOf(join(dir, name))));
    return { bytes: sizes.reduce((sum, size) => sum + size, 0), freeBytes: bavail * bsize };
  } catch {
    return null;
  }
}

/** Returns 0 for a file that was just deleted. */
async function sizeOf(path: string): Promise<number> {
  try {
    const stats = await stat(path);
    return stats.isFile() ? stats.size : 0;
  } catch {
    return 0;
  }
}
