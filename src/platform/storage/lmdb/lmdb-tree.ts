/**
 * An open LMDB database. It holds the records and the checkpoint position of the write-ahead log (log-frames.ts). LMDB
 * reads synchronously and writes on another thread.
 *
 * Invariant: each `write` is in one transaction, and transactions run in call order. When the promise resolves, the
 * transaction is on disk and reads see it.
 *
 * This file works around three pitfalls of lmdb-js:
 *   - A put that throws inside a batch leaves the earlier puts in the transaction. So keys are validated at `put`.
 *   - A failed commit reports its cause in a second promise, `commitError`, which must be handled.
 *   - A key encoder must throw RangeError if a key does not fit. Otherwise long bounds are silently truncated.
 */
import { storageClosed, storageReadOnly } from '../refusals.ts';
import { statSync } from 'node:fs';
import type { Database, PutOptions, RootDatabase, Transaction } from 'lmdb';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { KEY_BYTES_MAX, type Key, type RangeOptions } from '../../../../crdts/ordered/store.ts';
import { SPACES_KINDS } from '../../../core/sync/key-spaces.ts';
import { CorruptStorage } from '../integrity/corrupt-storage.ts';
import { decodePosition, encodePosition, type CheckpointPosition } from '../wal/log-frames.ts';
import { KeptFile } from './kept-file.ts';
import { FORMAT_KEY, LOG_KEY } from '../integrity/lmdb-file.ts';
import { SPACES_FORMAT } from '../packed/formats.ts';
import { type Entry, TOMBSTONE } from '../../../../crdts/ordered/overlay.ts';
import { type NodeBuffer, writeKey } from '../wal/packed-entries.ts';
import { type Keys, PageLookahead } from '../integrity/checked-reads.ts';
import { inSlices, isSound, checkInSteps, type SteppedCheck } from '../integrity/soundness.ts';
import {
  commitFailure,
  corruptPageError,
  readerUnseen,
  readFailure,
  storageFull,
  storageRemoved,
} from '../storage-errors.ts';
import type { Tree, TreeSnapshot } from '../wal/tree.ts';

/** The lmdb-js types used here. Its declarations are incomplete. */
export type Records = Database<Uint8Array, Key>;
export type Root = RootDatabase<Uint8Array, Key>;

export interface LmdbSettings {
  readonly dir: string;
  /** The file whose size `mapSizeMax` limits. */
  readonly dataPath: string;
  /** The name of the database within the file. */
  readonly database: string;
  readonly mapSizeMax: number;
  /**
   * True if this reader cannot write LMDB's reader table. A writer then does not know about it and may reuse its pages.
   */
  readonly isUnseen: boolean;
  /**
   * ⚑ log-first: true on macOS. LMDB ends a transaction by writing its root with O_DSYNC, which there reaches only the
   * drive's cache. A power cut could undo a commit, or a checkpoint whose log is gone. Node's fsync uses F_FULLFSYNC.
   */
  readonly needsFullSync: boolean;
  /** See `Tree.isPacked`. */
  readonly isPacked: boolean;
  /** True if the store has `PLAIN_FORMAT`. The transaction with its first key of spaces then stores `SPACES_FORMAT`. */
  readonly isPlain: boolean;
  /** Set if the file has not been checked for corruption yet. It checks pages on demand until the full check ends. */
  readonly ahead?: PageLookahead | undefined;
}

/** No key is longer than KEY_BYTES_MAX, so a bound truncated to this length still falls between the same two keys. */
const BOUND_BYTES_MAX = KEY_BYTES_MAX + 1;
const HIGHEST_BOUND = '\xff'.repeat(BOUND_BYTES_MAX);

/**
 * A killed reader stays in LMDB's reader table, and the pages of its snapshot would never be reused. Stale readers are
 * removed after each checkpoint and after this many other transactions. The check takes a microsecond.
 */
const WRITES_A_READER_CHECK = 256;

