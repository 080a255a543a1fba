/**
 * Decides when this member removes expired records. One member is enough, so they take turns by rank: the first after a
 * grace period, and each further one a period later.
 *
 * ⚑ expiry-clock: a member removes records only if its wall clock agrees with most connected members, or has run
 * steadily since it did. A wall clock that is a day ahead would otherwise delete data for everyone. A member that
 * reaches no other waits a month, because the others may be gone permanently. A sole member trusts its own wall clock.
 */
import type { Core, Now } from '../sync/core.ts';
import { SKEW_MAX_MS } from './wall-clock.ts';

/** The grace period if no other member has confirmed the wall clock. */
const LONE_GRACE_MS = 30 * 86_400_000;

export class ExpiryTurns {
  readonly #core: Core;
  /** Wall time minus monotonic time when the wall clock last agreed with other members. */
  #agreedMs = Number.NaN;

  constructor(core: Core) {
    this.#core = core;
  }

  /**
   * Records that expired before `dueMs` are due for removal here. `isAgreed` is false if the wall clock is not trusted.
   */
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

  /** This node's position among the connected members, ordered by id. */
  #rank(): number {
    let rank = 0;
    for (const { info, isReady } of this.#core.links.values()) {
      if (isReady && info?.role === 'member' && info.node < this.#core.identity.node) rank++;
    }
    return rank;
  }
}
