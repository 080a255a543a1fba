/**
 * A simulated disk that can crash: an ordered store whose batches become durable when the schedule says so.
 *
 * Writes are visible immediately, as `OrderedStore` requires. `commit` closes a batch, `sync` makes the oldest closed
 * batch durable, and `crash` undoes all non-durable writes. An undo journal records the previous value for each write,
 * so these operations take time proportional to the amount written. Only `backup` copies the store.
 *
 *     put x=1, commit → batch 1      put x=2, commit → batch 2      sync → 1 is durable      crash → x = 1
 */
import { Reader } from '../../../crdts/encoding/bytes.ts';
import { isHead, SplitRecord } from '../../../crdts/engine/large-counters.ts';
import { type StoredRecord, readStoredRecord } from '../../../crdts/records/record.ts';
import type { Key, OrderedStore, RangeOptions } from '../../../crdts/ordered/store.ts';
import { KEY_SPACES } from '../../core/sync/key-spaces.ts';
import { CheckedStore } from '../kit/checked-store.ts';

/** A snapshot of a disk's durable contents, for restoring or cloning. */
export type Backup = ReadonlyMap<Key, Uint8Array>;

/** Called after every write. `value` is undefined for a delete. `disk.before` returns the previous value. */
export type DiskWatch = (disk: SimulatedDisk, key: Key, value: Uint8Array | undefined) => void;

/** The whole row of each version of a split counter, by the bytes of its head, which is written last. */
const splitRows = new WeakMap<Uint8Array, StoredRecord>();

/** Decodes the value of a record's key, on any simulated disk and at any time. */
export const rowIn = (bytes: Uint8Array): StoredRecord => splitRows.get(bytes) ?? readStoredRecord(new Reader(bytes));

export class SimulatedDisk implements OrderedStore {
  readonly #store = new CheckedStore();
  readonly #watch: DiskWatch | undefined;
  /** The undo journal: the key and the previous value of each non-durable write. */
  #keys: Key[] = [];
  #before: (Uint8Array | undefined)[] = [];
  /** Where in the journal each closed batch ends, oldest first. */
  #ends: number[] = [];
  /** Incremented whenever a batch is closed, becomes durable or is lost. */
  batchChanges = 0;

  constructor(backup?: Backup, watch?: DiskWatch) {
    for (const [key, value] of backup ?? []) this.#store.put(key, value);
    // The real backup code returns new bytes (rebuilt.ts).
    for (const [key, value] of backup ?? []) this.#noteIfSplit(key, value);
    this.#watch = watch;
  }

  #noteIfSplit(key: Key, value: Uint8Array): void {
    if (!key.startsWith('r') || !isHead(value) || splitRows.has(value)) return;
    const { entries, causalContext } = new SplitRecord(value, this, `n${key.slice(1)}`, (read) => read());
    splitRows.set(value, { entries, causalContext });
  }

  get(key: Key): Uint8Array | undefined {
    return this.#store.get(key);
  }

  range(start: Key, end: Key, options?: RangeOptions): Iterable<readonly [Key, Uint8Array]> {
    return this.#store.range(start, end, options);
  }

  put(key: Key, value: Uint8Array): void {
    if (KEY_SPACES[key[0] as string] === undefined)
      throw new Error(`Key ${JSON.stringify(key)} is in no known key space.`);
    this.#keys.push(key);
    this.#before.push(this.#store.get(key));
    this.#store.put(key, value);
    this.#noteIfSplit(key, value);
    this.#watch?.(this, key, value);
  }

  delete(key: Key): void {
    const before = this.#store.get(key);
    if (before === undefined) return;
    this.#keys.push(key);
    this.#before.push(before);
    this.#store.delete(key);
    this.#watch?.(this, key, undefined);
  }

  /** Returns the value that the latest non-durable write of `key` replaced, or undefined if no such value exists. */
  before(key: Key): Uint8Array | undefined {
    const at = this.#keys.lastIndexOf(key);
    return at < 0 ? undefined : this.#before[at];
  }

  /** The number of closed batches that are not durable. */
  get pendingCount(): number {
    return this.#ends.length;
  }

  get keyCount(): number {
    return this.#store.size;
  }

  /** The keys written since the last `commit`, with repeats. */
  keysOfOpenBatch(): readonly Key[] {
    return this.#keys.slice(this.#ends.at(-1) ?? 0);
  }

  commit(): void {
    this.#store.closeBatch();
    this.batchChanges++;
    this.#ends.push(this.#keys.length);
  }

  /** Makes the oldest closed batch durable. */
  sync(): void {
    const end = this.#ends.shift();
    if (end === undefined) return;
    this.batchChanges++;
    if (end === this.#keys.length) {
      this.#keys.length = 0;
      this.#before.length = 0;
    } else {
      this.#keys.splice(0, end);
      this.#before.splice(0, end);
    }
    for (let i = 0; i < this.#ends.length; i++) this.#ends[i] = (this.#ends[i] as number) - end;
  }

  /**
   * Simulates a power failure. Non-durable writes are lost, except for the oldest `kept` closed batches, which had
   * reached the disk without being acknowledged.
   */
  crash(kept = 0): void {
    this.batchChanges++;
    const end = kept > 0 ? (this.#ends[Math.min(kept, this.#ends.length) - 1] ?? 0) : 0;
    for (let i = this.#keys.length - 1; i >= end; i--) {
      const before = this.#before[i];
      if (before === undefined) this.#store.delete(this.#keys[i] as Key);
      else this.#store.put(this.#keys[i] as Key, before);
    }
    this.#keys.length = 0;
    this.#before.length = 0;
    this.#ends.length = 0;
  }

  /** Returns the contents that would survive a crash. */
  backup(): Backup {
    const entries = new Map<Key, Uint8Array>(this.#store.range('', '\u0100'));
    for (let i = this.#keys.length - 1; i >= 0; i--) {
      const before = this.#before[i];
      if (before === undefined) entries.delete(this.#keys[i] as Key);
      else entries.set(this.#keys[i] as Key, before);
    }
    return entries;
  }
}
