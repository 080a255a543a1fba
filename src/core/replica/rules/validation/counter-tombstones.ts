/**
 * Refuses a reset or undo tombstone (crdts/types/counter-undo.ts) that names additions which were not made yet.
 *
 * 1. Ann's chain is at 5. Bob's device forges a reset tombstone that lists it at 1,000.
 * 2. The rules see only the effect on the current value, a reset of 5, and may allow that.
 * 3. Ann's next 995 would then be subtracted as they arrive, and no rule would be asked.
 *
 * Known limit: a chain that has been reset here may still grow on its writer, and nothing tells by how much.
 *
 * A *chain* is one writer's running totals in a counter (crdts/types/counter.ts). `readMark` returns the chains that
 * a reset tombstone lists, and each variable `mark` in this file is one of those chains.
 */
import type { Clock } from '../../../../../crdts/causality/clock.ts';
import type { Actor } from '../../../../../crdts/causality/dot.ts';
import { ofKind, TOMBSTONE } from '../../../../../crdts/records/record.ts';
import { chainKey, chainOf, greatest, readMark } from '../../../../../crdts/types/chains.ts';
import { isUndoTombstone, readUndoTombstone } from '../../../../../crdts/types/counter-undo.ts';
import { type Change, isCounter } from './rule.ts';

export const UNKNOWN_ADDITIONS = 'The reset or undo names additions that were not made.';

/** Tells whether the leaf may have seen additions of this writer that never got here, as after a restore of the member. */
type MayKnowMore = (actor: Actor) => boolean;

/** Whether the change has an undo tombstone that restores or cancels additions that its writer cannot have seen. */
export function namesFutureAdditions({ after, added }: Change, clock: Clock, mayKnowMore: MayKnowMore): boolean {
  const undos = added.filter(isUndoTombstone);
  if (undos.length === 0) return false;
  const chains = greatest(ofKind(after, 'live').map(chainOf));
  return undos.some((undo) => {
    const { counted, cancelled } = readUndoTombstone(undo);
    return [...counted, ...cancelled].some(([actor, begin, total, , to], at) => {
      const chain = chains.get(chainKey({ actor, begin }));
      // The chain is in the record, so the span must end within its total. Even indexes are totals of additions.
      if (chain !== undefined) return to > (total % 2 === 0 ? chain.plus : chain.minus);
      // The writer's own chain must have begun before the undo.
      if (actor === undo.actor) return begin >= undo.n;
      // The chain has begun and is no longer in the record. This is the known limit.
      if (begin <= clock.max(actor)) return false;
      // This member has never seen the chain. Members may have lost it, so an undo may restore it if its actor is
      // unknown here, or the leaf may know more of that actor. The rules see the restored amount. They would see
      // nothing of a cancelled amount, so that is always refused.
      const isCancelled = at >= counted.length;
      return isCancelled || (clock.max(actor) > 0 && !mayKnowMore(actor));
    });
  });
}

/**
 * Whether the change has a tombstone that lists greater totals than are known here, for a chain that may still grow.
 */
export function resetsFutureAdditions(
  { path, before, added }: Change,
  clock: Clock,
  mayKnowMore: MayKnowMore,
): boolean {
  // An undo tombstone is read as a reset too.
  const marks = isCounter(path) ? ofKind(added, TOMBSTONE).flatMap(({ body }) => readMark(body)) : [];
  if (marks.length === 0) return false;
  const chains = greatest(ofKind([...before, ...added], 'live').map(chainOf));
  const known = greatest([...chains.values(), ...ofKind(before, TOMBSTONE).flatMap(({ body }) => readMark(body))]);
  return marks.some((mark) => {
    const { plus, minus } = known.get(chainKey(mark)) ?? { plus: 0, minus: 0 };
    const mayGrow = chains.has(chainKey(mark)) || mark.begin > clock.max(mark.actor);
    return mayGrow && (mark.plus > plus || mark.minus > minus) && !mayKnowMore(mark.actor);
  });
}
