/**
 * The order of a layer's keys (pending.ts), found out only as far as somebody asks: a quicksort that leaves undone what no range has needed yet.
 *
 *     [q c x a m e]      who asks for "d" on has it split at some key, and again, until the block of "d" is small enough to sort
 *     [a c e] [q x m]
 *
 * So the first range of a large layer costs about two looks at each key, later ones next to nothing, and all of them together one sort, in
 * small steps. Keys are known by their numbers, 0, 1, 2 … as they came.
 *
 * Always true: each key that was placed is in one block, not before its `low` and before that of the next. Borders are added, never removed.
 *
 * Source: Idreos, Kersten, Manegold, *Database cracking* (2007); here blocks are split at keys chosen by chance, not at those asked for.
 */
import { firstIndex } from '../../../crdts/search.ts';
import type { Key } from '../../../crdts/store.ts';

/** Below 0: the first comes before the second. */
export interface NumberedKeys {
  readonly size: number;
  compare(left: number, right: number): number;
  compareWith(number: number, key: Key): number;
}

interface Block {
  /** Its least key. Of the first block it is not looked at. */
  readonly low: number;
  readonly keys: number[];
  /** So many of the first are in order. */
  sortedCount: number;
}

/** A block that is read has no more keys. To sort it costs their square; smaller ones make the list of blocks longer. */
const SORTED_KEYS_MAX = 32;
/** What `prepare` leaves for a range to look through. So many keys are in the processor's cache together. */
const UNPREPARED_KEYS_MAX = 1_024;

export class KeyOrder {
  readonly #keys: NumberedKeys;
  readonly #blocks: Block[] = [{ low: 0, keys: [], sortedCount: 0 }];
  #placedCount = 0;

  constructor(keys: NumberedKeys) {
    this.#keys = keys;
  }

  /** Does so much now that nobody waits long for a range, however many keys there are. */
  prepare(): void {
    if (this.#keys.size - this.#placedCount < UNPREPARED_KEYS_MAX) return;
    this.#place();
    for (let at = 0; at < this.#blocks.length; at++)
      while (this.#block(at).keys.length > UNPREPARED_KEYS_MAX) this.#split(at);
  }

  /** Those with `start` <= key < `end`, some at a time. Keys that come meanwhile may be among them or not. */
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
      // Where to go on is a key, not a place in the list: other ranges may split blocks meanwhile.
      const border = reverse && at === 0 ? undefined : this.#blocks[reverse ? at : at + 1]?.low;
      yield reverse ? keys.slice(from, to).reverse() : keys.slice(from, to);
      if (border === undefined || (reverse ? !isFromStart(border) : isFromEnd(border))) return;
      isBehind = (low) => all.compare(low, border) >= (reverse ? 0 : 1);
    }
  }

  #block(at: number): Block {
    return this.#blocks[at] as Block;
  }

  /** Where the last block is whose border is not behind, once that block is small and in order. */
  #sortedBefore(isBehind: (low: number) => boolean): number {
    let at = firstIndex(this.#blocks.length - 1, (i) => isBehind(this.#block(i + 1).low));
    while (this.#block(at).keys.length > SORTED_KEYS_MAX) {
      this.#split(at);
      if (!isBehind(this.#block(at + 1).low)) at++;
    }
    this.#sort(this.#block(at));
    return at;
  }

  /** Puts the keys that have come since into their blocks. */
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

  /** Of three different keys, so that there is one on either side of it. */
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
