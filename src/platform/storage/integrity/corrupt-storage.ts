/**
 * Reads a store that has corrupt pages, without using LMDB. It returns all readable entries and throws `PageDamaged` at
 * each unreadable key range. The error's facts give that range (`start`, `end`), so that the caller can resume after
 * it.
 *
 * The file must not be written meanwhile.
 */
import { storageClosed, storageReadOnly } from '../refusals.ts';
import { toByteString } from '../../../../crdts/encoding/bytes.ts';
import type { HearsayError } from '../../../../crdts/errors/error.ts';
import { firstIndex } from '../../../../crdts/ordered/search.ts';
import type { Key, OrderedStore, RangeOptions } from '../../../../crdts/ordered/store.ts';
import type { Storage } from '../contract.ts';
import { isPackedFormat } from '../packed/formats.ts';
import { PackedStore } from '../../../../crdts/packed/packed-store.ts';
import { FORMAT_KEY, LmdbFile, LOG_KEY, type Meta } from './lmdb-file.ts';
import { rangeOver } from '../wal/layers.ts';
import type { LogFiles } from '../wal/log-files.ts';
import { decodePosition, type CheckpointPosition, readLogged } from '../wal/log-frames.ts';
import type { Entry } from '../../../../crdts/ordered/overlay.ts';
import type { Pending } from '../wal/pending.ts';
import { latestOf } from './lost-pages.ts';
import { type LeafRange, leafRangesOf } from './page-check.ts';
import { corruptPageError } from '../storage-errors.ts';
import type { TreeSnapshot } from '../wal/tree.ts';

export class CorruptStorage implements Storage {
  readonly kind = 'lmdb';
  readonly pendingBytes = 0;
  /** The entries of the root database. */
  readonly rootEntries: ReadonlyMap<Key, Uint8Array | null>;
  readonly #dir: string;
  readonly #file: LmdbFile;
  readonly #meta: Meta;
  readonly #leafRanges: readonly LeafRange[];
  #isClosed = false;
  /** The format of the file, or '' if it is unreadable. */
  readonly format: string;
  readonly #seen: OrderedStore;

  /** Entries that are in the write-ahead log (WAL) but not in the data file. */
  readonly #newer: readonly Pending[];
  /** True if part of the WAL is lost. Any record may then be outdated or missing. */
  readonly isLogCorrupt: boolean;

  /**
   * Pass the WAL files as `log`, unless the caller overlays them and unpacks the entries itself. Throws `PageDamaged` if
   * nothing is readable.
   */
  constructor(dir: string, path: string, database: string, log?: Pick<LogFiles, 'read'>) {
    this.#dir = dir;
    this.#file = new LmdbFile(path);
    const meta = latestOf(this.#file, database);
    if (meta === null) {
      this.#file.close();
      throw corruptPageError(dir);
    }
    this.#meta = meta;
    this.#leafRanges = leafRangesOf(this.#file, meta, database);
    this.rootEntries = new Map(rootEntriesOf(this.#file));
    const position = log === undefined ? null : this.checkpointPosition();
    const logged = position === null ? null : readLogged(position, log?.read() ?? []);
    this.#newer = logged === null ? [] : [logged.entries];
    this.isLogCorrupt = (logged?.lost ?? null) !== null;
    this.format = toByteString(this.rootEntries.get(FORMAT_KEY) ?? new Uint8Array(0));
    const stored: OrderedStore = {
      get: (key) => [...stored.range(key, `${key}\0`, { limit: 1 })][0]?.[1],
      range: (start, end, options) => this.#stored(start, end, options),
      put: () => this.put(),
      delete: () => this.delete(),
    };
    const mayBePacked = log !== undefined && (this.format === '' || isPackedFormat(this.format));
    this.#seen = mayBePacked ? new PackedStore(stored, { mayBeOlder: this.format === '' }) : stored;
  }

  /** Returns the checkpoint position. */
  checkpointPosition(): CheckpointPosition | null {
    const position = this.rootEntries.get(LOG_KEY);
    return position === undefined || position === null ? null : decodePosition(position);
  }

  get(key: Key): Uint8Array | undefined {
    this.#refuseClosed();
    return this.#seen.get(key);
  }

  range(start: Key, end: Key, options?: RangeOptions): Iterable<Entry> {
    this.#refuseClosed();
    return this.#seen.range(start, end, options);
  }

  #stored(start: Key, end: Key, options?: RangeOptions): Iterable<Entry> {
    const file = { range: (...asked: Parameters<CorruptStorage['range']>) => this.#ofFile(...asked) };
    return rangeOver(file, this.#newer, start, end, options);
  }

  *#ofFile(start: Key, end: Key, { reverse = false, limit = Infinity }: RangeOptions = {}): Generator<Entry, void> {
    this.#refuseClosed();
    if (start >= end) return;
    let left = limit;
    const { length } = this.#leafRanges;
    const first = firstIndex(length, (i) => (this.#leafRanges[i] as LeafRange).end > start);
    const until = firstIndex(length, (i) => (this.#leafRanges[i] as LeafRange).start >= end);
    for (let i = first; i < until && left > 0; i++) {
      const leafRange = this.#leafRanges[reverse ? first + until - 1 - i : i] as LeafRange;
      if (leafRange.leaf === null)
        throw corruptPageError(this.#dir, undefined, { start: leafRange.start, end: leafRange.end });
      const entries = this.#file.entries(leafRange.leaf, this.#meta);
      if (reverse) entries.reverse();
      for (const [key, value] of entries) {
        if (key < start || key >= end || key < leafRange.start || key >= leafRange.end || value === null) continue;
        yield [key, value];
        if (--left <= 0) return;
      }
    }
  }

  #refuseClosed(): void {
    if (this.#isClosed) throw storageClosed(this.#dir);
  }

  put(): never {
    throw this.#refusal();
  }

  delete(): never {
    throw this.#refusal();
  }

  commit(): Promise<void> {
    return Promise.reject(this.#refusal());
  }

  abandon(): void {}

  readonly refuseDamaged = (): void => {
    throw corruptPageError(this.#dir);
  };

  #refusal(): HearsayError {
    return storageReadOnly(`The store in ${this.#dir}`, { dir: this.#dir });
  }

  snapshot(): TreeSnapshot {
    return {
      checkpointPosition: () => this.checkpointPosition(),
      refuseClosed: () => this.#refuseClosed(),
      get: (key) => this.get(key),
      range: (start, end, options) => this.range(start, end, options),
      put: () => this.put(),
      delete: () => this.delete(),
      refuseDamaged: this.refuseDamaged,
      close: () => {},
    };
  }

  async close(): Promise<void> {
    if (!this.#isClosed) this.#file.close();
    this.#isClosed = true;
  }
}

/** Returns the entries of the root database. If the latest version is unreadable, falls back to the previous one. */
function rootEntriesOf(file: LmdbFile): ReturnType<LmdbFile['entries']> {
  for (const meta of file.metas())
    if (meta.mainRoot !== null && file.nodes(meta.mainRoot, meta) !== null) return file.entries(meta.mainRoot, meta);
  return [];
}
