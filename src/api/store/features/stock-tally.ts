/**
 * Sums the overdrafts and stranded shares of all spaces on a member, for its status and metrics. Only a loaded space
 * reviews its stocks, so the last result of an unloaded one is remembered.
 *
 * Known limit: after a restart, a space counts only once it has been loaded.
 */
import type { Keeper } from '../../../core/replica/stock/keeper.ts';
import type { StockStatus } from '../../../core/replica/stock/reviews.ts';
import type { MemberStockStatus } from '../../types/status.ts';

/** The most unloaded spaces that are remembered. */
const REMEMBERED_MAX = 10_000;
/** The most spaces that the status names. */
const NAMES_MAX = 10;

export class StockTally {
  readonly #bySpace = new Map<string, StockStatus>();

  /** Takes in the state of a loaded space. */
  note(space: string, { status, isHandingOver: isReviewing }: Keeper): void {
    // A review of all stocks has not reached the remembered ones yet.
    if (isReviewing && this.#bySpace.has(space)) return;
    if (status === undefined) this.#bySpace.delete(space);
    else if (this.#bySpace.has(space) || this.#bySpace.size < REMEMBERED_MAX) this.#bySpace.set(space, status);
  }

  /** `own` is the status of the default space. Forgets the spaces that are not `isStored` any more. */
  sum(own: StockStatus | undefined, isStored: (space: string) => boolean): MemberStockStatus | undefined {
    for (const space of this.#bySpace.keys()) if (!isStored(space)) this.#bySpace.delete(space);
    if (this.#bySpace.size === 0) return own;
    const sumOf = (name: keyof StockStatus): number =>
      [...this.#bySpace.values()].reduce((sum, each) => sum + each[name], own?.[name] ?? 0);
    const spaces = [...this.#bySpace.keys()].slice(0, NAMES_MAX);
    return { overdrawn: sumOf('overdrawn'), unpaid: sumOf('unpaid'), stranded: sumOf('stranded'), spaces };
  }
}
