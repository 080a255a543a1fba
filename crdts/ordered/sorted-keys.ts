/**
 * A sorted set of keys, stored in blocks of at most `BLOCK_KEYS_MAX`. A single sorted array would move half a million
 * pointers for an insert in the middle. A tree would cost more code and memory than it saves. A range read does two
 * binary searches, for the block and within it, and then iterates.
 *
 * Invariant: the concatenated blocks are the sorted keys. A block is empty only if it is the sole block.
 * Known limit: blocks thinned out by deletes are not merged. There are never more blocks than keys.
 */
import { firstIndex } from './search.ts';
import type { Key } from './store.ts';

/**
 * An insert moves at most this many keys (8 bytes each). A block splits once per half as many inserts. Smaller blocks
 * lengthen the block list, and larger ones lengthen the moves. Sizes from 128 to 1,024 perform alike.
 */
const BLOCK_KEYS_MAX = 512;

export class SortedKeys {
  readonly #blocks: Key[][] = [[]];

  /** `key` must be absent. */
  insert(key: Key): void {
    const blocks = this.#blocks;
    const at = this.#blockOf(key);
    const block = blocks[at]!;
    const index = lowerBound(block, key);
    if (index === block.length) {
      // Keys that arrive in order fill their blocks instead of leaving them half full.
      if (index === BLOCK_KEYS_MAX) blocks.splice(at + 1, 0, [key]);
      else block.push(key);
      return;
    }
    block.splice(index, 0, key);
    if (block.length > BLOCK_KEYS_MAX) blocks.splice(at + 1, 0, block.splice(BLOCK_KEYS_MAX / 2));
  }

  /** `key` must be present. */
  remove(key: Key): void {
    const at = this.#blockOf(key);
    const block = this.#blocks[at]!;
    block.splice(lowerBound(block, key), 1);
    if (block.length === 0 && this.#blocks.length > 1) this.#blocks.splice(at, 1);
  }

  /** Yields the keys with `start` <= key < `end`, in descending order if `reverse`. */
  *range(start: Key, end: Key, reverse: boolean): Generator<Key, void> {
    const step = reverse ? -1 : 1;
    let at = this.#blockOf(reverse ? end : start);
    let block = this.#blocks[at]!;
    let index = lowerBound(block, reverse ? end : start) - (reverse ? 1 : 0);
    for (;;) {
      const key = block[index];
      if (key === undefined) {
        // Past either end of this block: continue at the near end of the next one.
        const next = this.#blocks[(at += step)];
        if (next === undefined) return;
        block = next;
        index = reverse ? block.length - 1 : 0;
        continue;
      }
      if (reverse ? key < start : key >= end) return;
      yield key;
      index += step;
    }
  }

  /** Returns the index of the last block whose first key is <= `key`, or 0. */
  #blockOf(key: Key): number {
    const blocks = this.#blocks;
    return Math.max(0, firstIndex(blocks.length, (i) => blocks[i]![0]! > key) - 1);
  }
}

/**
 * Returns the first index whose key is >= `key`, or the length. Checks the last key first, because appending is common.
 */
const lowerBound = (keys: readonly Key[], key: Key): number =>
  keys.length === 0 || keys.at(-1)! < key ? keys.length : firstIndex(keys.length, (i) => keys[i]! >= key);
