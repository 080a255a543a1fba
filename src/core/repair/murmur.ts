/**
 * MurmurHash3 in its x86 variant with 128 bits (Appleby, 2011). It is not cryptographic. The libraries for it either
 * return text, which takes several times as long as the hash, or must first compile WebAssembly asynchronously.
 */

const C1 = 0x239b961b;
const C2 = 0xab0e9789 | 0;
const C3 = 0x38b34ae5;
const C4 = 0xa1e38b93 | 0;

export const BLOCK_BYTES = 16;

const rotated = (word: number, by: number): number => (word << by) | (word >>> (32 - by));

function mixed(word: number): number {
  word = Math.imul(word ^ (word >>> 16), 0x85ebca6b);
  word = Math.imul(word ^ (word >>> 13), 0xc2b2ae35);
  return word ^ (word >>> 16);
}

/**
 * Hashes the first `length` bytes of `input`, and overwrites the next `BLOCK_BYTES` with zeros. The four `lanes` have the
 * seed before, and the hash afterwards. The reference puts its one seed into all of them.
 */
export function murmur(input: DataView, length: number, lanes: Int32Array): void {
  for (let i = 0; i < BLOCK_BYTES; i += 4) input.setInt32(length + i, 0);
  let a = lanes[0]!;
  let b = lanes[1]!;
  let c = lanes[2]!;
  let d = lanes[3]!;
  for (let at = 0; at < length; at += BLOCK_BYTES) {
    const isWhole = at + BLOCK_BYTES <= length;
    a ^= Math.imul(rotated(Math.imul(input.getInt32(at, true), C1), 15), C2);
    if (isWhole) a = (Math.imul((rotated(a, 19) + b) | 0, 5) + 0x561ccd1b) | 0;
    b ^= Math.imul(rotated(Math.imul(input.getInt32(at + 4, true), C2), 16), C3);
    if (isWhole) b = (Math.imul((rotated(b, 17) + c) | 0, 5) + 0x0bcaa747) | 0;
    c ^= Math.imul(rotated(Math.imul(input.getInt32(at + 8, true), C3), 17), C4);
    if (isWhole) c = (Math.imul((rotated(c, 15) + d) | 0, 5) + (0x96cd1c35 | 0)) | 0;
    d ^= Math.imul(rotated(Math.imul(input.getInt32(at + 12, true), C4), 18), C1);
    if (isWhole) d = (Math.imul((rotated(d, 13) + a) | 0, 5) + 0x32ac3b17) | 0;
  }
  b ^= length;
  c ^= length;
  d ^= length;
  a = ((a ^ length) + b + c + d) | 0;
  b = mixed((b + a) | 0);
  c = mixed((c + a) | 0);
  d = mixed((d + a) | 0);
  a = (mixed(a) + b + c + d) | 0;
  lanes[0] = a;
  lanes[1] = b + a;
  lanes[2] = c + a;
  lanes[3] = d + a;
}
