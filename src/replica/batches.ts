/**
 * Which batch the store's contents belong to. What is written goes to the open batch; closed ones become durable, in order.
 *
 *     written ─▶ open ──seal──▶ closed ──the disk has it──▶ durable
 *
 * Messages wait for the batch of what they tell (src/sync/link.ts). So nothing is told before it is durable.
 */
import type { Path } from '../../crdts/path.ts';
import type { Row } from '../../crdts/record.ts';
import type { Key, OrderedStore, RangeOptions } from '../../crdts/store.ts';

/** Paths noted as changed in one batch; a feed that misses some walks the dot index instead. */
const CHANGED_PATHS_MAX = 100_000;

export class Batches {
  /** There is something in the open batch. */
  isDirty = false;
  /** The number of the last batch that is durable. */
  durable = 0;
  #open = 1;
  #changed: Path[] = [];
  #changedBefore: Path[] | null = [];

  /** The batch that all of the store's contents, as they are now, will be durable with. */
  get last(): number {
    return this.isDirty ? this.#open : this.#open - 1;
  }

  /** How many are closed and not durable yet. */
  get aheadCount(): number {
    return this.#open - 1 - this.durable;
  }

  changed(path: Path, before: Row, after: Row): void {
    if (this.#changed.length < CHANGED_PATHS_MAX && isLiveChanged(before, after)) this.#changed.push(path);
  }

  /** Closes the open batch, and returns its number. */
  closeBatch(): number {
    this.#changedBefore = this.#changed.length < CHANGED_PATHS_MAX ? this.#changed : null;
    this.#changed = [];
    this.isDirty = false;
    return this.#open++;
  }

  /** Paths that were changed in the batch that was closed last, as often as they were; null: too many. */
  get changedPaths(): Path[] | null {
    return this.#changedBefore;
  }
}

/** False when only ghosts came or went, which no reader sees. */
const isLiveChanged = (before: Row, after: Row): boolean => hasMoreLive(after, before) || hasMoreLive(before, after);

function hasMoreLive(one: Row, other: Row): boolean {
  for (const entry of one.entries) if (entry.kind === 'live' && !other.entries.includes(entry)) return true;
  return false;
}

/** Passes everything on, and notes when something was written. */
export class WatchedStore implements OrderedStore {
  readonly isCopying: boolean;
  readonly #store: OrderedStore;
  readonly #batches: Batches;

  constructor(store: OrderedStore, batches: Batches) {
    this.isCopying = store.isCopying === true;
    this.#store = store;
    this.#batches = batches;
  }

  get(key: Key): Uint8Array | undefined {
    return this.#store.get(key);
  }

  put(key: Key, value: Uint8Array): void {
    this.#batches.isDirty = true;
    this.#store.put(key, value);
  }

  delete(key: Key): void {
    this.#batches.isDirty = true;
    this.#store.delete(key);
  }

  range(start: Key, end: Key, options?: RangeOptions): Iterable<readonly [Key, Uint8Array]> {
    return this.#store.range(start, end, options);
  }
}
