/**
 * Opening the storage of a node: LMDB, a copy-on-write B+ tree in one memory-mapped file, through lmdb-js.
 *
 * A store that opens wrongly does more harm than one that does not open, so everything is looked at before anything is
 * written: can the directory be written, is there room, is nobody else writing, is the file ours, of a format we know,
 * and whole. Each answer has an error code of its own.
 *
 * Layout of the file: the records are in the named database `records`; beside it the key `format` says `hearsay 3`. A
 * database with anything else in it is foreign and stays as it is (but for `lock.mdb`, which LMDB's every reader writes).
 *
 * Before LMDB stands a log (logged-storage.ts): with it a commit costs one append and one sync, and LMDB is written in large transactions, each synced:
 * pages, fdatasync, the root through a file opened with O_DSYNC. This is LMDB's own order. lmdb-js's default, `overlappingSync`, publishes first and
 * flushes afterwards; it adds a recovery of its own, and a failed flush makes its close() wait for ever.
 *
 * ⚑ old-builds: `format` is raised with the first write.
 *
 *     hearsay 1    no log, and each entry of the dot index by itself
 *     hearsay 2    the same, with a log that may have what the tree lacks
 *     hearsay 3    there may be a log, and groups of the dot index (crdts/dot-index.ts)
 *
 * Earlier builds wrote `relaxed` without any sync, and left a file `relaxed` beside the data that names the boot of the machine: of another boot, the
 * file may be torn, and is refused (`StorageTorn`).
 *
 * A file that was closed well and that nobody has touched since is looked through while the store is open already (checked-reads.ts): else opening would
 * take longer the more there is.
 *
 * Weakness: what a disk damages while the store is open is noticed once the guard has read everything (src/repair/guard.ts). Until then LMDB may
 * take it for the end of the store, or end the process; the next start tells which.
 * Weakness: a file that is cut off while it is open, and a sector that the disk cannot read, end the process (SIGBUS): LMDB maps the file
 * into memory.
 * Weakness: what is opened with `readOnly` on a read-only file system stays open until the process ends, since lmdb-js
 * forgets an environment whose lock file it could not open for writing.
 */
import { messageOf } from '../refusals.ts';
import { accessSync, closeSync, existsSync, openSync, readSync, type Stats, statfsSync, statSync } from 'node:fs';
import { access, constants, mkdir, open, readFile, rm, stat } from 'node:fs/promises';
import { uptime } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import type { RootDatabaseOptionsWithPath } from 'lmdb';
import { HearsayError } from '../../../crdts/error.ts';
import { forgetLeft, isAsLeft, noteLeft } from '../integrity/clean-shutdown.ts';
import type { Durability, Storage } from '../contract.ts';
import { CorruptStorage } from '../integrity/corrupt-storage.ts';
import { FORMAT_KEY } from '../integrity/lmdb-file.ts';
import { keyEncoder, LmdbTree, type Records, type Root } from './lmdb-tree.ts';
import { LogFilesOfDirectory } from '../wal/log-files.ts';
import { type LogPace, LoggedStorage } from '../wal/logged-storage.ts';
import { ReadOnlyView } from '../wal/read-only-view.ts';
import { LookingAhead } from '../integrity/checked-reads.ts';
import { syncDirectory, syncStoreDirectory } from '../fsync.ts';
import { makeOwned } from './owner.ts';
import { type LeftLog, noteOf, recover, takeOver } from '../wal/recovery.ts';
import { enter, isOpenHere } from './environments.ts';
import { extentOf, isKnown } from '../integrity/page-check.ts';
import { isSound, isSoundMeanwhile } from '../integrity/soundness.ts';
import { type DirectoryLock, isLocked, lockDirectory } from './lock.ts';
import { LOCK_FILE, READERS_MAX, refuseTwin } from './reader-table.ts';
import {
  isFull,
  lmdbFailure,
  corruptPageError,
  readerUnseen,
  storageFailed,
  storageFull,
  unreadable,
} from '../storage-errors.ts';

