/**
 * Browser storage on IndexedDB. Reads must be synchronous and IndexedDB's are not, so all data is held in memory
 * (loaded-store.ts). Each commit is written as one *frame* of a log (rolling-log.ts), which is read when the store opens.
 * A log is used because writing each record as its own IndexedDB row would cost ten times as much. A large store keeps
 * its log short, by moving the changes into compressed blocks in the background (block-pass.ts).
 *
 *     put, delete ──▶ memory, with the previous values kept for rollback
 *     commit ──▶ a frame ──▶ queue ──▶ one transaction for all queued frames ──complete──▶ durable
 *                                          │ out of space, or IndexedDB is away: stall and retry (stall.ts)
 *                                          │ data deleted: the storage fails, and
 *                                          ▼ memory is rolled back to the last durable commit
 *
 * The storage also fails with `StorageLocked` if the store is taken over, or a stall is given up. Memory is then not rolled
 * back. The tab hands its writes to the next leader, and reads them here until it has a mirror (src/browser/follower/overlay.ts).
 *
 * Invariant: opening a store takes it over from its previous writer, such as another tab. The new storage contains
 * everything that the previous writer wrote, and is the only writer from then on (indexeddb-frames.ts).
 */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { Key, OrderedStore, RangeOptions } from '../../../../crdts/ordered/store.ts';
import { PackedStore } from '../../../../crdts/packed/packed-store.ts';
import { guardedRows, type RowAccess } from '../../../../crdts/rows/row-access.ts';
import type { Snapshot, Storage } from '../contract.ts';
import { BlockPass, type LogSizes } from './block-pass.ts';
import { type StoreId, Database, type DatabaseOptions } from './indexeddb-frames.ts';
import { inOlderLayout, packRows, writingThrough } from './layout.ts';
import { packedSnapshot } from '../packed/packed-snapshot.ts';
import { LoadedStore } from './loaded-store.ts';
import { MemorySnapshot } from '../memory.ts';
import { type Frame, type Marks, RollingLog } from './rolling-log.ts';
import { Stall } from '../stall.ts';
import { WritePauses } from './write-pauses.ts';

export interface IndexedDbOptions extends Omit<DatabaseOptions, 'lost'> {
  /** Called with frames once they are durable, before their commits resolve. */
  readonly written?: ((frames: readonly Frame[]) => void) | undefined;
  /** Resolves with whether a tab of 0.6.0 or earlier is open (layout.ts), or with undefined if that is unknown. By default, none is. */
  readonly hasOlderTab?: Promise<boolean | undefined> | undefined;
}

/** Writes that are not durable yet. */
interface Batch {
  /** The previous value of each key. */
  readonly before: Map<Key, Uint8Array | undefined>;
  bytes: number;
  /** True for an empty batch of the pass. No caller of `commit` waits for it. */
  readonly isBackground?: boolean;
}

interface Closed extends Batch {
  readonly frame: Frame;
  readonly sizesBefore: LogSizes;
  readonly resolve: () => void;
  readonly reject: (error: HearsayError) => void;
}

/**
 * Opens the named store, creating it if necessary. Throws `StorageFailed`, `StorageFull`, `StorageCleared` or
 * `FormatTooNew`.
 */
export async function openIndexedDb(options: IndexedDbOptions): Promise<IndexedDbStorage> {
  let lost = (_: HearsayError): void => {};
  const corruption = new Promise<HearsayError>((resolve) => (lost = resolve));
  const database = new Database({ ...options, lost });
  try {
    await database.takeOver();
    return await database.again(async () => {
      let [memory, log] = await load(database);
      // Any tab that had opened the store would have written to it.
      const isKept = log.isPacked || (options.hasOlderTab && ((await options.hasOlderTab) ?? log.next > 1));
      if (!isKept && !(await migrate(database, memory, log))) [memory, log] = await load(database);
      return new IndexedDbStorage(database, memory, log, corruption, options);
    });
  } catch (error) {
    database.close();
    throw database.failureOf(error);
  }
}

async function load(database: Database): Promise<[LoadedStore, RollingLog]> {
  const [memory, log] = [new LoadedStore(), new RollingLog()];
  await log.loadAll((take) => database.read(0, take, memory.loadSegments), memory);
  return [memory, log];
}

