/**
 * A store in a browser, kept in IndexedDB. Reads have to be synchronous, and IndexedDB has none: so everything is in memory, and
 * each commit is written as one frame of a log (rolling-log.ts), which is read again when the store is opened. A row for each
 * record would cost ten times as much.
 *
 *     put, delete ──▶ memory, and what was there before
 *     commit ──▶ a frame ──▶ queue ──▶ one transaction for all that wait ──complete──▶ durable
 *                                          │ the connection was closed behind our back: opened again, and repeated once
 *                                          │ no room, the data is gone, somebody else has the store: it has failed, and
 *                                          ▼ memory is as it was after the last durable commit
 *
 * Always true: what was written before by whoever had the store is here, and nobody else writes to it (indexeddb-frames.ts).
 */
import { HearsayError } from '../../../crdts/error.ts';
import { MemoryStore } from '../../../crdts/memory.ts';
import type { Key, RangeOptions } from '../../../crdts/store.ts';
import type { Snapshot, Storage } from '../contract.ts';
import { type Birth, Database, type DatabaseOptions } from './indexeddb-frames.ts';
import { MemorySnapshot } from '../memory.ts';
import { type Frame, type Marks, RollingLog } from './rolling-log.ts';

export interface IndexedDbOptions extends Omit<DatabaseOptions, 'lost'> {
  /** Told of each frame, once it is durable, before whoever has committed it is. */
  readonly written?: ((frames: readonly Frame[]) => void) | undefined;
}

/** What is written and not durable yet. */
interface Batch {
  /** What each key had before. */
  readonly before: Map<Key, Uint8Array | undefined>;
  bytes: number;
}

interface Closed extends Batch {
  readonly frame: Frame;
  readonly resolve: () => void;
  readonly reject: (error: HearsayError) => void;
}

/** Opens the store of this name, and makes it when there is none. Throws `StorageFailed`, `StorageFull`, `StorageCleared`. */
export async function openIndexedDb(options: IndexedDbOptions): Promise<IndexedDbStorage> {
  let lost = (_: HearsayError): void => {};
  const corruption = new Promise<HearsayError>((resolve) => (lost = resolve));
  const database = new Database({ ...options, lost });
  try {
    await database.takeOver();
    return await database.again(async () => {
      const [memory, log] = [new MemoryStore(), new RollingLog()];
      await database.read(0, (number, bytes) => log.load(number, bytes, memory));
      log.loaded();
      return new IndexedDbStorage(database, memory, log, corruption, options.written);
    });
  } catch (error) {
    database.close();
    throw database.failureOf(error);
  }
}

export class IndexedDbStorage implements Storage {
  readonly kind = 'indexeddb';
  readonly damage: Promise<HearsayError>;
  /** Called before each commit, to set marks that go with it. */
  committing: (marks: Marks) => void = () => {};
  readonly #database: Database;
  readonly #memory: MemoryStore;
  readonly #log: RollingLog;
  readonly #written: IndexedDbOptions['written'];
  #open: Batch = newBatch();
  /** Closed batches, the oldest first: those that are being written, and those that wait. */
  #closed: Closed[] = [];
  #isWriting = false;
  #last: Promise<void> = Promise.resolve();
  #failure: HearsayError | undefined;
  #closing: Promise<void> | undefined;
  readonly #snapshots = new Set<Snapshot>();

  constructor(
    database: Database,
    memory: MemoryStore,
    log: RollingLog,
    corruption: Promise<HearsayError>,
    written?: IndexedDbOptions['written'],
  ) {
    this.#database = database;
    this.#memory = memory;
    this.#log = log;
    this.damage = corruption;
    this.#written = written;
  }

  get pendingBytes(): number {
    return this.#closed.reduce((sum, { bytes }) => sum + bytes, this.#open.bytes);
  }

  get(key: Key): Uint8Array | undefined {
    this.#refuseClosed();
    return this.#memory.get(key);
  }

  range(start: Key, end: Key, options?: RangeOptions): Iterable<readonly [Key, Uint8Array]> {
    this.#refuseClosed();
    return this.#memory.range(start, end, options);
  }

