/**
 * What the tabs' resets have cancelled of a counter's chain. All tabs add to the leader's chain, and of several resets only
 * the greatest totals count (crdts/types/counter.ts). So a reset must include what the other tabs' resets have cancelled:
 *
 *     the chain      1   +2 (tab A)   +4 (tab B)        its units: 1, 2–3, 4–7
 *     A resets       1   +2                             cancels 3
 *     B resets       1                +4                cancels 7, not 5
 *
 * Known weakness: only the leader's memory has this. If the leader changes between the resets, 2 survives.
 */
import { Clock } from '../../crdts/clock.ts';
import type { Chain, Totals } from '../../crdts/types/counter.ts';
import type { Addition } from './order-results.ts';

/** A chain matters only until the resets that are on their way have arrived. */
const CHAINS_MAX = 1_000;

export class Cancelled {
  /** The units of each total. A clock serves as a set of intervals. */
  readonly #chains = new Map<string, Record<keyof Totals, Clock>>();

  /** Adds the start of a chain and some later additions. Returns all that is cancelled of it. */
  add({ actor, begin }: Chain, start: Totals, additions: readonly Addition[]): Totals {
    const units = this.#chains.get(actor + begin) ?? { plus: new Clock(), minus: new Clock() };
    this.#chains.set(actor + begin, units);
    if (this.#chains.size > CHAINS_MAX) this.#chains.delete(this.#chains.keys().next().value as string);
    for (const side of ['plus', 'minus'] as const) if (start[side] > 0) units[side].add(actor, 1, start[side]);
    for (const [, , amount, total] of additions)
      if (amount !== 0) units[amount > 0 ? 'plus' : 'minus'].add(actor, total - Math.abs(amount) + 1, total);
    return { plus: units.plus.dotCount, minus: units.minus.dotCount };
  }
}
