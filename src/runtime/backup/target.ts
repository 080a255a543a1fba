/**
 * The directory that a restore fills. The store is built in a temporary directory, so a killed restore never leaves a partial
 * store that can be opened, and the next restore removes what it has left.
 *
 * - *Beside* the target: one rename ends the restore.
 * - *Inside* it, which also works at the root of a disk. The files move up under the target's lock, and the data file goes last.
 *
 *       .restoring/store ──rename──▶ .restoring/finished ──each file──▶ the target
 */
import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { access, constants, mkdir, readdir, readFile, rmdir, stat, writeFile } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { hex } from '../../core/protocol/terms.ts';
import { syncDirectory } from '../../platform/storage/fsync.ts';
import { removePath, renamePath } from '../../platform/storage/held-files.ts';
import { removeRestores, restorePrefixOf } from '../../platform/storage/lmdb/abandoned-work.ts';
import { DATA_FILE, LOCK_FILE, prepareDirectory, RESTORING_DIR } from '../../platform/storage/lmdb/directory.ts';
import { messageOf } from '../../platform/storage/refusals.ts';
import { isFull, shortageText } from '../../platform/storage/disk-space.ts';

/** What an operating system puts on an empty disk, and the lock of a restore. */
const IGNORED =
  /^(lost\+found|System Volume Information|\$RECYCLE\.BIN|\.(fseventsd|Spotlight-V100|Trashes|DS_Store)|writer-.*\.lock(\.new)?)$/;

/** Creates a closed store in `storeDir`. It may put temporary data beside that only if it runs inside the target. */
type Build<Result> = (storeDir: string) => Promise<Result>;

/** Throws `DirectoryInUse` unless a restore may fill this directory. Returns true if it has to work inside. */
export async function checkTarget(dir: string): Promise<boolean> {
  const home = resolve(dir);
  const names = await readdir(home).catch((error: NodeJS.ErrnoException) => error.code);
  if (names === 'ENOENT') return false;
  if (Array.isArray(names) && (wasMoving(home) || strangersIn(names).length === 0))
    return names.length > 0 || !(await isReplaceable(home));
  const what = Array.isArray(names) ? 'is not empty' : 'is not a readable directory';
  const text = `${home} ${what}. A restore creates a new store, so choose a new or empty directory.`;
  throw new HearsayError('DirectoryInUse', text, { dir: home });
}

const strangersIn = (names: readonly string[]): string[] =>
  names.filter((name) => name !== RESTORING_DIR && !IGNORED.test(name));

/** Whether a restore was killed while it moved its files up. */
const wasMoving = (home: string): boolean =>
  existsSync(join(home, RESTORING_DIR, 'finished', DATA_FILE)) && !existsSync(join(home, DATA_FILE));

/** False for a mount point, and for a directory that an administrator has made in a place that this user cannot write. */
async function isReplaceable(home: string): Promise<boolean> {
  try {
    await access(dirname(home), constants.W_OK);
    return (await stat(home)).dev === (await stat(dirname(home))).dev;
  } catch {
    return false;
  }
}

/** After an error, the target is as before. Throws `DirectoryInUse`, `DirectoryNotWritable`, `StorageFailed`, or like `build`. */
export async function buildBeside<Result>(dir: string, build: Build<Result>): Promise<Result> {
  const home = resolve(dir);
  await removeRestores(home);
  const workDir = restorePrefixOf(home) + hex(randomBytes(4));
  try {
    await attempt(home, () => mkdir(dirname(home), { recursive: true }));
    const result = await build(workDir);
    // The next open recreates LMDB's reader table.
    await removePath(join(workDir, LOCK_FILE));
    await rmdir(home).catch(() => {});
    await attempt(home, () => renamePath(workDir, home));
    await syncOrUndo(home, dirname(home), () => removePath(home));
    return result;
  } catch (error) {
    await removePath(workDir);
    throw aboutHome(error, workDir, home);
  }
}

/** Like `buildBeside`. Also throws `StorageLocked` while another restore or a node uses the directory. */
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
      await syncDirectory(home);
      await renamePath(join(finished, DATA_FILE), join(home, DATA_FILE));
    });
  } catch (error) {
    await undo();
    throw error;
  }
  await syncOrUndo(home, home, undo);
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
  if (typeof dir !== 'string' || !dir.startsWith(workDir)) return error;
  return new HearsayError(error.code, error.message.replaceAll(dir, home), facts, error.cause);
}

/** Runs a file system operation in or beside `home`, and reports a failure as `DirectoryNotWritable`. */
async function attempt(home: string, act: () => Promise<unknown>): Promise<void> {
  try {
    await act();
  } catch (cause) {
    const text = `Cannot create ${home} (${messageOf(cause)}).`;
    throw new HearsayError('DirectoryNotWritable', text, { dir: home }, cause);
  }
}

/** Makes the last rename durable. If that fails, the store is removed again: it might not survive a power cut. */
async function syncOrUndo(home: string, renamedIn: string, undo: () => Promise<void>): Promise<void> {
  try {
    await syncDirectory(renamedIn);
  } catch (cause) {
    await undo();
    const text = `${home} could not be synced to the disk (${messageOf(cause)}). Check the disk, then restore again.`;
    throw new HearsayError('StorageFailed', text, { dir: home }, cause);
  }
}
