/**
 * A *layer*: an in-memory set of writes that are not in LMDB yet. Reads look through the layers before LMDB
 * (overlay.ts). A layer is a hash table that allocates no object per entry. Instead, each key gets a number, in
 * insertion order, and all entries share one buffer (packed-entries.ts). A lookup takes these steps:
 *
 *     hash of the key ─▶ `buckets`: the key's number ─▶ `places`: the offset of its entry ─▶ the entry in the buffer
 *
 * A key that is written again keeps its number, and its new entry is appended. The old entry is wasted space until
 * `pack` removes it. Keys are sorted lazily, only as far as a range read, `prepare` or a checkpoint requires
 * (key-order.ts).
 *
 * Invariant: at most half of the buckets are in use. Collisions are resolved by linear probing.
 */
import { copyOf } from '../../../../crdts/encoding/bytes.ts';
import type { Key, RangeOptions } from '../../../../crdts/ordered/store.ts';
import { hashOfKey } from './key-hash.ts';
import { KeyOrder, type NumberedKeys } from './key-order.ts';
import { type Entry, TOMBSTONE } from '../../../../crdts/ordered/overlay.ts';
import { PackedEntries } from './packed-entries.ts';

const KEYS_END: Key = '\u0100';
const KEYS_MIN = 16;
/** The layer is packed when its waste exceeds both this limit and the size of its live entries. */
const WASTE_BYTES_MAX = 8 * 2 ** 20;
/** Two buckets of two numbers. */
const BUCKET_WORDS_A_KEY = 4;

export class Pending implements NumberedKeys {
  readonly #packed = new PackedEntries();
  /** Each bucket is two numbers: the hash, and the key's number + 1 (0 if the bucket is free). */
  #buckets: Int32Array = new Int32Array(BUCKET_WORDS_A_KEY * KEYS_MIN);
  #places: Int32Array = new Int32Array(KEYS_MIN);
  #hashes: Int32Array = new Int32Array(KEYS_MIN);
  #size = 0;
  #wasteBytes = 0;
  #order: KeyOrder | undefined;
  /** The number of unfinished ranges plus the number of `keep` calls. */
  #readerCount = 0;

  get size(): number {
    return this.#size;
  }

  /** The size of all entries, including waste. */
  get bytes(): number {
    return this.#packed.length;
  }

