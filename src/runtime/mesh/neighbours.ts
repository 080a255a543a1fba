/**
 * Chooses a node's neighbours: all members in a small cluster, and a stable random subset in a large one.
 *
 * Connecting every pair of n members (a *full mesh*) takes n² / 2 connections, each of which carries heartbeats and
 * writes. With 50 members every node has 49 connections, and twice as many members would double that. Sync does not
 * need a full mesh: it is correct in any connected graph. So above 50 members, each node chooses `CHOSEN_COUNT` (24)
 * others:
 *
 * - The two nodes that follow it when all node ids are sorted into a ring. If all members are up, this alone connects
 *   the cluster.
 * - For the rest, it hashes its own id together with each other node's id, and takes the nodes with the lowest hashes.
 *   This choice is random but the same in every run. A random graph with this many connections per node stays connected
 *   after losing half its nodes.
 *
 * A connection exists if either side chooses it, so a node has between 24 and about 48.
 *
 * A leaf needs only three members, and prefers those that respond. A member's choice ignores which nodes respond;
 * otherwise every failure would reshuffle connections across the cluster.
 */

/** The largest full mesh, including this node. The total number of connections grows with its square. */
export const FULL_MESH_MAX = 50;

/**
 * The number of neighbours that a member chooses in a larger cluster. Fewer mean more hops per write, and partitions if
 * many nodes fail.
 */
export const CHOSEN_COUNT = 24;

/** How many of them are successors in the ring of ids. With two, a single failed node cannot disconnect the ring. */
const RING_COUNT = 2;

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

/** Returns the nodes that a member connects to. `others` must not contain duplicates or `self`. */
export function neighboursOf(self: string, others: readonly Candidate[]): ReadonlySet<string> {
  if (others.length < FULL_MESH_MAX) return new Set(others.map(({ node }) => node));
  const circle = others.map(({ node }) => node).sort();
  const next = circle.findIndex((node) => node > self);
  const chosen = new Set<string>();
  // `next` is -1 if this node has the highest id. The ring then wraps around.
  for (let i = 0; i < RING_COUNT; i++) chosen.add(circle[(Math.max(next, 0) + i) % circle.length] as string);
  for (const { node } of others.toSorted((one, other) => one.rank - other.rank)) {
    if (chosen.size >= CHOSEN_COUNT) break;
    chosen.add(node);
  }
  return chosen;
}

/**
 * Returns the nodes that a leaf connects to. It prefers linked nodes, then those with the fewest failures, then those
 * it has met before, then the lowest rank. Failures count in pairs, so that one failed attempt does not change the
 * choice. Every node gets a turn, even after all have failed.
 */
export function neighboursOfLeaf(others: readonly Candidate[]): ReadonlySet<string> {
  const grade = ({ isLinked, failures }: Candidate): number => (isLinked ? -1 : Math.floor(failures / 2));
  const order = others.toSorted(
    (one, other) =>
      grade(one) - grade(other) ||
      Number(other.hasConnected ?? false) - Number(one.hasConnected ?? false) ||
      one.rank - other.rank,
  );
  return new Set(order.slice(0, LEAF_LINK_COUNT).map(({ node }) => node));
}
