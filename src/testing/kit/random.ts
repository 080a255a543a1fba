/**
 * A seeded random number generator. The same seed gives the same numbers on every machine. All of the simulator's
 * randomness comes from here.
 *
 * Each node, connection and run has its own generator (`Random.of(seed, …names)`). Removing one step from a schedule
 * therefore changes the rest as little as possible, which shrinking depends on.
 *
 * The algorithm is mulberry32, with 32 bits of state and two multiplications per number. It is good enough to pick
 * interleavings, but do not use it for anything else.
 */

export class Random {
  #state: number;

  constructor(seed: number) {
    this.#state = seed >>> 0;
  }

  /** Creates a generator whose seed depends on all `parts`, which may be integers of any size. */
  static of(...parts: number[]): Random {
    let state = 0x9e3779b9;
    for (const part of parts) {
      state = Math.imul(state ^ (part >>> 0), 0x85ebca6b);
      state = Math.imul((state ^ (state >>> 13)) + Math.floor(part / 0x100000000), 0xc2b2ae35);
      state ^= state >>> 16;
    }
    return new Random(state);
  }

  /** 0 <= x < 1 */
  next(): number {
    this.#state = (this.#state + 0x6d2b79f5) | 0;
    let t = Math.imul(this.#state ^ (this.#state >>> 15), 1 | this.#state);
    t = (t + Math.imul(t ^ (t >>> 7), 61 | t)) ^ t;
    return ((t ^ (t >>> 14)) >>> 0) / 4294967296;
  }

  /** An integer, 0 <= x < `end`. */
  int(end: number): number {
    return Math.floor(this.next() * end);
  }

  /** An integer, `low` <= x <= `high`. */
  between(low: number, high: number): number {
    return low + this.int(high - low + 1);
  }

  chance(probability: number): boolean {
    return this.next() < probability;
  }

  /** One of `items`, which must not be empty. */
  pick<T>(items: readonly T[]): T {
    return items[this.int(items.length)] as T;
  }

  /** Picks a key with a probability proportional to its weight. At least one weight must be positive. */
  weighted<K extends string>(weights: Readonly<Partial<Record<K, number>>>): K {
    let total = 0;
    for (const name in weights) total += weights[name] as number;
    let rest = this.next() * total;
    let last: K | undefined;
    for (const name in weights) {
      if ((weights[name] as number) <= 0) continue;
      last = name;
      rest -= weights[name] as number;
      if (rest < 0) break;
    }
    return last as K;
  }

  bytes(count: number): Uint8Array {
    const bytes = new Uint8Array(count);
    for (let i = 0; i < count; i++) bytes[i] = this.int(256);
    return bytes;
  }
}

/** Up to here, every byte of an input is hashed singly. */
const PLAIN_BYTES = 512;

/**
 * The 128-bit hash of simulated replicas: four lanes of multiply-xorshift, as in MurmurHash3. A cryptographic hash
 * would take a third of a run's time, and simulations contain no crafted collisions.
 */
export function cheapHash(bytes: Uint8Array): Uint8Array {
  let a = 0x9e3779b9 ^ bytes.length;
  let b = 0x243f6a88;
  let c = 0xb7e15162;
  let d = 0xdeadbeef;
  for (let i = 0; i < bytes.length; i++) {
    const byte = bytes[i] as number;
    // Large simulated values are one repeated byte. Such a run is hashed as its first byte and its end.
    if (i >= PLAIN_BYTES) {
      while (bytes[i + 1] === byte) i++;
      b ^= i;
    }
    a = Math.imul(a ^ byte, 0x85ebca6b) + b;
    b = Math.imul(b ^ (a >>> 15), 0xc2b2ae35) + c;
    c = Math.imul(c + byte, 0x27d4eb2f) ^ (d >>> 11);
    d = (d << 5) ^ (d >>> 27) ^ Math.imul(c, 0x165667b1) ^ a;
  }
  const out = new Uint8Array(16);
  for (let i = 0; i < 4; i++) {
    a = Math.imul(a ^ (d >>> 13), 0x85ebca6b) + c;
    d = Math.imul(d ^ (a >>> 16), 0xc2b2ae35) + b;
    b = Math.imul(b + i, 0x27d4eb2f) ^ (d >>> 7);
    c ^= b + a;
    const word = a ^ (a >>> 14) ^ d;
    out[4 * i] = word >>> 24;
    out[4 * i + 1] = word >>> 16;
    out[4 * i + 2] = word >>> 8;
    out[4 * i + 3] = word;
  }
  return out;
}
