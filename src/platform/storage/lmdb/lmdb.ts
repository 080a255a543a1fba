/**
 * Opens a node's storage. The data is in LMDB, a copy-on-write B+ tree in one memory-mapped file, accessed through
 * lmdb-js.
 *
 * Opening a bad store does more harm than failing to open it, so the store is checked before the first write. The
 * directory must be writable, have free space and have no other writer. The file must be a hearsay database of a known
 * format, and intact. Each failure has its own error code.
 *
 * The check for corrupt pages takes longer as the data grows, so it need not delay the open. If the file is unchanged
 * since a clean shutdown, reads can start while that check runs (checked-reads.ts). A file larger than
 * `checkedFirstBytes` is checked while it is read and written, unless its last writer crashed.
 *
 * The records are in the named database `records`. The root database has the key `format`, with the value `hearsay 3`.
 * A database with other contents is not hearsay's and is left unchanged, except for `lock.mdb`, which every LMDB reader
 * writes.
 *
 * A write-ahead log (WAL, logged-storage.ts) sits in front of LMDB, so a commit costs one append and one sync. LMDB is
 * written in large transactions, each made durable in LMDB's native way: write the pages, call fdatasync, then write
 * the root through a file opened with O_DSYNC. The lmdb-js default, `overlappingSync`, is off, because it makes a
 * transaction visible before flushing it, adds its own recovery, and makes close() hang after a failed flush.
 *
 * ⚑ old-builds: a store in an older format can be opened, and the first write upgrades its `format`. The formats are:
 *
 *     hearsay 1    no WAL; each dot-index entry is stored separately
 *     hearsay 2    the same, with a WAL that may hold data that LMDB lacks
 *     hearsay 3    an optional WAL, and grouped dot-index entries (crdts/dot-index.ts)
 *     hearsay 4    the same, once a large counter is split (crdts/large-counters.ts)
 *     hearsay 5    the same, once spaces are enabled (src/core/spaces/keys.ts)
 *
 * With `relaxed` durability, earlier builds never synced. They left a file named `relaxed` that holds the machine's
 * boot id. If the machine has rebooted since, unsynced pages may have been lost, so the data file is rejected with
 * `StorageTorn`.
 *
 * Limitations:
 *   - Corruption that occurs while the store is open is detected only when the consistency guard has read everything
 *     (src/core/repair/guard.ts). Until then LMDB may mistake a corrupt page for the end of the data, or crash the process.
 *     The next start reports the corruption.
 *   - Truncating the open file, or an unreadable sector, kills the process with SIGBUS, because the file is mapped.
 *   - A `readOnly` store on a read-only file system stays open until the process exits, because lmdb-js loses track of
 *     a database whose lock file it could not open for writing.
 */
import { messageOf } from '../refusals.ts';
import { accessSync, closeSync, existsSync, openSync, readSync, type Stats, statfsSync, statSync } from 'node:fs';
import { access, constants, mkdir, open, readFile, rm, stat } from 'node:fs/promises';
import { uptime } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import type { RootDatabaseOptionsWithPath } from 'lmdb';
import { HearsayError } from '../../../../crdts/error.ts';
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
  /** The data directory. It is created if missing, and should contain nothing else. */
  readonly dir: string;
  /** Default `strict`. */
  readonly durability?: Durability;
  /**
   * Opens the store for reading only, even while another process writes it. Takes no lock. Each turn of the event loop
   * sees the data that is durable by then. Writes throw `StorageReadOnly`. Default false.
   */
  readonly readOnly?: boolean;
  /**
   * The maximum size of the data on disk, in bytes. A commit that would exceed it fails with `StorageFull`. The file
   * may overshoot by the pages that one transaction rewrites. Deletes free space for reuse, but the file never shrinks.
   * Default: no limit.
   */
  readonly mapSizeMax?: number;
  /** Marks a new store as incomplete, so that it cannot be opened again before `finishLmdb`. Default false. */
  readonly isUnfinished?: boolean;
}

/** Machine-specific dependencies, which tests replace. */
export interface LmdbPlatform {
  /** Imports lmdb and its prebuilt binary for this platform. */
  readonly load: () => Promise<Lmdb>;
  /** Returns an id that changes each time the machine boots. */
  readonly bootId: () => Promise<string>;
  readonly os: NodeJS.Platform;
  /**
   * The page size of a new file. Defaults to the system's: 4 KiB, or 16 KiB on Apple silicon. An existing file keeps
   * its page size.
   */
  readonly pageBytes?: number;
  /**
   * Files up to this size are checked for corruption before the first write. Larger files are checked while in use.
   * Default 512 MiB.
   */
  readonly checkedFirstBytes: number;
  readonly logPace?: Partial<LogPace>;
}

