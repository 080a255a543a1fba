/**
 * Opens LMDB's *environment*, its handle on a data file, after rejecting two cases that lmdb-js's `open` mishandles:
 *
 *   - All threads of a process share one environment per file, with the mode of the first caller. If that is a reader,
 *     every write would fail, even after the reader had closed. A reader can use a writer's environment.
 *   - ⚑ reader-seen: two processes in different containers may have the same pid, and so need the same lock
 *     (reader-table.ts). The second would wait 10 s for it and then crash.
 *
 * Only lmdb-js's native module knows what other threads have open, and only it may touch `lock.mdb`. So this file opens
 * the environment there first, tests it, and holds it until `open` shares it. lmdb-js exports that module without
 * declaring it, which is one reason why its version is pinned.
 */
import { constants } from 'node:os';
import type { RootDatabaseOptionsWithPath } from 'lmdb';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { Root } from './lmdb-tree.ts';
import type { Environment, Lmdb } from './platform.ts';

type Options = RootDatabaseOptionsWithPath & { readonly path: string };

const MDB_RDONLY = 0x2_0000;

/** Throws `StorageLocked`, `ProcessIdTaken` or LMDB's error, and then holds nothing. */
export function openEnvironment(lmdb: Lmdb, options: Options): Root {
  const root = holding(lmdb, options, (held) => (hasOwnPid(held) ? undefined : share(lmdb, held, options)));
  if (root !== undefined) return root;
  // A killed process with the same pid may have left entries, whose pages would never be reused. LMDB removes all
  // entries with this pid when it closes an environment that has read. If they are ours, the environment stays open.
  holding(lmdb, options, (held) => register(lmdb, held, options.path));
  return holding(lmdb, options, (held) => share(lmdb, held, options));
}

function holding<T>(lmdb: Lmdb, options: Options, act: (held: Environment) => T): T {
  const held = new lmdb.nativeAddon.Env();
  // The first open fixes the flags. An option that lmdb-js turns into a flag, such as `noSync`, must be added here.
  // The buffer for keys is required, but nothing is looked up.
  held.open({ ...options, keyBytes: Buffer.alloc(8) }, options.readOnly === true ? MDB_RDONLY : 0, 0);
  try {
    return act(held);
  } finally {
    held.close();
  }
}

const hasOwnPid = (held: Environment): boolean =>
  held.readerList().some((line) => Number.parseInt(line, 10) === process.pid);

function share(lmdb: Lmdb, held: Environment, options: Options): Root {
  const { path: dir, readOnly = false } = options;
  if (!readOnly && (lmdb.nativeAddon.getEnvFlags(held.address) & MDB_RDONLY) !== 0) {
    const text = `The store in ${dir} is open read-only in this process. Close the store that openReadOnly() returned, then retry.`;
    throw new HearsayError('StorageLocked', text, { dir, pid: process.pid });
  }
  register(lmdb, held, dir);
  return lmdb.open(options);
}

/** Takes the lock of this process's pid, which the first read transaction does. */
function register(lmdb: Lmdb, held: Environment, dir: string): void {
  try {
    new lmdb.nativeAddon.Txn(held, MDB_RDONLY).abort();
  } catch (cause) {
    if ((cause as { code?: unknown }).code !== constants.errno.EAGAIN) throw cause;
    const text =
      `Another process that uses the store in ${dir} has the same process id as this one (${process.pid}). This can happen across containers, ` +
      'and LMDB identifies readers only by process id. Run this process in the same container (docker exec), or let both containers ' +
      'share a PID namespace (docker run --pid=container:NAME).';
    throw new HearsayError('ProcessIdTaken', text, { dir, pid: process.pid }, cause);
  }
}
