/**
 * What opening a store needs from the machine: the native lmdb module, the boot id and some sizes. Tests replace them.
 */
import type { RootDatabaseOptionsWithPath } from 'lmdb';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { importInstalled } from '../../system/modules.ts';
import { WORD_BYTES } from '../integrity/lmdb-file.ts';
import { readBootId } from '../migrations/relaxed-marker.ts';
import { MAPPED_BYTES_MAX } from '../storage-errors.ts';
import type { LogPace } from '../wal/logged-storage.ts';
import type { Root } from './lmdb-tree.ts';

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
  /** The default of `TreeOptions.mapSizeMax`. */
  readonly mapSizeMax: number;
  readonly logPace?: Partial<LogPace>;
}

export interface Lmdb {
  open(options: RootDatabaseOptionsWithPath): Root;
  /** lmdb lists every database here, by its directory's name, and never removes one. It does not read the list. */
  readonly allDbs?: Map<string, unknown>;
  readonly nativeAddon: {
    readonly Env: new () => Environment;
    readonly Txn: new (environment: Environment, flags: number) => { abort(): void };
    getEnvFlags(address: number): number;
  };
}

/** One reference to an LMDB environment. Closing the last reference in the process closes the files. */
export interface Environment {
  readonly address: number;
  open(options: RootDatabaseOptionsWithPath & { readonly keyBytes: Buffer }, flags: number, jsFlags: number): void;
  /** A heading, then a line for each entry of the reader table, which begins with the pid. */
  readerList(): string[];
  close(): void;
}

/** As pinned in package.json. Another version has another binary, so it needs no sharing. */
export const LMDB_VERSION = '3.5.9';

/**
 * Imports lmdb, unless another copy of hearsay in this thread has done so. All releases must use the same symbol.
 *
 * Two copies of lmdb may have one binary under two paths, as hard links do. The system loads it once, but Node initialises it
 * twice. The second time replaces the buffer into which it reads values, so the first copy would read stale bytes from then on.
 */
function importOnce(): Promise<Lmdb> {
  const shared = globalThis as { [name: symbol]: Promise<Lmdb> | undefined };
  const name = Symbol.for(`hearsay.lmdb.${LMDB_VERSION}`);
  return (shared[name] ??= importLmdb().catch((error: unknown) => {
    // Another copy's lmdb may be intact.
    shared[name] = undefined;
    throw error;
  }));
}

/**
 * A copy of lmdb in an app's bundle cannot find its binary, so the installed one is used then. SvelteKit bundles every package that
 * has `svelte` as a peer, with its dependencies.
 */
async function importLmdb(): Promise<Lmdb> {
  try {
    return (await import('lmdb')) as unknown as Lmdb;
  } catch (error) {
    return importInstalled<Lmdb>('lmdb').catch(() => Promise.reject(error));
  }
}

export const thisMachine: LmdbPlatform = {
  load: importOnce,
  bootId: readBootId,
  os: process.platform,
  // Checking a file of this size takes about 0.25 s.
  checkedFirstBytes: 512 * 2 ** 20,
  mapSizeMax: WORD_BYTES === 8 ? Infinity : MAPPED_BYTES_MAX,
};

/** Throws `StorageUnavailable` if lmdb has no binary for this platform. */
export async function loadLmdb(platform: LmdbPlatform): Promise<Lmdb> {
  try {
    return await platform.load();
  } catch (cause) {
    const facts = { os: platform.os, arch: process.arch };
    const text =
      `Cannot load lmdb on ${facts.os} ${facts.arch}: it has no prebuilt binary for this platform, or the binary was not installed. ` +
      'Reinstall without --omit=optional, build it locally (npm rebuild lmdb), or use the memory storage. ' +
      'A server bundle cannot contain that binary: keep lmdb external, and deploy it in node_modules.';
    throw new HearsayError('StorageUnavailable', text, facts, cause);
  }
}
