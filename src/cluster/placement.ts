/**
 * Which members own which shard: rendezvous hashing with weights, spread over zones.
 *
 * Every node computes the same answer from the same members, so that nobody has to be asked, and a change of members moves
 * as little as can be: who joins takes its share from everybody and nothing moves between the others. (With the obvious
 * `hash mod members`, one member more would move nearly everything.)
 *
 * Each member draws for each shard a number h of (0, 1) by hashing both names, and has the score −weight / ln h; the n best
 * own the shard. P(a member is best) is then exactly its share of all weights: −ln h / weight is exponentially distributed,
 * and the least of exponential variables is this one with a probability in proportion to its rate.
 *
 *     shard 7, n = 2, weights 1:      a (zone x)  h = 0.94  score 16.2   ← 1st: best of zone x
 *                                     b (zone x)  h = 0.88  score  7.8
 *                                     c (zone y)  h = 0.35  score  0.95  ← 2nd: best of zone y
 *
 * Zones first: the best of each zone, by score, come before the second best of any, those before the third best. With at
 * least n zones all owners are in different ones, and with fewer they are spread as evenly as the members allow. A zone's
 * share is then no longer its weight: that is what asking for zones means.
 *
 * What is always true (laws in test/cluster/placement.test.ts): the order of the members does not matter; owners are distinct; one
 * member more takes at most one place of each shard, and every other owner stays; one member less gives up only its own
 * places; who owns nothing may go unnoticed.
 *
 * Not wired to anything yet: there is one shard, which every member holds. What it leaves to others: moving the data.
 *
 * Sources: Thaler, Ravishankar, *Using name-based mappings to increase hit rates* (1998); Schindelhauer, Schomaker,
 * *Weighted distributed hash tables* (2005), the logarithmic method. Known limit: engines may differ in the last bit of a
 * logarithm, and so in the order of two scores that agree in 50 bits: one shard in 10^14.
 */

export interface Placed {
  /** Node id; no two members share one. */
  readonly id: string;
  /** Its share in relation to the others'. 0, or what is no positive number, owns nothing (a member that is being emptied). */
  readonly weight: number;
  /** A room, a building, a country: what fails together. Members without one say ''; they share that zone. */
  readonly zone: string;
}

/** Any hash whose first 8 bytes are as good as random, the same on every node, such as SHA-256. */
export type Hash = (bytes: Uint8Array) => Uint8Array;

const encoder = new TextEncoder();

/**
 * The shard of a key: 0 … `shards` − 1. `key` is the first part of a path, so that everything under one key, however deep,
 * is in one shard: a container never splits. A cluster fixes `shards` for good: another number moves every key.
 */
export const shardOf = (key: string, shards: number, hash: Hash): number =>
  Math.floor(fractionOf(hash(encoder.encode(key))) * shards);

/** The ids of the `count` owners of a shard, the best first; fewer when there are fewer members with a weight. */
export function ownersOf(shard: number, members: readonly Placed[], count: number, hash: Hash): string[] {
  const ranked = members
    .filter(({ weight }) => weight > 0 && Number.isFinite(weight))
    .map(({ id, weight, zone }) => ({ id, zone, score: scoreOf(shard, id, weight, hash), rankInZone: 0 }))
    .toSorted(byScore);
  const taken = new Map<string, number>();
  for (const member of ranked) {
    member.rankInZone = taken.get(member.zone) ?? 0;
    taken.set(member.zone, member.rankInZone + 1);
  }
  return ranked
    .toSorted((a, b) => a.rankInZone - b.rankInZone || byScore(a, b))
    .slice(0, count)
    .map(({ id }) => id);
}

interface Scored {
  readonly id: string;
  readonly score: number;
}

/** Ties, as good as impossible, by id: all nodes must agree. */
const byScore = (a: Scored, b: Scored): number => b.score - a.score || (a.id < b.id ? -1 : 1);

/** A shard has digits only, so the first space ends it and no two pairs give the same text. */
const scoreOf = (shard: number, id: string, weight: number, hash: Hash): number =>
  -weight / Math.log(fractionOf(hash(encoder.encode(`${shard} ${id}`))));

/** 52 bits as a number of the open interval (0, 1): the halves keep both ends out, where the logarithm has no score. */
function fractionOf(bytes: Uint8Array): number {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  return (view.getUint32(0) * 2 ** 20 + (view.getUint32(4) >>> 12) + 0.5) / 2 ** 52;
}
