/**
 * The directory that a restore fills. The directory itself is never replaced: it may be a mount point, a link or the current
 * directory, its parent may not be writable, and its owner and mode must stay.
 *
 * The store is built in a temporary directory inside it. The files then move up under the target's lock, and the data file goes last.
 * So a killed restore never leaves a partial store that can be opened, and the next restore removes what it has left.
 *
 *     .restoring/store ──rename──▶ .restoring/finished ──each file──▶ the target
 */
import { existsSync } from 'node:fs';
import { mkdir, readdir, readFile, rmdir, writeFile } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { syncDirectory } from '../../platform/storage/fsync.ts';
import { removePath, renamePath } from '../../platform/storage/held-files.ts';
import { DATA_FILE, LOCK_FILE, prepareDirectory, RESTORING_DIR } from '../../platform/storage/lmdb/directory.ts';
import { giveToOwner } from '../../platform/storage/lmdb/owner.ts';
import { messageOf } from '../../platform/storage/refusals.ts';
import { isFull, shortageText } from '../../platform/storage/disk-space.ts';

/** What an operating system puts on an empty disk, and the lock of a restore. */
const IGNORED =
  /^(lost\+found|System Volume Information|\$RECYCLE\.BIN|@eaDir|#recycle|\.(fseventsd|Spotlight-V100|Trashes|Trash-\d+|DS_Store|snapshots?|zfs)|writer-.*\.lock(\.new)?)$/;

/** Creates a closed store in `storeDir`. It may put temporary data beside that. */
type Build<Result> = (storeDir: string) => Promise<Result>;

/** Throws `DirectoryInUse` unless a restore may fill this directory. */
export async function checkTarget(dir: string): Promise<void> {
  const home = resolve(dir);
  const names = await readdir(home).catch((error: NodeJS.ErrnoException) => error.code);
  if (names === 'ENOENT') return;
  if (Array.isArray(names) && (wasMoving(home) || strangersIn(names).length === 0)) return;
  const what = Array.isArray(names) ? 'is not empty' : 'is not a readable directory';
  const text = `${home} ${what}. A restore creates a new store, so choose a new or empty directory.`;
  throw new HearsayError('DirectoryInUse', text, { dir: home });
}

const strangersIn = (names: readonly string[]): string[] =>
  names.filter((name) => name !== RESTORING_DIR && !IGNORED.test(name));

/** Whether a restore was killed while it moved its files up. */
const wasMoving = (home: string): boolean =>
  existsSync(join(home, RESTORING_DIR, 'finished', DATA_FILE)) && !existsSync(join(home, DATA_FILE));

/**
 * After an error, the target is as before. Throws `DirectoryInUse`, `DirectoryNotWritable`, `StorageFailed`, `StorageLocked` while
 * another restore or a node uses the directory, or like `build`.
 */
export async function buildInside<Result>(dir: string, build: Build<Result>): Promise<Result> {
  const home = resolve(dir);
  const workDir = join(home, RESTORING_DIR);
  const isNew = !existsSync(home);
  try {
    // The copy of a killed restore may have filled the disk, so free space is checked only when the store is created.
    const lock = await prepareDirectory(home, process.platform, 0);
    try {
      await removeAbandoned(home);
      const storeDir = join(workDir, 'store');
      await attempt(home, () => mkdir(workDir, { mode: 0o700 }));
      const result = await build(storeDir);
      // The next open recreates LMDB's reader table.
      await removePath(join(storeDir, LOCK_FILE));
      await moveUp(storeDir, home);
      return result;
    } finally {
      // The next restore removes what stays.
      await removePath(workDir).catch(() => {});
      await lock.release();
    }
  } catch (error) {
    if (isNew) await rmdir(home).catch(() => {});
    throw aboutHome(error, workDir, home);
  }
}

/** Call under the lock. It checks the target again, because a node may have started in it since. */
async function removeAbandoned(home: string): Promise<void> {
  await checkTarget(home);
  const moved = wasMoving(home) ? await readFile(join(home, RESTORING_DIR, 'files'), 'utf8') : '';
  for (const name of await readdir(home)) if (moved.split('\n').includes(name)) await removePath(join(home, name));
  await removePath(join(home, RESTORING_DIR));
}

async function moveUp(storeDir: string, home: string): Promise<void> {
  const workDir = dirname(storeDir);
  const finished = join(workDir, 'finished');
  const others = (await readdir(storeDir)).filter((name) => name !== DATA_FILE);
  const undo = async (): Promise<void> => {
    for (const name of [DATA_FILE, ...others]) await removePath(join(home, name));
  };
  try {
    await attempt(home, async () => {
      await writeFile(join(workDir, 'files'), others.join('\n'), { flush: true });
      await renamePath(storeDir, finished);
      await syncDirectory(workDir);
      for (const name of others) await renamePath(join(finished, name), join(home, name));
      // Root may restore for a node that runs as another user.
      await giveToOwner(home, others);
      await syncDirectory(home);
      await renamePath(join(finished, DATA_FILE), join(home, DATA_FILE));
      await giveToOwner(home, [DATA_FILE]);
    });
  } catch (error) {
    await undo();
    throw error;
  }
  await syncOrUndo(home, undo);
}

/** Rewrites an error to name the target directory, because the caller never sees the temporary one. */
function aboutHome(error: unknown, workDir: string, home: string): unknown {
  if (!(error instanceof HearsayError)) return error;
  const { dir } = error.facts;
  const facts = { ...error.facts, dir: home };
  if (error.code === 'StorageFull' || isFull(error.cause)) {
    const advice = shortageText(home, error.cause, 'Free up disk space, or choose a directory on another disk.');
    const text = `There is no room to restore to ${home}. The partial store was removed. ${advice}`;
    return new HearsayError('StorageFull', text, facts, error.cause);
  }
  if (error.code === 'DirectoryNotWritable' && (error.cause as NodeJS.ErrnoException | undefined)?.code === 'EIO')
    return syncFailure(home, error.cause);
  if (typeof dir !== 'string' || !dir.startsWith(workDir)) return error;
  return new HearsayError(error.code, error.message.replaceAll(dir, home), facts, error.cause);
}

/** Runs a file system operation in `home`, and reports a failure as `DirectoryNotWritable`. */
async function attempt(home: string, act: () => Promise<unknown>): Promise<void> {
  try {
    await act();
  } catch (cause) {
    const text = `Cannot create ${home} (${messageOf(cause)}).`;
    throw new HearsayError('DirectoryNotWritable', text, { dir: home }, cause);
  }
}

/** Makes the last rename durable. If that fails, the store is removed again: it might not survive a power cut. */
async function syncOrUndo(home: string, undo: () => Promise<void>): Promise<void> {
  try {
    await syncDirectory(home);
  } catch (cause) {
    await undo();
    throw syncFailure(home, cause);
  }
}

function syncFailure(home: string, cause: unknown): HearsayError {
  const text = `${home} could not be synced to the disk (${messageOf(cause)}). Check the disk, then restore again.`;
  return new HearsayError('StorageFailed', text, { dir: home }, cause);
}
