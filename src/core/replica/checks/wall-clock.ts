/**
 * Notices when this node's wall clock cannot be trusted.
 *
 * A time to live is stored as the wall time at which it ends. If this node's wall clock is far behind, it computes an
 * end time that has already passed on other nodes. The value would expire there at once, and here as soon as the wall
 * clock is corrected. Such a write is therefore refused, rather than acknowledged and then lost.
 *
 * Limits: a node without peers cannot notice a wall clock that is wrong but plausible. A jump forward looks the same as
 * waking from sleep, so nothing is reported until the wall clock is set back again. What this file has noticed is
 * forgotten at a restart.
 */
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { AHEAD_MAX_MS } from '../../../../crdts/causality/timestamp.ts';
import type { Core, Now } from '../../sync/core.ts';

export interface ClockTrouble {
  /**
   * `unset`: the clock is before 2020. `set back`: it was stepped back. `future writes`: writes dated in the future
   * have arrived.
   */
  readonly kind: 'unset' | 'set back' | 'future writes';
  /** The size of the step, or how far ahead the writes are; null for `unset`. */
  readonly offsetMs: number | null;
}

/** Wall clocks that are this close agree. */
export const SKEW_MAX_MS = 10_000;

/** 1 January 2020. A machine without a working clock chip starts earlier, usually in 1970 or 2000. */
const PLAUSIBLE_MS_MIN = 1_577_836_800_000;

/** How long past trouble is reported: long enough for a daily check to see it. */
const REPORT_MS = 86_400_000;

export class WallClock {
  readonly #core: Core;
  /** Wall time minus monotonic time: at the last call, and when most connected members last agreed with it. */
  #baseMs = Number.NaN;
  #confirmedBaseMs = Number.NaN;
  #step: { readonly monoMs: number; readonly offsetMs: number } | undefined;
  #futureWrite: { readonly monoMs: number; readonly wallMs: number } | undefined;

  constructor(core: Core) {
    this.#core = core;
  }

  /** Call whenever the current time is updated. */
  note({ monoMs, wallMs }: Now): void {
    const offsetMs = Math.round(this.#baseMs - (wallMs - monoMs));
    this.#baseMs = wallMs - monoMs;
    if (!(offsetMs > AHEAD_MAX_MS)) return;
    this.#step = { monoMs, offsetMs };
    this.#core.log('warn', 'wall clock was set back', { offsetMs });
  }

  /** A write has arrived whose timestamp, `wallMs`, is too far ahead. */
  noteFutureWrite(wallMs: number, { monoMs }: Now): void {
    this.#futureWrite = { monoMs, wallMs };
  }

  /** Compares the clock with those of the connected members. */
  sweep(now: Now): void {
    const skews = this.#skews(now);
    const agreeing = skews.filter((skewMs) => Math.abs(skewMs) <= SKEW_MAX_MS);
    if (2 * agreeing.length > skews.length) this.#confirmedBaseMs = now.wallMs - now.monoMs;
  }

  /**
   * Throws `ClockWrong` if a value written now with this time to live would already have expired by a correct clock.
   */
  checkTtl(ttlMs: number, now: Now): void {
    if (now.wallMs < PLAUSIBLE_MS_MIN) throw clockWrong('is not set', ttlMs);
    // This clock has run evenly since it was confirmed, so it is the other one that has jumped.
    if (Math.abs(now.wallMs - now.monoMs - this.#confirmedBaseMs) <= SKEW_MAX_MS) return;
    const skews = this.#skews(now);
    const expired = skews.filter((skewMs) => skewMs >= Math.max(ttlMs, SKEW_MAX_MS));
    if (2 * expired.length > skews.length)
      throw clockWrong(`is ${Math.round(Math.min(...expired) / 1_000)} s behind the connected members`, ttlMs);
  }

  /** The most serious trouble, or null. */
  trouble({ monoMs, wallMs }: Now): ClockTrouble | null {
    if (wallMs < PLAUSIBLE_MS_MIN) return { kind: 'unset', offsetMs: null };
    const [step, write] = [this.#step, this.#futureWrite];
    if (step !== undefined && monoMs - step.monoMs < REPORT_MS) return { kind: 'set back', offsetMs: step.offsetMs };
    // If this clock was behind and has been corrected, those writes are not in the future.
    if (write !== undefined && monoMs - write.monoMs < REPORT_MS && write.wallMs - wallMs > AHEAD_MAX_MS)
      return { kind: 'future writes', offsetMs: write.wallMs - wallMs };
    return null;
  }

  /** How far the clock of each connected member is ahead of this one. */
  #skews({ monoMs, wallMs }: Now): number[] {
    return [...this.#core.links.values()].flatMap(({ info, wallAheadMs }) =>
      info?.role === 'member' ? [wallAheadMs + monoMs - wallMs] : [],
    );
  }
}

function clockWrong(why: string, ttlMs: number): HearsayError {
  const text = `This node's clock ${why}, so a value with a time to live would expire at once. Correct the clock, or write to another node.`;
  return new HearsayError('ClockWrong', text, { ttlMs });
}
