/**
 * Ranks the nodes that this one could dial, for when it dials only some of them. A leaf needs only three members, and prefers those
 * that respond. A member connects to all members, but tries only a few nodes at a time that may not exist (member-choice.ts).
 *
 * The rank of a pair is a hash of its two ids. So the choice is random, which spreads the load, but the same in every run.
 */

/** The number of members that a leaf connects to. Losing one costs nothing, and more would only send duplicate data. */
export const LEAF_LINK_COUNT = 3;

/** The facts about another node that the choice depends on. */
export interface Candidate {
  readonly node: string;
  /** The result of `pairRank`. */
  readonly rank: number;
  readonly isLinked: boolean;
  /** True if there has been a link with it in this run. Default: false. */
  readonly hasConnected?: boolean | undefined;
  /** Consecutive failed dial rounds. */
  readonly failures: number;
}

/**
 * Returns a pseudo-random number from 0 to 1 that is the same for both nodes of a pair. FNV-1a with the MurmurHash3
 * finaliser.
 */
export function pairRank(one: string, other: string): number {
  const pair = one < other ? `${one} ${other}` : `${other} ${one}`;
  let hash = 0x811c9dc5;
  for (let i = 0; i < pair.length; i++) hash = Math.imul(hash ^ pair.charCodeAt(i), 0x01000193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return ((hash ^ (hash >>> 16)) >>> 0) / 2 ** 32;
}

/**
 * Returns the nodes that a leaf connects to. It prefers linked nodes, then those with the fewest failures, then those
 * it has met before, then the lowest rank. Failures count in pairs, so that one failed attempt does not change the
 * choice. Every node gets a turn, even after all have failed.
 */
export function membersOfLeaf(others: readonly Candidate[]): ReadonlySet<string> {
  const grade = ({ isLinked, failures }: Candidate): number => (isLinked ? -1 : Math.floor(failures / 2));
  const order = others.toSorted(
    (one, other) =>
      grade(one) - grade(other) ||
      Number(other.hasConnected ?? false) - Number(one.hasConnected ?? false) ||
      one.rank - other.rank,
  );
  return new Set(order.slice(0, LEAF_LINK_COUNT).map(({ node }) => node));
}
