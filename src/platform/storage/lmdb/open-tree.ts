/**
 * Opens the data file with LMDB, after checking that this is safe. The write-ahead log is left to the caller.
 *
 * The check for corrupt pages takes longer as the data grows, so it need not delay the open. If the file is unchanged
 * since a clean shutdown, reads can start while that check runs (checked-reads.ts). A file larger than
 * `checkedFirstBytes` is checked while it is read and written, unless its last writer crashed.
 */
import { join } from 'node:path';
import type { RootDatabaseOptionsWithPath } from 'lmdb';
import { copyOf } from '../../../../crdts/encoding/bytes.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { PageLookahead } from '../integrity/checked-reads.ts';
import { wasShutDownCleanly } from '../integrity/clean-shutdown.ts';
import { CorruptStorage } from '../integrity/corrupt-storage.ts';
import { FORMAT_KEY } from '../integrity/lmdb-file.ts';
import { isSound, isSoundWhileWritten } from '../integrity/soundness.ts';
import { checkRelaxedMarker, endRelaxed } from '../migrations/relaxed-marker.ts';
import { isPackedFormat, PLAIN_FORMAT, WRITTEN_FORMATS } from '../packed/formats.ts';
import { isFull } from '../disk-space.ts';
import { corruptPageError, isDenied, lmdbFailure, notReadable, readerUnseen, storageFull } from '../storage-errors.ts';
import { LOG_NAMES, LogFilesOfDirectory } from '../wal/log-files.ts';
import { DATA_FILE, LOCK_FILE, statOf } from './directory.ts';
import { openEnvironment } from './environment.ts';
import { foreign, initFormat, readFormat, RECORDS, refuseFormat, refuseOtherFile, writeFormat } from './format.ts';
import { keyEncoder, LmdbTree, type Records, type Root } from './lmdb-tree.ts';
import { type DirectoryLock, isLocked } from './lock.ts';
import { closeToOthers, giveToOwner, makeOwned, OWNER_ONLY } from './owner.ts';
import type { Lmdb, LmdbPlatform } from './platform.ts';
import { canRegister, READERS_MAX } from './reader-table.ts';

export interface TreeOptions {
  /** The data directory. It is created if missing, and should contain nothing else. */
  readonly dir: string;
  /**
   * Opens the store for reading only, even while another process writes it. Takes no lock. Each turn of the event loop
   * sees the data that is durable by then. Writes throw `StorageReadOnly`. Default false.
   */
  readonly readOnly?: boolean;
  /**
   * The maximum size of the data on disk, in bytes. A commit that would exceed it fails with `StorageFull`. The file
   * may overshoot by the pages that one transaction rewrites. Deletes free space for reuse, but the file never shrinks.
   * Default: the platform's limit.
   */
  readonly mapSizeMax?: number;
  /** Marks a new store as incomplete, so that it cannot be opened again before `finishLmdb`. Default false. */
  readonly isUnfinished?: boolean;
}

/**
 * Without `lock`, opens read-only and returns a `CorruptStorage` for a corrupt file. Closes LMDB again on any error.
 */
