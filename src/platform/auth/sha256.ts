/**
 * SHA-256 (FIPS 180-4) for web pages. The core hashes synchronously, and WebCrypto is asynchronous and missing on plain
 * HTTP. Every page loads this file, so it has only the one-call form: a library's streaming classes are five times
 * its size. No branch or table index depends on the content of the input.
 */

export const BLOCK_BYTES = 64;

const PRIMES: number[] = [];
for (let n = 2; PRIMES.length < 64; n++) if (PRIMES.every((prime) => n % prime !== 0)) PRIMES.push(n);

/** The first 32 bits of the fractional part of a root of each prime (§4.2.2, §5.3.3). A double has 18 more. */
const constantsOf = (root: (prime: number) => number): Int32Array =>
  Int32Array.from(PRIMES, (prime) => (root(prime) % 1) * 2 ** 32);

const ROUND_CONSTANTS = constantsOf(Math.cbrt);
const INITIAL_STATE = constantsOf(Math.sqrt).slice(0, 8);

// Reused by every call, because most inputs are short and allocation would dominate.
const state = new Int32Array(8);
const schedule = new Int32Array(64);

export function sha256(bytes: Uint8Array): Uint8Array {
  const { length } = bytes;
  state.set(INITIAL_STATE);
  let start = 0;
  for (; start + BLOCK_BYTES <= length; start += BLOCK_BYTES) {
    for (let i = 0, at = start; i < 16; i++, at += 4)
      schedule[i] = (bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!;
    compress();
  }
  // The padding is the byte 0x80, zeros, and the length in bits as 8 bytes (§5.1.1).
  for (; start < length + 9; start += BLOCK_BYTES) {
    for (let i = 0, at = start; i < BLOCK_BYTES; i++, at++) {
      const byte = at < length ? bytes[at]! : at === length ? 0x80 : 0;
      schedule[i >> 2] = (schedule[i >> 2]! << 8) | byte;
    }
    if (length + 9 <= start + BLOCK_BYTES) {
      schedule[14] = length / 2 ** 29;
      schedule[15] = length * 8;
    }
    compress();
  }
  // The input may be a key.
  schedule.fill(0);
  const digest = new Uint8Array(32);
  for (let i = 0; i < 32; i++) digest[i] = state[i >> 2]! >> (24 - 8 * (i & 3));
  return digest;
}

const rotate = (word: number, bits: number): number => (word >>> bits) | (word << (32 - bits));

/** Adds the block in the first 16 words of `schedule` to `state` (§6.2.2). The letters are those of the standard. */
function compress(): void {
  for (let t = 16; t < 64; t++) {
    const x = schedule[t - 15]!;
    const y = schedule[t - 2]!;
    const sigmas = (rotate(x, 7) ^ rotate(x, 18) ^ (x >>> 3)) + (rotate(y, 17) ^ rotate(y, 19) ^ (y >>> 10));
    schedule[t] = schedule[t - 16]! + schedule[t - 7]! + sigmas;
  }
  let a = state[0]!;
  let b = state[1]!;
  let c = state[2]!;
  let d = state[3]!;
  let e = state[4]!;
  let f = state[5]!;
  let g = state[6]!;
  let h = state[7]!;
  for (let t = 0; t < 64; t++) {
    const choice = (e & f) ^ (~e & g);
    const majority = (a & b) ^ (a & c) ^ (b & c);
    const t1 = (h + (rotate(e, 6) ^ rotate(e, 11) ^ rotate(e, 25)) + choice + ROUND_CONSTANTS[t]! + schedule[t]!) | 0;
    const t2 = ((rotate(a, 2) ^ rotate(a, 13) ^ rotate(a, 22)) + majority) | 0;
    h = g;
    g = f;
    f = e;
    e = (d + t1) | 0;
    d = c;
    c = b;
    b = a;
    a = (t1 + t2) | 0;
  }
  const words = [a, b, c, d, e, f, g, h];
  for (let i = 0; i < 8; i++) state[i]! += words[i]!;
}
