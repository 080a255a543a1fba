/**
 * The store of one copy: its keys in the shared store, under a prefix, with a buffer for the open batch.
 *
 * Any replica can cause a commit of the shared store. The buffer keeps this copy's unfinished batch out of that commit.
 * It also lets a copy fail alone, because its half-applied writes can be dropped.
 *
 * If the shared store packs its rows (crdts/packed/packed-store.ts), the copy packs them itself, above the buffer. A row
 * is then encoded once, and is one entry from there to the disk.
 */
import { overlaid, TOMBSTONE, visible } from '../../../crdts/ordered/overlay.ts';
import { SortedMap } from '../../../crdts/ordered/sorted-map.ts';
import { checkKey, type Key, type OrderedStore, type RangeOptions } from '../../../crdts/ordered/store.ts';
import { PackedStore } from '../../../crdts/packed/packed-store.ts';
import type { RowAccess } from '../../../crdts/rows/row-access.ts';
import { endOf } from './keys.ts';

type Entry = readonly [Key, Uint8Array];

/** Yields the entries of a copy without their prefix. */
export function* rangeUnder<Value>(
  store: Pick<OrderedStore<Value>, 'range'>,
  prefix: Key,
  start: Key,
  end: Key,
  options?: RangeOptions,
): Generator<readonly [Key, Value], void> {
  const to = end >= '\u0100' ? endOf(prefix) : prefix + end;
  for (const [key, value] of store.range(prefix + start, to, options)) yield [key.slice(prefix.length), value];
}

export class CopyStore implements OrderedStore {
  /** Null until the copy is first stored. */
  prefix: Key | null;
  readonly isCopying: boolean;
  readonly rowAccess: RowAccess | undefined;
  readonly #shared: OrderedStore;
  readonly #packed: PackedStore | undefined;
  /** The entries as callers see them. */
  readonly #seen: OrderedStore;
  #buffer = new SortedMap<Uint8Array>();
  #bufferBytes = 0;

  constructor(shared: OrderedStore, prefix: Key | null) {
    const buffered: OrderedStore = {
      get: (key) => this.#get(key),
      range: (start, end, options) => this.#range(start, end, options),
      put: (key, value) => this.#put(key, value),
      delete: (key) => (this.prefix === null ? this.#buffer.delete(key) : this.#put(key, TOMBSTONE)),
    };
    this.#shared = shared;
    this.prefix = prefix;
    this.#packed = shared.rowAccess && new PackedStore(buffered);
    this.#seen = this.#packed ?? buffered;
    this.isCopying = this.#packed !== undefined;
    this.rowAccess = this.#packed?.rowAccess;
  }

  get pendingBytes(): number {
    return this.#bufferBytes + (this.#packed?.heldBytes ?? 0);
  }

  get(key: Key): Uint8Array | undefined {
    return this.#seen.get(key);
  }

  range(start: Key, end: Key, options?: RangeOptions): Iterable<Entry> {
    return this.#seen.range(start, end, options);
  }

  put(key: Key, value: Uint8Array): void {
    checkKey(key);
    this.#seen.put(key, value);
  }

  delete(key: Key): void {
    this.#seen.delete(key);
  }

  /** The shared store, with entries in the form that the buffer has. */
  #below(): OrderedStore {
    return this.#shared.rowAccess?.packs() ?? this.#shared;
  }

  #get(key: Key): Uint8Array | undefined {
    const value = this.#buffer.get(key) ?? (this.prefix === null ? undefined : this.#below().get(this.prefix + key));
    return value === TOMBSTONE ? undefined : value;
  }

  #range(start: Key, end: Key, { reverse = false, limit = Infinity }: RangeOptions = {}): Iterable<Entry> {
    const options = Number.isFinite(limit) ? { reverse, limit: limit + this.#buffer.size } : { reverse };
    const stored = this.prefix === null ? [] : rangeUnder(this.#below(), this.prefix, start, end, options);
    return visible(overlaid(this.#buffer.range(start, end, { reverse }), stored, reverse), limit);
  }

  #put(key: Key, value: Uint8Array): void {
    this.#bufferBytes += key.length + value.length;
    this.#buffer.put(key, value);
  }

  /** Moves the buffer to the shared store, and returns whether it had anything. The prefix must be set. */
  flush(): boolean {
    this.#packed?.closeBatch();
    if (this.#buffer.size === 0) return false;
    const below = this.#below();
    for (const [key, value] of this.#buffer.range('', '\u0100')) {
      if (value === TOMBSTONE) below.delete(this.prefix + key);
      else below.put(this.prefix + key, value);
    }
    this.#clear();
    return true;
  }

  /** Drops the buffered writes. */
  discard(): void {
    this.#packed?.forget();
    this.#clear();
  }

  #clear(): void {
    if (this.#buffer.size > 0) this.#buffer = new SortedMap();
    this.#bufferBytes = 0;
  }
}