/** Returns false if there is no room. The database is then unchanged, but `memory` and `log` are not. */
async function migrate(database: Database, memory: LoadedStore, log: RollingLog): Promise<boolean> {
  const before = packRows(memory);
  log.isPacked = true;
  try {
    // Without rows, both layouts read alike, so the next commit may store the version.
    if (before.size > 0) await database.append([log.append(before, memory)]);
    return true;
  } catch (error) {
    if (database.failureOf(error).code === 'StorageFull') return false;
    throw error;
  }
}

export class IndexedDbStorage implements Storage {
  readonly kind = 'indexeddb';
  readonly damage: Promise<HearsayError>;
  readonly stall: Stall;
  readonly isCopying: boolean;
  readonly rowAccess: RowAccess | undefined;
  readonly hasOlderFormat: boolean;
  /** Called before each commit, to set marks that are stored with it. */
  committing: (marks: Marks) => void = () => {};
  readonly #database: Database;
  readonly #memory: LoadedStore;
  readonly #packed: PackedStore | undefined;
  /** The entries as callers see them. */
  readonly #seen: OrderedStore;
  readonly #log: RollingLog;
  readonly #pass: BlockPass;
  /** A commit that is stalled may need the room that a pass frees. */
  readonly #pauses = new WritePauses(() => this.#isWriting && this.stall.error === undefined);
  readonly #written: IndexedDbOptions['written'];
  #open: Batch = newBatch();
  /** Closed batches that are being written or are queued, oldest first. */
  #closed: Closed[] = [];
  /** The failed batches that stay in memory after `StorageLocked`, newest first. */
  readonly #handedOn: Batch[] = [];
  #isWriting = false;
  #last: Promise<void> = Promise.resolve();
  #failure: HearsayError | undefined;
  #closing: Promise<void> | undefined;
  readonly #snapshots = new Set<Snapshot>();

  constructor(
    database: Database,
    memory: LoadedStore,
    log: RollingLog,
    corruption: Promise<HearsayError>,
    { written }: IndexedDbOptions,
  ) {
    this.#database = database;
    this.#memory = memory;
    this.#log = log;
    const entries = writingThrough(memory, (key, value) => this.#set(key, value));
    this.#packed = log.isPacked ? new PackedStore(entries) : undefined;
    this.#seen = this.#packed ?? inOlderLayout(entries);
    this.isCopying = log.isPacked;
    this.hasOlderFormat = !log.isPacked;
    this.rowAccess =
      this.#packed &&
      guardedRows(
        this.#packed.rowAccess,
        () => this.#refuseClosed(),
        () => this.#refuseWrites(),
      );
    this.damage = corruption;
    this.stall = new Stall(database.giveUp);
    this.#written = written;
    this.#pass = new BlockPass({
      database,
      memory,
      log,
      pauses: this.#pauses,
      durable: () => ({
        frame: this.last - this.#closed.length,
        undo: [...this.#closed, this.#open].map(({ before }) => before),
      }),
      durableSizes: () => this.#closed[0]?.sizesBefore ?? sizesOf(log),
      isOver: () => this.#failure !== undefined || this.#closing !== undefined,
      appendFrame: () => this.#enqueue({ ...newBatch(), isBackground: true }),
    });
  }

  /** For tests: runs a pass that is due at once. Resolves when it has ended or paused, after a takeover only with the next commit. */
  compact(): Promise<void> {
    return this.#compact({ isUrgent: true });
  }

  async #compact({ isUrgent }: { readonly isUrgent: boolean }): Promise<void> {
    try {
      await this.#pass.run(isUrgent);
    } catch (error) {
      this.abandon(this.#database.failureOf(error));
    }
  }

  get pendingBytes(): number {
    return this.#closed.reduce((sum, { bytes }) => sum + bytes, this.#open.bytes + (this.#packed?.heldBytes ?? 0));
  }

  get(key: Key): Uint8Array | undefined {
    this.#refuseClosed();
    return this.#seen.get(key);
  }

  range(start: Key, end: Key, options?: RangeOptions): Iterable<readonly [Key, Uint8Array]> {
    this.#refuseClosed();
    return this.#seen.range(start, end, options);
  }

  put(key: Key, value: Uint8Array): void {
    this.#refuseWrites();
    this.#seen.put(key, value);
  }

  delete(key: Key): void {
    this.#refuseWrites();
    this.#seen.delete(key);
  }

