/** Finds the files of a served directory. It finds nothing outside it, no name that begins with a dot, and no secret. */
import type { Stats } from 'node:fs';
import { realpath, stat } from 'node:fs/promises';
import { isAbsolute, join, relative } from 'node:path';
import { holdsSecret, isInStore } from './secrets.ts';

export interface DiskFile {
  /** The real path, with symbolic links resolved. */
  readonly file: string;
  readonly stats: Stats;
}

/** Also matches `..`, and treats a backslash as a separator, as some systems do. */
export const isHidden = (path: string): boolean => /(^|[/\\])\./.test(path);

/** Returns the file or directory, or undefined if it is missing, outside `dir`, hidden, secret or inaccessible. */
export async function findEntry(dir: string, path: string): Promise<DiskFile | undefined> {
  try {
    const [root, file] = await Promise.all([realpath(dir), realpath(join(dir, path))]);
    const relativePath = relative(root, file);
    if (isAbsolute(relativePath) || isHidden(relativePath) || isInStore(root, file)) return undefined;
    const stats = await stat(file);
    // Opening a pipe or a device could block.
    return stats.isDirectory() || (stats.isFile() && !(await holdsSecret(file))) ? { file, stats } : undefined;
  } catch (error) {
    if (ABSENT.has((error as NodeJS.ErrnoException).code ?? '')) return undefined;
    throw error;
  }
}

const ABSENT = new Set(['ENOENT', 'ENOTDIR', 'ENAMETOOLONG', 'ELOOP', 'EACCES', 'EPERM', 'EINVAL']);

/**
 * The modification time alone is not enough, because some tools give every file the same one. The system sets ctime,
 * and tools cannot choose it.
 */
export const etagOf = ({ size, mtimeMs, ctimeMs }: Stats): string =>
  `W/"${[size, mtimeMs, ctimeMs].map((each) => Math.floor(each).toString(36)).join('-')}"`;
