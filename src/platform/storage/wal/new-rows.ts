/**
 * A Bloom filter that tells whether a key is *new*, that is, has never been written. It covers the keys of records and
 * of the dot index, and is used only for a store that was empty when it was opened.
 *
 * Every write first reads the record that it replaces. While a store is being filled, that record rarely exists, and
 * finding that out means searching every layer of the write-ahead log and then LMDB. For a new key, the search is
 * skipped. That saves about 10% of the CPU time when small records are inserted into a new store.
 *
 * Invariant: a key that was written is never reported as new. The opposite error only costs a search, and affects about
 * 1% of new keys. That rate grows with the number of keys, so the filter is dropped beyond `KEYS_MAX`.
 *
 * Source: Putze, Sanders, Singler, *Cache-, hash- and space-efficient Bloom filters* (2007), §3. All bits of a key are
 * in one cache line.
 */
import type { Key } from '../../../../crdts/store.ts';
import { hashOfKey, mixed } from './key-hash.ts';

/** Blocks of 64 bytes, 1 MiB in total. */
const BLOCKS = 2 ** 14;
const WORDS_A_BLOCK = 16;
/** At this many keys, the false positive rate is 10%. */
const KEYS_MAX = 1_500_000;

/** The first byte of the keys of records and of dot-index groups (src/core/sync/key-spaces.ts). */
const [RECORDS, GROUPS] = ['r'.charCodeAt(0), 'i'.charCodeAt(0)];
/** A space's copy has the same keys behind a prefix (src/core/spaces/keys.ts). */
const COPIES = 'S'.charCodeAt(0);
const COPY_PREFIX_BYTES = 7;

export class NewRows {
  readonly #bits = new Int32Array(BLOCKS * WORDS_A_BLOCK);
  #count = 0;
  /** The bit positions of the last key looked up. */
  #block = 0;
  #first = 0;
  #second = 0;

  get isOver(): boolean {
    return this.#count > KEYS_MAX;
  }

  #probe(key: Key): void {
    const hash = hashOfKey(key);
    this.#block = (hash & (BLOCKS - 1)) * WORDS_A_BLOCK;
    this.#first = mixed(hash);
    this.#second = hash;
  }

  /** Returns true only for the key of a record or group that was never written. */
  has(key: Key): boolean {
    const letter = key.charCodeAt(key.charCodeAt(0) === COPIES ? COPY_PREFIX_BYTES : 0);
    if (letter !== RECORDS && letter !== GROUPS) return false;
    this.#probe(key);
    const bits = this.#bits;
    const block = this.#block;
    const first = this.#first;
    const second = this.#second;
    return (
      (bits[block + (first & 15)]! & (1 << (first >>> 4))) === 0 ||
      (bits[block + ((first >>> 9) & 15)]! & (1 << (first >>> 13))) === 0 ||
      (bits[block + ((first >>> 18) & 15)]! & (1 << (first >>> 22))) === 0 ||
      (bits[block + (second >>> 28)]! & (1 << (second >>> 23))) === 0
    );
  }

  /** Records that the key was written. */
  add(key: Key): void {
    if (!this.has(key)) return;
    this.#count++;
    const bits = this.#bits;
    const block = this.#block;
    const first = this.#first;
    const second = this.#second;
    bits[block + (first & 15)]! |= 1 << (first >>> 4);
    bits[block + ((first >>> 9) & 15)]! |= 1 << (first >>> 13);
    bits[block + ((first >>> 18) & 15)]! |= 1 << (first >>> 22);
    bits[block + (second >>> 28)]! |= 1 << (second >>> 23);
  }
}
