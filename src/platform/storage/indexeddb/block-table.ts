/**
 * All segments (segment.ts) of a store in memory, as one sorted table. A read finds its segment and its block by binary
 * search, and decompresses the block unless it is cached. A rewrite encodes only the blocks that change.
 */
import { copyOf } from '../../../../crdts/encoding/bytes.ts';
import { KEYS_END } from '../../../../crdts/engine/key-layout.ts';
import { firstIndex } from '../../../../crdts/ordered/search.ts';
import type { Key } from '../../../../crdts/ordered/store.ts';
import { type Entry, overlaid, TOMBSTONE } from '../../../../crdts/ordered/overlay.ts';
import { type Block, blocksOf } from './block.ts';
import { PlainBlock } from './plain-block.ts';
import { encodeSegments, inKeyOrder, Segment, SEGMENT_BYTES_MAX } from './segment.ts';

/** Of plain bytes. It holds the records of 100,000 small rows. Beyond it, scattered reads decompress a block each. */
const CACHE_BYTES_MAX = 24 * 2 ** 20;
/** A smaller segment is merged into the next when that is rewritten. */
const SEGMENT_BYTES_MIN = SEGMENT_BYTES_MAX / 4;

export class BlockTable {
  /** In key order, and never empty. */
  #segments: readonly Segment[];
  #lastNumber: number;
  /** Oldest first. */
  readonly #cache = new Map<Block, PlainBlock>();
  #cachedBytes = 0;
  /** The block of the last point read, and its key range. */
  #last: { readonly start: Key; readonly end: Key; readonly plain: PlainBlock } | undefined;

  /** Throws `Malformed` if a segment is missing. */
  constructor(segments: readonly Segment[] = [new Segment(1, encodeSegments([], '', KEYS_END, () => 0)[0]!)]) {
    this.#segments = inKeyOrder(segments);
    this.#lastNumber = segments.reduce((last, { number }) => Math.max(last, number), 0);
  }

  /** A rewrite does not change the returned array. */
  get segments(): readonly Segment[] {
    return this.#segments;
  }

  segmentOf(key: Key): Segment {
    return this.#segments[this.#indexOf(key)]!;
  }

  get(key: Key): Uint8Array | undefined {
    // A write reads its key first, and the keys of a row are neighbours.
    if (this.#last === undefined || key < this.#last.start || key >= this.#last.end) {
      const { blocks, end } = this.segmentOf(key);
      const i = blockIndexOf(blocks, key);
      const block = blocks[i];
      if (block === undefined) return undefined;
      this.#last = { start: block.first, end: blocks[i + 1]?.first ?? end, plain: this.#plain(block) };
    }
    return this.#last.plain.get(key);
  }

  *range(start: Key, end: Key, reverse: boolean): Generator<Entry, void> {
    const segments = this.#segments.slice(this.#indexOf(start), this.#indexOf(end) + 1);
    for (const { blocks } of reverse ? segments.toReversed() : segments) {
      const within = blocks.slice(blockIndexOf(blocks, start), blockIndexOf(blocks, end) + 1);
      for (const block of reverse ? within.toReversed() : within) {
        const entries = this.#plain(block).range(start, end);
        for (const entry of reverse ? [...entries].toReversed() : entries) yield [entry[0], copyOf(entry[1])];
      }
    }
  }

  /** Returns the one or two segments to rewrite for a change of `key`. */
  around(key: Key): readonly Segment[] {
    const i = this.#indexOf(key);
    const isAfterSmall = i > 0 && this.#segments[i - 1]!.bytes.length < SEGMENT_BYTES_MIN;
    return this.#segments.slice(isAfterSmall ? i - 1 : i, i + 1);
  }

  /**
   * Replaces adjacent segments by ones that include `changes`, which are sorted and lie in their range. See
   * `encodeSegments` for `frameUpTo`. Returns the number of bytes encoded or copied, as a measure of the work.
   */
  rewrite(old: readonly Segment[], changes: readonly Entry[], frameUpTo: (end: Key) => number): number {
    const { start } = old[0]!;
    const before = old.flatMap(({ blocks }) => blocks);
    const after = this.#merged(before, changes);
    const made = encodeSegments(after, start, old.at(-1)!.end, frameUpTo).map(
      (bytes) => new Segment(++this.#lastNumber, bytes),
    );
    this.#segments = this.#segments.toSpliced(this.#indexOf(start), old.length, ...made);
    this.#last = undefined;
    for (const block of before) this.#evict(block);
    return after.reduce(
      (sum, block) => sum + (before.includes(block) ? block.compressed.length : block.plainLength),
      0,
    );
  }

  #merged(blocks: readonly Block[], changes: readonly Entry[]): Block[] {
    if (blocks.length === 0) return blocksOf(changes.filter(([, value]) => value !== TOMBSTONE));
    const merged: Block[] = [];
    // Adjacent blocks that change are encoded together, which keeps them full.
    const entries: Entry[] = [];
    let from = 0;
    for (const [i, block] of blocks.entries()) {
      const end = blocks[i + 1]?.first ?? KEYS_END;
      const to = firstIndex(changes.length, (at) => changes[at]![0] >= end);
      if (to === from) merged.push(...blocksOf(entries.splice(0)), block);
      else
        for (const entry of overlaid(changes.slice(from, to), this.#plain(block).range('', KEYS_END), false))
          if (entry[1] !== TOMBSTONE) entries.push(entry);
      from = to;
    }
    return [...merged, ...blocksOf(entries)];
  }

  #indexOf(key: Key): number {
    const segments = this.#segments;
    return firstIndex(segments.length, (i) => segments[i]!.start > key) - 1;
  }

  #plain(block: Block): PlainBlock {
    const cached = this.#cache.get(block);
    if (cached !== undefined) return cached;
    const plain = new PlainBlock(block);
    this.#cache.set(block, plain);
    this.#cachedBytes += block.plainLength;
    while (this.#cachedBytes > CACHE_BYTES_MAX) this.#evict(this.#cache.keys().next().value!);
    return plain;
  }

  #evict(block: Block): void {
    if (this.#cache.delete(block)) this.#cachedBytes -= block.plainLength;
  }
}

/** Returns the index of the last block whose first key is <= `key`, or 0. */
const blockIndexOf = (blocks: readonly Block[], key: Key): number =>
  Math.max(0, firstIndex(blocks.length, (i) => blocks[i]!.first > key) - 1);