  put(key: Key, value: Uint8Array): void {
    this.#refuseWrites();
    const before = this.#memory.get(key);
    this.#memory.put(key, value);
    this.#note(key, before, value.length);
  }

  delete(key: Key): void {
    this.#refuseWrites();
    const before = this.#memory.get(key);
    if (before === undefined) return;
    this.#memory.delete(key);
    this.#note(key, before, 0);
  }

  #note(key: Key, before: Uint8Array | undefined, bytes: number): void {
    if (!this.#open.before.has(key)) this.#open.before.set(key, before);
    this.#open.bytes += key.length + bytes;
  }

  /** See `DatabaseOptions`. */
  get birth(): Birth | undefined {
    return this.#database.birth;
  }

  /** The number of the last frame that was made. */
  get last(): number {
    return this.#log.next - 1;
  }

  /** Marks that are kept with the store and are no part of it: they become durable with the next commit. */
  get marks(): Marks {
    return this.#log.marks;
  }

  async commit(): Promise<void> {
    this.#refuseWrites();
    return this.#commit();
  }

  #commit(): Promise<void> {
    if (this.#open.before.size === 0 && !this.#log.hasNews) return this.#last;
    this.committing(this.marks);
    const batch = this.#open;
    this.#open = newBatch();
    const frame = this.#log.append(batch.before, this.#memory);
    this.#last = new Promise<void>((resolve, reject) => this.#closed.push({ ...batch, frame, resolve, reject }));
    // Whoever committed hears of a failure; who asks later hears it from `#refuseWrites`.
    this.#last.catch(() => {});
    void this.#write();
    return this.#last;
  }

  /** Writes all that waits, again and again, in one transaction each time. */
  async #write(): Promise<void> {
    if (this.#isWriting) return;
    this.#isWriting = true;
    // What is committed in the same turn goes with it.
    await Promise.resolve();
    while (this.#closed.length > 0) {
      const batches = [...this.#closed];
      try {
        await this.#database.append(batches.map(({ frame }) => frame));
      } catch (error) {
        this.#fail(this.#database.failureOf(error));
        break;
      }
      this.#closed = this.#closed.slice(batches.length);
      this.#written?.(batches.map(({ frame }) => frame));
      for (const { resolve } of batches) resolve();
    }
    this.#isWriting = false;
  }

  #fail(error: HearsayError): void {
    const lost = this.#closed;
    this.#closed = [];
    this.abandon(error);
    for (const batch of lost.toReversed()) this.#takeBack(batch);
    for (const { reject } of lost) reject(this.#failure as HearsayError);
  }

  /** What was committed before may still become durable. */
  abandon(error: HearsayError): void {
    this.#failure ??= error;
    this.#takeBack(this.#open);
    this.#open = newBatch();
  }

  #takeBack({ before }: Batch): void {
    for (const [key, value] of before) {
      if (value === undefined) this.#memory.delete(key);
      else this.#memory.put(key, value);
    }
  }

  snapshot(): Snapshot {
    this.#refuseClosed();
    // The oldest batch that wrote a key knows what was durable.
    const before = new Map([this.#open, ...this.#closed.toReversed()].flatMap((batch) => [...batch.before]));
    const snapshot = new MemorySnapshot(this.#memory.range('', '\u0100'), before, (closed) =>
      this.#snapshots.delete(closed),
    );
    this.#snapshots.add(snapshot);
    return snapshot;
  }

  close(): Promise<void> {
    this.#closing ??= this.#close(this.#failure === undefined ? this.#commit() : Promise.resolve());
    return this.#closing;
  }

  async #close(committed: Promise<void>): Promise<void> {
    for (const snapshot of [...this.#snapshots]) snapshot.close();
    try {
      await committed;
    } finally {
      this.#database.close();
    }
  }

  #refuseWrites(): void {
    this.#refuseClosed();
    if (this.#failure !== undefined) throw this.#failure;
  }

  #refuseClosed(): void {
    if (this.#closing === undefined) return;
    throw new HearsayError('StorageClosed', 'This store is closed: open it again.');
  }
}

const newBatch = (): Batch => ({ before: new Map(), bytes: 0 });
