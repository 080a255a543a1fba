/**
 * LZ77 compression for blocks (block.ts). A browser's own compression is asynchronous, and reads are not.
 *
 * The output is a list of sequences, much as in LZ4. Each has some literal bytes, and then repeats earlier output:
 *
 *     token       the number of literals in the high four bits, and the match length minus 4 in the low four
 *     [varint]    added to the number of literals, if that is 15
 *     literals    the last sequence ends here
 *     [varint]    added to the match length, if its four bits are 15
 *     varint      how far back the match starts
 */
import { Reader, refuseUnless, Writer } from '../../../../crdts/bytes.ts';

const MATCH_BYTES_MIN = 4;
const NIBBLE_MAX = 15;
const HASH_BITS = 12;

/** The last position of each hash of four bytes. */
const positions = new Int32Array(2 ** HASH_BITS);
const output = new Writer();

export function compress(bytes: Uint8Array): Uint8Array {
  const words = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  positions.fill(-1);
  let written = 0;
  for (let at = 0; at + MATCH_BYTES_MIN <= bytes.length; ) {
    const word = words.getInt32(at, true);
    const hash = Math.imul(word, 0x9e3779b1) >>> (32 - HASH_BITS);
    let from = positions[hash]!;
    positions[hash] = at;
    if (from < 0 || words.getInt32(from, true) !== word) {
      // The steps grow in data that does not compress.
      at += 1 + ((at - written) >> 6);
      continue;
    }
    let length = MATCH_BYTES_MIN;
    while (at + length < bytes.length && bytes[from + length] === bytes[at + length]) length++;
    for (; at > written && from > 0 && bytes[from - 1] === bytes[at - 1]; at--, from--) length++;
    const extra = length - MATCH_BYTES_MIN;
    writeLiterals(bytes, written, at, Math.min(extra, NIBBLE_MAX));
    if (extra >= NIBBLE_MAX) output.varint(extra - NIBBLE_MAX);
    output.varint(at - from);
    written = at += length;
  }
  writeLiterals(bytes, written, bytes.length, 0);
  return output.finish();
}

function writeLiterals(bytes: Uint8Array, from: number, to: number, matchNibble: number): void {
  output.byte((Math.min(to - from, NIBBLE_MAX) << 4) | matchNibble);
  if (to - from >= NIBBLE_MAX) {
    output.varint(to - from - NIBBLE_MAX);
    output.bytes(bytes.subarray(from, to));
  } else for (let at = from; at < to; at++) output.byte(bytes[at]!);
}

/** `length` is that of the original. Throws `Malformed`. */
export function decompress(compressed: Uint8Array, length: number): Uint8Array {
  const bytes = new Uint8Array(length);
  const reader = new Reader(compressed);
  for (let at = 0; ; ) {
    const token = reader.byte();
    const count = countOf(token >> 4, reader);
    refuseUnless(at + count <= length, 'a compressed block');
    if (count >= NIBBLE_MAX) bytes.set(reader.bytes(count), at);
    else for (let i = 0; i < count; i++) bytes[at + i] = reader.byte();
    at += count;
    if (at === length) return bytes;
    const end = at + MATCH_BYTES_MIN + countOf(token & NIBBLE_MAX, reader);
    let from = at - reader.varint();
    refuseUnless(from >= 0 && from < at && end <= length, 'a compressed block');
    while (at < end) bytes[at++] = bytes[from++]!;
  }
}

const countOf = (nibble: number, reader: Reader): number => (nibble < NIBBLE_MAX ? nibble : nibble + reader.varint());
