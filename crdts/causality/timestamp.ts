/**
 * Hybrid logical time: timestamps that follow the wall clock, but ignore its small backward steps and stay ahead of the
 * timestamps received from peers.
 *
 * A timestamp is one integer: microseconds since 1970. The wall clock supplies the milliseconds, and the last three
 * digits count the events within a millisecond. If there are more than 1,000 events, or the wall clock stops or steps
 * back, the timestamp still grows by one per event, and so runs ahead of the wall clock. This packs the pair (time,
 * counter) of the paper cited below into one number, which stays below 2^52 until the year 2112.
 *
 * Timestamps matter only between *concurrent* writes. A write that has seen another replaces it, regardless of their
 * timestamps. So a wrong wall clock can change the winner of a conflict, but never loses an event.
 *
 * Timestamps cannot run far ahead of the wall clock:
 *
 * - A peer's timestamp that is too far ahead does not advance ours. The caller counts such timestamps, and still
 *   applies their events.
 * - If our own wall clock jumps far ahead and is then corrected, our timestamps go back with it. Otherwise this replica
 *   would win every conflict until the wall clock had caught up.
 *
 * Some timestamps in 1970 are reserved for the values that nobody has entered (origin.ts). Being early, they lose to
 * every entered value. A clock that was never set passes through that year, so only the counts from 500 to
 * 999 of each millisecond are reserved, and clocks skip those. The reserved timestamps are numbered, and the *index* of
 * each encodes a time in milliseconds:
 *
 *     DEFAULT     2^42 − 1 − the time of the insert     so a second insert changes nothing
 *     RESTORED    2^42 + the time of the original       so restores keep the order of their originals
 *
 * Timestamps are stored and sent with each dot, and every replica derives the rank from them. So the reserved ranges
 * (`START_MS`, `HALF` and `RANGE`) cannot change.
 *
 * Source: Kulkarni, Demirbas et al., *Logical physical clocks* (2014), §4; bounded as in §5.
 */

import { NUMBERS_END } from './dot.ts';

/** Microseconds since 1970, 1 … 2^52 − 1. */
export type Timestamp = number;

/** A peer's wall clock may be this far ahead before its timestamps are ignored. NTP keeps machines within a second. */
export const AHEAD_MAX_MS = 60_000;

/**
 * Timestamps further ahead than this return to the wall clock. It exceeds `AHEAD_MAX_MS`, so that following a peer
 * never triggers it.
 */
export const LEAD_MAX_MS = 2 * AHEAD_MAX_MS;

/** Of concurrent values, one of the highest rank wins. */
export const DEFAULT = 1;
export const RESTORED = 2;
export const ENTERED = 3;

/** The number of indexes of one rank. Milliseconds fit until 2109. */
const RANGE = 2 ** 42;
/** The reserved timestamps in one millisecond: its upper half. */
const HALF = 500;
/** The millisecond of index 0. */
const START_MS = 4e9;

const timeAt = (index: number): Timestamp => (START_MS + Math.floor(index / HALF)) * 1000 + HALF + (index % HALF);

const indexOf = (time: Timestamp): number => (Math.floor(time / 1000) - START_MS) * HALF + (time % HALF);

const [FIRST_DEFAULT, FIRST_RESTORED, RESERVED_END] = [timeAt(0), timeAt(RANGE), timeAt(2 * RANGE)];

export function rankOf(time: Timestamp): number {
  if (time >= RESERVED_END || time < FIRST_DEFAULT || time % 1000 < HALF) return ENTERED;
  return time < FIRST_RESTORED ? DEFAULT : RESTORED;
}

export const isEntered = ({ time }: { readonly time: Timestamp }): boolean => rankOf(time) === ENTERED;

const offsetOf = (time: Timestamp): number => Math.min(wallMsOf(time), RANGE - 1);

export const defaultTime = (time: Timestamp): Timestamp => timeAt(RANGE - 1 - offsetOf(time));

/** A default stays a default, and restoring twice is like restoring once. */
export const restoredTime = (original: Timestamp): Timestamp =>
  rankOf(original) === ENTERED ? timeAt(RANGE + offsetOf(original)) : original;

/** Returns the previous timestamp of the same rank. */
export const justBefore = (time: Timestamp): Timestamp => time - (rankOf(time - 1) === rankOf(time) ? 1 : HALF + 1);

export class HybridTime {
  #last: Timestamp = 0;

  /**
   * Returns a timestamp greater than all those issued or observed, unless they are more than `LEAD_MAX_MS` ahead of
   * `wallMs`. `wallMs` is the wall clock in ms since 1970, and may be wrong. The guarantee holds until 2112.
   */
  next(wallMs: number): Timestamp {
    this.#dropLead(wallMs);
    this.#last = Math.min(Math.max(Math.floor(wallMs) * 1000, this.#last + 1), NUMBERS_END - 1);
    if (rankOf(this.#last) !== ENTERED) this.#last += 1000 - (this.#last % 1000);
    return this.#last;
  }

  /**
   * Records a timestamp from a peer. Returns false and ignores it if it is more than `AHEAD_MAX_MS` ahead of `wallMs`.
   */
  observe(timestamp: Timestamp, wallMs: number): boolean {
    if (timestamp > (wallMs + AHEAD_MAX_MS) * 1000) return false;
    this.#dropLead(wallMs);
    if (timestamp > this.#last) this.#last = timestamp;
    return true;
  }

  #dropLead(wallMs: number): void {
    if (this.#last > (wallMs + LEAD_MAX_MS) * 1000) this.#last = 0;
  }
}

/** Returns when a value was written. For a restored value, that is the time of its original. */
export function wallMsOf(time: Timestamp): number {
  const rank = rankOf(time);
  if (rank === ENTERED) return Math.floor(time / 1000);
  return rank === RESTORED ? indexOf(time) - RANGE : RANGE - 1 - indexOf(time);
}

/** Stands for the time of a batch that is not applied yet. It is later than every dot that the batch has seen. */
export const LATEST = Number.MAX_SAFE_INTEGER;

/** Returns the timestamp that an entry of a draft gets in a batch with this time. */
export const appliedTime = ({ time }: { readonly time: number }, batchTime: number): number =>
  time === LATEST ? batchTime : time === defaultTime(LATEST) ? defaultTime(batchTime) : time;
