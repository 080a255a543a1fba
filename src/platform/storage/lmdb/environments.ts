/**
 * Tracks which files LMDB has open in this process, and in which mode. lmdb-js opens each file once per process. A
 * second caller shares the first caller's handle (an LMDB *environment*), and so gets the first caller's mode,
 * whichever mode it asks for.
 *
 * If a file were opened read-only and then for writing, every write would fail, even after the reader had closed. This
 * module rejects that case before lmdb-js sees it. The opposite order is fine, because a reader can use a writer's
 * environment.
 *
 * Limitation: each worker thread tracks only the files that it opened itself.
 */
import { statSync } from 'node:fs';
import { HearsayError } from '../../../../crdts/error.ts';

interface Environment {
  userCount: number;
  readonly isReadOnly: boolean;
}

export type OpenMode = Pick<Environment, 'isReadOnly'>;

/**
 * Keyed by device and inode, because a directory can have many paths. The map is global in case this module is loaded
 * twice.
 */
const KEY = Symbol.for('hearsay.environments');
const shared = globalThis as { [KEY]?: Map<string, Environment> };
const environments = (shared[KEY] ??= new Map<string, Environment>());

const identityOf = (file: string): string => {
  const stat = statSync(file, { bigint: true, throwIfNoEntry: false });
  return stat === undefined ? '' : `${stat.dev} ${stat.ino}`;
};

export const isOpenHere = (file: string): boolean => environments.has(identityOf(file));

/**
 * Calls `open`, which may create `file`, and registers the file with the mode `mode`. Throws `StorageLocked` if a writer
 * opens a file that this process has open read-only, and any error from `open`. Call `leave` after LMDB has closed the
 * file.
 */
export function enter<T>(dir: string, file: string, mode: OpenMode, open: () => T): { opened: T; leave: () => void } {
  const known = environments.get(identityOf(file));
  if (known !== undefined && !mode.isReadOnly && known.isReadOnly) {
    const text = `The store in ${dir} is open read-only in this process. Close the store that openReadOnly() returned, then retry.`;
    throw new HearsayError('StorageLocked', text, { dir, pid: process.pid });
  }
  const opened = open();
  const identity = identityOf(file);
  const environment = known ?? { userCount: 0, ...mode };
  environment.userCount++;
  environments.set(identity, environment);
  const leave = (): void => {
    if (--environment.userCount === 0) environments.delete(identity);
  };
  return { opened, leave };
}
