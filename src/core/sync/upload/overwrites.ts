/**
 * What a leaf's latest events have replaced, in memory. If a member refuses such an event, these are the values that it
 * puts back. A leader tab needs them to apply the removal of a tab that lags behind (src/browser/orders/shown.ts).
 */
import type { Dot } from '../../../../crdts/causality/dot.ts';

/** A tab usually lags by a few events. */
const OVERWRITES_MAX = 256;

export class Overwrites {
  readonly #ring: { readonly by: Dot; readonly replaced: readonly Dot[] }[] = [];
  #next = 0;

  /** Keeps only the dots of `replaced`, and none of their payloads. */
  add(by: Dot, replaced: readonly Dot[]): void {
    this.#ring[this.#next] = { by, replaced: replaced.map(({ actor, n }) => ({ actor, n })) };
    this.#next = (this.#next + 1) % OVERWRITES_MAX;
  }

  /** Returns undefined if the event has replaced nothing, or is too old. */
  replacedBy({ actor, n }: Dot): readonly Dot[] | undefined {
    return this.#ring.find(({ by }) => by.n === n && by.actor === actor)?.replaced;
  }
}
