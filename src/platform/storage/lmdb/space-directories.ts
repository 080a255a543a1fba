/**
 * The directories of a leaf's named spaces. Each is a store of its own, below that of the default space:
 *
 *     DIR/spaces/team_7-<hash of the name>/
 *     DIR/spaces/destroyed                     while `destroy` is removing the whole store
 *
 * A space's data is found by computing the name of its directory again, so the result of `spaceDirectory` must not
 * change.
 */
import { createHash } from 'node:crypto';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { statOf } from './directory.ts';

export const SPACES_DIR = 'spaces';
export const DESTROYED_FILE = join(SPACES_DIR, 'destroyed');

const DIRECTORY_NAME = /^[a-z0-9_]{1,32}-[0-9a-f]{32}$/;

/** The result is valid and distinct on every file system, whatever the name contains. */
export function spaceDirectory(dir: string, name: string): string {
  const hint = name.toLowerCase().replace(/[^a-z0-9]/g, '_');
  return join(dir, SPACES_DIR, `${hint.slice(0, 32)}-${createHash('sha256').update(name).digest('hex').slice(0, 32)}`);
}

/** Returns the paths of the spaces that are stored below `dir`. */
export function spaceDirectories(dir: string): string[] {
  const parent = join(dir, SPACES_DIR);
  if (statOf(parent)?.isDirectory() !== true) return [];
  return readdirSync(parent)
    .filter((name) => DIRECTORY_NAME.test(name))
    .map((name) => join(parent, name));
}

/** Throws `StorageMissing` if the store in `dir` is what an interrupted `destroy` has left. */
export function refuseDestroyed(dir: string): void {
  if (statOf(join(dir, DESTROYED_FILE)) === undefined) return;
  throw new HearsayError('StorageMissing', `The store in ${dir} was destroyed. Open it to remove what is left.`, {
    dir,
  });
}

/** The size of the files in one space's directory. */
export function directoryBytes(dir: string): number {
  const names = statOf(dir) === undefined ? [] : readdirSync(dir);
  return names.reduce((sum, name) => sum + (statOf(join(dir, name))?.size ?? 0), 0);
}
