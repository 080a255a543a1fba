/**
 * Allows one writer per directory, with a lock that the operating system releases however the lock holder exits.
 *
 * Two processes writing one store would use the same dots for different events, so the second must be rejected. But a
 * process killed by SIGKILL or by running out of memory must not leave the store locked. Node has no `flock`. A pid
 * file cannot be checked from another container on the same volume, where every process is pid 1, and replacing a stale
 * pid file is a race. So the lock is a *listening Unix socket* in the directory. The kernel knows whether a process is
 * listening, and this works across containers because a socket file belongs to the file system.
 *
 * To take the lock, a process listens under a temporary name and renames the socket to `writer-PID-NONCE.lock`. It then
 * connects to every other such socket. If one accepts, its process holds the lock and this one withdraws. If one
 * refuses, its process is dead and the file is removed.
 *   - There are never two lock holders. Each process listens under its final name before it checks, so the later one
 *     sees the earlier one.
 *   - Removal is safe. Names are never reused, and a socket is already listening when it gets its final name, so a
 *     refused connection means that the lock holder is gone.
 *   - Two processes that start at the same moment may both be rejected.
 *
 * On Windows the lock is a named pipe, which is unique and disappears with its process. The lock holder also keeps an
 * empty file under the socket's name, so that the next one can tell whether it crashed.
 *
 * Limitation: a store needs a file system that supports socket files. On a file system shared by several machines, the
 * lock works only within each machine. LMDB maps its file into memory and does not support those file systems either.
 */
import { createHash, randomBytes } from 'node:crypto';
import { readdirSync, realpathSync, renameSync } from 'node:fs';
import { mkdtemp, rm, rmdir, symlink, writeFile } from 'node:fs/promises';
import { connect, createServer, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { removePath } from '../held-files.ts';
import { isFull } from '../disk-space.ts';
import { storageFull } from '../storage-errors.ts';

export interface DirectoryLock {
  /** True if the previous lock holder was killed or its machine stopped. */
  readonly isAfterCrash: boolean;
  /** Releases the lock. Idempotent. */
  release(): Promise<void>;
}

/**
 * The final and the temporary name of a lock's socket. Processes of different releases exclude each other only if they
 * use the same names, here and in `pipeOf`. `WORK_FILE` in abandoned-work.ts matches them too.
 */
const LASTING_NAME = /^writer-(\d+)-[0-9a-f]{16}\.lock$/;
const PASSING_NAME = /^writer-\d+-[0-9a-f]{16}\.lock\.new$/;

/**
 * Takes the writer lock on `dir`, which must exist. Throws `StorageLocked` if this or another process holds it, and the
 * file system's error if the socket cannot be created.
 */
export async function lockDirectory(dir: string, platform: NodeJS.Platform = process.platform): Promise<DirectoryLock> {
  const home = realpathSync.native(dir);
  if (platform === 'win32') return lockByPipe(home);
  return lockBySocket(home).catch((cause: unknown) => Promise.reject(isFull(cause) ? storageFull(dir, cause) : cause));
}

/** Whether a process is writing the store in `dir`, as far as this user can tell. */
export async function isLocked(dir: string, platform: NodeJS.Platform = process.platform): Promise<boolean> {
  const home = realpathSync.native(dir);
  if (platform === 'win32') return isAnswered(pipeOf(home));
  const names = lockNamesIn(home);
  return inReach(home, async (near) => {
    for (const name of names) if (await isAnswered(join(near, name))) return true;
    return false;
  });
}

const newLockName = (): string => `writer-${process.pid}-${randomBytes(8).toString('hex')}.lock`;
const lockNamesIn = (home: string): string[] => readdirSync(home).filter((name) => LASTING_NAME.test(name));

const SOCKET_PATH_BYTES_MAX = 103;
/** The longest socket name, with a leading separator and the largest possible pid. */
const NAME_BYTES_MAX = '/writer-4194304-0123456789abcdef.lock.new'.length;

/**
 * Socket paths have a lower length limit than directory paths. If `home` is too long, `act` receives a short symbolic
 * link to it.
 */
async function inReach<T>(home: string, act: (near: string) => Promise<T>): Promise<T> {
  if (Buffer.byteLength(home) + NAME_BYTES_MAX <= SOCKET_PATH_BYTES_MAX) return act(home);
  const shortcut = await mkdtemp(join(tmpdir(), 'hearsay-'));
  const near = join(shortcut, 'd');
  try {
    await symlink(home, near);
    return await act(near);
  } finally {
    await rm(near, { force: true });
    await rmdir(shortcut);
  }
}

async function lockBySocket(home: string): Promise<DirectoryLock> {
  const name = newLockName();
  let server: Server | undefined;
  const release = async (): Promise<void> => {
    await rm(join(home, name), { force: true });
    if (server !== undefined) await stop(server);
  };
  try {
    const isAfterCrash = await inReach(home, async (near) => {
      server = await listen(join(near, `${name}.new`));
      renameSync(join(home, `${name}.new`), join(home, name));
      return refuseOthers(home, near, name);
    });
    return { release, isAfterCrash };
  } catch (error) {
    await rm(join(home, `${name}.new`), { force: true });
    await release();
    // A concurrent process removed the temporary socket as stale. That process gets the lock.
    if ((error as NodeJS.ErrnoException).syscall === 'rename') throw locked(home);
    throw error;
  }
}

/** Throws if another process holds the lock. Returns true if a previous lock holder died without releasing it. */
async function refuseOthers(home: string, near: string, own: string): Promise<boolean> {
  let hasDead = false;
  for (const other of readdirSync(home)) {
    const holder = LASTING_NAME.exec(other)?.[1];
    if (other === own || (holder === undefined && !PASSING_NAME.test(other))) continue;
    const answers = await isAnswered(join(near, other));
    // A temporary socket that accepts belongs to a process that has yet to check, and that will see this one.
    if (answers && holder !== undefined) throw locked(home, Number(holder));
    // If a temporary socket was not listening yet, its owner finds it gone and is rejected.
    if (!answers) await rm(join(home, other), { force: true });
    hasDead ||= !answers && holder !== undefined;
  }
  return hasDead;
}

async function lockByPipe(home: string): Promise<DirectoryLock> {
  const server = await listen(pipeOf(home)).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'EADDRINUSE') throw error;
    const holder = LASTING_NAME.exec(lockNamesIn(home)[0] ?? '')?.[1];
    throw locked(home, holder === undefined ? undefined : Number(holder));
  });
  const marker = join(home, newLockName());
  const release = async (): Promise<void> => {
    // A marker that stays only makes the next open check the file first.
    await removePath(marker).catch(() => {});
    await stop(server);
  };
  try {
    const dead = lockNamesIn(home);
    await writeFile(marker, '');
    // Windows may be unable to remove a socket that Linux left. That only makes each open check the file first.
    for (const name of dead) await rm(join(home, name)).catch(() => {});
    return { release, isAfterCrash: dead.length > 0 };
  } catch (error) {
    await release();
    throw error;
  }
}

