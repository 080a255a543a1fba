/**
 * Compares two clocks without sending them in full. Every process run leaves an actor in the clock. A clock with 10,000
 * actors takes 110 kB, but two replicas that reconnect usually differ in only a few entries.
 *
 * One side sends a *digest* of its clock, and the other replies with the shortest thing from which its own clock
 * follows:
 *
 * - To a tally, it replies with a sketch that is long enough for the estimated difference (crdts/causality/clock-sketch.ts).
 * - A small clock, or one that differs almost everywhere, is sent whole.
 */
import { refuseUnless } from '../../../crdts/encoding/bytes.ts';
import type { Clock } from '../../../crdts/causality/clock.ts';
import {
  CELL_BYTES,
  estimateDifference,
  sketchOf,
  TALLY_BYTES,
  tallyOf,
} from '../../../crdts/causality/clock-sketch.ts';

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

/** Returns a tally, or for a small clock an empty digest, which requests the whole clock. */
export const digestOf = (clock: Clock): Uint8Array =>
  clock.actorCount <= 3 * SPARE_CELLS ? new Uint8Array(0) : tallyOf(clock);

/** Returns the sketch that answers a digest, or null if the whole clock is requested or is shorter. Throws `Malformed`. */
export function sketchFor(clock: Clock, digest: Uint8Array, retries: number): Uint8Array | null {
  if (digest.length === 0) return null;
  refuseUnless(digest.length === TALLY_BYTES, 'the length of a clock digest');
  const cellCount = Math.ceil(CELLS_PER_DIFFERENCE * estimateDifference(clock, digest) + SPARE_CELLS) * 2 ** retries;
  // Saving less than half is not worth the risk of a reconnect.
  const isShorter = 2 * CELL_BYTES * cellCount < ENTRY_BYTES * clock.actorCount;
  return isShorter && cellCount <= SKETCH_CELLS_MAX ? sketchOf(clock, cellCount) : null;
}
