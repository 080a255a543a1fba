/**
 * The tree: an open LMDB database, with what it has of the log (log-frames.ts) beside the records. LMDB reads synchronously, and writes on another thread.
 *
 * Always true: what one `write` is given is in one transaction; transactions are in the order of the calls, and on the disk once their
 * promise resolves; then reads see them.
 *
 * Traps of lmdb-js kept away from here: a put that throws inside a batch leaves the half before it in the transaction, so
 * keys are checked at `put`; a failed commit carries its cause in a second promise, `commitError`, which must be listened
 * to; a key encoder must throw RangeError where a key does not fit, or long bounds are cut short unseen.
 */
import { storageClosed, storageReadOnly } from '../refusals.ts';
import { statSync } from 'node:fs';
import type { Database, RootDatabase, Transaction } from 'lmdb';
import { copyOf } from '../../../crdts/bytes.ts';
import { HearsayError } from '../../../crdts/error.ts';
import { KEY_BYTES_MAX, type Key, type RangeOptions } from '../../../crdts/store.ts';
import { CorruptStorage } from '../integrity/corrupt-storage.ts';
import { decodeNote, encodeNote, type LogNote } from '../wal/log-frames.ts';
import { KeptFile } from './kept-file.ts';
import { FORMAT_KEY, LOG_KEY } from '../integrity/lmdb-file.ts';
import { type Entry, TOMBSTONE } from '../wal/overlay.ts';
import { type NodeBuffer, writeKey } from '../wal/packed-entries.ts';
import type { Keys, LookingAhead } from '../integrity/checked-reads.ts';
import { inSlices, isSound, soundness } from '../integrity/soundness.ts';
import {
  commitFailure,
  corruptPageError,
  readerUnseen,
  readFailure,
  storageFull,
  storageRemoved,
} from '../storage-errors.ts';
import type { Tree, TreeSnapshot } from '../wal/tree.ts';

/** lmdb-js as it is used here; its own types leave out some of it. */
export type Records = Database<Uint8Array, Key>;
export type Root = RootDatabase<Uint8Array, Key>;

export interface LmdbSettings {
  readonly dir: string;
  /** The file whose size `mapSizeMax` limits. */
  readonly dataPath: string;
  /** The name of what is read and written in it. */
  readonly database: string;
  readonly mapSizeMax: number;
  /** It may not write LMDB's table of readers: nobody knows that it reads, and pages may be used again under it. */
  readonly isUnseen: boolean;
  /** What the file says that it is from the first write on; null: it does. */
  readonly newFormat: string | null;
  /** Of a file that nobody has looked through for damage: looks before LMDB reads, while that is done. */
  readonly ahead?: LookingAhead | undefined;
  /** Runs once, after LMDB is closed. */
  readonly afterClose: () => Promise<void>;
}

/** No key is longer than KEY_BYTES_MAX, so a bound cut off here still stands between the same two keys. */
const BOUND_BYTES_MAX = KEY_BYTES_MAX + 1;
const HIGHEST_BOUND = '\xff'.repeat(BOUND_BYTES_MAX);

/**
 * A process that was killed while it looked into the directory is still in LMDB's table of readers, and no room that was in use
 * then would ever be used again. After each move, and after so many other transactions, the
 * table is searched for such, which costs a microsecond.
 */
const WRITES_A_READER_CHECK = 256;

/** Byte strings go into lmdb's buffers and out of them with no object in between. */
export const keyEncoder = {
  writeKey(key: Key, target: NodeBuffer, start: number): number {
    if (start + key.length > target.length) throw new RangeError('The key does not fit into the buffer');
    return writeKey(key, target, start);
  },
  readKey(source: NodeBuffer, start: number, end: number): Key {
    return source.latin1Slice(start, end);
  },
};

export class LmdbTree implements Tree {
  readonly #root: Root;
  readonly #records: Records;
  readonly #settings: LmdbSettings;
  #isClosed = false;
  readonly #snapshots = new Set<LmdbSnapshot>();
  #writeCount = 0;
  #newFormat: string | null;
  /** Set until the file has been looked through. What is to be written waits for that. */
  #ahead: LookingAhead | undefined;
  readonly #looked: Promise<void>;
  #isAwaited = false;
  /** The data file, from the first write on. */
  #file: KeptFile | undefined;
  /** What answers in LMDB's place once the disk has damaged the file. */
  #corrupt: CorruptStorage | undefined;
  whenCorrupt: (error: HearsayError) => void = () => {};

  /** Takes over `root`, and closes it. */
  constructor(root: Root, records: Records, settings: LmdbSettings) {
    this.#root = root;
    this.#records = records;
    this.#settings = settings;
    this.#ahead = settings.ahead;
    this.#newFormat = settings.newFormat;
    this.#looked = this.#ahead === undefined ? Promise.resolve() : this.#lookThrough();
    // What keeps it from that is told to who writes, if anybody does.
    this.#looked.catch(() => {});
  }