const pipeOf = (home: string): string =>
  `\\\\.\\pipe\\hearsay-${createHash('sha256').update(home.toLowerCase()).digest('hex').slice(0, 32)}`;

function listen(path: string): Promise<Server> {
  return new Promise((resolve, reject) => {
    const server = createServer((socket) => socket.destroy());
    server.once('error', reject);
    // `exclusive`: otherwise a cluster worker would share the socket of its primary process.
    //
    // `writableAll`: other users must be able to connect, or a stale socket would lock them out.
    server.listen({ path, exclusive: true, writableAll: true }, () => {
      server.off('error', reject);
      // Later errors, such as too many open files, do not affect the lock.
      server.on('error', () => {});
      server.unref();
      resolve(server);
    });
  });
}

function stop(server: Server): Promise<void> {
  return new Promise((resolve) => {
    // The callback gets an error if the server is already closed, which is fine.
    server.close(() => resolve());
  });
}

/**
 * Whether a process is listening at `path`. Only a refused connection, a missing file or a plain file (from Windows)
 * counts as no, so the lock stays held in case of doubt.
 */
function isAnswered(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(path);
    socket.once('connect', () => {
      socket.destroy();
      resolve(true);
    });
    socket.once('error', (error: NodeJS.ErrnoException) => {
      resolve(!['ECONNREFUSED', 'ENOENT', 'ENOTSOCK'].includes(error.code ?? ''));
    });
  });
}

const RUN_AGAIN =
  'A framework may run a server module again, as after an edit. Open the store once: globalThis.store ??= open(options).';

function locked(dir: string, pid?: number): HearsayError {
  const holder = pid === undefined ? 'a process' : pid === process.pid ? 'this process' : `process ${pid}`;
  const text =
    `The store in ${dir} is open for writing in ${holder}. ` +
    'Close it there, use another directory, or read it with openReadOnly() (--dir on the command line).' +
    (pid === process.pid ? ` ${RUN_AGAIN}` : '');
  return new HearsayError('StorageLocked', text, pid === undefined ? { dir } : { dir, pid });
}
