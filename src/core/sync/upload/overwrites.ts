/**
 * Remembers, in memory, which dots each of a leaf's latest overwrites has replaced.
 *
 * In a browser, one leader tab has the store, and the other tabs forward their writes to it. A tab that lags behind may
 * delete the value 'A' after another tab has already overwritten it with 'B'. If a member then refuses 'B', it writes
 * 'A' again. So to apply that delete, the leader needs to know that 'B' replaced the value that the tab had shown
 * (src/browser/forwarded-writes/shown.ts).
 */
import type { Dot } from '../../../../crdts/causality/dot.ts';

/** How many overwrites are remembered. A tab usually lags by only a few events. */
const OVERWRITES_MAX = 256;

export class Overwrites {
  readonly #ring: { readonly by: Dot; readonly replaced: readonly Dot[] }[] = [];
  #next = 0;

  /**
   * Remembers that the event `by` has replaced these entries. It copies their dots, so that no payload stays in memory.
   */
  add(by: Dot, replaced: readonly Dot[]): void {
    this.#ring[this.#next] = { by, replaced: replaced.map(({ actor, n }) => ({ actor, n })) };
    this.#next = (this.#next + 1) % OVERWRITES_MAX;
  }

  /** Returns the dots that this event has replaced, or undefined if it replaced none or is no longer remembered. */
  replacedBy({ actor, n }: Dot): readonly Dot[] | undefined {
    return this.#ring.find(({ by }) => by.n === n && by.actor === actor)?.replaced;
  }
}