export interface LmdbOptions {
  /** The directory of the store, made when missing. Nothing else should live in it. */
  readonly dir: string;
  /** Default `strict`. */
  readonly durability?: Durability;
  /**
   * To look into a store, also while another process writes it: takes no lock, reads in each turn what is durable by
   * then, and writes throw `StorageReadOnly`. Default false.
   */
  readonly readOnly?: boolean;
  /**
   * Bytes that the data may take on the disk; a commit beyond fails with `StorageFull`. Kept to within what a single
   * transaction rewrites. Room that deletes leave is used again, but the file never shrinks. Default: no limit.
   */
  readonly mapSizeMax?: number;
  /** A new store that opens for nobody else before `finishLmdb`. Default false. */
  readonly isUnfinished?: boolean;
}

/** What differs between machines; tests hand in their own. */
export interface LmdbPlatform {
  /** Imports lmdb, and with it the binary that was prebuilt for this platform. */
  readonly load: () => Promise<Lmdb>;
  /** The same text for as long as the machine runs, another after each start. */
  readonly bootId: () => Promise<string>;
  readonly os: NodeJS.Platform;
  /** Page size of a new file; default that of the system: 4 KiB, 16 KiB on Apple silicon. A file keeps its own. */
  readonly pageBytes?: number;
  /** A file up to here is looked through for damage before it is written, a larger one once it is open. Default 512 MiB. */
  readonly checkedFirstBytes: number;
  readonly logPace?: Partial<LogPace>;
}

export interface Lmdb {
  open(options: RootDatabaseOptionsWithPath): Root;
}

/** The named database with everything in it. */
export const RECORDS = 'records';
/** Raise it when older code could misread what newer code writes. */
const FORMAT_VERSION = 3;
const FORMAT = `hearsay ${FORMAT_VERSION}`;
/** In the place of a format, while a store is put together. */
const UNFINISHED = 'hearsay unfinished';
export const DATA_FILE = 'data.mdb';
const RELAXED_FILE = 'relaxed';

/** LMDB's first page: a header of 24 bytes, then this number in the byte order of the machine. */
const LMDB_MAGIC = 0xbeefc0de;
const LMDB_MAGIC_OFFSET = 24;

/**
 * Below this even an empty store is not opened. LMDB maps its lock file into memory, and a mapped page for which the
 * disk has no room kills the process (SIGBUS) instead of giving an error.
 */
const FREE_BYTES_MIN = 256 * 1024;

const thisMachine: LmdbPlatform = {
  load: () => import('lmdb'),
  bootId: readBootId,
  os: process.platform,
  // A quarter of a second.
  checkedFirstBytes: 512 * 2 ** 20,
};

/**
 * Opens the store in `options.dir`, and makes it when there is none. Throws, each time with what to do about it:
 * `StorageUnavailable` (no lmdb for this platform), `DirectoryNotWritable`, `StorageLocked` (someone writes it),
 * `StorageFull`, `StorageMissing` (when only reading), `FormatForeign`, `FormatTooNew`, `StorageTorn`; else
 * `StorageFailed`. After a throw nothing is held, and a file that was refused is as it was.
 */
export async function openLmdb(options: LmdbOptions, machine: Partial<LmdbPlatform> = {}): Promise<Storage> {
  const platform: LmdbPlatform = { ...thisMachine, ...machine };
  const lmdb = await loadLmdb(platform);
  if (options.readOnly === true) {
    await refuseMissing(options.dir);
    const tree = await openTree(lmdb, options, platform);
    return tree instanceof CorruptStorage
      ? tree
      : new ReadOnlyView(options.dir, tree, new LogFilesOfDirectory(options.dir));
  }
  const lock = await prepareDirectory(options.dir, platform);
  try {
    return await openLogged(lmdb, options, platform, lock);
  } catch (error) {
    await lock.release();
    throw error;
  }
}

