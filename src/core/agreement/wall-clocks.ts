/**
 * The wall time according to this member and the members that it is connected to. A minority of wrong clocks does not
 * move a median. If there is no majority, as with two clocks that differ, the true time lies between two readings.
 */
import type { Now } from '../protocol/terms.ts';

/** A peer's report arrives late, so its clock seems behind. Within this difference, the own clock counts as right. */
const AGREEING_MS = 10_000;

export class WallClocks {
  /** Each is a wall time minus this member's monotonic time. */
  #ownMs = 0;
  #peersMs: readonly number[] = [];

  setOwn({ wallMs, monoMs }: Now): void {
    this.#ownMs = wallMs - monoMs;
  }

  setPeers(offsetsMs: readonly number[]): void {
    this.#peersMs = offsetsMs.filter(Number.isFinite);
  }

  get hasPeers(): boolean {
    return this.#peersMs.length > 0;
  }

  /** Returns the earliest and the latest plausible wall time at a monotonic time. */
  at(monoMs: number): { readonly earliestMs: number; readonly latestMs: number } {
    const all = [this.#ownMs, ...this.#peersMs].sort((a, b) => a - b);
    const medians = [all[(all.length - 1) >> 1]!, all[all.length >> 1]!];
    if (medians.some((ms) => Math.abs(ms - this.#ownMs) <= AGREEING_MS)) medians.push(this.#ownMs);
    return { earliestMs: monoMs + Math.min(...medians), latestMs: monoMs + Math.max(...medians) };
  }
}