export async function openTree(
  lmdb: Lmdb,
  options: TreeOptions,
  platform: LmdbPlatform,
  lock?: DirectoryLock,
): Promise<LmdbTree | CorruptStorage> {
  const { dir, mapSizeMax = platform.mapSizeMax, isUnfinished = false } = options;
  let root: Root | undefined;
  let ahead: PageLookahead | undefined;
  try {
    const dataPath = join(dir, DATA_FILE);
    refuseOtherFile(dir, dataPath);
    const isUnsynced = await checkRelaxedMarker(dir, platform.bootId);
    const isUnseen = lock === undefined && !canRegister(dir);
    // ⚑ reader-seen: if the writer reuses pages under an unregistered reader, LMDB may return garbage or crash this
    // process.
    if (isUnseen && (await isLocked(dir, platform.os))) throw readerUnseen(dir);
    if (lock?.isAfterCrash === false && wasShutDownCleanly(dir, dataPath, platform.checkedFirstBytes)) {
      ahead = new PageLookahead(dataPath, RECORDS);
      if (ahead.isDamaged) throw corruptPageError(dir);
    } else if (await isCorrupt(dir, dataPath, lock, platform)) {
      if (lock !== undefined) throw corruptPageError(dir);
      const corrupt = new CorruptStorage(dir, dataPath, RECORDS, new LogFilesOfDirectory(dir));
      // If the root database is corrupt too, skip the format check and read the records anyway.
      if (corrupt.rootEntries.size > 0) refuseFormat(dir, Buffer.from(corrupt.rootEntries.get(FORMAT_KEY) ?? []));
      return corrupt;
    }
    await makeOwned(dir, LOCK_FILE);
    const rootOptions = lmdbOptions(options, platform);
    root = isUnseen ? lmdb.open(rootOptions) : openEnvironment(lmdb, rootOptions);
    let format = readFormat(dir, root);
    const isPacked = format === null || isPackedFormat(format);
    if (lock !== undefined) {
      await closeToOthers(dir, [DATA_FILE, ...LOG_NAMES]);
      if (format === null) await giveToOwner(dir, [DATA_FILE]);
      if (isUnsynced) await endRelaxed(dir, dataPath);
      format ??= initFormat(root, isUnfinished);
      const written = WRITTEN_FORMATS.get(format) ?? format;
      if (written !== format) {
        // ⚑ damage-first: this write cannot wait for the check in the background.
        if (ahead !== undefined && !isSound(dataPath, RECORDS)) throw corruptPageError(dir);
        // ⚑ old-builds: the number changes before the first write.
        writeFormat(root, (format = written));
      }
    }
    const records = openRecords(root);
    // Otherwise each space that a device has ever opened keeps about 20 kB of memory.
    for (const [name, db] of lmdb.allDbs ?? []) if (db === root || db === records) lmdb.allDbs?.delete(name);
    if (records === undefined) throw foreign(dir, 'it has no records');
    return new LmdbTree(root, records, {
      dir,
      dataPath,
      database: RECORDS,
      mapSizeMax,
      isUnseen,
      needsFullSync: platform.os === 'darwin',
      ahead,
      isPacked,
      isPlain: format === PLAIN_FORMAT,
    });
  } catch (cause) {
    ahead?.close();
    await root?.close();
    if (cause instanceof HearsayError) throw cause;
    if (lock === undefined && isDenied(cause)) throw notReadable(dir, cause);
    throw isFull(cause) ? storageFull(dir, cause) : lmdbFailure(dir, cause, platform.os);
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
    return (lock.isAfterCrash || size <= platform.checkedFirstBytes) && !isSound(dataPath, RECORDS);
  return (
    size <= CHECKED_BYTES_MAX &&
    !((await isLocked(dir, platform.os)) ? isSoundWhileWritten : isSound)(dataPath, RECORDS)
  );
}

/** Adds options that lmdb supports but does not declare. */
type RootOptions = RootDatabaseOptionsWithPath & {
  readonly path: string;
  readonly batchStartThreshold: number;
  readonly maxReaders: number;
  readonly permissionsMode: number;
};

export function lmdbOptions(options: TreeOptions, platform: LmdbPlatform): RootOptions {
  const readOnly = options.readOnly ?? false;
  return {
    path: options.dir,
    noSubdir: false,
    encoding: 'binary',
    keyEncoder,
    maxDbs: 2,
    // The initial size, as in lmdb-js. The map grows with the file.
    mapSize: 128 * 1024,
    maxReaders: READERS_MAX,
    permissionsMode: OWNER_ONLY,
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
export function openRecords(root: Root): Records | undefined {
  const options = { encoding: 'binary' as const, keyEncoder };
  const records: Records | undefined = root.openDB<Uint8Array, string>(RECORDS, options);
  // lmdb would allocate a Buffer for each value, which takes as long as the lookup.
  return records && Object.assign(records, { decoder: { decode: copyOfBorrowed }, decoderCopies: true });
}

/** Only `length` reflects the size of a value in lmdb's shared buffer. The buffer's methods ignore it. */
const copyOfBorrowed = ({ buffer, byteOffset, length }: Uint8Array): Uint8Array =>
  copyOf(new Uint8Array(buffer, byteOffset, length));
