/**
 * Chooses a member's *neighbours*: the few members that it watches closely. Its other links are quiet
 * (src/core/replica/links/quiet-links.ts), so the cost of heartbeats and anti-entropy does not grow with the cluster.
 *
 * Up to ten members, all are neighbours. In a larger cluster, the members are sorted into three rings, each by a different
 * part of their random ids. A member's neighbours are the one before it and the one after it in each ring:
 *
 *     ring 1   … ann  BOB  cem …
 *     ring 2   … eva  BOB  ann …        bob's neighbours are ann, cem, dan, eva and fay
 *     ring 3   … fay  BOB  dan …
 *
 * Members that see the same cluster choose each other, without a message. One ring alone connects them all, and the other two
 * make the paths short: three or four hops among 200. When a member joins or fails, only those next to it choose anew.
 *
 * The choice is neither stored nor sent. If two members choose differently, as two releases might, the link between
 * them stays quiet. That delays gossip, but loses no data.
 *
 * Source: Suresh et al., *Stable and Consistent Membership at Scale with Rapid* (2018), for the rings.
 */

/** With up to this many other members, all are neighbours. */
export const WATCHED_ALL_MAX = 9;

/** Each ring adds two neighbours. With fewer, one hung member is noticed by too few; more add idle traffic. */
const RING_COUNT = 3;
/**
 * Ring `r` (from 0) sorts the ids by their hexadecimal digits from position `r * RING_DIGITS` on. An id has 32 digits,
 * so a fifth ring would have the same order as the first.
 */
const RING_DIGITS = 8;

/** Returns the neighbours of `self` among `others`, which must not contain it. */
export function neighboursOf(self: string, others: readonly string[]): Set<string> {
  if (others.length <= WATCHED_ALL_MAX) return new Set(others);
  const neighbours = new Set<string>();
  for (let ring = 0; ring < RING_COUNT; ring++) {
    const placeOf = (node: string): string => node.slice(ring * RING_DIGITS) + node;
    const sorted = [self, ...others]
      .map((node) => ({ node, place: placeOf(node) }))
      .sort((a, b) => (a.place < b.place ? -1 : 1))
      .map(({ node }) => node);
    const at = sorted.indexOf(self);
    neighbours.add(sorted.at(at - 1) as string).add(sorted[(at + 1) % sorted.length] as string);
  }
  return neighbours;
}
