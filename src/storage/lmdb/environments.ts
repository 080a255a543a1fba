/**
 * Which files LMDB has open in this process, and how. lmdb-js opens a file once for all of a process: who opens it a second time is given
 * the first one's way in, whatever was asked for.
 *
 *     open to read, then to write     every write would fail, and go on failing when the reader is closed
 *
 * So this is refused before lmdb-js hears of it. The other way round is fine: who reads may use a writer's way in.
 *
 * Weakness: threads do not see each other's.
 */
import { statSync } from 'node:fs';
import { HearsayError } from '../../../crdts/error.ts';

interface Environment {
  userCount: number;
  readonly isReadOnly: boolean;
}

export type Way = Pick<Environment, 'isReadOnly'>;

/** By device and number of the file: a directory has many names. One list, should there be two copies of this module. */
const KEY = Symbol.for('hearsay.environments');
const shared = globalThis as { [KEY]?: Map<string, Environment> };
const environments = (shared[KEY] ??= new Map<string, Environment>());

const identityOf = (file: string): string => {
  const stat = statSync(file, { bigint: true, throwIfNoEntry: false });
  return stat === undefined ? '' : `${stat.dev} ${stat.ino}`;
};

export const isOpenHere = (file: string): boolean => environments.has(identityOf(file));

/**
 * Opens `file` with `open`, which may make it, in this way. Throws `StorageLocked` where this process has it open in another, and what `open`
 * throws. `leave` is to be called once LMDB has closed it.
 */
export function enter<T>(dir: string, file: string, way: Way, open: () => T): { opened: T; leave: () => void } {
  const known = environments.get(identityOf(file));
  if (known !== undefined && !way.isReadOnly && known.isReadOnly) {
    const text = `The store in ${dir} is being looked into in this process: close what openReadOnly() gave, then open it.`;
    throw new HearsayError('StorageLocked', text, { dir, pid: process.pid });
  }
  const opened = open();
  const identity = identityOf(file);
  const environment = known ?? { userCount: 0, ...way };
  environment.userCount++;
  environments.set(identity, environment);
  const leave = (): void => {
    if (--environment.userCount === 0) environments.delete(identity);
  };
  return { opened, leave };
}
