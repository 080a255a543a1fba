/**
 * Decides when a view may show the store as it is (consistent-view.ts).
 *
 * A received record keeps, as *causal context*, the events that its writer and its sender had seen and this replica
 * lacks (crdts/engine/engine.ts). Those include its causes and the rest of its batch. A store without causal context
 * therefore has whole batches and every cause. While it has some, the view waits:
 *
 *     whole ──causal context──▶ waiting ──no progress──▶ loading ──no progress──▶ whole; the missing dots are abandoned
 *       ▲                          │                        │
 *       └───────no causal context──┴────────────────────────┘
 *
 * A loading view shows everything as it arrives. An abandoned dot delays nothing, because the only replica that had it
 * may be gone. If it does arrive, the view is loading again until the rest has too.
 *
 * Progress is measured against the dots that were missing when the wait began. So a long catch-up keeps the view
 * waiting, but traffic that keeps adding causal context does not.
 */
import type { Knowledge, StoreClock } from '../../api/access/replica.ts';

/**
 * A wait ends after a period of this length without progress. Less: a slow connection shows half a batch more often.
 * More: a cause that never arrives freezes the view for longer.
 */
export const WAIT_MS = 2_000;

interface Period {
  readonly endMs: number;
  /** The dots that were missing at its start. */
  readonly dots: StoreClock;
  readonly isAfterProgress: boolean;
}

export class CauseWait {
  #isLoading = false;
  #period: Period | null = null;
  #abandoned: StoreClock | null = null;

  get isLoading(): boolean {
    return this.#isLoading;
  }

  /** True if the passing of time alone can change the state. */
  get isTimed(): boolean {
    return this.#period !== null;
  }

  get hasAbandoned(): boolean {
    return this.#abandoned !== null;
  }

  /**
   * Returns true if the store may be shown. `isMidEviction` means that it is half way through dropping a prefix. With
   * `mustShow` the answer is always true, and an incomplete store is marked as loading.
   */
  mayShow(store: Knowledge, isMidEviction: boolean, mustShow: boolean, nowMs: number): boolean {
    if (this.#abandoned?.intersect(store.clock).isEmpty === false) {
      this.#abandoned = null;
      this.#isLoading = true;
    }
    if (this.#period !== null && nowMs >= this.#period.endMs) this.#endPeriod(this.#period, store, nowMs);
    if (!isMidEviction && !this.#lacksCauses(store)) {
      this.#isLoading = false;
      this.#period = null;
      return true;
    }
    // A newly held prefix is a first sync of that prefix.
    if (mustShow || store.isWidened) this.#isLoading = true;
    this.#period ??= { endMs: nowMs + WAIT_MS, dots: store.causalContext, isAfterProgress: false };
    return this.#isLoading;
  }

  #lacksCauses(store: Knowledge): boolean {
    return store.hasCausalContext && this.#abandoned?.contains(store.causalContext) !== true;
  }

  #endPeriod({ dots, isAfterProgress }: Period, store: Knowledge, nowMs: number): void {
    const missing = dots.minus(store.clock);
    this.#period = null;
    if (missing.isEmpty) {
      // After a long catch-up, the writes that were made meanwhile get one more period.
      if (!isAfterProgress) this.#isLoading = true;
    } else if (!missing.contains(dots)) this.#period = { endMs: nowMs + WAIT_MS, dots: missing, isAfterProgress: true };
    else if (this.#isLoading) this.#abandoned = missing;
    else this.#isLoading = true;
  }
}
