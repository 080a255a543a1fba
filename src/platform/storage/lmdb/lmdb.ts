/**
 * Opens a node's storage. The data is in LMDB, a copy-on-write B+ tree in one memory-mapped file, accessed through
 * lmdb-js.
 *
 * Opening a bad store does more harm than failing to open it, so the store is checked before the first write. The
 * directory must be writable and have no other writer. The file must be a hearsay database of a known
 * format, and intact. Each failure has its own error code.
 *
 * A write-ahead log (WAL, logged-storage.ts) sits in front of LMDB, so a commit costs one append and one sync. LMDB is
 * written in large transactions, each made durable in LMDB's native way: write the pages, call fdatasync, then write
 * the root through a file opened with O_DSYNC. The lmdb-js default, `overlappingSync`, is off, because it makes a
 * transaction visible before flushing it, adds its own recovery, and makes close() hang after a failed flush.
 *
 * The steps are in directory.ts, open-tree.ts and format.ts. ../migrations has those for the stores of earlier releases.
 *
 * Limitations:
 *   - Corruption that occurs while the store is open is detected only when the consistency guard has read everything
 *     (src/core/repair/guard.ts). Until then LMDB may mistake a corrupt page for the end of the data, or crash the process.
 *     The next start reports the corruption.
 *   - Truncating the open file, or an unreadable sector, kills the process with SIGBUS, because the file is mapped.
 *   - A `readOnly` store on a read-only file system stays open until the process exits, because lmdb-js loses track of
 *     a database whose lock file it could not open for writing.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Durability, Storage } from '../contract.ts';
import { DiskRoom } from '../disk-room.ts';
import { syncStoreDirectory } from '../fsync.ts';
import { markCleanShutdown, removeShutdownMarker } from '../integrity/clean-shutdown.ts';
import { CorruptStorage } from '../integrity/corrupt-storage.ts';
import { corruptPageError } from '../storage-errors.ts';
import { LogFilesOfDirectory } from '../wal/log-files.ts';
import { LoggedStorage } from '../wal/logged-storage.ts';
import { ReadOnlyView } from '../wal/read-only-view.ts';
import { type LeftLog, takeOver } from '../wal/recovery.ts';
import { removeCompactions } from './abandoned-work.ts';
import { DATA_FILE, prepareDirectory, refuseMissing, refuseRestoring, statOf } from './directory.ts';
import type { LmdbTree } from './lmdb-tree.ts';
import type { DirectoryLock } from './lock.ts';
import { openTree, type TreeOptions } from './open-tree.ts';
import { type Lmdb, type LmdbPlatform, loadLmdb, thisMachine } from './platform.ts';

export interface LmdbOptions extends TreeOptions {
  /** Default `strict`. */
  readonly durability?: Durability;
  /** If true, commits wait on a full disk instead of failing. The caller must follow `Storage.room`. Default false. */
  readonly waitsForRoom?: boolean;
  /** Is told of a migration, which can take minutes. */
  readonly logger?: { info(fields: Readonly<Record<string, unknown>>, message: string): void };
}

/**
 * Opens the store in `options.dir`, creating or migrating it if necessary. Throws `StorageUnavailable` (no lmdb binary for this
 * platform), `DirectoryNotWritable`, `StorageLocked` (there is another writer), `StorageFull`, `StorageMissing` and
 * `FileUnreadable` (read-only mode), `FormatForeign`, `FormatTooNew`, `StorageTorn`, `PageDamaged` or `StorageFailed`.
 * After an error, no resources are held and a rejected file is unchanged.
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
  refuseRestoring(options.dir);
  // This comes first, because a copy may have filled the disk.
  const wasKilled = await removeCompactions(options.dir);
  const taken = await prepareDirectory(options.dir, platform.os);
  const lock = { ...taken, isAfterCrash: taken.isAfterCrash || wasKilled };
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
  const tree = await openMigrated(lmdb, options, platform, lock);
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
  const isDue = !lock.isAfterCrash && (statOf(join(dir, DATA_FILE))?.size ?? 0) > platform.checkedFirstBytes;
  // If the check cannot finish, for example because the store is closed, readers get that error themselves.
  if (isDue) void tree.checkWhileInUse().catch(() => {});
  return new LoggedStorage(tree, files, {
    dir,
    isRelaxed: durability === 'relaxed',
    left,
    room: options.waitsForRoom === true ? new DiskRoom(dir) : undefined,
    pace: platform.logPace,
    afterClose: async (isWhole) => {
      await (isWhole ? markCleanShutdown(dir, join(dir, DATA_FILE)) : removeShutdownMarker(dir));
      await lock.release();
    },
  });
}

/** ⚑ old-builds: a store of an older format is migrated before its first write. */
async function openMigrated(
  lmdb: Lmdb,
  options: LmdbOptions,
  platform: LmdbPlatform,
  lock: DirectoryLock,
): Promise<LmdbTree> {
  const { dir, logger } = options;
  const tree = (await openTree(lmdb, options, platform, lock)) as LmdbTree;
  if (tree.isPacked) return tree;
  await tree.close();
  logger?.info({ dir }, 'migrating the store to the current format');
  const { migrateLayout } = await import('../migrations/packed-layout.ts');
  const sizes = await migrateLayout(dir);
  logger?.info({ dir, ...sizes }, 'migrated the store');
  return (await openTree(lmdb, options, platform, lock)) as LmdbTree;
}
