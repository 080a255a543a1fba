/**
 * A *segment* holds the blocks (block.ts) of one key range. It is the unit that is stored and checksummed, because
 * IndexedDB is slow with many small values.
 *
 *     checksum of the rest (4 bytes), frame, start, end, and for each block: first key, plain length, compressed bytes
 *
 * Invariant: the ranges of a store's segments cover all keys exactly once. So a lost segment is detected.
 *
 * This layout and `checksumOf` are a stored format. A *frame* is one commit of the log (rolling-log.ts).
 */
import { Reader, refuseUnless, Writer } from '../../../../crdts/encoding/bytes.ts';
import { KEYS_END } from '../../../../crdts/engine/key-layout.ts';
import type { Key } from '../../../../crdts/ordered/store.ts';
import type { Block } from './block.ts';
import { evenGroups } from './even-groups.ts';

/** With its head, a segment then fits into one IndexedDB value (indexeddb-frames.ts). */
export const SEGMENT_BYTES_MAX = 56_000;
const CHECKSUM_BYTES = 4;
/** The three lengths of a typical block. */
const LENGTHS_BYTES = 5;

export class Segment {
  /** Its IndexedDB key. A new segment has a higher number than all before it. */
  readonly number: number;
  readonly bytes: Uint8Array;
  /** It includes the changes of all frames up to this one, and may include later ones that are durable. */
  readonly frame: number;
  readonly start: Key;
  /** Exclusive. */
  readonly end: Key;
  readonly #blocksAt: number;
  #blocks: Block[] | undefined;

  /** Keeps `bytes`. Throws `Malformed` if they are corrupt. */
  constructor(number: number, bytes: Uint8Array) {
    const isIntact = bytes.length > CHECKSUM_BYTES && wordsOf(bytes).getInt32(0, true) === checksumOf(bytes);
    refuseUnless(isIntact, `the checksum of segment ${number}`);
    const reader = new Reader(bytes, CHECKSUM_BYTES);
    this.number = number;
    this.bytes = bytes;
    this.frame = reader.varint();
    this.start = reader.byteStringBlob();
    this.end = reader.byteStringBlob() || KEYS_END;
    this.#blocksAt = reader.at;
  }

  get blocks(): readonly Block[] {
    if (this.#blocks !== undefined) return this.#blocks;
    const blocks: Block[] = [];
    for (const reader = new Reader(this.bytes, this.#blocksAt); !reader.done; )
      blocks.push({ first: reader.byteStringBlob(), plainLength: reader.varint(), compressed: reader.blob() });
    return (this.#blocks = blocks);
  }
}

/** Encodes one or more segments that cover the keys from `start` to `end`. `frameUpTo` is given the end of each. */
export function encodeSegments(
  blocks: readonly Block[],
  start: Key,
  end: Key,
  frameUpTo: (end: Key) => number,
): Uint8Array[] {
  const groups = blocks.length === 0 ? [[]] : evenGroups(blocks, sizeOfBlock, SEGMENT_BYTES_MAX);
  const writer = new Writer();
  return groups.map((group, i) => {
    const to = groups[i + 1]?.[0]?.first ?? end;
    writer.reset().bytes(new Uint8Array(CHECKSUM_BYTES));
    writer.varint(frameUpTo(to));
    writer.byteStringBlob(i === 0 ? start : group[0]!.first);
    writer.byteStringBlob(to === KEYS_END ? '' : to);
    for (const { first, plainLength, compressed } of group) {
      writer.byteStringBlob(first);
      writer.varint(plainLength);
      writer.blob(compressed);
    }
    const bytes = writer.view().slice();
    wordsOf(bytes).setInt32(0, checksumOf(bytes), true);
    return bytes;
  });
}

/** Sorts all segments of a store by key. Throws `Malformed` if their ranges leave a gap or overlap. */
export function inKeyOrder(segments: readonly Segment[]): Segment[] {
  const sorted = segments.toSorted((a, b) => (a.start < b.start ? -1 : 1));
  for (const [i, { start, end }] of sorted.entries())
    refuseUnless((i > 0 || start === '') && end === (sorted[i + 1]?.start ?? KEYS_END), 'a segment is missing');
  return sorted;
}

const sizeOfBlock = ({ first, compressed }: Block): number => first.length + compressed.length + LENGTHS_BYTES;

const wordsOf = (bytes: Uint8Array): DataView => new DataView(bytes.buffer, bytes.byteOffset, bytes.length);

/**
 * Every open checks all segments, so this takes four bytes a step where crc32.ts takes one. Each step is a bijection, so a
 * change within one word always changes the result.
 */
function checksumOf(bytes: Uint8Array): number {
  const words = wordsOf(bytes);
  const { length } = bytes;
  let sum = length;
  let at = CHECKSUM_BYTES;
  for (; at + 4 <= length; at += 4) sum = mixed(sum, words.getInt32(at, true));
  for (; at < length; at++) sum = mixed(sum, bytes[at]!);
  return sum;
}

/** A round of xxHash32. */
function mixed(sum: number, word: number): number {
  const added = (sum + Math.imul(word, 0x85ebca77)) | 0;
  return Math.imul((added << 13) | (added >>> 19), 0x9e3779b1);
}
