/**
 * Checks the links of a counter (crdts/types/counter-links.ts) that a leaf sends. Rules see a link's effect on the
 * current value. A link that names future additions would cancel them later, when no rule is asked.
 */
import type { Clock } from '../../../../crdts/clock.ts';
import { ofKind } from '../../../../crdts/record.ts';
import { chainKey, chainOf, greatest } from '../../../../crdts/types/chains.ts';
import { isLink, readLink } from '../../../../crdts/types/counter-links.ts';
import type { Change } from './rule.ts';

export const UNKNOWN_ADDITIONS = 'The undo names additions that were not made.';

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
