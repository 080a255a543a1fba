/**
 * A *block* is a few kilobytes of sorted entries, and the unit that a read decompresses. Each key omits the prefix that
 * it shares with the previous one:
 *
 *     shared length, suffix length, suffix, value length, value        0 3 "tea" 1 "x"   2 1 "n" 1 "y"   is tea=x, ten=y
 *
 * In a block of records, the first bytes of each value are stored as differences from those of the previous value. They
 * hold the dot, and rows differ in their dots but not in the steps between them. These *plain* bytes are then compressed
 * like a message, because neighbours repeat field names and timestamps. plain-block.ts reads a block.
 *
 * The layout and the compression are a stored format.
 */
import { Writer } from '../../../../crdts/encoding/bytes.ts';
import type { Key } from '../../../../crdts/ordered/store.ts';
import { compress } from '../../../core/protocol/compression.ts';
import type { Entry } from '../../../../crdts/ordered/overlay.ts';
import { evenGroups } from './even-groups.ts';
import { isRecordKey } from '../../../../crdts/engine/key-layout.ts';

export interface Block {
  readonly first: Key;
  readonly plainLength: number;
  readonly compressed: Uint8Array;
}

/** Of keys and values. Larger blocks compress better, and make a point read slower. */
const BLOCK_BYTES_MAX = 8192;

export const sizeOfEntry = (entry: Entry): number => entry[0].length + entry[1].length;

/** How many bytes of each value are differences, in a block with this first key. It is part of the format. */
export const headBytesOf = (first: Key): number => (isRecordKey(first) ? 13 : 0);

const plain = new Writer();

/** The entries must be sorted. */
export const blocksOf = (entries: readonly Entry[]): Block[] =>
  evenGroups(entries, sizeOfEntry, BLOCK_BYTES_MAX).map(blockOf);

function blockOf(entries: readonly Entry[]): Block {
  const first = entries[0]![0];
  const headBytes = headBytesOf(first);
  let previousKey = '';
  let previous: Uint8Array = new Uint8Array(0);
  for (const [key, value] of entries) {
    const shared = sharedLength(previousKey, key);
    plain.varint(shared);
    plain.byteStringBlob(key.slice(shared));
    plain.varint(value.length);
    const count = Math.min(headBytes, value.length, previous.length);
    if (count === 0) plain.bytes(value);
    else for (let i = 0; i < value.length; i++) plain.byte(i < count ? value[i]! - previous[i]! : value[i]!);
    previousKey = key;
    previous = value;
  }
  const bytes = plain.finish();
  return { first, plainLength: bytes.length, compressed: compress(bytes, [[0, bytes.length]]) };
}

/** Returns the length of the common prefix. `smaller` sorts before `key`. */
export function sharedLength(smaller: Key, key: Key): number {
  let length = 0;
  while (length < smaller.length && smaller.charCodeAt(length) === key.charCodeAt(length)) length++;
  return length;
}
