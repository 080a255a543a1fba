/**
 * Lets a replica learn a peer's clock for a price that depends on the difference between their clocks, not on their
 * size. An old store has 100,000 actors (1.1 MB), but two replicas that reconnect differ in a few.
 *
 * A clock is treated as a set of intervals. Two summaries of that set are used, and both are linear: the summaries of
 * two clocks subtract to the summary of their difference.
 *
 * - The *tally* is 64 bytes. From two tallies, the number of differing intervals is estimated within about 25 %.
 * - The *sketch* is a list of cells, and any prefix of it is a sketch too. Each interval is XORed into cell 0 and into
 *   ever fewer of the later cells. In the difference of two sketches, a cell that holds just one interval is recognised
 *   by its checksum. Removing that interval from its other cells reveals more. About 1.5 cells per differing interval
 *   reveal them all.
 *
 * Decoding is exact or fails. It fails when the sketch is too short, and the caller then needs a longer one.
 *
 * Tallies and sketches are sent to peers (src/core/repair/digest.ts), which subtract their own. So every release must
 * compute the same checksums, choose the same cells and use the same encoding.
 *
 * Sources: Alon, Matias, Szegedy, *The space complexity of approximating the frequency moments* (1996), for the tally.
 * Yang, Gilad, Alizadeh, *Practical rateless set reconciliation* (2024), for the sketch.
 */
import { Reader, refuseUnless, Writer } from '../encoding/bytes.ts';
import { Clock } from './clock.ts';
import type { Actor } from './dot.ts';
import { type ClockSum, sumOf, sumOver } from './hashed-clock.ts';

/** Cells that are kept up to date: 28 kB, enough for 400 differing intervals. A longer sketch reads the whole clock. */
const KEPT_CELLS = 1_024;
/** A cell is 32-bit lanes: a checksum, the actor (2), and the low and high halves of the interval's bounds (4). */
const LANES = 7;
const COUNTERS = 32;

export const TALLY_BYTES = 2 * COUNTERS;
/** The usual size of an encoded cell. */
export const CELL_BYTES = 15;

/** The interval that is being added or removed. */
const item = new Uint32Array(LANES);

class Sketch implements ClockSum {
  readonly cells: Uint32Array;
  /** Counter i counts the intervals whose checksum has bit i set, minus the others. It wraps around. */
  readonly tally = new Int16Array(COUNTERS);

  constructor(cellCount = KEPT_CELLS) {
    this.cells = new Uint32Array(LANES * cellCount);
  }

  add(actor: Actor, bounds: readonly number[], sign: 1 | -1): void {
    for (let i = 0; i < bounds.length; i += 2) {
      setItem(actor, bounds[i] as number, bounds[i + 1] as number);
      const checksum = (item[0] = checksumOf(item, 0));
      for (let bit = 0; bit < COUNTERS; bit++) (this.tally[bit] as number) += sign * (((checksum >>> bit) & 1) * 2 - 1);
      toggle(this.cells);
    }
  }
}

/** Sets all lanes of `item` but the checksum. */
function setItem(actor: string, from: number, to: number): void {
  item[1] = wordOf(actor, 0);
  item[2] = wordOf(actor, 4);
  item[3] = from;
  item[4] = from / 2 ** 32;
  item[5] = to;
  item[6] = to / 2 ** 32;
}

function xorItem(cells: Uint32Array, at: number): void {
  for (let lane = 0; lane < LANES; lane++) (cells[at + lane] as number) ^= item[lane] as number;
}

const boundAt = (cells: Uint32Array, at: number): number => (cells[at] as number) + (cells[at + 1] as number) * 2 ** 32;

/** The inverse of `wordOf`, for `count` lanes. */
function bytesAt(cells: Uint32Array, at: number, count: number): string {
  let bytes = '';
  for (let i = 0; i < 4 * count; i++)
    bytes += String.fromCharCode(((cells[at + (i >> 2)] as number) >>> (24 - 8 * (i & 3))) & 0xff);
  return bytes;
}

function wordOf(bytes: string, at: number): number {
  let word = 0;
  for (let i = at; i < at + 4; i++) word = (word << 8) | bytes.charCodeAt(i);
  return word;
}

/** The finaliser of MurmurHash3, after adding a constant so that zero does not map to zero. */
function mix(word: number): number {
  let mixed = (word + 0x9e3779b9) | 0;
  mixed = Math.imul(mixed ^ (mixed >>> 16), 0x85ebca6b);
  mixed = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2ae35);
  return (mixed ^ (mixed >>> 16)) >>> 0;
}

function checksumOf(cells: Uint32Array, at: number): number {
  let checksum = 0;
  for (let lane = 1; lane < LANES; lane++) checksum = mix(checksum ^ (cells[at + lane] as number));
  return checksum;
}

