/**
 * Which records, and which groups of the dot index, a store has not got, where it was empty when it was opened: a Bloom filter of all that were written since.
 *
 * Who writes a record reads first what it replaces. In a store that is being filled that is mostly nothing, and to find that out took a
 * sixth of the time: each layer of the log was asked, and LMDB walked down its tree.
 *
 * Always true: of a key that was written it never says that it is new. Of one in a hundred others it does not say so either; of more, the more
 * there are, so that beyond `KEYS_MAX` it is not worth asking.
 *
 * Source: Putze, Sanders, Singler, *Cache-, hash- and space-efficient Bloom filters* (2007), §3: all bits of a key lie in one line of the cache.
 */
import type { Key } from '../../../crdts/store.ts';
import { hashOfKey, mixed } from './key-hash.ts';

/** Of 64 bytes: a megabyte in all. */
const BLOCKS = 2 ** 14;
const WORDS_A_BLOCK = 16;
/** Then one in ten is taken for one that is there. */
const KEYS_MAX = 1_500_000;

/** What their keys begin with (src/sync/key-spaces.ts). */
const [RECORDS, GROUPS] = ['r'.charCodeAt(0), 'i'.charCodeAt(0)];

export class NewRows {
  readonly #bits = new Int32Array(BLOCKS * WORDS_A_BLOCK);
  #count = 0;
  /** Of the key that was looked at last. */
  #block = 0;
  #first = 0;
  #second = 0;

  get isOver(): boolean {
    return this.#count > KEYS_MAX;
  }

  #look(key: Key): void {
    const hash = hashOfKey(key);
    this.#block = (hash & (BLOCKS - 1)) * WORDS_A_BLOCK;
    this.#first = mixed(hash);
    this.#second = hash;
  }

  /** Whether the key is that of a record or a group, and was never written. */
  has(key: Key): boolean {
    const letter = key.charCodeAt(0);
    if (letter !== RECORDS && letter !== GROUPS) return false;
    this.#look(key);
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

  /** The key was written. */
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