async function openLogged(
  lmdb: Lmdb,
  options: LmdbOptions,
  platform: LmdbPlatform,
  lock: DirectoryLock,
): Promise<Storage> {
  const { dir, durability = 'strict' } = options;
  const isNew = !existsSync(join(dir, DATA_FILE));
  const tree = (await openTree(lmdb, options, platform, lock)) as LmdbTree;
  const files = new LogFilesOfDirectory(dir);
  let left: LeftLog | undefined;
  try {
    // The first commits go to the data file, before there is a log whose opening syncs the directory.
    if (isNew) await syncStoreDirectory(dir);
    left = await takeOver(dir, tree, files);
    if (tree.isDamaged) throw corruptPageError(dir);
  } catch (error) {
    await files.close();
    await tree.close();
    throw error;
  }
  const isDue = !lock.isAfterDeath && (statOf(join(dir, DATA_FILE))?.size ?? 0) > platform.checkedFirstBytes;
  // What keeps it from that, such as that it is closed, is told to who reads.
  if (isDue) void tree.lookThroughInUse().catch(() => {});
  return new LoggedStorage(tree, files, {
    dir,
    isRelaxed: durability === 'relaxed',
    left,
    pace: platform.logPace,
    afterClose: async (isWhole) => {
      await (isWhole ? noteLeft(dir, join(dir, DATA_FILE)) : forgetLeft(dir));
      await lock.release();
    },
  });
}

/** Moves what is in the log of a store into its data file, which then has everything. `lock`: that of its directory. Throws as `openLmdb` does. */
export async function emptyLog(dir: string, lock: DirectoryLock): Promise<void> {
  const lmdb = await loadLmdb(thisMachine);
  const reader = (await openTree(lmdb, { dir, readOnly: true }, thisMachine)) as LmdbTree;
  const isEmpty = noteOf(reader) === null;
  await reader.close();
  // Where this process looks into it already, it cannot be written.
  if (isEmpty) return;
  const tree = (await openTree(lmdb, { dir }, thisMachine, lock)) as LmdbTree;
  try {
    await recover(dir, tree, new LogFilesOfDirectory(dir));
  } finally {
    await tree.close();
  }
}

/** A copy of the data file in `to`, a directory, without the room that is free. Rejects with LMDB's error. */
export async function copyLmdb(dir: string, to: string): Promise<void> {
  const tree = (await openTree(await loadLmdb(thisMachine), { dir, readOnly: true }, thisMachine)) as LmdbTree;
  try {
    await tree.copyTo(to);
  } finally {
    await tree.close();
  }
}

async function loadLmdb(platform: LmdbPlatform): Promise<Lmdb> {
  try {
    return await platform.load();
  } catch (cause) {
    const facts = { os: platform.os, arch: process.arch };
    const text =
      `lmdb cannot be loaded on ${facts.os} ${facts.arch}: there is no prebuilt binary of it, or the install left it out. ` +
      'Install again without --omit=optional, build it there (npm rebuild lmdb), or use the memory storage.';
    throw new HearsayError('StorageUnavailable', text, facts, cause);
  }
}

async function refuseMissing(dir: string): Promise<void> {
  const cause: unknown = await stat(join(dir, DATA_FILE)).then(
    () => null,
    (error: unknown) => error,
  );
  if (cause === null) return;
  if ((cause as NodeJS.ErrnoException).code === 'EACCES') {
    throw unreadable(dir, cause);
  }
  throw new HearsayError('StorageMissing', `There is no store in ${dir} to read: check the path.`, { dir }, cause);
}

/** Makes the directory, checks the room in it, and takes its lock, which proves that files can be made there. */
async function prepareDirectory(dir: string, platform: LmdbPlatform): Promise<DirectoryLock> {
  try {
    await makeDirectory(resolve(dir), 0o700);
    accessSync(dir, constants.W_OK);
    const { bavail, bsize } = statfsSync(dir);
    const freeBytes = bavail * bsize;
    if (freeBytes < FREE_BYTES_MIN) throw storageFull(dir, undefined, { freeBytes, freeBytesMin: FREE_BYTES_MIN });
    return await lockDirectory(dir, platform.os);
  } catch (cause) {
    if (cause instanceof HearsayError) throw cause;
    if (isFull(cause)) throw storageFull(dir, cause);
    const text =
      `${dir} cannot be written (${messageOf(cause)}). It must be a directory in which this user may create files, ` +
      'on a local file system that is not mounted read-only.';
    throw new HearsayError('DirectoryNotWritable', text, { dir }, cause);
  }
}

