/**
 * Compresses the records of one message, by replacing repeated bytes with references to earlier ones (LZ77).
 * A page also stores its blocks in this form (src/platform/storage/indexeddb/block.ts).
 *
 * We do not use DEFLATE for two reasons. The core is synchronous, and a web page can inflate only asynchronously. And
 * the size of a message is visible through encryption, so whoever can put a guess next to a secret learns whether the
 * two are alike (Kelsey, *Compression and information leakage of plaintext*, 2002). The input is therefore divided into
 * *sections*, and no reference leaves its section.
 *
 * The output is the length of the input, and then *steps*. A step adds some literal bytes, and then a copy of earlier
 * bytes, which may overlap those that it adds. The last step ends after its literal bytes. All numbers are varints:
 *
 *     4 × (length of the copy − 4) + flags
 *     with HAS_COUNT: the number of literal bytes; otherwise it is 0 with HAS_DISTANCE, and 1 without
 *     the literal bytes
 *     with HAS_DISTANCE: how far back the copy starts; otherwise as far as the last one
 *
 * Rows of one shape repeat at one distance, and differ in a byte here and there. Such a step takes two bytes.
 */
import { Reader, refuseUnless, Writer } from '../../../crdts/encoding/bytes.ts';
import { FRAME_BYTES_MAX } from './messages.ts';

/** The offsets of a section's first byte, and of the byte after its last. */
export type Section = readonly [start: number, end: number];

/** A shorter copy saves nothing. */
const COPY_BYTES_MIN = 4;
const HAS_DISTANCE = 1;
const HAS_COUNT = 2;
const HASH_BITS = 12;
/** After this many attempts without a copy, the search skips one more byte at each step. Random data then costs little. */
const SKIP_ATTEMPTS = 64;

/** `sections` must be in order. Bytes outside all sections stay literal. */
export function compress(bytes: Uint8Array, sections: readonly Section[]): Uint8Array {
  const writer = new Writer();
  const words = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  // The last offset at which four bytes with each hash were seen.
  const offsets = new Uint32Array(2 ** HASH_BITS);
  let written = 0;
  /** Writes the bytes up to `at` as literals, and those up to `end` as a copy. */
  const writeStep = (at: number, end: number, newDistance: number): void => {
    const hasCount = at - written !== (newDistance > 0 ? 0 : 1);
    writer.varint(4 * (end - at - COPY_BYTES_MIN) + (hasCount ? HAS_COUNT : 0) + (newDistance > 0 ? HAS_DISTANCE : 0));
    if (hasCount) writer.varint(at - written);
    for (; written < at; written++) writer.byte(bytes[written] as number);
    if (newDistance > 0) writer.varint(newDistance);
    written = end;
  };
  writer.varint(bytes.length);
  for (const [start, end] of sections) {
    for (let at = start, distance = 0, missCount = 0; at + COPY_BYTES_MIN < end; ) {
      const word = words.getInt32(at);
      const hash = Math.imul(word, 0x9e3779b1) >>> (32 - HASH_BITS);
      const seen = offsets[hash] as number;
      offsets[hash] = at;
      // The byte at `at` has ended the last copy. Prefer to go on with it after that byte.
      const isAsLast = distance > 0 && words.getInt32(at + 1) === words.getInt32(at + 1 - distance);
      if (isAsLast) at++;
      else if (start <= seen && seen < at && words.getInt32(seen) === word) distance = at - seen;
      else {
        at += 1 + Math.floor(missCount++ / SKIP_ATTEMPTS);
        continue;
      }
      let copyEnd = at + COPY_BYTES_MIN;
      while (copyEnd < end && bytes[copyEnd] === bytes[copyEnd - distance]) copyEnd++;
      while (at > written && at - distance > start && bytes[at - 1] === bytes[at - 1 - distance]) at--;
      writeStep(at, copyEnd, isAsLast ? 0 : distance);
      at = copyEnd;
      missCount = 0;
    }
  }
  writeStep(bytes.length, bytes.length + COPY_BYTES_MIN, 0);
  return writer.view();
}

/** Throws `Malformed` if the input is invalid, or would take more than `bytesMax`. */
export function decompress(compressed: Uint8Array, bytesMax = FRAME_BYTES_MAX): Uint8Array {
  const reader = new Reader(compressed);
  const length = reader.varint();
  refuseUnless(length <= bytesMax, 'a message');
  const bytes = new Uint8Array(length);
  for (let at = 0, distance = 0; ; ) {
    const head = reader.varint();
    let end = at + (head & HAS_COUNT ? reader.varint() : ~head & HAS_DISTANCE);
    refuseUnless(end <= length, 'a message');
    while (at < end) bytes[at++] = reader.byte();
    if (reader.done && at === length) return bytes;
    if (head & HAS_DISTANCE) distance = reader.varint();
    end += Math.floor(head / 4) + COPY_BYTES_MIN;
    refuseUnless(distance > 0 && distance <= at && end <= length, 'a message');
    for (; at < end; at++) bytes[at] = bytes[at - distance] as number;
  }
}

/** A member does not trust a leaf, so a few bytes from one must not cause the work of a whole frame. Rows shrink to about a sixth. */
const UPLOAD_RATIO_MAX = 32;

/** A shorter message gains little. The frames of the slowest links hold about twice as much. */
export const COMPRESSED_BYTES_MIN = 512;
/** A message is sent as it is unless compression leaves at most this share of it. */
export const COMPRESSED_SHARE_MAX = 7 / 8;

/** Compresses the records of one user. Returns undefined if they should be sent as they are. */
export function compressUpload(records: Uint8Array): Uint8Array | undefined {
  if (records.length < COMPRESSED_BYTES_MIN || records.length > FRAME_BYTES_MAX) return undefined;
  // Leaving the start as it is keeps the result within the ratio.
  const compressed = compress(records, [[Math.ceil(records.length / UPLOAD_RATIO_MAX), records.length]]);
  return compressed.length > COMPRESSED_SHARE_MAX * records.length ? undefined : compressed;
}

/** Throws `Malformed`. */
export const decompressUpload = (compressed: Uint8Array): Uint8Array =>
  decompress(compressed, Math.min(FRAME_BYTES_MAX, UPLOAD_RATIO_MAX * compressed.length));
