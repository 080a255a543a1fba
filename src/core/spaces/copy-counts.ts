/**
 * Changes N, the number of copies, for one slot. The settings say which N is wanted, but quorums depend only on the
 * numbers in the holder list. So the list's fence covers them, and members may learn of a change at any time.
 *
 * A write that was acknowledged under N may be missing on fewer than a majority of N holders. Each of those keeps naming
 * N, or a greater number, until it has caught up. A read that asks one of them therefore asks a majority of N.
 *
 *     3 to 1    [3] ──▶ [1, 3] ──has fetched the slot from a read quorum──▶ [1]     then two holders release it
 *     3 to 5    [3] ──two more holders have joined under 3, and are ready──▶ [5]
 *
 * The second order is for availability: three serving holders could not spare one for a read quorum of five.
 *
 * holder-list.ts defines a list's *entries*, and *ready* and *serving* holders. The *fence* is the rule that a message
 * which carries a list counts only at a receiver that has the same list (src/core/protocol/spaces.ts).
 */
import type { CopyCount, HolderEntry } from '../protocol/spaces.ts';
import type { Quorums } from './holder-list.ts';

export const sizeOf = (count: CopyCount): number => (count === 'all' ? Number.POSITIVE_INFINITY : count);

/** The numbers that an entry names. `first` is the one with which spaces were enabled. */
export const countsOf = (entry: HolderEntry, first: CopyCount): readonly CopyCount[] => entry.copies ?? [first];

export interface Adoption {
  readonly quorums: Quorums;
  /** The numbers in this member's entry. Empty if it is not a holder. */
  readonly own: readonly CopyCount[];
  readonly wanted: CopyCount;
  readonly owners: readonly string[];
}

/** The number that a holder adopts now. ⚑ raise-last: a greater one waits until all owners are ready. */
export function adoptedCount({ quorums, own, wanted, owners }: Adoption): CopyCount {
  const [current = quorums.counts.reduce((a, b) => (sizeOf(b) > sizeOf(a) ? b : a))] = own;
  const isEarly = sizeOf(wanted) > sizeOf(current) && !owners.every((node) => quorums.ready.has(node));
  return isEarly ? current : wanted;
}

/** The numbers of a serving holder that adopts `count`. It keeps those whose read quorum may be larger. */
export function withEarlier(count: CopyCount, own: readonly CopyCount[]): CopyCount[] {
  const greatest = Math.max(...own.filter((each) => each !== 'all'));
  const isKept = (each: CopyCount): boolean =>
    each === 'all' || (each === greatest && (count === 'all' || each > count));
  return [count, ...own.filter((each) => each !== count && isKept(each))];
}
