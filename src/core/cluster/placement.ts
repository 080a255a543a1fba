/**
 * Assigns shards to members by weighted rendezvous hashing, spread across zones.
 *
 * Every node computes the same owners from the same members, so no coordination is needed. A membership change moves as
 * little as possible: a new member takes its share from all others, and nothing moves between them. (With `hash mod
 * members`, adding one member would move nearly everything.)
 *
 * For each shard, a member hashes the shard and its id to a number h in (0, 1), and scores −weight / ln h. The n
 * highest scores own the shard. The probability of scoring highest is exactly the member's share of the total weight:
 * −ln h / weight is exponentially distributed, and each such variable is the minimum with a probability proportional to
 * its rate.
 *
 *     shard 7, n = 2, weights 1:      a (zone x)  h = 0.94  score 16.2   ← 1st: best of zone x
 *                                     b (zone x)  h = 0.88  score  7.8
 *                                     c (zone y)  h = 0.35  score  0.95  ← 2nd: best of zone y
 *
 * Zones take priority: the best member of every zone ranks above the second best of any zone, and so on. With at least
 * n zones, all owners are in different zones. With fewer, they are spread as evenly as possible. As a consequence, a
 * zone's share may differ from its weight.
 *
 * Invariants (tested in test/quick/core/cluster/placement.test.ts): the order of members does not matter. Owners are
 * distinct. Adding a member replaces at most one owner per shard. Removing a member changes only the shards that it
 * owned. A member that owns nothing has no effect.
 *
 * A shard here is a slot of spaces. src/core/spaces/owners.ts knows the members' weights and zones, and
 * src/core/spaces/hand-over.ts moves the data. All releases must compute the same results from `shardOf` and
 * `ownersOf`, so the hashed texts and the scores must not change.
 *
 * Sources: Thaler, Ravishankar, *Using name-based mappings to increase hit rates* (1998); Schindelhauer, Schomaker,
 * *Weighted distributed hash tables* (2005), the logarithmic method.
 *
 * Limitation: JavaScript engines may differ in the last bit of a logarithm, and so may order two scores differently if
 * they agree in 50 bits. That affects one shard in 10^14.
 */

export interface Placed {
  /** The node id, unique among the members. */
  readonly id: string;
  /** The member's relative share. A member without a positive weight owns nothing, which can be used to drain it. */
  readonly weight: number;
  /** The failure domain, such as a room, building or country. Members without one share the zone ''. */
  readonly zone: string;
}

/** Any hash, such as SHA-256, whose first 8 bytes are uniformly distributed. All nodes must use the same one. */
export type Hash = (bytes: Uint8Array) => Uint8Array;

const encoder = new TextEncoder();

/**
 * Returns a key's shard, from 0 to `shards` − 1. For placement, `key` is the name of a space.
 * A cluster must never change `shards`, because that would move every key.
 */
export const shardOf = (key: string, shards: number, hash: Hash): number =>
  Math.floor(fractionOf(hash(encoder.encode(key))) * shards);

/** Returns the ids of a shard's `count` owners, best first. Returns fewer if too few members have a positive weight. */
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

/** Ties are extremely unlikely, but are broken by id so that all nodes agree. */
const byScore = (a: Scored, b: Scored): number => b.score - a.score || (a.id < b.id ? -1 : 1);

/** A shard number contains only digits, so the space makes the hashed text unique for each pair. */
const scoreOf = (shard: number, id: string, weight: number, hash: Hash): number =>
  -weight / Math.log(fractionOf(hash(encoder.encode(`${shard} ${id}`))));

/** Maps 52 bits into the open interval (0, 1). Adding 0.5 excludes both ends, where the score is undefined. */
function fractionOf(bytes: Uint8Array): number {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  return (view.getUint32(0) * 2 ** 20 + (view.getUint32(4) >>> 12) + 0.5) / 2 ** 52;
}