export interface Lmdb {
  open(options: RootDatabaseOptionsWithPath): Root;
}

/** The named database that holds all data. */
export const RECORDS = 'records';
/** Raise it when older code could misread what newer code writes. */
const FORMAT_VERSION = 5;
/** A store has this format until it needs a later one, so that older releases can open it. */
const FORMAT = 'hearsay 3';
export const SPACES_FORMAT = 'hearsay 5';
/** The later formats, each with the first letters of the keys that need it. */
const LATER_FORMATS = [
  { letters: 'n', format: 'hearsay 4' },
  { letters: 'SDP', format: SPACES_FORMAT },
];
/** Stored as the format while a store is being built. */
const UNFINISHED = 'hearsay unfinished';
export const DATA_FILE = 'data.mdb';
const RELAXED_FILE = 'relaxed';

/** LMDB's first page has a 24-byte header, followed by this number in native byte order. */
const LMDB_MAGIC = 0xbeefc0de;
const LMDB_MAGIC_OFFSET = 24;

/**
 * With less free space, even an empty store is not opened. LMDB maps its lock file into memory, and a mapped page that
 * does not fit on the disk kills the process with SIGBUS.
 */
const FREE_BYTES_MIN = 256 * 1024;

const thisMachine: LmdbPlatform = {
  load: () => import('lmdb'),
  bootId: readBootId,
  os: process.platform,
  // Checking a file of this size takes about 0.25 s.
  checkedFirstBytes: 512 * 2 ** 20,
};

/**
 * Opens the store in `options.dir`, creating it if necessary. Throws `StorageUnavailable` (no lmdb binary for this
 * platform), `DirectoryNotWritable`, `StorageLocked` (there is another writer), `StorageFull`, `StorageMissing`
 * (read-only mode), `FormatForeign`, `FormatTooNew`, `StorageTorn`, `PageDamaged` or `StorageFailed`. After an error,
 * no resources are held and a rejected file is unchanged.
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
  // If the check cannot finish, for example because the store is closed, readers get that error themselves.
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

/**
 * Checkpoints a store's WAL, so that the data file holds everything. `lock` is the lock on its directory. Throws the
 * same errors as `openLmdb`.
 */
export async function emptyLog(dir: string, lock: DirectoryLock): Promise<void> {
  const lmdb = await loadLmdb(thisMachine);
  const reader = (await openTree(lmdb, { dir, readOnly: true }, thisMachine)) as LmdbTree;
  const isEmpty = noteOf(reader) === null;
  await reader.close();
  // Avoid opening it for writing, which fails if this process already has it open read-only.
  if (isEmpty) return;
  const tree = (await openTree(lmdb, { dir }, thisMachine, lock)) as LmdbTree;
  try {
    await recover(dir, tree, new LogFilesOfDirectory(dir));
  } finally {
    await tree.close();
  }
}

/** Copies the data file, without its free pages, into the directory `to`. Rejects with LMDB's error. */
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
      `Cannot load lmdb on ${facts.os} ${facts.arch}: it has no prebuilt binary for this platform, or the binary was not installed. ` +
      'Reinstall without --omit=optional, build it locally (npm rebuild lmdb), or use the memory storage.';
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
  throw new HearsayError('StorageMissing', `There is no store in ${dir}. Check the path.`, { dir }, cause);
}

/**
 * Creates the directory, checks its free space and locks it. Taking the lock also proves that files can be created
 * there.
 */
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
      `Cannot write to ${dir} (${messageOf(cause)}). It must be a directory in which this user can create files, ` +
      'on a local file system that is not mounted read-only.';
    throw new HearsayError('DirectoryNotWritable', text, { dir }, cause);
  }
}

/**
 * Creates a directory and its parents, trying each once. Node's `recursive` option loops forever if a directory exists
 * but nothing can be created in it, as in /proc.
 */
