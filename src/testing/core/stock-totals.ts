/**
 * The reference for stocks: the additions and takes that the simulated clients have made. It reads no ledger, and knows
 * nothing of shares. A write counts while the oracle has its event, so one that a crash has erased does not.
 */
import type { Clock } from '../../../crdts/causality/clock.ts';
import type { Dot } from '../../../crdts/causality/dot.ts';
import { stockRecordAt } from '../../../crdts/stocks/stock-path.ts';
import { dotId, type SimulatedEvent } from './event.ts';
import type { Oracle } from './oracle.ts';

function changesAmount({ path }: SimulatedEvent): boolean {
  const sign = stockRecordAt(path)?.line?.sign;
  return sign === '+' || sign === '-';
}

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

  /**
   * Records a write by the event that changes the amount. `change` is negative for a take. A rolled-back disk can lose that
   * event alone, if a peer has received only the rest of its batch.
   */
  written(at: string, change: number, dots: readonly Dot[]): void {
    const events = dots.map(({ actor, n }) => this.#oracle.eventOf(dotId(actor, n)));
    const event = events.find(changesAmount) ?? events.at(-1);
    if (event === undefined) return;
    const changes = this.#changes.get(at) ?? new Map<SimulatedEvent, number>();
    this.#changes.set(at, changes.set(event, change));
  }

  /**
   * Returns additions minus takes, on all nodes together. With `clock`, only its events count, and the earlier ones of their
   * chains, because a chain's latest dot has its running total (crdts/types/counter.ts).
   */
  balanceOf(at: string, clock?: Clock): number {
    let balance = 0;
    const counted = new Set<string | undefined>();
    for (const event of [...this.#oracle.events()].reverse()) {
      if (clock?.has(event.actor, event.n) === false && !counted.has(event.chain)) continue;
      if (event.chain !== undefined) counted.add(event.chain);
      balance += this.#changes.get(at)?.get(event) ?? 0;
    }
    return balance;
  }
}
