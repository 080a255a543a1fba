/**
 * What the tabs' resets have cancelled of a counter's chain. All tabs add to the leader's chain, and of several resets only
 * the greatest totals count (crdts/types/counter.ts). So a reset must include what the other tabs' resets have cancelled:
 *
 *     the chain      1   +2 (tab A)   +4 (tab B)        its units: 1, 2–3, 4–7
 *     A resets       1   +2                             cancels 3
 *     B resets       1                +4                cancels 7, not 5
 *
 * It is stored in the commit of the reset, because the leader may change between the two.
 */
import { decodeUtf8, encodeUtf8 } from '../../../crdts/encoding/bytes.ts';
import type { Clock } from '../../../crdts/causality/clock.ts';
import type { Key, OrderedStore } from '../../../crdts/ordered/store.ts';
import { endOfKeys } from '../../../crdts/ordered/stored-map.ts';
import type { Chain, Totals } from '../../../crdts/types/counter.ts';
import { type Addition, clockOfRanges, toRanges } from './results.ts';
import type { DotRanges } from '../tabs/tabs.ts';

/**
 * Followed by the chain's actor and first event. The value is the ranges of its `Units` as JSON. A later leader may be
 * of another release, so the key and the value's format must not change.
 */
const CANCELLED: Key = 'h\0\0c';
/** A chain matters only until the resets that are on their way have arrived. */
const CHAINS_MAX = 1_000;

/** The units of each total. A clock serves as a set of intervals. */
type Units = Record<keyof Totals, Clock>;

const unitsOf = ([plus = [], minus = []]: DotRanges[]): Units => ({
  plus: clockOfRanges(plus),
  minus: clockOfRanges(minus),
});

export class Cancelled {
  readonly #store: OrderedStore | undefined;
  readonly #chains = new Map<Key, Units>();
  readonly #unsaved = new Map<Key, Units>();

  constructor(store?: OrderedStore) {
    this.#store = store;
    for (const [key, bytes] of store?.range(CANCELLED, endOfKeys(CANCELLED)) ?? [])
      this.#chains.set(key, unitsOf(JSON.parse(decodeUtf8(bytes)) as DotRanges[]));
  }

  /** Adds the start of a chain and some later additions. Returns all that is cancelled of it. */
  add({ actor, begin }: Chain, start: Totals, additions: readonly Addition[]): Totals {
    const key = CANCELLED + actor + begin;
    const units = this.#chains.get(key) ?? unitsOf([]);
    this.#chains.set(key, units);
    this.#unsaved.set(key, units);
    for (const side of ['plus', 'minus'] as const) if (start[side] > 0) units[side].add(actor, 1, start[side]);
    for (const [, , amount, total] of additions)
      if (amount !== 0) units[amount > 0 ? 'plus' : 'minus'].add(actor, total - Math.abs(amount) + 1, total);
    return { plus: units.plus.dotCount, minus: units.minus.dotCount };
  }

  /** Call while the commit of the reset is open. */
  save(): void {
    for (const [key, { plus, minus }] of this.#unsaved)
      this.#store?.put(key, encodeUtf8(JSON.stringify([plus, minus].map(toRanges))));
    this.#unsaved.clear();
    for (const key of this.#chains.keys()) {
      if (this.#chains.size <= CHAINS_MAX) break;
      this.#chains.delete(key);
      this.#store?.delete(key);
    }
  }
}