  #set(key: Key, value: Uint8Array | undefined): void {
    const before = this.#memory.get(key);
    if (value !== undefined) this.#memory.put(key, value);
    else if (before !== undefined) this.#memory.delete(key);
    else return;
    if (!this.#open.before.has(key)) this.#open.before.set(key, before);
    this.#open.bytes += key.length + (value?.length ?? 0);
    this.#pauses.written();
  }

  /** See `DatabaseOptions`. */
  get storeId(): StoreId | undefined {
    return this.#database.storeId;
  }

  /** The number of the last frame created. */
  get last(): number {
    return this.#log.next - 1;
  }

  /** Metadata stored beside the data. Changes become durable with the next commit. */
  get marks(): Marks {
    return this.#log.marks;
  }

  async commit(): Promise<void> {
    this.#refuseWrites();
    return this.#commit();
  }

  #commit(): Promise<void> {
    this.#packed?.closeBatch();
    if (this.#open.before.size === 0 && !this.#log.needsFrame) return this.#last;
    this.committing(this.marks);
    const batch = this.#open;
    this.#open = newBatch();
    return (this.#last = this.#enqueue(batch));
  }

  #enqueue(batch: Batch): Promise<void> {
    const sizesBefore = sizesOf(this.#log);
    const frame = this.#log.append(batch.before, this.#memory);
    const durable = new Promise<void>((resolve, reject) =>
      this.#closed.push({ ...batch, frame, sizesBefore, resolve, reject }),
    );
    // The caller of `commit` sees a failure through this promise, and later callers through `#refuseWrites`.
    durable.catch(() => {});
    void this.#write();
    return durable;
  }

  /** Drains the queue. Each transaction writes all frames that are queued when it starts. */
  async #write(): Promise<void> {
    if (this.#isWriting) return;
    this.#isWriting = true;
    // Let other commits from the same synchronous run join this transaction.
    await Promise.resolve();
    while (this.#closed.length > 0) {
      const batches = [...this.#closed];
      try {
        await this.#database.retried(
          () => this.#database.append(batches.map(({ frame }) => frame)),
          (error) => this.stall.set(error),
        );
      } catch (error) {
        // A tab learns of a takeover from a failed commit, and then hands its writes on. So leave this to the next one.
        if (this.#closed.every(({ isBackground }) => isBackground)) break;
        this.#fail(this.#database.failureOf(error));
        break;
      }
      this.#closed = this.#closed.slice(batches.length);
      this.#written?.(batches.map(({ frame }) => frame));
      for (const { resolve } of batches) resolve();
      this.stall.set(undefined);
      this.#pauses.written();
      void this.#compact({ isUrgent: false });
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

  /** Batches that were already committed may still become durable. */
  abandon(error: HearsayError): void {
    this.#failure ??= error;
    this.stall.giveUp();
    this.#packed?.closeBatch();
    this.#takeBack(this.#open);
    this.#open = newBatch();
  }

  #takeBack(batch: Batch): void {
    if (this.#failure?.code === 'StorageLocked') return void this.#handedOn.push(batch);
    this.#packed?.forget();
    for (const [key, value] of batch.before) {
      if (value === undefined) this.#memory.delete(key);
      else this.#memory.put(key, value);
    }
  }

  snapshot(): Snapshot {
    this.#refuseClosed();
    // The oldest batch that wrote a key holds its durable value.
    const newestFirst = [this.#open, ...this.#handedOn, ...this.#closed.toReversed()];
    const before = new Map(newestFirst.flatMap((batch) => [...batch.before]));
    const snapshot = new MemorySnapshot(this.#memory.range('', '\u0100'), before, (closed) =>
      this.#snapshots.delete(closed),
    );
    this.#snapshots.add(snapshot);
    return this.#packed ? packedSnapshot(snapshot) : snapshot;
  }

  close(): Promise<void> {
    this.#closing ??= this.#close(this.#failure === undefined ? this.#commit() : Promise.resolve());
    return this.#closing;
  }

  async #close(committed: Promise<void>): Promise<void> {
    for (const snapshot of [...this.#snapshots]) snapshot.close();
    this.#pauses.interrupt();
    this.stall.giveUp();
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
    throw new HearsayError('StorageClosed', 'This store is closed. Open it again.');
  }
}

const sizesOf = ({ changedBytes, storeBytes }: RollingLog): LogSizes => ({ changedBytes, storeBytes });

const newBatch = (): Batch => ({ before: new Map(), bytes: 0 });
