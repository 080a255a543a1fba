/**
 * The store of one copy: its keys in the shared store, under a prefix, with a buffer for the open batch.
 *
 * Any replica can cause a commit of the shared store. The buffer keeps this copy's unfinished batch out of that commit.
 * It also lets a copy fail alone, because its half-applied writes can be dropped.
 */
import type { RowAccess } from '../../../crdts/rows/row-access.ts';
import { SortedMap } from '../../../crdts/ordered/sorted-map.ts';
import { checkKey, type Key, type OrderedStore, type RangeOptions } from '../../../crdts/ordered/store.ts';
import { endOf } from './keys.ts';

type Entry = readonly [Key, Uint8Array];
type Reading = Pick<OrderedStore, 'get' | 'range' | 'rowAccess'>;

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
  pendingBytes = 0;
  /** Null until the copy is first stored. */
  prefix: Key | null;
  readonly rowAccess: RowAccess | undefined;
  readonly #shared: Reading;
  /** Null marks a deleted key. */
  #buffer = new SortedMap<Uint8Array | null>();

  constructor(shared: Reading, prefix: Key | null) {
    this.#shared = shared;
    this.prefix = prefix;
    this.rowAccess = shared.rowAccess && this.#rowsIn(shared.rowAccess);
  }

  /** The buffer holds bytes, so whole rows can be read only while it is empty. */
  #rowsIn(rows: RowAccess): RowAccess {
    const isFlushed = (): boolean => this.prefix !== null && this.#buffer.size === 0;
    return {
      get: (map, willWrite) => (isFlushed() ? rows.get(this.prefix! + map, willWrite) : undefined),
      put: () => false,
      range: (start, end, options) =>
        isFlushed() ? rangeUnder(rows, this.prefix!, start, end, options) : this.range(start, end, options),
    };
  }

  get(key: Key): Uint8Array | undefined {
    const buffered = this.#buffer.get(key);
    if (buffered !== undefined) return buffered ?? undefined;
    return this.prefix === null ? undefined : this.#shared.get(this.prefix + key);
  }

  put(key: Key, value: Uint8Array): void {
    checkKey(key);
    this.pendingBytes += key.length + value.length;
    this.#buffer.put(key, value);
  }

  delete(key: Key): void {
    this.pendingBytes += key.length;
    if (this.prefix === null) this.#buffer.delete(key);
    else this.#buffer.put(key, null);
  }

  *range(start: Key, end: Key, { reverse = false, limit = Infinity }: RangeOptions = {}): Generator<Entry, void> {
    let left = limit;
    if (left <= 0) return;
    for (const [key, value] of this.#merged(start, end, reverse, limit + this.#buffer.size)) {
      if (value === null) continue;
      yield [key, value];
      if (--left === 0) return;
    }
  }

  *#merged(start: Key, end: Key, reverse: boolean, limit: number): Generator<readonly [Key, Uint8Array | null], void> {
    const buffered = this.#buffer.range(start, end, { reverse });
    const options = Number.isFinite(limit) ? { reverse, limit } : { reverse };
    let next = buffered.next().value;
    for (const entry of this.prefix === null ? [] : rangeUnder(this.#shared, this.prefix, start, end, options)) {
      for (; next !== undefined && (reverse ? next[0] > entry[0] : next[0] < entry[0]); next = buffered.next().value)
        yield next;
      if (next?.[0] !== entry[0]) yield entry;
    }
    for (; next !== undefined; next = buffered.next().value) yield next;
  }

  /** Moves the buffer to the shared store. The prefix must be set. */
  flush(to: Pick<OrderedStore, 'put' | 'delete'>): void {
    for (const [key, value] of this.#buffer.range('', '\u0100')) {
      if (value === null) to.delete(this.prefix + key);
      else to.put(this.prefix + key, value);
    }
    this.discard();
  }

  /** Drops the buffered writes. */
  discard(): void {
    if (this.#buffer.size > 0) this.#buffer = new SortedMap();
    this.pendingBytes = 0;
  }
}