async function makeDirectory(dir: string, mode = 0o777): Promise<void> {
  if (isDirectory(dir)) return;
  const parent = dirname(dir);
  if (parent !== dir) await makeDirectory(parent);
  try {
    // The data directory is owner-only. Otherwise other users could bypass the node's access control.
    await mkdir(dir, { mode });
  } catch (error) {
    // Another process may have created it concurrently.
    if (!isDirectory(dir)) throw error;
  }
  // Otherwise a power cut can take the new directory away, with every acknowledged write in it.
  await syncDirectory(parent);
}

/**
 * Without `lock`, opens read-only and returns a `CorruptStorage` for a corrupt file. Closes LMDB again on any error.
 */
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
    // ⚑ reader-seen: if the writer reuses pages under an unregistered reader, LMDB may return garbage or crash this
    // process.
    if (isUnseen && (await isLocked(dir))) throw readerUnseen(dir);
    if (!isOpenHere(dataPath)) refuseTwin(dir);
    if (lock?.isAfterDeath === false && isAsLeft(dir, dataPath, platform.checkedFirstBytes)) {
      ahead = new LookingAhead(dataPath, RECORDS);
      if (ahead.isDamaged) throw corruptPageError(dir);
    } else if (await isCorrupt(dir, dataPath, lock, platform)) {
      if (lock !== undefined) throw corruptPageError(dir);
      const corrupt = new CorruptStorage(dir, dataPath, RECORDS, new LogFilesOfDirectory(dir));
      // If the root database is corrupt too, skip the format check and read the records anyway.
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
    const laterAt = LATER_FORMATS.findIndex((later) => later.format === format);
    return new LmdbTree(root, records, {
      dir,
      dataPath,
      database: RECORDS,
      mapSizeMax,
      isUnseen,
      ahead,
      newFormat: format === null || format === FORMAT || laterAt >= 0 ? null : FORMAT,
      laterFormats: format === null && isUnfinished ? [] : LATER_FORMATS.slice(laterAt + 1),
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

/** Files up to this size are checked before a read-only open. That takes at most a second if the file is cached. */
const CHECKED_BYTES_MAX = 2 * 2 ** 30;

/**
 * Whether the file has corrupt pages. ⚑ damage-first: the check runs before LMDB reads them, because LMDB mistakes some
 * for the end of the data and crashes on others. After a writer has crashed, the file is checked whatever its size.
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

/** Whether LMDB can register this reader. If not, LMDB still reads, but the writer does not know. */
async function isSeen(dir: string): Promise<boolean> {
  try {
    await (await open(join(dir, LOCK_FILE), 'r+')).close();
    return true;
  } catch (error) {
    // LMDB creates the file if it is missing.
    return (error as NodeJS.ErrnoException).code === 'ENOENT' && isWritable(dir);
  }
}

const isWritable = (path: string): Promise<boolean> =>
  access(path, constants.W_OK).then(
    () => true,
    () => false,
  );

/** Adds options that lmdb supports but does not declare. */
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
    // Writes are already batched, so lmdb need not batch them per turn of the event loop.
    eventTurnBatching: false,
    // For a large batch, the writer thread starts while the remaining writes are still being passed in. For a small
    // batch, it would only wait for them.
    batchStartThreshold: 100,
    ...(platform.pageBytes === undefined ? {} : { pageSize: platform.pageBytes }),
  };
}

/** Returns undefined if the database does not exist and `root` is read-only. */
function openRecords(root: Root): Records | undefined {
  const options = { encoding: 'binary' as const, keyEncoder };
  return root.openDB<Uint8Array, string>(RECORDS, options);
}

/** Rejects a foreign or truncated file before LMDB opens it. */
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
    throw foreign(dir, `${DATA_FILE} is not an LMDB file, or comes from a machine with a different byte order`);
  const { bytes, isWhole } = extentOf(dataPath);
  if (!isWhole) throw cutOff(dir, `it has ${bytes} bytes, and some records lie beyond its end`);
}

function cutOff(dir: string, why: string): HearsayError {
  const text =
    `The data file of the store in ${dir} is truncated: ${why}. Nothing was changed. If this is a copy, copy it again. Otherwise restore a backup, or ` +
    'move the directory away and let this node fetch its data from its peers.';
  return new HearsayError('StorageTorn', text, { dir });
}

/** Returns null if the database is completely empty and can be initialised. */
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

