/**
 * Groups a member's links by leaf. A device has one link for the default space and one for each open named space, and
 * counts as one leaf. Every count and list of connected leaves comes from here.
 */
import type { ListedLink } from '../../../runtime/mesh/arrivals.ts';
import type { RunningNode } from '../../types/running-node.ts';

/** The first link is the one that identifies the leaf. It is not relayed. */
export type LeafLinks = readonly [ListedLink, ...ListedLink[]];

/** Returns the leaves that sync with this node, those with the default space first, each oldest first. */
export function connectedLeaves(running: RunningNode | undefined): LeafLinks[] {
  const leaves: ListedLink[][] = [];
  const known = new Map<string, ListedLink[]>();
  const own = (running?.links() ?? []).flatMap((status): ListedLink[] => {
    const arrival = status.role === 'leaf' ? running?.arrivalOf(status.link) : undefined;
    return arrival === undefined ? [] : [{ link: status.link, arrival, status: () => status }];
  });
  const inSpaces = (running?.spaceLeaves?.() ?? []).toSorted((a, b) => Number(!a.status) - Number(!b.status));
  for (const link of [...own, ...inSpaces]) {
    // The links of a device share its connection. Those that come through another member share only its id and token.
    const { address, node, grant } = link.arrival;
    const names = grant === null ? [address] : [`${grant.id} ${address}`, `${grant.id} ${node}`];
    const same = link.space === undefined ? undefined : names.map((name) => known.get(name)).find(Boolean);
    // A leaf that is only relayed counts on the holder.
    if (same === undefined && link.status === undefined) continue;
    const links = same ?? [];
    if (links.push(link) === 1) leaves.push(links);
    for (const name of names) known.set(name, links);
  }
  return leaves as unknown as LeafLinks[];
}