  /** Returns a copy of the value, `TOMBSTONE`, or undefined if the key is not in this layer. */
  get(key: Key): Uint8Array | undefined {
    if (this.#size === 0) return undefined;
    const taken = this.#buckets[this.#bucketOf(hashOfKey(key), key) + 1] as number;
    return taken === 0 ? undefined : own(this.#packed.valueAt(this.#placeOf(taken - 1)));
  }

  /** Copies the key and the value. */
  put(key: Key, value: Uint8Array): void {
    this.#enter(hashOfKey(key), this.#packed.add(key, value));
    this.#limitWaste();
  }

  putAll(newer: Pending): void {
    const start = this.#packed.addPacked(newer.#packed.bytes());
    this.#wasteBytes += newer.#wasteBytes;
    for (let i = 0; i < newer.#size; i++) this.#enter(newer.#hashes[i] as number, start + newer.#placeOf(i));
    this.#limitWaste();
  }

  /** Copies entries in the format that `pack` returns. */
  putPacked(bytes: Uint8Array): void {
    const packed = this.#packed;
    for (let at = packed.addPacked(bytes); at < packed.length; at += packed.sizeAt(at))
      this.#enter(packed.hashAt(at), at);
    this.#limitWaste();
  }

  /** Needed because one batch, or one message from a peer, may rewrite a 1 MB record 10,000 times. */
  #limitWaste(): void {
    if (this.#wasteBytes > WASTE_BYTES_MAX && this.#wasteBytes > this.bytes / 2) this.pack();
  }

  #placeOf(number: number): number {
    return this.#places[number] as number;
  }

  /**
   * Returns the bucket that holds the key, or the free bucket for it. `key` is a key, or the offset of an entry with
   * that key.
   */
  #bucketOf(hash: number, key: Key | number): number {
    const buckets = this.#buckets;
    const mask = buckets.length - 2;
    for (let at = hash & mask; ; at = (at + 2) & mask) {
      const taken = buckets[at + 1] as number;
      if (taken === 0 || (buckets[at] === hash && this.#isAt(this.#placeOf(taken - 1), key))) return at;
    }
  }

  #isAt(place: number, key: Key | number): boolean {
    return (typeof key === 'string' ? this.#packed.compareWith(place, key) : this.#packed.compare(place, key)) === 0;
  }

  #enter(hash: number, place: number): void {
    if (this.#size === this.#places.length) this.#grow();
    const buckets = this.#buckets;
    const at = this.#bucketOf(hash, place);
    if (buckets[at + 1] === 0) {
      this.#hashes[this.#size] = hash;
      buckets[at] = hash;
      buckets[at + 1] = ++this.#size;
    } else this.#wasteBytes += this.#packed.sizeAt(this.#placeOf((buckets[at + 1] as number) - 1));
    this.#places[(buckets[at + 1] as number) - 1] = place;
  }

  #grow(): void {
    this.#places = doubled(this.#places);
    this.#hashes = doubled(this.#hashes);
    const before = this.#buckets;
    const buckets = (this.#buckets = new Int32Array(2 * before.length));
    const mask = buckets.length - 2;
    for (let from = 0; from < before.length; from += 2) {
      if (before[from + 1] === 0) continue;
      let at = (before[from] as number) & mask;
      while (buckets[at + 1] !== 0) at = (at + 2) & mask;
      buckets[at] = before[from] as number;
      buckets[at + 1] = before[from + 1] as number;
    }
  }

  /** Removes waste and returns the entries in frame format. The result is a view, valid until the next change. */
  pack(): Uint8Array {
    if (this.#wasteBytes > 0) {
      const numbers = Array.from(this.#places.subarray(0, this.#size).keys());
      let end = 0;
      for (const number of numbers.sort((left, right) => this.#placeOf(left) - this.#placeOf(right))) {
        const place = this.#placeOf(number);
        this.#places[number] = end;
        end = this.#packed.move(place, end);
      }
      this.#packed.cut(end);
      this.#wasteBytes = 0;
    }
    return this.#packed.bytes();
  }

  /** Prevents the layer from ever being cleared. */
  keep(): void {
    this.#readerCount++;
  }

  /**
   * Empties the layer so that its memory can be reused. Returns false, and changes nothing, if it may still have
   * readers.
   */
  tryClear(): boolean {
    if (this.#readerCount > 0) return false;
    this.#order = undefined;
    const buckets = this.#buckets;
    const mask = buckets.length - 2;
    // Clear only the used buckets: a large table may hold just a few keys.
    for (let i = 0; i < this.#size; i++)
      for (let at = (this.#hashes[i] as number) & mask; buckets[at + 1] !== 0; at = (at + 2) & mask)
        buckets[at + 1] = 0;
    this.#packed.cut(0);
    this.#size = 0;
    this.#wasteBytes = 0;
    return true;
  }

  // ---------------------------------------------------------------- ordered access

  compare(left: number, right: number): number {
    return this.#packed.compare(this.#placeOf(left), this.#placeOf(right));
  }

  compareWith(number: number, key: Key): number {
    return this.#packed.compareWith(this.#placeOf(number), key);
  }

  get #ordered(): KeyOrder {
    return (this.#order ??= new KeyOrder(this));
  }

  /** See `KeyOrder.prepare`. */
  prepare(): void {
    this.#ordered.prepare();
  }

  /** Returns all entries in key order. Values are views, valid until the next change or `pack`. */
  entryViews(): Iterable<Entry> {
    return this.#entries(this.#ordered.range('', KEYS_END, false), false);
  }

  /** Values are copies. */
  range(start: Key, end: Key, { reverse = false }: Pick<RangeOptions, 'reverse'> = {}): Iterable<Entry> {
    if (start >= end) return [];
    // Counted here because the generator does not run until it is iterated.
    this.#readerCount++;
    return this.#entries(this.#ordered.range(start, end, reverse), true);
  }

  *#entries(blocks: Iterable<readonly number[]>, isRange: boolean): Generator<Entry, void> {
    try {
      for (const numbers of blocks)
        for (let i = 0; i < numbers.length; i++) {
          const place = this.#placeOf(numbers[i] as number);
          const value = this.#packed.valueAt(place);
          yield [this.#packed.keyAt(place), isRange ? own(value) : value];
        }
    } finally {
      if (isRange) this.#readerCount--;
    }
  }
}

/** A view would keep the whole layer in memory, and would change when the layer is reused. */
const own = (value: Uint8Array): Uint8Array => (value === TOMBSTONE ? value : copyOf(value));

function doubled(numbers: Int32Array): Int32Array {
  const more = new Int32Array(2 * numbers.length);
  more.set(numbers);
  return more;
}
