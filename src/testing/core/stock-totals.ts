/**
 * The reference for stocks: the additions and takes that the simulated clients have made. It reads no ledger, and knows
 * nothing of shares. A write counts while the oracle has its event, so one that a crash has erased does not.
 */
import type { Clock } from '../../../crdts/causality/clock.ts';
import type { Dot } from '../../../crdts/causality/dot.ts';
import { dotId, type SimulatedEvent } from './event.ts';
import type { Oracle } from './oracle.ts';

export class StockTotals {
  /** The stocks that allow a shortfall. All others are *strict*. */
  readonly lenient = new Set<string>();
  readonly #oracle: Oracle;
  readonly #changes = new Map<string, Map<SimulatedEvent, number>>();

  constructor(oracle: Oracle) {
    this.#oracle = oracle;
  }

  /** The places of all stocks that were written. */
  get places(): string[] {
    return [...this.#changes.keys()];
  }

  /** Records a write by the last of its dots. `change` is negative for a take. */
  written(at: string, change: number, dots: readonly Dot[]): void {
    const last = dots.at(-1);
    if (last === undefined) return;
    const changes = this.#changes.get(at) ?? new Map<SimulatedEvent, number>();
    this.#changes.set(at, changes.set(this.#oracle.eventOf(dotId(last.actor, last.n)), change));
  }

  /** Returns additions minus takes, on all nodes together. With `clock`, only its events count. */
  balanceOf(at: string, clock?: Clock): number {
    let balance = 0;
    for (const event of this.#oracle.events())
      if (clock?.has(event.actor, event.n) !== false) balance += this.#changes.get(at)?.get(event) ?? 0;
    return balance;
  }
}
