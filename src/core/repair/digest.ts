/**
 * Compares two clocks without sending them in full. Every process run leaves an actor in the clock. A clock with 10,000
 * actors takes 110 kB, but two replicas that reconnect usually differ in only a few entries.
 *
 * One side sends a *digest* of its clock, and the other replies with the shortest thing from which its own clock
 * follows:
 *
 * - To a tally, it replies with a sketch that is long enough for the estimated difference (crdts/clock-sketch.ts).
 * - Older builds know no sketches. With them, the digest is a hash for each of 64 buckets of actors, and the reply is the
 *   entries of the buckets that differ. That costs a 64th of the clock per differing actor.
 * - A small clock, or one that differs almost everywhere, is sent whole.
 */
import { malformed } from '../../../crdts/bytes.ts';
import { Clock } from '../../../crdts/clock.ts';
import { CELL_BYTES, estimateDifference, sketchOf, TALLY_BYTES, tallyOf } from '../../../crdts/clock-sketch.ts';
import type { Actor } from '../../../crdts/dot.ts';
import { hashOfActor } from '../../../crdts/hashed-clock.ts';

const BUCKETS = 64;
const HASH_BYTES = 8;

/** Clocks up to this size are requested in full, because their entries are no larger than the hashes. */
const ENTRIES_WITHOUT_DIGEST = 48;

/** The usual size of an actor's entry in a clock. */
const ENTRY_BYTES = 11;
/**
 * Cells of a sketch per estimated difference, and in addition. One or two sketches in a hundred are then too short, which
 * costs a reconnect. With 2 cells per difference, it would be up to nine.
 */
const CELLS_PER_DIFFERENCE = 2.5;
const SPARE_CELLS = 10;
/** The longest sketch, about 1 MB. */
export const SKETCH_CELLS_MAX = 65_536;

const bucketOf = (actor: Actor): number => actor.charCodeAt(0) % BUCKETS;

/** Returns a tally or a hash for each bucket. An empty digest requests the whole clock. */
export function digestOf(clock: Clock, readsSketches: boolean): Uint8Array {
  if (clock.actorCount <= (readsSketches ? 3 * SPARE_CELLS : ENTRIES_WITHOUT_DIGEST)) return new Uint8Array(0);
  return readsSketches ? tallyOf(clock) : hashes(clock);
}

/** Returns the sketch that answers a digest, or null if the digest is not a tally or the whole clock is shorter. */
export function sketchFor(clock: Clock, digest: Uint8Array, retries: number): Uint8Array | null {
  if (digest.length !== TALLY_BYTES) return null;
  const cellCount = Math.ceil(CELLS_PER_DIFFERENCE * estimateDifference(clock, digest) + SPARE_CELLS) * 2 ** retries;
  // Saving less than half is not worth the risk of a reconnect.
  const isShorter = 2 * CELL_BYTES * cellCount < ENTRY_BYTES * clock.actorCount;
  return isShorter && cellCount <= SKETCH_CELLS_MAX ? sketchOf(clock, cellCount) : null;
}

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

/**
 * Returns the entries of the buckets that differ from the peer's digest, and a bitmap of those buckets. An empty bitmap
 * means all buckets.
 */
export function entriesFor(clock: Clock, digest: Uint8Array): { buckets: Uint8Array; entries: Clock } {
  if (digest.length === 0 || digest.length === TALLY_BYTES) return { buckets: new Uint8Array(0), entries: clock };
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
