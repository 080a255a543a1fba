/**
 * The freshness of one copy of a named space. A space syncs by itself, so having a member's writes to the default space
 * (replica/members/freshness.ts) says nothing about its writes here. Each other serving holder is assessed separately:
 *
 *     the space was compared with it over the current link    nothing is missing
 *     connected and not compared yet, or about to connect     catching up
 *     anything else, also after a clean stop                  stale
 *
 * Any other member may have written to a guest copy. It hands that over when it connects, so such writes count as in
 * transit while the default space hears from it.
 */
import type { LinkStatus } from '../protocol/terms.ts';
import { type Freshness, stateOf, type UnheardMember } from '../replica/members/freshness.ts';
import type { HolderContact } from './contract.ts';

export interface CopyFacts {
  /** The freshness of the default space. */
  readonly ofMember: Freshness;
  readonly isServing: boolean;
  readonly holders: readonly HolderContact[];
  /** The links of the copy. */
  readonly links: readonly LinkStatus[];
  readonly nameOf: (node: string) => string;
}

export function freshnessOfCopy({ ofMember, isServing, holders, links, nameOf }: CopyFacts): Freshness {
  const ofHolders = holders.flatMap(({ node, state, heardMs }): UnheardMember[] => {
    const inDefault = ofMember.unheard.find((each) => each.node === node)?.reason;
    const lacks = (reason: UnheardMember['reason']): UnheardMember[] => [{ node, name: nameOf(node), reason, heardMs }];
    if (state === 'absent') return lacks(isDialling(ofMember, node) ? 'connecting' : 'absent');
    // The link is silent, and the failure detector has yet to notice.
    if (inDefault === 'absent') return lacks('absent');
    if (state === 'compared') return [];
    return lacks(links.some((link) => link.node === node && link.eventsToReceive > 0) ? 'sending' : 'connecting');
  });
  const ofOthers = ofMember.unheard
    .filter(({ node }) => !holders.some((holder) => holder.node === node))
    .map((each): UnheardMember => {
      const reason = each.reason === 'sending' || each.reason === 'connecting' ? 'connecting' : 'absent';
      return { ...each, reason, heardMs: null };
    });
  const unheard = [...ofHolders, ...ofOthers].sort((a, b) => (a.heardMs ?? 0) - (b.heardMs ?? 0));
  const isLost = !isServing && holders.length === 0;
  return { ...ofMember, state: isLost ? 'stale' : stateOf(unheard), asOfMs: unheard[0]?.heardMs ?? null, unheard };
}

/** Whether a link to that member may be about to come up. Just after a start, `ofMember` assesses no member yet. */
export function isDialling({ state, unheard }: Freshness, node: string): boolean {
  if (unheard.length === 0) return state === 'stale';
  return unheard.some((each) => each.node === node && (each.reason === 'connecting' || each.reason === 'sending'));
}
