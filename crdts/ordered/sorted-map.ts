/**
 * A sorted map: an ordered in-memory store for values of any type.
 *
 * A Map serves point reads. The keys are also kept in sorted order (sorted-keys.ts).
 *
 * Invariant: the sorted keys are exactly the keys of the Map.
 */
import { SortedKeys } from './sorted-keys.ts';
import type { Key, OrderedStore, RangeOptions } from './store.ts';

export class SortedMap<V> implements OrderedStore<V> {
  readonly #values = new Map<Key, V>();
  readonly #keys = new SortedKeys();

  /** The number of keys. */
  get size(): number {
    return this.#values.size;
  }

  get(key: Key): V | undefined {
    return this.#values.get(key);
  }

  put(key: Key, value: V): void {
    if (!this.#values.has(key)) this.#keys.insert(key);
    this.#values.set(key, value);
  }

  delete(key: Key): void {
    if (this.#values.delete(key)) this.#keys.remove(key);
  }

  *range(
    start: Key,
    end: Key,
    { reverse = false, limit = Infinity }: RangeOptions = {},
  ): Generator<readonly [Key, V], void> {
    let left = limit;
    if (left <= 0) return;
    for (const key of this.#keys.range(start, end, reverse)) {
      yield [key, this.#values.get(key)!];
      if (--left <= 0) return;
    }
  }
}
