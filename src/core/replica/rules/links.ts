/**
 * Checks the resets and links of a counter (crdts/types/counter-links.ts) that a leaf sends. Rules see their effect on the
 * current value. One that names future additions would cancel them later, when no rule is asked.
 *
 * Known limit: a chain that has been reset here may still grow on its writer, and nothing tells by how much.
 */
import type { Clock } from '../../../../crdts/causality/clock.ts';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import { ofKind } from '../../../../crdts/records/record.ts';
import { chainKey, chainOf, greatest, readMark } from '../../../../crdts/types/chains.ts';
import { isLink, readLink } from '../../../../crdts/types/counter-links.ts';
import { type Change, isCounter } from './rule.ts';

export const UNKNOWN_ADDITIONS = 'The reset or undo names additions that were not made.';

export function namesFutureAdditions({ after, added }: Change, clock: Clock): boolean {
  const links = added.filter(isLink);
  if (links.length === 0) return false;
  const chains = greatest(ofKind(after, 'live').map(chainOf));
  return links.some((link) => {
    const { counted, cancelled } = readLink(link);
    return [...counted, ...cancelled].some(([actor, begin, total, , to], at) => {
      const chain = chains.get(chainKey({ actor, begin }));
      if (chain !== undefined) return to > (total % 2 === 0 ? chain.plus : chain.minus);
      if (actor === link.actor) return begin >= link.n;
      // Rules see the whole amount that is restored in an unknown writer's name, but nothing of what is cancelled.
      return (at >= counted.length || clock.max(actor) > 0) && begin > clock.max(actor);
    });
  });
}

/** `mayKnowMore` tells whether the leaf may have seen additions of this writer that never got here. */
export function resetsFutureAdditions(
  { path, before, added }: Change,
  clock: Clock,
  mayKnowMore: (actor: Actor) => boolean,
): boolean {
  // A link is read as a reset too.
  const marks = isCounter(path) ? ofKind(added, 'ghost').flatMap(({ body }) => readMark(body)) : [];
  if (marks.length === 0) return false;
  const chains = greatest(ofKind([...before, ...added], 'live').map(chainOf));
  const known = greatest([...chains.values(), ...ofKind(before, 'ghost').flatMap(({ body }) => readMark(body))]);
  return marks.some((mark) => {
    const { plus, minus } = known.get(chainKey(mark)) ?? { plus: 0, minus: 0 };
    const mayGrow = chains.has(chainKey(mark)) || mark.begin > clock.max(mark.actor);
    return mayGrow && (mark.plus > plus || mark.minus > minus) && !mayKnowMore(mark.actor);
  });
}
