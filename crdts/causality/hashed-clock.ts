/**
 * 64-bit hashes of clocks. By comparing hashes, two replicas detect that their clocks are equal without sending the
 * clocks.
 *
 * The hash of a clock is the sum of one hash per actor. So the order of actors does not matter, and a `HashedClock`
 * rehashes only the actors that changed.
 *
 * The hash is not cryptographic, so a collision could be forged. That is acceptable because actor ids are random and
 * peers are members, which are trusted.
 *
 * Hashes are sent to peers and stored, so every release must compute the same `Hash` and `hashBytes`.
 */
import { Clock, dotCountIn } from './clock.ts';
import type { Actor } from './dot.ts';

/** Two unsigned 32-bit numbers; equal clocks have equal hashes. */
export type ClockHash = readonly [high: number, low: number];

/** A sum with one term per actor of a clock. */
export interface ClockSum {
  /** Adds or subtracts the term for one interval list. `bounds` is flat and not empty. */
  add(actor: Actor, bounds: readonly number[], sign: 1 | -1): void;
}

/** A clock that maintains its hash and other sums. Reading one costs only the actors that changed since the last read. */
export class HashedClock extends Clock {
  readonly #sums = new Map<new () => ClockSum, ClockSum>();
  /** Actors whose terms are not in the sums. */
  readonly #stale = new Set<Actor>();

  override add(actor: Actor, from: number, to: number = from): boolean {
    this.#willChange(actor);
    return super.add(actor, from, to);
  }

  override remove(actor: Actor, from: number, to: number = from): void {
    this.#willChange(actor);
    super.remove(actor, from, to);
  }

  override clear(): void {
    this.#sums.clear();
    this.#stale.clear();
    super.clear();
  }

  override get dotCount(): number {
    return this.sum(DotCount).count;
  }

  #willChange(actor: Actor): void {
    if (this.#sums.size === 0 || this.#stale.has(actor)) return;
    this.#stale.add(actor);
    this.#addTerms(actor, -1);
  }

  #addTerms(actor: Actor, sign: 1 | -1): void {
    const bounds = this.boundsOf(actor);
    if (bounds.length > 0) for (const sum of this.#sums.values()) sum.add(actor, bounds, sign);
  }

  /** Returns the sum of this kind, which is valid until the clock changes. The first call reads the whole clock. */
  sum<Sum extends ClockSum>(kind: new () => Sum): Sum {
    for (const actor of this.#stale) this.#addTerms(actor, 1);
    this.#stale.clear();
    if (!this.#sums.has(kind)) this.#sums.set(kind, sumOver(this, new kind()));
    return this.#sums.get(kind) as Sum;
  }
}

/** Adds the terms of all actors of `clock` to `sum`, and returns it. */
export function sumOver<Sum extends ClockSum>(clock: Clock, sum: Sum): Sum {
  for (const actor of clock.actors()) sum.add(actor, clock.boundsOf(actor), 1);
  return sum;
}

/** Returns a sum over any clock, without reading all of it if it is a `HashedClock`. */
export const sumOf = <Sum extends ClockSum>(clock: Clock, kind: new () => Sum): Sum =>
  clock instanceof HashedClock ? clock.sum(kind) : sumOver(clock, new kind());

class DotCount implements ClockSum {
  /** A number would lose precision for good once a peer has claimed a huge interval. */
  #count = 0n;

  get count(): number {
    return Number(this.#count);
  }

  add(_: Actor, bounds: readonly number[], sign: 1 | -1): void {
    this.#count += BigInt(sign * dotCountIn(bounds));
  }
}

/** The hash of the actors that were added to it. */
export class Hash implements ClockSum {
  high = 0;
  low = 0;

  add(actor: Actor, bounds: readonly number[], sign: 1 | -1): void {
    let high = 0x9e3779b9 | 0;
    let low = 0x85ebca6b | 0;
    for (let i = -actor.length; i < 2 * bounds.length; i++) {
      // The words are the bytes of the actor, then the low and high half of each bound.
      const word = i < 0 ? actor.charCodeAt(actor.length + i) : (bounds[i >> 1] as number) / (i & 1 ? 2 ** 32 : 1);
      // Two lanes of a multiply-xorshift mix (constants of MurmurHash3).
      let a = Math.imul(high ^ word, 0xcc9e2d51);
      a = Math.imul((a << 15) | (a >>> 17), 0x1b873593);
      const b = (Math.imul(low ^ word, 0x38b34ae5) + a) | 0;
      low = (Math.imul((b << 13) | (b >>> 19), 5) + 0x561ccd1b) | 0;
      a ^= low >>> 16;
      a = Math.imul(a ^ (a >>> 16), 0x85ebca6b);
      high = a ^ (a >>> 13);
    }
    this.high = (this.high + sign * high) >>> 0;
    this.low = (this.low + sign * low) >>> 0;
  }
}

export function hashOf(clock: Clock): ClockHash {
  const { high, low } = sumOf(clock, Hash);
  return [high, low];
}

/** Returns one actor's term of the hash, or [0, 0] if the actor is not in the clock. */
export function hashOfActor(clock: Clock, actor: Actor): ClockHash {
  const hash = new Hash();
  const bounds = clock.boundsOf(actor);
  if (bounds.length > 0) hash.add(actor, bounds, 1);
  return [hash.high, hash.low];
}

/** The hash as 8 bytes. */
export function hashBytes(clock: Clock): Uint8Array {
  const bytes = new Uint8Array(8);
  const lanes = hashOf(clock);
  for (let i = 0; i < 8; i++) bytes[i] = (lanes[i >> 2] as number) >>> (24 - 8 * (i & 3));
  return bytes;
}

export function isHashOf(hash: Uint8Array, clock: Clock): boolean {
  const mine = hashBytes(clock);
  return hash.length === mine.length && hash.every((byte, i) => byte === mine[i]);
}