  get(key: Key): Uint8Array | undefined {
    if (this.#isClosed) throw this.#closed();
    if (!isStorable(key)) return undefined;
    if (this.#ahead?.leaf(key) === null) this.#giveUp(corruptPageError(this.#settings.dir));
    if (this.#corrupt !== undefined) return this.#corrupt.get(key);
    try {
      // `getBinary` gives each value memory of its own, which takes as long as to find it.
      const lent = this.#records.getBinaryFast(key);
      // Its `length` is that of the value, and no other method knows that.
      return lent === undefined ? undefined : copyOf(new Uint8Array(lent.buffer, lent.byteOffset, lent.length));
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
   * ⚑ damage-first: as much of a range as LMDB may read at once, from where reading begins: all of it, once the file has been looked through.
   * Where the disk has damaged it, the store is given up.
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
      const text = `${SNAPSHOTS_MAX} backups, exports and the like read the store in ${dir} already: wait for some to end`;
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
      // It has taken the place in the table of readers that this process had. ⚑ reader-seen: if there is no other place, it gives that
      // back, since whoever writes has to read.
      this.#records.resetReadTxn();
      this.#records.getBinary(ANY_KEY);
      return snapshot;
    } catch (error) {
      snapshot.close();
      throw this.#failed(error);
    }
  }

  // ---------------------------------------------------------------- writing

  /** Lmdb begins to write while it is still being handed the rest. It reads the values later, and holds on to them. */
  write(entries: Iterable<Entry>, note?: LogNote | null): Promise<void> {
    if (this.#corrupt !== undefined) return Promise.reject(corruptPageError(this.#settings.dir));
    if (this.#ahead !== undefined) return this.#writeOnceLooked(entries, note);
    let bytes = 0;
    const written = this.#records.batch(() => {
      // The promises of writes inside a batch say nothing: that of the batch does.
      for (const [key, value] of entries) {
        bytes += key.length + value.length;
        if (value === TOMBSTONE) void this.#records.remove(key);
        else void this.#records.put(key, value);
      }
      if (note !== undefined) this.#note(note);
      if (this.#newFormat !== null) void this.#root.put(FORMAT_KEY, Buffer.from(this.#newFormat, 'latin1'));
    });
    this.#newFormat = null;
    return written.then(
      () => this.#written(note !== undefined),
      (error: unknown) => this.#rejected(error, bytes),
    );
  }

  async #writeOnceLooked(entries: Iterable<Entry>, note: LogNote | null | undefined): Promise<void> {
    this.#isAwaited = true;
    // Looking through a file is no reason for the process to stay; this is.
    const stay = setInterval(() => {}, 1_000);
    await this.#looked.finally(() => clearInterval(stay));
    return this.write(entries, note);
  }

  #note(note: LogNote | null): void {
    if (note === null) void this.#root.remove(LOG_KEY);
    else void this.#root.put(LOG_KEY, encodeNote(note));
  }

  #written(isMoved: boolean): void {
    // Else a read of this same turn could still look at the state before.
    this.#records.resetReadTxn();
    if (isMoved || ++this.#writeCount % WRITES_A_READER_CHECK === 0) this.#root.readerCheck();
  }

  /** lmdb-js rejects the batch, and tells the cause in a promise of its own that it rejects in the same breath. */
  async #rejected(error: unknown, bytes: number): Promise<never> {
    const { commitError = Promise.reject(error) } = error as { commitError?: Promise<never> };
    // Should the cause not come, the failure still must.
    const patience = new Promise<never>((_, reject) => setImmediate(reject, error));
    const cause: unknown = await Promise.race([commitError, patience]).catch((reason: unknown) => reason);
    throw commitFailure(this.#settings.dir, cause, bytes);
  }

  /**
   * LMDB lets its file grow without end, so `mapSizeMax` is kept here: what is in use and what comes must fit. The pages that are rewritten
   * may exceed it, until the next transaction uses those that were freed.
   *
   * Throws `StorageCleared` where somebody has removed the file.
   */
  refuseFull(bytes: number): void {
    const { dir, mapSizeMax, dataPath } = this.#settings;
    if ((this.#file ??= new KeptFile(dataPath)).isRemoved) throw storageRemoved(dir);
    if (mapSizeMax === Infinity) return;
    const fileBytes = statSync(dataPath).size;
    if (fileBytes + bytes <= mapSizeMax) return;
    const { pageSize, ...pages } = this.#records.getStats() as Readonly<Record<string, number>>;
    const pageCount = PAGES.reduce((sum, kind) => sum + (pages[kind] ?? 0), 0);
    if (pageCount * (pageSize ?? 0) + bytes > mapSizeMax) throw storageFull(dir, undefined, { mapSizeMax, bytes });
  }

  // ---------------------------------------------------------------- damage

  /** Whether damage has been come upon. */
  get isDamaged(): boolean {
    return this.#corrupt !== undefined;
  }

  readonly refuseDamaged = (): void => {
    if (this.#isClosed) throw this.#closed();
    const { dir, dataPath, database } = this.#settings;
    if (this.#corrupt === undefined && !isSound(dataPath, database)) this.#giveUp(corruptPageError(dir));
    this.#corrupt?.refuseDamaged();
  };

  /** ⚑ damage-first: but a file that is too large to wait for it is in use meanwhile. */
  async lookThroughInUse(): Promise<void> {
    // LMDB leaves the pages that it can reach as they are.
    const snapshot = this.snapshot();
    try {
      await this.#lookThrough();
    } finally {
      snapshot.close();
    }
  }

  async #lookThrough(): Promise<void> {
    const { dir, dataPath, database } = this.#settings;
    try {
      const isGood = await inSlices(soundness(dataPath, database), () =>
        this.#isClosed || this.#corrupt !== undefined ? 'not at all' : this.#isAwaited ? 'soon' : 'at leisure',
      );
      if (!isGood) this.#giveUp(corruptPageError(dir));
    } finally {
      this.#ahead?.close();
      this.#ahead = undefined;
    }
  }

  /** What reading came to, as an error of ours. */
  readonly #failed = (cause: unknown): unknown => {
    const failure = readFailure(this.#settings.dir, cause);
    if (failure instanceof HearsayError && failure.code === 'PageDamaged') this.#giveUp(failure);
    return failure;
  };

  /** LMDB must not read the file any more, and what it was read for may be wrong already. */
  #giveUp(failure: HearsayError): void {
    const { dir, dataPath, database } = this.#settings;
    if (this.#corrupt !== undefined) return;
    this.#corrupt = new CorruptStorage(dir, dataPath, database);
    for (const snapshot of this.#snapshots) snapshot.fail(failure);
    this.whenCorrupt(failure);
  }

  /** A copy of what is durable as a database of its own in `dir`, without the room that is free. Rejects with LMDB's error. */
  async copyTo(dir: string): Promise<void> {
    await this.#root.backup(dir, true);
  }

  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    // LMDB must not be closed under a reader.
    for (const snapshot of [...this.#snapshots]) snapshot.close();
    await this.#corrupt?.close();
    await this.#root.close();
    this.#file?.close();
    await this.#settings.afterClose();
  }

  #closed(): HearsayError {
    return storageClosed(this.#settings.dir);
  }
}

/** Those that are in use, as lmdb-js names them. */
const PAGES = ['treeBranchPageCount', 'treeLeafPageCount', 'overflowPages'] as const;

/** At a time: each is a reader of LMDB's, and holds up the use of room that is free. */
const SNAPSHOTS_MAX = 500;

/** No key of ours: what is asked for does not matter. */
const ANY_KEY = '\0';

/** The number of the last transaction that was committed, by anybody. */
function lastWriteOf(records: Records): number {
  const { env } = records as unknown as { env: { info(): { readonly lastTxnId: number } } };
  return env.info().lastTxnId;
}

/**
 * For who reads and is in no table of readers, where nobody wrote as he came. LMDB uses a page again only in the second transaction after the
 * one that let go of it. So what was read is of one state if none was committed since the reading began.
 */
function refuseChanged(dir: string, before: number, after: number): void {
  if (before !== after) throw readerUnseen(dir);
}

/** What LMDB has thrown, as what is to be thrown on. */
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
  /** As much of a range as may be read at once, from where reading begins. */
  readonly readable: (start: Key, end: Key, reverse?: boolean) => Keys;
  /** Of a reader that nobody sees; else null. */
  readonly lastWrite: (() => number) | null;
  readonly closed: (snapshot: LmdbSnapshot) => void;
}

/** Entries, and about as many bytes of them, that a snapshot reads ahead: no cursor is left open while others do something else. */
const PAGE_ENTRIES = 256;
const PAGE_BYTES = 2 ** 20;

/**
 * One read transaction, kept. LMDB writes changed pages elsewhere and leaves those that a transaction can reach as they
 * are; so it holds up nobody, and the file cannot use the room again before it ends. (lmdb-js leaves a transaction
 * that is in use alone when it turns to the next.)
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
    // Else it could be the transaction that others in this turn read in, which may have begun before the last commit.
    records.resetReadTxn();
    this.#transaction = attempt(settings.failed, () => records.useReadTransaction());
    this.#check();
  }

  #check(): void {
    const { dir, lastWrite } = this.#settings;
    if (lastWrite !== null) refuseChanged(dir, this.#lastWrite, lastWrite());
  }

  note(): LogNote | null {
    const transaction = this.#opened();
    const note = attempt(this.#settings.failed, () => this.#root.get(LOG_KEY, { transaction }));
    this.#check();
    return note === undefined ? null : decodeNote(note);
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

  /** From here on every read throws this. */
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

/** The bound as bytes that LMDB takes. */
function boundOf(bound: Key): Key {
  if (bound === '') return '\0';
  if (bound.charCodeAt(bound.length - 1) > 0xff) return (bound.slice(0, -1) + HIGHEST_BOUND).slice(0, BOUND_BYTES_MAX);
  return bound.length > BOUND_BYTES_MAX ? bound.slice(0, BOUND_BYTES_MAX) : bound;
}

function isStorable(key: Key): boolean {
  return key.length > 0 && key.length <= KEY_BYTES_MAX;
}
