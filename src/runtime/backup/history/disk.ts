/**
 * Notices that the disk of the backups is not mounted. Its mount point is then an ordinary directory, and backups
 * would go to the disk whose loss they should survive.
 *
 * A member remembers where the disk was mounted, in `backup-disk.json` in its data directory. It does not remember which
 * disk that was, so an owner can replace or rotate disks without telling it. Device numbers change between boots, and
 * are compared only with each other.
 *
 * Known limit: a member that has never seen the disk cannot miss it. Its status then has `isOnDataDisk`.
 */
import { readFile, realpath, stat, writeFile } from 'node:fs/promises';
import { dirname, join, sep } from 'node:path';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { syncDirectory, syncFile } from '../../../platform/storage/fsync.ts';
import { renamePath } from '../../../platform/storage/held-files.ts';
import { messageOf } from '../../../platform/storage/refusals.ts';
import type { Logger } from '../../node/logger.ts';

/** The contents of `backup-disk.json`. The field names are stored. */
interface Location {
  readonly dir: string;
  readonly mountPoint: string;
  readonly isOnDataDisk: boolean;
}

const FILE = 'backup-disk.json';

/** Its methods must not run concurrently. */
export class BackupDisk {
  /** As of the last `check`. */
  state: 'unchecked' | 'missing' | 'data-disk' | 'other-disk' = 'unchecked';
  readonly #dir: string;
  readonly #home: string | null;
  readonly #logger: Logger;
  #expected: Location | undefined;
  #savedText: string | undefined;

  /** Both paths are absolute. `home` is the data directory, or null for a store in memory. */
  constructor(dir: string, home: string | null, logger: Logger) {
    this.#dir = dir;
    this.#home = home;
    this.#logger = logger;
  }

  /** Throws `BackupFailed` if the disk is missing, and the errors of the file system. */
  async check(): Promise<void> {
    this.#expected ??= await this.#load();
    const found = await locate(this.#dir, this.#home);
    if (this.#expected === undefined || !isMissing(this.#expected, found)) return this.#expect(found);
    this.state = 'missing';
    const { dir, mountPoint } = this.#expected;
    const text = `The disk for the backups in ${dir} is not mounted at ${mountPoint}. Mount it or another disk there, and backups resume. To back up without it, run: hearsay backups now --accept-disk`;
    throw new HearsayError('BackupFailed', text, { dir, mountPoint });
  }

  /** Expects the directory on the disk that it is on now. */
  async accept(): Promise<void> {
    await this.#expect(await locate(this.#dir, this.#home));
  }

  async #expect(location: Location): Promise<void> {
    this.#expected = location;
    this.state = location.isOnDataDisk ? 'data-disk' : 'other-disk';
    const text = JSON.stringify(location);
    if (this.#home === null || text === this.#savedText) return;
    const path = join(this.#home, FILE);
    try {
      await writeFile(`${path}.part`, text, { mode: 0o600 });
      await syncFile(`${path}.part`);
      await renamePath(`${path}.part`, path);
      await syncDirectory(this.#home);
      this.#savedText = text;
    } catch (error) {
      // A full or failing data disk must not stop backups. The next check tries again.
      this.#logger.warn({ file: path, reason: messageOf(error) }, 'cannot record the disk of the backups');
    }
  }

  /** Returns undefined if the file is absent, unreadable, or about another directory. */
  async #load(): Promise<Location | undefined> {
    if (this.#home === null) return undefined;
    const path = join(this.#home, FILE);
    try {
      this.#savedText = await readFile(path, 'utf8');
      const saved = JSON.parse(this.#savedText) as Location;
      return saved.dir === this.#dir && typeof saved.mountPoint === 'string' ? saved : undefined;
    } catch (error) {
      if (!isAbsent(error))
        this.#logger.warn({ file: path, reason: messageOf(error) }, 'cannot read where the disk of the backups was');
      return undefined;
    }
  }
}

function isMissing(expected: Location, found: Location): boolean {
  // The system disk is always mounted, also after the data has moved onto it.
  if (expected.isOnDataDisk || expected.mountPoint === '/') return false;
  // In a container, the directory stays a mount point even if the host has not mounted the disk.
  if (found.isOnDataDisk) return true;
  return !join(found.mountPoint, sep).startsWith(join(expected.mountPoint, sep));
}

async function locate(dir: string, home: string | null): Promise<Location> {
  let mountPoint = await nearestExisting(dir);
  const device = await deviceOf(mountPoint);
  while (dirname(mountPoint) !== mountPoint && (await deviceOf(dirname(mountPoint))) === device)
    mountPoint = dirname(mountPoint);
  return { dir, mountPoint, isOnDataDisk: home !== null && (await deviceOf(home)) === device };
}

/** Returns the real path of the directory, or of the ancestor in which it would be created. */
async function nearestExisting(path: string): Promise<string> {
  try {
    return await realpath(path);
  } catch (error) {
    if (!isAbsent(error) || dirname(path) === path) throw error;
    return nearestExisting(dirname(path));
  }
}

const deviceOf = async (path: string): Promise<number> => (await stat(path)).dev;

const isAbsent = (error: unknown): boolean => (error as NodeJS.ErrnoException).code === 'ENOENT';