/** Copies byte strings to and from lmdb's buffers without intermediate objects. */
export const keyEncoder = {
  writeKey(key: Key, target: NodeBuffer, start: number): number {
    if (start + key.length > target.length) throw new RangeError('The key does not fit in the buffer.');
    return writeKey(key, target, start);
  },
  readKey(source: NodeBuffer, start: number, end: number): Key {
    return source.latin1Slice(start, end);
  },
};

export class LmdbTree implements Tree {
  readonly isPacked: boolean;
  readonly #root: Root;
  readonly #records: Records;
  readonly #settings: LmdbSettings;
  #isClosed = false;
  readonly #snapshots = new Set<LmdbSnapshot>();
  #writeCount = 0;
  #isPlain: boolean;
  /** Checks each page before LMDB reads it. Set until the file has been checked, and during `withPageChecks`. */
  #ahead: PageLookahead | undefined;
  /** True until the file has been checked. Writes wait for the check. */
  #isUnchecked: boolean;
  readonly #checked: Promise<void>;
  /** The check of the whole file, which has the file open until it ends. */
  #check: SteppedCheck | undefined;
  #isAwaited = false;
  /** The data file, opened at the first write. */
  #file: KeptFile | undefined;
  /** Serves reads in place of LMDB once corruption has been found. */
  #corrupt: CorruptStorage | undefined;
  whenCorrupt: (error: HearsayError) => void = () => {};

  /** Takes ownership of `root` and closes it in `close`. */
  constructor(root: Root, records: Records, settings: LmdbSettings) {
    this.#root = root;
    this.#records = records;
    this.#settings = settings;
    this.isPacked = settings.isPacked;
    this.#ahead = settings.ahead;
    this.#isUnchecked = settings.ahead !== undefined;
    this.#isPlain = settings.isPlain;
    this.#checked = this.#isUnchecked ? this.#checkFile() : Promise.resolve();
    // If the check fails, the next write reports the error.
    this.#checked.catch(() => {});
  }