/**
 * Makes a directory and those above it, trying each once. Not Node's `recursive`: that goes up and down for ever where a
 * directory is there and yet nothing can be made in it, as in /proc.
 */
async function makeDirectory(dir: string, mode = 0o777): Promise<void> {
  if (isDirectory(dir)) return;
  const parent = dirname(dir);
  if (parent !== dir) await makeDirectory(parent);
  try {
    // For its owner alone: others would read what the node keeps from them.
    await mkdir(dir, { mode });
  } catch (error) {
    // Somebody else may have made it at the same moment.
    if (!isDirectory(dir)) throw error;
  }
  // Otherwise a power cut can take the new directory away, with every acknowledged write in it.
  await syncDirectory(parent);
}

/** Without `lock`: to read, and then it may be one that the disk has damaged. LMDB is closed again when anything is wrong. */
async function openTree(
  lmdb: Lmdb,
  options: LmdbOptions,
  platform: LmdbPlatform,
  lock?: DirectoryLock,
): Promise<LmdbTree | CorruptStorage> {
  const { dir, mapSizeMax = Infinity, isUnfinished = false } = options;
  let root: Root | undefined;
  let leave: (() => void) | undefined;
  let ahead: LookingAhead | undefined;
  try {
    const dataPath = join(dir, DATA_FILE);
    refuseOtherFile(dir, dataPath);
    const isUnsynced = await refuseTruncated(dir, platform);
    const isUnseen = lock === undefined && !(await isSeen(dir));
    // ⚑ reader-seen: what LMDB reads while its pages are used again may be anything, also the end of this process.
    if (isUnseen && (await isLocked(dir))) throw readerUnseen(dir);
    if (!isOpenHere(dataPath)) refuseTwin(dir);
    if (lock?.isAfterDeath === false && isAsLeft(dir, dataPath, platform.checkedFirstBytes)) {
      ahead = new LookingAhead(dataPath, RECORDS);
      if (ahead.isDamaged) throw corruptPageError(dir);
    } else if (await isCorrupt(dir, dataPath, lock, platform)) {
      if (lock !== undefined) throw corruptPageError(dir);
      const corrupt = new CorruptStorage(dir, dataPath, RECORDS, new LogFilesOfDirectory(dir));
      // Where it is damaged as well, the records speak for themselves.
      if (corrupt.beside.size > 0) refuseFormat(dir, Buffer.from(corrupt.beside.get(FORMAT_KEY) ?? []));
      return corrupt;
    }
    const way = { isReadOnly: lock === undefined };
    await makeOwned(dir, LOCK_FILE);
    ({ opened: root, leave } = enter(dir, dataPath, way, () => lmdb.open(lmdbOptions(options, platform))));
    const format = readFormat(dir, root);
    if (lock !== undefined) {
      if (isUnsynced) await endRelaxed(dir, root);
      if (format === null) writeFormat(root, isUnfinished ? UNFINISHED : FORMAT);
    }
    const records = openRecords(root);
    if (records === undefined) throw foreign(dir, 'it has no records');
    return new LmdbTree(root, records, {
      dir,
      dataPath,
      database: RECORDS,
      mapSizeMax,
      isUnseen,
      ahead,
      newFormat: format === null || format === FORMAT ? null : FORMAT,
      afterClose: async () => leave?.(),
    });
  } catch (cause) {
    ahead?.close();
    await root?.close();
    leave?.();
    if (cause instanceof HearsayError) throw cause;
    throw isFull(cause) ? storageFull(dir, cause) : lmdbFailure(dir, cause);
  }
}

/** A file up to here is looked through before it is read: at most a second when it is in memory. */
const CHECKED_BYTES_MAX = 2 * 2 ** 30;

/**
 * Whether the disk has damaged pages of it. ⚑ damage-first: before LMDB reads them, since it takes some of them for the end of the store, and
 * others end the process. One that has ended a writer is looked for whatever it costs.
 */