/** Returns the format. Throws if this build cannot read it. */
function refuseFormat(dir: string, bytes: Buffer): string {
  const format = bytes.toString('latin1', 0, 40);
  if (format === UNFINISHED) {
    const text = `The store in ${dir} is from a restore that did not finish. Remove the directory and restore again.`;
    throw new HearsayError('StorageTorn', text, { dir });
  }
  const version = /^hearsay ([1-9][0-9]{0,8})$/.exec(format)?.[1];
  if (version === undefined) throw foreign(dir, `its format is ${JSON.stringify(format)}`);
  if (Number(version) <= FORMAT_VERSION) return format;
  const text =
    `The store in ${dir} has format ${version}, but this version of hearsay supports formats up to ${FORMAT_VERSION}. ` +
    'Nothing was changed. Open it with the version that wrote it, or a newer one.';
  throw new HearsayError('FormatTooNew', text, { dir, format: Number(version), formatMax: FORMAT_VERSION });
}

function writeFormat(root: Root, format: string): void {
  root.transactionSync(() => {
    // The promise settles with the transaction. Returning it would make close() hang.
    void root.put(FORMAT_KEY, Buffer.from(format, 'latin1'));
  });
}

/**
 * Marks a store as complete, so that it can be opened. It must have been created with `isUnfinished`, and be closed.
 */
export async function finishLmdb(dir: string): Promise<void> {
  const lmdb = await loadLmdb(thisMachine);
  const root = lmdb.open(lmdbOptions({ dir }, thisMachine));
  try {
    const records = openRecords(root);
    const isUsed = (letter: string): boolean =>
      [...(records?.getKeys({ start: letter, limit: 1 }) ?? [])].some((key) => key.startsWith(letter));
    writeFormat(root, LATER_FORMATS.findLast(({ letters }) => letters.split('').some(isUsed))?.format ?? FORMAT);
  } finally {
    await root.close();
  }
}

function foreign(dir: string, why: string): HearsayError {
  const text = `${dir} holds a database that hearsay did not write: ${why}. Nothing was changed. Choose another directory.`;
  return new HearsayError('FormatForeign', text, { dir });
}

/**
 * Returns true if an earlier build left unsynced `relaxed` writes during this boot. Throws `StorageTorn` if it did so
 * during an earlier boot.
 */
async function refuseTruncated(dir: string, { bootId }: LmdbPlatform): Promise<boolean> {
  if (!existsSync(join(dir, RELAXED_FILE))) return false;
  const lastBootId = await readFile(join(dir, RELAXED_FILE), 'latin1').catch(() => undefined);
  if (lastBootId === undefined) return false;
  if (isSameBoot(lastBootId, await bootId())) return true;
  const text =
    `The machine stopped while an earlier version had the store in ${dir} open with durability 'relaxed', so its data file may be corrupt. ` +
    'Move the directory away and let this node fetch its data from its peers, or restore a backup.';
  throw new HearsayError('StorageTorn', text, { dir });
}

/** Syncs first, so that the marker file is removed only once the data is safe. */
async function endRelaxed(dir: string, database: Root): Promise<void> {
  await new Promise<void>((resolve, reject) => {
    const { env } = database as unknown as { env: { sync(callback: (error?: Error) => void): void } };
    env.sync((error) => (error === undefined ? resolve() : reject(storageFailed(dir, error))));
  });
  await rm(join(dir, RELAXED_FILE), { force: true });
}

/** Linux provides a boot id. Other systems use the boot time in seconds, estimated from the wall clock. */
async function readBootId(): Promise<string> {
  const id = await readFile('/proc/sys/kernel/random/boot_id', 'latin1').catch(() => undefined);
  return id?.trim() ?? `second ${Math.round(Date.now() / 1_000 - uptime())}`;
}

/** The wall clock may have been adjusted, so boot times within two minutes count as the same boot. */
const BOOT_SECONDS_APART_MAX = 120;

function isSameBoot(left: string, right: string): boolean {
  const [leftSecond, rightSecond] = [left, right].map((id) => /^second (\d+)$/.exec(id)?.[1]);
  if (leftSecond === undefined || rightSecond === undefined) return left === right;
  return Math.abs(Number(leftSecond) - Number(rightSecond)) <= BOOT_SECONDS_APART_MAX;
}

/**
 * Synchronous, like the other small file system calls at startup and like LMDB itself. The thread pool would make each
 * ten times slower.
 */
function statOf(path: string): Stats | undefined {
  try {
    return statSync(path);
  } catch {
    return undefined;
  }
}

const isDirectory = (path: string): boolean => statOf(path)?.isDirectory() === true;
