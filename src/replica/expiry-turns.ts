/**
 * Which member removes what has expired, and when: it suffices that one does. They take turns by rank, the first after a grace, the others later each.
 *
 * ⚑ expiry-clock: only a member whose wall clock agrees with most of those that it is connected to, or has run on evenly since it did: one that is a day
 * ahead would delete for all. Whoever meets no other waits a month, since those may be gone for good; the only member has but its own clock.
 */
import type { Core, Now } from '../sync/core.ts';
import { SKEW_MAX_MS } from './wall-clock.ts';

/** By a clock that nobody has confirmed. */
const LONE_GRACE_MS = 30 * 86_400_000;

export class ExpiryTurns {
  readonly #core: Core;
  /** What the wall clock was ahead of the monotonic one when it agreed last. */
  #agreedMs = Number.NaN;

  constructor(core: Core) {
    this.#core = core;
  }

  /** `dueMs`: what ended before it is to be removed here; `isAgreed`: whether this clock can be gone by at all. */
  take({ monoMs, wallMs }: Now): { readonly dueMs: number; readonly isAgreed: boolean } {
    const aheadMs = wallMs - monoMs;
    let agreeing = 0;
    let all = 0;
    for (const { info, wallAheadMs } of this.#core.links.values()) {
      if (info?.role !== 'member') continue;
      all++;
      if (Math.abs(wallAheadMs - aheadMs) <= SKEW_MAX_MS) agreeing++;
    }
    const isAgreed = 2 * agreeing >= all;
    if (isAgreed && all > 0) this.#agreedMs = aheadMs;
    const isSure = this.#core.identity.members().size <= 1 || Math.abs(this.#agreedMs - aheadMs) <= SKEW_MAX_MS;
    const graceMs = isSure ? this.#core.pace.expiryGraceMs * (1 + this.#rank()) : LONE_GRACE_MS;
    return { dueMs: wallMs - graceMs, isAgreed };
  }

  /** My place among the members that are connected now, by id. */
  #rank(): number {
    let rank = 0;
    for (const { info, isReady } of this.#core.links.values()) {
      if (isReady && info?.role === 'member' && info.node < this.#core.identity.node) rank++;
    }
    return rank;
  }
}