async function isCorrupt(
  dir: string,
  dataPath: string,
  lock: DirectoryLock | undefined,
  platform: LmdbPlatform,
): Promise<boolean> {
  const size = statOf(dataPath)?.size ?? 0;
  if (size === 0) return false;
  if (lock !== undefined)
    return (lock.isAfterDeath || size <= platform.checkedFirstBytes) && !isSound(dataPath, RECORDS);
  return size <= CHECKED_BYTES_MAX && !((await isLocked(dir)) ? isSoundMeanwhile : isSound)(dataPath, RECORDS);
}

/** Whether LMDB can note this reader: else it reads all the same, and nobody knows. */
async function isSeen(dir: string): Promise<boolean> {
  try {
    await (await open(join(dir, LOCK_FILE), 'r+')).close();
    return true;
  } catch (error) {
    // It makes the file where there is none.
    return (error as NodeJS.ErrnoException).code === 'ENOENT' && isWritable(dir);
  }
}

const isWritable = (path: string): Promise<boolean> =>
  access(path, constants.W_OK).then(
    () => true,
    () => false,
  );

/** With what lmdb knows and its types leave out. */
type RootOptions = RootDatabaseOptionsWithPath & { readonly batchStartThreshold: number; readonly maxReaders: number };

function lmdbOptions(options: LmdbOptions, platform: LmdbPlatform): RootOptions {
  const readOnly = options.readOnly ?? false;
  return {
    path: options.dir,
    noSubdir: false,
    encoding: 'binary',
    keyEncoder,
    maxDbs: 2,
    maxReaders: READERS_MAX,
    readOnly,
    overlappingSync: false,
    // A batch of ours is whole already: lmdb need not gather what one turn of the event loop writes.
    eventTurnBatching: false,
    // Of a large batch, the writing thread begins with the first writes while the others are still being handed over. Of
    // a small one it would only wait for them.
    batchStartThreshold: 100,
    ...(platform.pageBytes === undefined ? {} : { pageSize: platform.pageBytes }),
  };
}

/** Undefined when there are none, and `root` is only for reading. */
function openRecords(root: Root): Records | undefined {
  const options = { encoding: 'binary' as const, keyEncoder };
  return root.openDB<Uint8Array, string>(RECORDS, options);
}

/** Looks at the file before LMDB does: what is not LMDB's must not meet it. */
function refuseOtherFile(dir: string, dataPath: string): void {
  const found = statOf(dataPath);
  if (found === undefined) return;
  if (found.size === 0) throw cutOff(dir, 'it is empty');
  const magic = new Uint32Array(1);
  const file = openSync(dataPath, 'r');
  try {
    readSync(file, magic, 0, magic.byteLength, LMDB_MAGIC_OFFSET);
  } finally {
    closeSync(file);
  }
  if (magic[0] !== LMDB_MAGIC && !isKnown(dataPath))
    throw foreign(dir, `${DATA_FILE} is not of LMDB, or from a machine of the other byte order`);
  const { bytes, isWhole } = extentOf(dataPath);
  if (!isWhole) throw cutOff(dir, `${bytes} bytes are there, and some of its records lie behind them`);
}

function cutOff(dir: string, why: string): HearsayError {
  const text =
    `The data of the store in ${dir} was cut off: ${why}. Nothing was changed. If it is a copy, copy it again; else restore a backup, or ` +
    'move the directory away and let this node fetch its data from the others.';
  return new HearsayError('StorageTorn', text, { dir });
}

/** null: there is nothing in the database at all, so it is ours to begin. */
function readFormat(dir: string, root: Root): string | null {
  const bytes = root.getBinary(FORMAT_KEY);
  if (bytes === undefined) {
    for (const key of root.getKeys({ limit: 1, start: '\0' })) {
      throw foreign(dir, `it holds the key ${JSON.stringify(key.slice(0, 40))}`);
    }
    return null;
  }
  return refuseFormat(dir, bytes);
}

