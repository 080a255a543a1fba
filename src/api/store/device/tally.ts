/**
 * Counts the user's work in one space of a leaf that is on no member.
 *
 * The result is the space's *tally*. It is stored (entries.ts), and decides whether the device counts as saved, so it
 * must never be too low. `Tally` in src/api/types/device.ts explains the states of a space.
 */
import type { OrderedStore } from '../../../../crdts/ordered/store.ts';
import { REFUSED, UNLISTED } from '../../../core/replica/outcomes/stored-refusals.ts';
import { FINAL, LACKING, WITHHELD, WITHHELD_END } from '../../../core/replica/outcomes/withholding.ts';
import { lastCopyCountIn } from '../../../core/replica/recovery/kept-data.ts';
import type { DeviceStatus, Tally, UnsavedCounts } from '../../types/device.ts';
import type { LocalSpace } from '../space/local-space.ts';
import { withheldIn } from '../space/withheld-items.ts';

export const NOTHING: Tally = { state: 'held', unsent: 0, withheld: 0, refused: 0 };

export const totalOf = ({ unsent, withheld, refused }: UnsavedCounts): number => unsent + withheld + refused;

/** The work that is stored nowhere on the device. A space that closes gives it up. */
export const unwrittenCountOf = ({ node, context }: LocalSpace): number =>
  node.state === 'open' ? context.unwritten.count : 0;

export class Tallier {
  readonly #space: LocalSpace;
  #last: Tally | undefined;
  /** The space's `forgetCount` at the last count. -1 if `moved` was called since. */
  #countedAt = -1;

  constructor(space: LocalSpace) {
    this.#space = space;
  }

  /** Call when anything may have happened in the space. */
  moved(): void {
    this.#countedAt = -1;
  }

  /**
   * Returns undefined if the space has failed, and the last result once it has closed. The result is never too low, even
   * before `moved` is called: a write becomes withheld or refused only through `LeafBookkeeping`, or by leaving the unsent ones.
   */
  read(state: Tally['state'] = 'held'): Tally | undefined {
    const { node, replica, forgetCount } = this.#space;
    if (node.failure !== undefined) return undefined;
    if (node.state === 'closed') return this.#last;
    // The unsent writes of a lost space are listed as withheld, from their commit on.
    const written = state === 'held' || replica.isDirty ? node.delivery.unsentCount() : 0;
    const unsent =
      written + unwrittenCountOf(this.#space) || (state === 'held' ? lastCopyCountIn(replica.engine.store) : 0);
    if (this.#countedAt === forgetCount && this.#last?.unsent === unsent && this.#last.state === state)
      return this.#last;
    this.#countedAt = forgetCount;
    try {
      const turnedAway = node.delivery.isTurnedAway && { isTurnedAway: true as const };
      return (this.#last = { state, unsent, ...listedAsUnsavedIn(replica.engine.store, state), ...turnedAway });
    } catch {
      // The storage reports its own failure.
      return (this.#last = undefined);
    }
  }
}

export function listedAsUnsavedIn(store: OrderedStore, state: Tally['state']): Omit<UnsavedCounts, 'unsent'> {
  // While a space is held, a withheld write that no member has checked still counts as unsent.
  const withheld =
    state === 'held'
      ? countOf(store.range(WITHHELD, WITHHELD_END), ([, [mark]]) => mark === LACKING || mark === FINAL)
      : countOf(withheldIn(store));
  return { withheld, refused: countOf(store.range(REFUSED, REFUSED + UNLISTED)) };
}

/** Sums the tallies. Undefined stands for one that is unknown. */
export function deviceStatusOf(tallies: readonly (UnsavedCounts | undefined)[], spaces: number): DeviceStatus {
  const sums = { unsent: 0, withheld: 0, refused: 0 };
  let uncounted = 0;
  for (const tally of tallies) {
    if (tally === undefined) uncounted++;
    else for (const kind of ['unsent', 'withheld', 'refused'] as const) sums[kind] += tally[kind];
  }
  return { isSaved: totalOf(sums) + uncounted === 0, ...sums, uncounted, spaces };
}

function countOf<Item>(items: Iterable<Item>, counts = (_: Item): boolean => true): number {
  let count = 0;
  for (const item of items) if (counts(item)) count++;
  return count;
}