  get(key: Key): Uint8Array | undefined {
    if (this.#isClosed) throw this.#closed();
    if (!isStorable(key)) return undefined;
    if (this.#ahead?.leaf(key) === null) this.#giveUp(corruptPageError(this.#settings.dir));
    if (this.#corrupt !== undefined) return this.#corrupt.get(key);
    try {
      return this.#records.get(key);
    } catch (error) {
      throw this.#failed(error);
    }
  }

  range(start: Key, end: Key, options: RangeOptions = {}): Iterable<Entry> {
    if (this.#isClosed) throw this.#closed();
    if (this.#corrupt !== undefined) return this.#corrupt.range(start, end, options);
    const { reverse = false, limit = Infinity } = options;
    if (this.#ahead !== undefined) return this.#rangeAhead(start, end, reverse, limit);
    return rangeOf(this.#records, this.#failed, start, end, reverse, limit);
  }

  *#rangeAhead(start: Key, end: Key, reverse: boolean, limit: number): Generator<Entry, void> {
    for (let left = limit; left > 0 && start < end; ) {
      const part = this.#readable(start, end, reverse);
      const entries =
        this.#corrupt?.range(part.start, part.end, { reverse, limit: left }) ??
        rangeOf(this.#records, this.#failed, part.start, part.end, reverse, left);
      for (const entry of entries) {
        left--;
        yield entry;
      }
      if (reverse) end = part.start;
      else start = part.end;
    }
  }

  /**
   * ⚑ damage-first: returns the leading part of a range that LMDB may safely read. After the full check, that is the
   * whole range. If a page is corrupt, the store fails.
   */
  readonly #readable = (start: Key, end: Key, reverse = false): Keys => {
    const around = this.#ahead?.around(reverse ? end : start, reverse);
    if (around === null) this.#giveUp(corruptPageError(this.#settings.dir));
    if (around === null || around === undefined) return { start, end };
    if (reverse) return { start: around.start > start ? around.start : start, end };
    return { start, end: around.end < end ? around.end : end };
  };

  snapshot(): TreeSnapshot {
    if (this.#isClosed) throw this.#closed();
    this.#readable(ANY_KEY, ANY_KEY);
    if (this.#corrupt !== undefined) return this.#corrupt.snapshot();
    const { dir, isUnseen } = this.#settings;
    if (this.#snapshots.size >= SNAPSHOTS_MAX) {
      const text = `${SNAPSHOTS_MAX} backups, exports or other snapshots of the store in ${dir} are already open. Wait for some to finish.`;
      throw new HearsayError('Overloaded', text, { limit: SNAPSHOTS_MAX });
    }
    const snapshot = new LmdbSnapshot(this.#root, this.#records, {
      dir,
      failed: this.#failed,
      readable: this.#readable,
      lastWrite: isUnseen ? () => lastWriteOf(this.#records) : null,
      closed: (closed) => this.#snapshots.delete(closed),
    });
    this.#snapshots.add(snapshot);
    try {
      // The snapshot took this process's slot in the reader table. ⚑ reader-seen: if no other slot is free, the
      // snapshot is closed again, because the writer must be able to read.
      this.#records.resetReadTxn();
      this.#records.getBinary(ANY_KEY);
      return snapshot;
    } catch (error) {
      snapshot.close();
      throw this.#failed(error);
    }
  }

  // ---------------------------------------------------------------- writing

  /**
   * lmdb starts writing while it is still receiving entries. It keeps references to the values and reads them later.
   */
  write(entries: Iterable<Entry>, position?: CheckpointPosition | null): Promise<void> {
    if (this.#corrupt !== undefined) return Promise.reject(corruptPageError(this.#settings.dir));
    if (this.#isUnchecked) return this.#writeAfterCheck(entries, position);
    let addsSpaces = false;
    let bytes = 0;
    const written = this.#records.batch(() => {
      // Only the batch's promise is meaningful, not those of the writes inside it.
      for (const [key, value] of entries) {
        bytes += key.length + value.length;
        if (value === TOMBSTONE) void this.#records.remove(key);
        else void this.#records.put(key, value);
        addsSpaces ||= this.#isPlain && value !== TOMBSTONE && SPACES_KINDS.includes(key.charAt(0));
      }
      if (position !== undefined) this.#putCheckpointPosition(position);
      if (addsSpaces) void this.#root.put(FORMAT_KEY, Buffer.from(SPACES_FORMAT, 'latin1'));
    });
    const durable: Promise<unknown> = this.#settings.needsFullSync ? written.then(() => this.#kept.sync()) : written;
    return durable.then(
      () => {
        // Only now, because a write that finds the disk full is repeated.
        if (addsSpaces) this.#isPlain = false;
        this.#written(position !== undefined);
      },
      (error: unknown) => this.#rejected(error, bytes),
    );
  }

  /** Adds entries that sort after all stored keys, in order, to a new file. Unlike `write`, it leaves no room in its pages. */
  async append(entries: readonly Entry[]): Promise<void> {
    // lmdb-js declares the option only for `putSync`. With it, each put has a promise of its own.
    const records = this.#records as unknown as { put(key: Key, value: Uint8Array, options: PutOptions): unknown };
    const puts: unknown[] = [];
    let bytes = 0;
    const written = this.#records.batch(() => {
      for (const [key, value] of entries) {
        bytes += key.length + value.length;
        puts.push(records.put(key, value, { append: true }));
      }
    });
    await Promise.all([written, ...puts]).catch((error: unknown) => this.#rejected(error, bytes));
  }

  async #writeAfterCheck(entries: Iterable<Entry>, position: CheckpointPosition | null | undefined): Promise<void> {
    this.#isAwaited = true;
    // The check alone does not keep the process alive, but a waiting write must.
    const stay = setInterval(() => {}, 1_000);
    await this.#checked.finally(() => clearInterval(stay));
    return this.write(entries, position);
  }

  get #kept(): KeptFile {
    return (this.#file ??= new KeptFile(this.#settings.dataPath));
  }

  #putCheckpointPosition(position: CheckpointPosition | null): void {
    if (position === null) void this.#root.remove(LOG_KEY);
    else void this.#root.put(LOG_KEY, encodePosition(position));
  }

  #written(isMoved: boolean): void {
    if (this.#isClosed) return;
    // Otherwise a read in this turn could still see the previous state.
    this.#records.resetReadTxn();
    if (isMoved || ++this.#writeCount % WRITES_A_READER_CHECK === 0) this.#root.readerCheck();
  }

  /** lmdb-js rejects the batch and reports the cause through a second promise, which it rejects at the same time. */
  async #rejected(error: unknown, bytes: number): Promise<never> {
    const { commitError = Promise.reject(error) } = error as { commitError?: Promise<never> };
    // Report the failure even if the cause never arrives.
    const deferredFailure = new Promise<never>((_, reject) => setImmediate(reject, error));
    const cause: unknown = await Promise.race([commitError, deferredFailure]).catch((reason: unknown) => reason);
    throw commitFailure(this.#settings.dir, cause, bytes);
  }

  /**
   * Enforces `mapSizeMax`, because LMDB grows its file without limit. The pages in use plus `bytes` must fit. Rewritten
   * pages may exceed the limit until the next transaction reuses the freed ones.
   *
   * Throws `StorageCleared` if the file has been deleted.
   */
  refuseFull(bytes: number): void {
    const { dir, mapSizeMax, dataPath } = this.#settings;
    if (this.#kept.isRemoved) throw storageRemoved(dir);
    if (mapSizeMax === Infinity) return;
    const fileBytes = statSync(dataPath).size;
    if (fileBytes + bytes <= mapSizeMax) return;
    const { pageSize, ...pages } = this.#records.getStats() as Readonly<Record<string, number>>;
    const pageCount = PAGES.reduce((sum, kind) => sum + (pages[kind] ?? 0), 0);
    if (pageCount * (pageSize ?? 0) + bytes > mapSizeMax) throw storageFull(dir, undefined, { mapSizeMax, bytes });
  }

  // ---------------------------------------------------------------- corruption

  /** Whether corruption has been found. */
  get isDamaged(): boolean {
    return this.#corrupt !== undefined;
  }

  readonly refuseDamaged = (): void => {
    if (this.#isClosed) throw this.#closed();
    const { dir, dataPath, database } = this.#settings;
    if (this.#corrupt === undefined && !isSound(dataPath, database)) this.#giveUp(corruptPageError(dir));
    this.#corrupt?.refuseDamaged();
  };

  /** ⚑ damage-first: a page may have become corrupt since the file was checked. See `Storage.withPageChecks`. */
  withPageChecks(read: () => void): void {
    if (this.#isClosed || this.#corrupt !== undefined || this.#ahead !== undefined) return read();
    // An open read transaction stops a concurrent write from reusing the pages that are being checked.
    const transaction = attempt(this.#failed, () => this.#records.useReadTransaction());
    const ahead = (this.#ahead = pageChecksOf(this.#settings));
    try {
      if (ahead?.isDamaged === true) this.#giveUp(corruptPageError(this.#settings.dir));
      read();
    } finally {
      this.#ahead = undefined;
      ahead?.close();
      transaction.done();
    }
  }

  /** ⚑ damage-first: the exception. A file that is too large to check first is checked while it is in use. */
  async checkWhileInUse(): Promise<void> {
    // The snapshot stops LMDB from reusing the pages that are being checked.
    const snapshot = this.snapshot();
    try {
      await this.#checkFile();
    } finally {
      snapshot.close();
    }
  }

  async #checkFile(): Promise<void> {
    const { dir, dataPath, database } = this.#settings;
    try {
      this.#check = checkInSteps(dataPath, database);
      const isGood = await inSlices(this.#check, () =>
        this.#isClosed || this.#corrupt !== undefined ? 'not at all' : this.#isAwaited ? 'soon' : 'at leisure',
      );
      if (!isGood) this.#giveUp(corruptPageError(dir));
    } finally {
      this.#endCheck();
      this.#isUnchecked = false;
    }
  }

  #endCheck(): void {
    this.#check?.return(true);
    this.#ahead?.close();
    this.#ahead = undefined;
  }

  /** Converts a read error to a hearsay error, and fails the store if it indicates corruption. */
  readonly #failed = (cause: unknown): unknown => {
    const failure = readFailure(this.#settings.dir, cause);
    if (failure instanceof HearsayError && failure.code === 'PageDamaged') this.#giveUp(failure);
    return failure;
  };

  /** Stops LMDB from reading the file. Snapshots fail too, because what they have already read may be wrong. */
  #giveUp(failure: HearsayError): void {
    const { dir, dataPath, database } = this.#settings;
    if (this.#corrupt !== undefined) return;
    this.#corrupt = new CorruptStorage(dir, dataPath, database);
    for (const snapshot of this.#snapshots) snapshot.fail(failure);
    this.whenCorrupt(failure);
  }

  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    // Windows cannot remove a directory while a file in it is open.
    this.#endCheck();
    // LMDB must not be closed while it has readers.
    for (const snapshot of [...this.#snapshots]) snapshot.close();
    await this.#corrupt?.close();
    await this.#root.close();
    await this.#file?.close();
  }

  #closed(): HearsayError {
    return storageClosed(this.#settings.dir);
  }
}

/**
 * Returns undefined if the file cannot be opened. A lack of file descriptors must not fail the store, and the next
 * write reports a deleted file.
 */
function pageChecksOf({ dataPath, database }: LmdbSettings): PageLookahead | undefined {
  try {
    return new PageLookahead(dataPath, database);
  } catch {
    return undefined;
  }
}

/** The lmdb-js statistics that count pages in use. */
const PAGES = ['treeBranchPageCount', 'treeLeafPageCount', 'overflowPages'] as const;

/** The maximum number of open snapshots. Each takes an LMDB reader slot and delays the reuse of free pages. */
const SNAPSHOTS_MAX = 500;

/** A dummy key for reads whose result does not matter. */
const ANY_KEY = '\0';

/** The id of the last transaction that any process committed. */
function lastWriteOf(records: Records): number {
  const { env } = records as unknown as { env: { info(): { readonly lastTxnId: number } } };
  return env.info().lastTxnId;
}

/**
 * Protects an unregistered reader that started when there was no writer. LMDB reuses a page no earlier than the second
 * transaction after the one that freed it. So the reads are consistent if nothing was committed since they began.
 */
function refuseChanged(dir: string, before: number, after: number): void {
  if (before !== after) throw readerUnseen(dir);
}

/** Converts an LMDB error to the error to throw. */
type Failed = (cause: unknown) => unknown;

function attempt<T>(failed: Failed, read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw failed(error);
  }
}

interface SnapshotSettings {
  readonly dir: string;
  readonly failed: Failed;
  /** Returns the leading part of a range that is safe to read. */
  readonly readable: (start: Key, end: Key, reverse?: boolean) => Keys;
  /** Returns the last transaction id. Null unless the reader is unregistered. */
  readonly lastWrite: (() => number) | null;
  readonly closed: (snapshot: LmdbSnapshot) => void;
}

/**
 * A snapshot reads ahead up to this many entries, or about this many bytes, so that no cursor stays open while other
 * work runs.
 */
const PAGE_ENTRIES = 256;
const PAGE_BYTES = 2 ** 20;

/**
 * A long-lived read transaction. LMDB is copy-on-write, so the transaction blocks no writer, but its pages cannot be
 * reused until it ends. lmdb-js does not reset a transaction that is in use when it starts the next one.
 */
class LmdbSnapshot implements TreeSnapshot {
  readonly #root: Root;
  readonly #records: Records;
  readonly #settings: SnapshotSettings;
  readonly #lastWrite: number;
  #transaction: Transaction | undefined;
  #failure: HearsayError | undefined;

  constructor(root: Root, records: Records, settings: SnapshotSettings) {
    this.#root = root;
    this.#records = records;
    this.#settings = settings;
    this.#lastWrite = settings.lastWrite?.() ?? 0;
    // Otherwise this could be the read transaction shared in this turn, which may predate the last commit.
    records.resetReadTxn();
    this.#transaction = attempt(settings.failed, () => records.useReadTransaction());
    this.#check();
  }

  #check(): void {
    const { dir, lastWrite } = this.#settings;
    if (lastWrite !== null) refuseChanged(dir, this.#lastWrite, lastWrite());
  }

  checkpointPosition(): CheckpointPosition | null {
    const transaction = this.#opened();
    const position = attempt(this.#settings.failed, () => this.#root.get(LOG_KEY, { transaction }));
    this.#check();
    return position === undefined ? null : decodePosition(position);
  }

  refuseClosed(): void {
    this.#opened();
  }

  get(key: Key): Uint8Array | undefined {
    this.#settings.readable(key, key);
    const transaction = this.#opened();
    if (!isStorable(key)) return undefined;
    const value = attempt(this.#settings.failed, () => this.#records.get(key, { transaction }));
    this.#check();
    return value;
  }

  *range(start: Key, end: Key, { reverse = false, limit = Infinity }: RangeOptions = {}): Generator<Entry, void> {
    for (let left = limit; left > 0 && start < end; ) {
      const part = this.#settings.readable(start, end, reverse);
      const { page, isLast } = this.#page(part.start, part.end, reverse, Math.min(left, PAGE_ENTRIES));
      yield* page;
      left -= page.length;
      const last = isLast ? undefined : page.at(-1)?.[0];
      if (reverse) end = last ?? part.start;
      else start = last === undefined ? part.end : `${last}\x00`;
    }
  }

  #page(start: Key, end: Key, reverse: boolean, limit: number): { page: Entry[]; isLast: boolean } {
    const page: Entry[] = [];
    let bytes = 0;
    for (const entry of rangeOf(this.#records, this.#settings.failed, start, end, reverse, limit, this.#opened())) {
      page.push(entry);
      bytes += entry[1].length;
      if (bytes >= PAGE_BYTES) {
        this.#check();
        return { page, isLast: false };
      }
    }
    this.#check();
    return { page, isLast: page.length < limit };
  }

  put(): never {
    throw storageReadOnly('This snapshot');
  }

  delete(): never {
    throw storageReadOnly('This snapshot');
  }

  close(): void {
    this.#transaction?.done();
    this.#transaction = undefined;
    this.#settings.closed(this);
  }

  /** Makes every later read throw `failure`. */
  fail(failure: HearsayError): void {
    this.#failure = failure;
  }

  #opened(): Transaction {
    if (this.#failure !== undefined) throw this.#failure;
    if (this.#transaction === undefined) throw storageClosed(this.#settings.dir);
    return this.#transaction;
  }
}

function* rangeOf(
  records: Records,
  failed: Failed,
  start: Key,
  end: Key,
  reverse: boolean,
  limit: number,
  transaction?: Transaction,
): Generator<Entry, void> {
  if (start >= end || limit <= 0) return;
  const low = boundOf(start);
  const high = boundOf(end);
  const within = transaction === undefined ? { limit } : { limit, transaction };
  const options = reverse
    ? { start: high, exclusiveStart: true, end: low, inclusiveEnd: true, reverse, ...within }
    : { start: low, end: high, ...within };
  const entries = records.getRange(options)[Symbol.iterator]();
  let isOver = false;
  try {
    for (;;) {
      const next = nextOf(entries, failed);
      isOver = next.done === true;
      if (next.done === true) return;
      yield [next.value.key, next.value.value];
    }
  } finally {
    if (!isOver) entries.return?.();
  }
}

function nextOf<T>(entries: Iterator<T>, failed: Failed): IteratorResult<T> {
  return attempt(failed, () => entries.next());
}

/** Converts a range bound to a key that LMDB accepts. */
function boundOf(bound: Key): Key {
  if (bound === '') return '\0';
  if (bound.charCodeAt(bound.length - 1) > 0xff) return (bound.slice(0, -1) + HIGHEST_BOUND).slice(0, BOUND_BYTES_MAX);
  return bound.length > BOUND_BYTES_MAX ? bound.slice(0, BOUND_BYTES_MAX) : bound;
}

function isStorable(key: Key): boolean {
  return key.length > 0 && key.length <= KEY_BYTES_MAX;
}
