/**
 * Lazily sorts the keys of a layer of writes (pending.ts). The keys are kept in *blocks*. The blocks are in order, but
 * the keys within a block need not be. A range read splits blocks as quicksort does, but only the blocks that it needs.
 *
 *     [q c x a m e]      a range from "d" splits the block repeatedly, until the block for "d" is small enough to sort
 *     [a c e] [q x m]
 *
 * The first range over a large layer costs about two comparisons per key, and later ranges cost very little. All ranges
 * together cost one sort, spread over small steps. Keys are identified by number, in insertion order.
 *
 * Invariant: a key that has been assigned to a block is in no other block. It is at least that block's lower bound
 * (`low`) and less than the next block's. Block boundaries are added but never removed.
 *
 * Source: Idreos, Kersten, Manegold, *Database cracking* (2007). Unlike the paper, this splits at random keys and not
 * at the queried ones.
 */
import { firstIndex } from '../../../../crdts/ordered/search.ts';
import type { Key } from '../../../../crdts/ordered/store.ts';

/** A comparison is negative if the first key sorts before the second. */
export interface NumberedKeys {
  readonly size: number;
  compare(left: number, right: number): number;
  compareWith(number: number, key: Key): number;
}

interface Block {
  /** The block's smallest key. Ignored for the first block. */
  readonly low: number;
  readonly keys: number[];
  /** The length of the sorted prefix of `keys`. */
  sortedCount: number;
}

/**
 * The maximum size of a block that is read. Sorting a block takes quadratic time, but smaller blocks make the block
 * list longer.
 */
const SORTED_KEYS_MAX = 32;
/** The maximum block size after `prepare`. This many keys fit in the CPU cache. */
const UNPREPARED_KEYS_MAX = 1_024;

export class KeyOrder {
  readonly #keys: NumberedKeys;
  readonly #blocks: Block[] = [{ low: 0, keys: [], sortedCount: 0 }];
  #placedCount = 0;

  constructor(keys: NumberedKeys) {
    this.#keys = keys;
  }

  /** Partitions in advance, so that no range takes long however many keys there are. */
  prepare(): void {
    if (this.#keys.size - this.#placedCount < UNPREPARED_KEYS_MAX) return;
    this.#place();
    for (let at = 0; at < this.#blocks.length; at++)
      while (this.#block(at).keys.length > UNPREPARED_KEYS_MAX) this.#split(at);
  }

  /**
   * Yields the keys with `start` <= key < `end`, one block at a time. Keys added during iteration may or may not be
   * included.
   */
  *range(start: Key, end: Key, reverse: boolean): Generator<readonly number[], void> {
    this.#place();
    const all = this.#keys;
    const isFromStart = (key: number): boolean => all.compareWith(key, start) >= 0;
    const isFromEnd = (key: number): boolean => all.compareWith(key, end) >= 0;
    for (let isBehind = reverse ? isFromEnd : isFromStart; ; ) {
      const at = this.#sortedBefore(isBehind);
      const { keys } = this.#block(at);
      const from = firstIndex(keys.length, (i) => isFromStart(keys[i] as number));
      const to = firstIndex(keys.length, (i) => isFromEnd(keys[i] as number));
      // Resume from a key, not from a block index, because other ranges may split blocks meanwhile.
      const border = reverse && at === 0 ? undefined : this.#blocks[reverse ? at : at + 1]?.low;
      yield reverse ? keys.slice(from, to).reverse() : keys.slice(from, to);
      if (border === undefined || (reverse ? !isFromStart(border) : isFromEnd(border))) return;
      isBehind = (low) => all.compare(low, border) >= (reverse ? 0 : 1);
    }
  }

  #block(at: number): Block {
    return this.#blocks[at] as Block;
  }

  /** Finds the last block whose `low` does not satisfy `isBehind`, splits and sorts it, and returns its index. */
  #sortedBefore(isBehind: (low: number) => boolean): number {
    let at = firstIndex(this.#blocks.length - 1, (i) => isBehind(this.#block(i + 1).low));
    while (this.#block(at).keys.length > SORTED_KEYS_MAX) {
      this.#split(at);
      if (!isBehind(this.#block(at + 1).low)) at++;
    }
    this.#sort(this.#block(at));
    return at;
  }

  /** Assigns newly added keys to their blocks. */
  #place(): void {
    const all = this.#keys;
    let key = this.#placedCount;
    const isBehind = (i: number): boolean => all.compare(this.#block(i + 1).low, key) > 0;
    for (; key < all.size; key++) this.#block(firstIndex(this.#blocks.length - 1, isBehind)).keys.push(key);
    this.#placedCount = key;
  }

  #split(at: number): void {
    const all = this.#keys;
    const block = this.#block(at);
    const low = this.#middleOf(block.keys);
    const { keys } = block;
    let beforeCount = 0;
    for (let i = 0; i < keys.length; i++) {
      const key = keys[i] as number;
      if (all.compare(key, low) >= 0) continue;
      keys[i] = keys[beforeCount] as number;
      keys[beforeCount++] = key;
    }
    block.sortedCount = 0;
    this.#blocks.splice(at + 1, 0, { low, keys: keys.splice(beforeCount), sortedCount: 0 });
  }

  /** Returns the median of three distinct keys, so that neither side of the split is empty. */
  #middleOf(keys: readonly number[]): number {
    const third = Math.floor(keys.length / 3);
    const at = Math.floor(Math.random() * third);
    const [a, b, c] = [keys[at], keys[at + third], keys[at + 2 * third]] as [number, number, number];
    const isRising = this.#keys.compare(a, b) < 0;
    if (this.#keys.compare(b, c) < 0 === isRising) return b;
    return this.#keys.compare(a, c) < 0 === isRising ? c : a;
  }

  #sort(block: Block): void {
    const all = this.#keys;
    const { keys } = block;
    for (let i = block.sortedCount; i < keys.length; i++) {
      const key = keys[i] as number;
      let at = i;
      for (; at > 0 && all.compare(keys[at - 1] as number, key) > 0; at--) keys[at] = keys[at - 1] as number;
      keys[at] = key;
    }
    block.sortedCount = keys.length;
  }
}
