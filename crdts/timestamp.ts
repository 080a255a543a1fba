/**
 * Hybrid logical time: a wall clock that ignores small backward steps and never falls behind a timestamp that it has
 * seen.
 *
 * A timestamp is one integer: microseconds since 1970. Within a millisecond, the last three digits count events. If
 * there are more than 1,000 events, or the wall clock stops or steps back, the timestamp runs ahead by one per event.
 * This packs the paper's (l, c) into one number, which stays below 2^52 until the year 2112.
 *
 * Timestamps only decide between *concurrent* writes. A causally later write replaces an earlier one by its dots,
 * regardless of timestamps. So a wrong wall clock can change the winner of a conflict, but never loses an event. A
 * timestamp that is too far ahead does not advance ours: it is ignored here and counted by the caller, and its event is
 * kept.
 *
 * The same bound holds for our own timestamps. If the wall clock jumps ahead and is then corrected, timestamps return
 * to it. Otherwise this replica would win every conflict until the wall clock had caught up.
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

export class HybridTime {
  #last: Timestamp = 0;

  /**
   * Returns a timestamp greater than all those issued or observed, unless they are more than `LEAD_MAX_MS` ahead of
   * `wallMs`. `wallMs` is the wall clock in ms since 1970, and may be wrong. The guarantee holds until 2112.
   */
  next(wallMs: number): Timestamp {
    this.#dropLead(wallMs);
    this.#last = Math.min(Math.max(Math.floor(wallMs) * 1000, this.#last + 1), NUMBERS_END - 1);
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

export const wallMsOf = (timestamp: Timestamp): number => Math.floor(timestamp / 1000);
