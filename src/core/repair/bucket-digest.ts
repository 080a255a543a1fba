/**
 * Compares clocks with a peer of release 0.1.0a or 0.1.0b, which knows no sketches (digest.ts).
 *
 * The digest is a hash for each of 64 buckets of actors, and the reply is the entries of the buckets that differ. That
 * costs a 64th of the clock per differing actor.
 */
import { malformed } from '../../../crdts/encoding/bytes.ts';
import { Clock } from '../../../crdts/causality/clock.ts';
import type { Actor } from '../../../crdts/causality/dot.ts';
import { hashOfActor } from '../../../crdts/causality/hashed-clock.ts';

const BUCKETS = 64;
const HASH_BYTES = 8;

/** Clocks up to this size are requested in full, because their entries are no larger than the hashes. */
const ENTRIES_WITHOUT_DIGEST = 48;

const bucketOf = (actor: Actor): number => actor.charCodeAt(0) % BUCKETS;

export const bucketDigestOf = (clock: Clock): Uint8Array =>
  clock.actorCount <= ENTRIES_WITHOUT_DIGEST ? new Uint8Array(0) : hashes(clock);

function hashes(clock: Clock): Uint8Array {
  const sums = new Uint32Array(2 * BUCKETS);
  for (const actor of clock.actors()) {
    const bucket = bucketOf(actor);
    const [high, low] = hashOfActor(clock, actor);
    sums[2 * bucket] = (sums[2 * bucket] as number) + high;
    sums[2 * bucket + 1] = (sums[2 * bucket + 1] as number) + low;
  }
  const bytes = new Uint8Array(BUCKETS * HASH_BYTES);
  const view = new DataView(bytes.buffer);
  sums.forEach((sum, i) => view.setUint32(4 * i, sum));
  return bytes;
}

/** Returns the entries of the buckets that differ from the peer's digest, and a bitmap of those buckets. */
export function differingBuckets(clock: Clock, digest: Uint8Array): { buckets: Uint8Array; entries: Clock } {
  if (digest.length !== BUCKETS * HASH_BYTES) throw malformed('a clock digest has the wrong length');
  const mine = hashes(clock);
  const buckets = new Uint8Array(BUCKETS / 8);
  for (let i = 0; i < mine.length; i++) {
    const bucket = Math.floor(i / HASH_BYTES);
    if (mine[i] !== digest[i]) buckets[bucket >> 3] = (buckets[bucket >> 3] as number) | (1 << (bucket & 7));
  }
  const entries = new Clock();
  clock.forEach((actor, from, to) => {
    if (isInBuckets(actor, buckets)) entries.add(actor, from, to);
  });
  return { buckets, entries };
}

export function isInBuckets(actor: Actor, buckets: Uint8Array): boolean {
  if (buckets.length === 0) return true;
  const bucket = bucketOf(actor);
  return ((buckets[bucket >> 3] ?? 0) & (1 << (bucket & 7))) !== 0;
}
