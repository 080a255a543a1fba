/**
 * The disk that all spaces of one simulated machine share.
 *
 *     written ──commit──▶ in flight ──acknowledge──▶ stored ──fsync──▶ safe
 *
 * A crash loses what is not stored. A power cut also loses what is stored but not safe, which exists only under relaxed
 * durability. Either keeps a prefix of the batches.
 */
import { Clock } from '../../../crdts/causality/clock.ts';
import { MemoryStore } from '../../../crdts/ordered/memory.ts';
import type { Key, OrderedStore, RangeOptions } from '../../../crdts/ordered/store.ts';
import { StoredClock } from '../../../crdts/engine/stored-clock.ts';
import { CopyStore } from '../../core/spaces/copy-store.ts';
import { LISTS, prefixOfCopy, ROWS } from '../../core/spaces/keys.ts';
import { type Row, Rows } from '../../core/spaces/rows.ts';
import type { Backup } from '../core/disk.ts';
import { CheckedStore } from '../kit/checked-store.ts';
import type { Random } from '../kit/random.ts';

type Change = readonly [key: Key, value: Uint8Array | undefined];

function apply(store: OrderedStore, [key, value]: Change): void {
  if (value === undefined) store.delete(key);
  else store.put(key, value);
}

export const clockIn = (store: OrderedStore): Clock => new StoredClock(store, 'c\0\0', new Clock()).clock;

export class Disk implements OrderedStore {
  /** What a restarted process would find. */
  readonly stored = new MemoryStore();
  readonly #current = new CheckedStore();
  #open: Change[] = [];
  readonly #inFlight: Change[][] = [];
  /** For each stored batch that is not safe, the changes that undo it. */
  #undo: Change[][] = [];
  readonly #clocks = new Map<string, Clock>();

  constructor(backup: Backup = new Map()) {
    for (const change of backup) for (const store of [this.stored, this.#current]) apply(store, change);
  }

  get(key: Key): Uint8Array | undefined {
    return this.#current.get(key);
  }

  range(start: Key, end: Key, options?: RangeOptions): Iterable<readonly [Key, Uint8Array]> {
    return this.#current.range(start, end, options);
  }

  put(key: Key, value: Uint8Array): void {
    this.#current.put(key, value);
    this.#open.push([key, value]);
  }

  delete(key: Key): void {
    this.#current.delete(key);
    this.#open.push([key, undefined]);
  }

  commit(): void {
    this.#current.closeBatch();
    this.#inFlight.push(this.#open);
    this.#open = [];
  }

  /** Stores the oldest batch in flight. Returns true if it removes a copy or changes a holder list. */
  acknowledge(isSynced: boolean): boolean {
    const batch = this.#inFlight.shift() ?? [];
    if (isSynced) this.#undo = [];
    else this.#undo.push(batch.map(([key]) => [key, this.stored.get(key)]));
    for (const change of batch) apply(this.stored, change);
    this.#clocks.clear();
    return batch.some(([key, value]) => key.startsWith(LISTS) || (key.startsWith(ROWS) && value === undefined));
  }

  /** Returns the disk as the next process finds it. Without `random`, everything that can be lost is lost. */
  after(event: 'crash' | 'power cut', random?: Random): Disk {
    for (let kept = random?.between(0, this.#inFlight.length) ?? 0; kept > 0; kept--) this.acknowledge(false);
    const lost = event === 'crash' ? [] : this.#undo.splice(random?.between(0, this.#undo.length) ?? 0);
    for (const change of lost.toReversed().flat()) apply(this.stored, change);
    return new Disk(this.backup());
  }

  backup(): Backup {
    return new Map(this.stored.range('', '\u0100'));
  }

  /** The stored directory row of a space. */
  rowOf(space: string): Row | undefined {
    return new Rows(this.stored, () => 0).byName(space);
  }

  /** The stored keys of a space. Writes to the result go nowhere. */
  copyOf(space: string): OrderedStore {
    const row = this.rowOf(space);
    return new CopyStore(this.stored, row === undefined || row.isDeleted ? null : prefixOfCopy(row.copy));
  }

  /** The stored clock of a space. With null, that of a leaf's only space. */
  clockOf(space: string | null): Clock {
    const clock = this.#clocks.get(space ?? '') ?? clockIn(space === null ? this.stored : this.copyOf(space));
    this.#clocks.set(space ?? '', clock);
    return clock;
  }
}