/** Returns the format, if it is one that can be read. */
function refuseFormat(dir: string, bytes: Buffer): string {
  const format = bytes.toString('latin1', 0, 40);
  if (format === UNFINISHED) {
    const text = `The store in ${dir} was being restored, and that did not finish: remove the directory, and restore again.`;
    throw new HearsayError('StorageTorn', text, { dir });
  }
  const version = /^hearsay ([1-9][0-9]{0,8})$/.exec(format)?.[1];
  if (version === undefined) throw foreign(dir, `its format is ${JSON.stringify(format)}`);
  if (Number(version) <= FORMAT_VERSION) return format;
  const text =
    `The store in ${dir} has format ${version}, and this version of hearsay knows formats up to ${FORMAT_VERSION}. ` +
    'Nothing was changed: open it with the version that wrote it, or with a newer one.';
  throw new HearsayError('FormatTooNew', text, { dir, format: Number(version), formatMax: FORMAT_VERSION });
}

function writeFormat(root: Root, format: string): void {
  root.transactionSync(() => {
    // Its promise settles with the transaction; were it returned, close() would wait for ever.
    void root.put(FORMAT_KEY, Buffer.from(format, 'latin1'));
  });
}

/** Makes the store in `dir` one that opens. It was made with `isUnfinished`, and is closed. */
export async function finishLmdb(dir: string): Promise<void> {
  const lmdb = await loadLmdb(thisMachine);
  const root = lmdb.open(lmdbOptions({ dir }, thisMachine));
  try {
    writeFormat(root, FORMAT);
  } finally {
    await root.close();
  }
}

function foreign(dir: string, why: string): HearsayError {
  const text = `${dir} holds a database that hearsay did not write: ${why}. Nothing was changed: choose another directory.`;
  return new HearsayError('FormatForeign', text, { dir });
}

/** True: an earlier build wrote it with `relaxed` since this machine started, and did not sync it. Of an earlier start: refused. */
async function refuseTruncated(dir: string, { bootId }: LmdbPlatform): Promise<boolean> {
  if (!existsSync(join(dir, RELAXED_FILE))) return false;
  const lastBootId = await readFile(join(dir, RELAXED_FILE), 'latin1').catch(() => undefined);
  if (lastBootId === undefined) return false;
  if (isSameBoot(lastBootId, await bootId())) return true;
  const text =
    `The machine stopped while an earlier version had the store in ${dir} open with durability 'relaxed': its file may be torn. ` +
    'Move the directory away and let this node fetch its data from the others again, or restore a backup.';
  throw new HearsayError('StorageTorn', text, { dir });
}

/** In this order: the note goes only once what it warns of cannot happen any more. */
async function endRelaxed(dir: string, database: Root): Promise<void> {
  await new Promise<void>((resolve, reject) => {
    const { env } = database as unknown as { env: { sync(callback: (error?: Error) => void): void } };
    env.sync((error) => (error === undefined ? resolve() : reject(storageFailed(dir, error))));
  });
  await rm(join(dir, RELAXED_FILE), { force: true });
}

/** Linux names each boot; elsewhere the second of the start, as far as the wall clock can tell. */
async function readBootId(): Promise<string> {
  const id = await readFile('/proc/sys/kernel/random/boot_id', 'latin1').catch(() => undefined);
  return id?.trim() ?? `second ${Math.round(Date.now() / 1_000 - uptime())}`;
}

/** The wall clock may have been set in between: two minutes are taken for the same start. */
const BOOT_SECONDS_APART_MAX = 120;

function isSameBoot(left: string, right: string): boolean {
  const [leftSecond, rightSecond] = [left, right].map((id) => /^second (\d+)$/.exec(id)?.[1]);
  if (leftSecond === undefined || rightSecond === undefined) return left === right;
  return Math.abs(Number(leftSecond) - Number(rightSecond)) <= BOOT_SECONDS_APART_MAX;
}

/** Not by way of another thread, here and in the other small questions at a start: each would take ten times as long, and LMDB does not either. */
function statOf(path: string): Stats | undefined {
  try {
    return statSync(path);
  } catch {
    return undefined;
  }
}

const isDirectory = (path: string): boolean => statOf(path)?.isDirectory() === true;