/** XORs `item` into its cells. Cell i is one of them with probability 2 / (i + 2). Lists their offsets in `touched`. */
function toggle(cells: Uint32Array, touched?: number[]): void {
  let random = item[0] as number;
  for (let cell = 0; LANES * cell < cells.length; ) {
    const at = LANES * cell;
    xorItem(cells, at);
    touched?.push(at);
    random = mix(random);
    // Square roots and divisions are exactly specified by IEEE 754, so all platforms choose the same cells.
    cell += 1 + Math.floor((cell + 1.5) * (2 ** 16 / Math.sqrt(random + 1) - 1));
  }
}

export function tallyOf(clock: Clock): Uint8Array {
  const bytes = new Uint8Array(TALLY_BYTES);
  const view = new DataView(bytes.buffer);
  sumOf(clock, Sketch).tally.forEach((counter, i) => view.setInt16(2 * i, counter));
  return bytes;
}

/** Estimates the number of intervals that are either in `clock` or in the clock with this tally, but not in both. */
export function estimateDifference(clock: Clock, tally: Uint8Array): number {
  const view = new DataView(tally.buffer, tally.byteOffset, TALLY_BYTES);
  const squares = sumOf(clock, Sketch).tally.reduce(
    (sum, counter, i) => sum + (((counter - view.getInt16(2 * i)) << 16) >> 16) ** 2,
    0,
  );
  return squares / COUNTERS;
}

function cellsOf(clock: Clock, cellCount: number): Uint32Array {
  const sketch = cellCount <= KEPT_CELLS ? sumOf(clock, Sketch) : sumOver(clock, new Sketch(cellCount));
  return sketch.cells.slice(0, LANES * cellCount);
}

export function sketchOf(clock: Clock, cellCount: number): Uint8Array {
  const writer = new Writer();
  writer.varint(cellCount);
  const cells = cellsOf(clock, cellCount);
  for (let at = 0; at < cells.length; at += LANES) {
    writer.byteString(bytesAt(cells, at, 3));
    writer.varint(boundAt(cells, at + 3));
    writer.varint(boundAt(cells, at + 5));
  }
  return writer.finish();
}

/** How a peer's clock differs from the local one: its entries for `actors`, and the same as here for all others. */
export interface ClockDifference {
  readonly actors: ReadonlySet<Actor>;
  readonly entries: Clock;
}

/**
 * Decodes the sketch of a peer's clock. Returns null if it is too short for the difference. Throws `Malformed`, also if it
 * has more than `cellsMax` cells.
 */
export function readSketch(mine: Clock, sketch: Uint8Array, cellsMax: number): ClockDifference | null {
  const reader = new Reader(sketch);
  const cellCount = reader.varint();
  refuseUnless(cellCount > 0 && cellCount <= cellsMax && 14 * cellCount < sketch.length, 'a clock');
  const cells = cellsOf(mine, cellCount);
  for (let at = 0; at < cells.length; at += LANES) {
    const head = reader.byteString(12);
    item[0] = wordOf(head, 0);
    setItem(head.slice(4), reader.varint(), reader.varint());
    xorItem(cells, at);
  }

  const found = peel(cells);
  if (found === null) return null;
  // An interval that is here must be one that the peer lacks. Any other is the peer's.
  const actors = new Set(found.map(({ actor }) => actor));
  const [entries, gained] = [new Clock(), new Clock()];
  const mineOf = new Set<string>();
  for (const actor of actors) {
    for (const { from, to } of mine.intervalsOf(actor)) {
      entries.add(actor, from, to);
      mineOf.add(`${actor}${from}-${to}`);
    }
  }
  const lost = new Clock();
  for (const { actor, from, to } of found.sort((a, b) => a.from - b.from)) {
    refuseUnless(from > 0 && from <= to && Number.isSafeInteger(to), 'a clock');
    (mineOf.has(`${actor}${from}-${to}`) ? lost : gained).add(actor, from, to);
  }
  entries.removeAll(lost);
  entries.addAll(gained);
  return { actors, entries };
}

/** Takes all intervals out of the cells. Returns null if some remain. */
function peel(cells: Uint32Array): { actor: Actor; from: number; to: number }[] | null {
  const found = [];
  const candidates = Array.from({ length: cells.length / LANES }, (_, cell) => LANES * cell);
  // Each interval empties a cell for good. Only forged cells could yield more intervals than that.
  for (let at = candidates.pop(); at !== undefined && LANES * found.length < cells.length; at = candidates.pop()) {
    if (cells[at] !== checksumOf(cells, at)) continue;
    item.set(cells.subarray(at, at + LANES));
    found.push({ actor: bytesAt(item, 1, 2) as Actor, from: boundAt(item, 3), to: boundAt(item, 5) });
    toggle(cells, candidates);
  }
  return cells.every((word) => word === 0) ? found : null;
}
