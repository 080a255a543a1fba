/**
 * A clock is the set of dots that a replica has seen, stored as intervals per actor. It is a version vector that can
 * have gaps.
 *
 * Gaps are needed because pushes overtake each other and deliver single events, such as event 9 of actor A before
 * events 5–8. A plain version vector cannot represent that. Gaps close when an anti-entropy round completes, so a clock
 * at rest has one interval per actor.
 *
 *     {A: 1–4, 9} ∪ {A: 5–8, B: 1} = {A: 1–9, B: 1}
 *
 * Invariant: the intervals of an actor are sorted and non-empty, and neither touch nor overlap.
 * Costs: `has` and `add` are O(log intervals of the actor). Whole-clock operations are O(actors + intervals).
 *
 * Source: Gonçalves et al., *Concise server-wide causality management* (2015), §4; intervals as in Malkhi, Terry
 * (2005).
 */
import { type Reader, refuseUnless, safeInteger, type Writer } from './bytes.ts';
import type { Actor, Dot } from './dot.ts';

/** Sorted, inclusive, flat: [from, to, from, to, …]. */
type Intervals = number[];

/**
 * Up to this many bounds of one actor are added or removed one at a time. More are merged in a single pass. Each single
 * change may shift all later bounds, which takes quadratic time for two clocks with interleaved dots.
 */
const SINGLE_BOUNDS_MAX = 128;

/** A set of dots that supports membership tests: a clock, or a clock plus a record's causal context. */
export interface DotSet {
  has(actor: Actor, n: number): boolean;
}

export class Clock implements DotSet {
  readonly #actors = new Map<Actor, Intervals>();

  get actorCount(): number {
    return this.#actors.size;
  }

  get isEmpty(): boolean {
    return this.#actors.size === 0;
  }

  has(actor: Actor, n: number): boolean {
    return covers(this.#actors.get(actor), n, n);
  }

  /** Returns the greatest n of `actor`, or 0 if there is none. */
  max(actor: Actor): number {
    return this.#actors.get(actor)?.at(-1) ?? 0;
  }

  /** Adds the dots `from`–`to` (inclusive) of `actor`. Returns true if the clock changed. */
  add(actor: Actor, from: number, to: number = from): boolean {
    const intervals = this.#actors.get(actor);
    if (intervals === undefined) {
      this.#actors.set(actor, [from, to]);
    } else {
      const last = intervals.length - 1;
      // The common case by far: the actor's next event.
      if (from === (intervals[last] as number) + 1) intervals[last] = to;
      else if (from > (intervals[last] as number)) intervals.push(from, to);
      else if (!insert(intervals, from, to)) return false;
    }
    return true;
  }

  remove(actor: Actor, from: number, to: number = from): void {
    const intervals = this.#actors.get(actor);
    if (intervals === undefined) return;
    cut(intervals, from, to);
    if (intervals.length === 0) this.#actors.delete(actor);
  }

  addAll(other: Clock): void {
    if (other === this) return;
    for (const [actor, more] of other.#actors)
      this.#addInOrder(actor, more, more.length > SINGLE_BOUNDS_MAX ? this.#takeFrom(actor, more[0] as number) : []);
  }

  /** Removes and returns the intervals that end at or after `n`. */
  #takeFrom(actor: Actor, n: number): Intervals {
    const intervals = this.boundsOf(actor);
    const taken = intervals.slice(firstEndingAtOrAfter(intervals, n));
    this.remove(actor, taken[0] ?? n, Infinity);
    return taken;
  }

  /** Merges two sorted lists into the clock. After `#takeFrom`, every interval is appended, so nothing shifts. */
  #addInOrder(actor: Actor, one: Intervals, other: Intervals): void {
    for (let i = 0, j = 0; i < one.length || j < other.length; )
      if (j === other.length || (one[i] ?? Infinity) < (other[j] as number))
        this.add(actor, one[i++] as number, one[i++]);
      else this.add(actor, other[j++] as number, other[j++]);
  }

  removeAll(other: Clock): void {
    if (other === this) return this.clear();
    // Iterate over the smaller clock. One often has a handful of actors and the other thousands of ended ones.
    for (const actor of [...(other.actorCount < this.actorCount ? other : this).actors()]) {
      const cuts = other.boundsOf(actor);
      if (cuts.length > SINGLE_BOUNDS_MAX)
        this.#addInOrder(actor, difference(this.#takeFrom(actor, cuts[0] as number), cuts), []);
      else for (let i = cuts.length - 2; i >= 0; i -= 2) this.remove(actor, cuts[i] as number, cuts[i + 1] as number);
    }
  }

  clear(): void {
    this.#actors.clear();
  }

  clone(): Clock {
    const copy = new Clock();
    for (const [actor, intervals] of this.#actors) copy.#actors.set(actor, intervals.slice());
    return copy;
  }

  /** Returns a new clock with the dots of this one that `other` lacks. */
  minus(other: Clock): Clock {
    const rest = this.clone();
    rest.removeAll(other);
    return rest;
  }

  /** Returns a new clock with the dots that are in both. */
  intersect(other: Clock): Clock {
    return this.minus(this.minus(other));
  }

  contains(other: Clock): boolean {
    for (const [actor, wanted] of other.#actors) {
      const mine = this.#actors.get(actor);
      for (let i = 0; i < wanted.length; i += 2) {
        if (!covers(mine, wanted[i] as number, wanted[i + 1] as number)) return false;
      }
    }
    return true;
  }

  equals(other: Clock): boolean {
    return this.contains(other) && other.contains(this);
  }

  actors(): IterableIterator<Actor> {
    return this.#actors.keys();
  }

  /** Calls `visit` for every interval, with inclusive bounds. `visit` must not change the clock. */
  forEach(visit: (actor: Actor, from: number, to: number) => void): void {
    for (const [actor, intervals] of this.#actors) {
      for (let i = 0; i < intervals.length; i += 2) visit(actor, intervals[i] as number, intervals[i + 1] as number);
    }
  }

  /** Returns the flat bounds of one actor's intervals. This is the internal array: read it before the clock changes. */
  boundsOf(actor: Actor): readonly number[] {
    return this.#actors.get(actor) ?? [];
  }

  /** Returns a copy of one actor's intervals, with inclusive bounds. */
  intervalsOf(actor: Actor): { from: number; to: number }[] {
    const bounds = this.boundsOf(actor);
    const intervals = [];
    for (let i = 0; i < bounds.length; i += 2)
      intervals.push({ from: bounds[i] as number, to: bounds[i + 1] as number });
    return intervals;
  }

  /**
   * Returns the range from the actor's first dot up to the first gap longer than `gapMax`, or null if the actor has no
   * dots.
   */
  firstRun(actor: Actor, gapMax: number): { from: number; to: number } | null {
    const intervals = this.#actors.get(actor);
    if (intervals === undefined) return null;
    let end = 1;
    while (end + 2 < intervals.length && (intervals[end + 1] as number) - (intervals[end] as number) - 1 <= gapMax)
      end += 2;
    return { from: intervals[0] as number, to: intervals[end] as number };
  }

  get intervalCount(): number {
    let count = 0;
    for (const intervals of this.#actors.values()) count += intervals.length / 2;
    return count;
  }

  /** An actor without gaps takes about 12 bytes: 8 for its id and the rest for a variable-length interval. */
  write(writer: Writer): void {
    writer.varint(this.#actors.size);
    for (const [actor, intervals] of this.#actors) {
      writer.byteString(actor);
      writeIntervals(writer, intervals);
    }
  }

  static read(reader: Reader): Clock {
    const clock = new Clock();
    const count = reader.varint();
    for (let i = 0; i < count; i++) {
      const actor = reader.byteString(8) as Actor;
      refuseUnless(!clock.#actors.has(actor), 'a clock');
      clock.#actors.set(actor, readIntervals(reader));
    }
    return clock;
  }
}

/** Yields every dot. Use it only on small clocks: a clock of a million events yields a million dots. */
export function* dotsOf(clock: Clock): Generator<Dot> {
  for (const actor of clock.actors()) {
    for (const { from, to } of clock.intervalsOf(actor)) for (let n = from; n <= to; n++) yield { actor, n };
  }
}

export function dotCountOf(clock: Clock): number {
  let count = 0;
  clock.forEach((_, from, to) => (count += to - from + 1));
  return count;
}

/** Returns the parts of `from`–`to` of `actor` that are not in `clock`, in order. */
export function gapsIn(clock: Clock, actor: Actor, from: number, to: number): { from: number; to: number }[] {
  // This runs for every new dot, so it builds no clocks.
  const intervals = clock.boundsOf(actor);
  const gaps: { from: number; to: number }[] = [];
  let next = from;
  for (
    let at = firstEndingAtOrAfter(intervals, from);
    at < intervals.length && (intervals[at] as number) <= to;
    at += 2
  ) {
    if ((intervals[at] as number) > next) gaps.push({ from: next, to: (intervals[at] as number) - 1 });
    next = (intervals[at + 1] as number) + 1;
  }
  if (next <= to) gaps.push({ from: next, to });
  return gaps;
}

/**
 * Approximates `all.minus(known)` for callers that tolerate extra known dots. An interval that would split into many
 * pieces is kept whole. The cost therefore depends on `all`, not on the number of gaps in `known`. The result is empty
 * if and only if `known` contains `all`.
 */
export function roughlyMinus(all: Clock, known: Clock): Clock {
  const rest = new Clock();
  all.forEach((actor, from, to) => {
    const bounds = known.boundsOf(actor);
    if ((bounds[firstEndingAtOrAfter(bounds, from) + 2 * PIECES_MAX] ?? Infinity) <= to) rest.add(actor, from, to);
    else for (const gap of gapsIn(known, actor, from, to)) rest.add(actor, gap.from, gap.to);
  });
  return rest;
}

/**
 * Higher values make causal contexts larger during an initial sync. Lower values leave known dots in them more often.
 * At least 1.
 */
const PIECES_MAX = 16;

/** Returns the intervals of `all` minus `less`. */
function difference(all: Intervals, less: readonly number[]): Intervals {
  const rest: Intervals = [];
  for (let i = 0; i < all.length; i += 2) {
    const to = all[i + 1] as number;
    let next = all[i] as number;
    for (let at = firstEndingAtOrAfter(less, next); at < less.length && (less[at] as number) <= to; at += 2) {
      if ((less[at] as number) > next) rest.push(next, (less[at] as number) - 1);
      next = (less[at + 1] as number) + 1;
    }
    if (next <= to) rest.push(next, to);
  }
  return rest;
}

/** Like `Clock.write` for a clock that contains only `actor`. */
export function writeActor(writer: Writer, clock: Clock, actor: Actor): void {
  writer.varint(1);
  writer.byteString(actor);
  writeIntervals(writer, clock.boundsOf(actor));
}

/** Writes the count, then the distance from each bound to the next. An actor without gaps takes a few bytes. */
function writeIntervals(writer: Writer, intervals: readonly number[]): void {
  writer.varint(intervals.length / 2);
  let last = 0;
  for (const bound of intervals) {
    writer.varint(bound - last);
    last = bound;
  }
}

function readIntervals(reader: Reader): Intervals {
  const intervals: Intervals = [];
  let last = -1;
  for (let left = reader.varint(); left > 0; left--) {
    // An interval starts at 1 or later, and leaves a gap of at least one dot after the previous one.
    const from = safeInteger(Math.max(last, 0) + reader.varint());
    const to = safeInteger(from + reader.varint());
    refuseUnless(from > last + 1, 'a clock');
    intervals.push(from, to);
    last = to;
  }
  refuseUnless(last > 0, 'a clock');
  return intervals;
}

/** Returns the (even) index of the first interval whose end is >= n, or the array length if there is none. */
function firstEndingAtOrAfter(intervals: readonly number[], n: number): number {
  // Avoids `firstIndex`: this runs ten times per synced record, and creating a closure costs more than the search.
  let low = 0;
  for (let high = intervals.length; low < high; ) {
    const middle = ((low + high) >> 2) << 1;
    if ((intervals[middle + 1] as number) >= n) high = middle;
    else low = middle + 2;
  }
  return low;
}

function covers(intervals: Intervals | undefined, from: number, to: number): boolean {
  if (intervals === undefined) return false;
  const at = firstEndingAtOrAfter(intervals, to);
  return at < intervals.length && (intervals[at] as number) <= from;
}

function insert(intervals: Intervals, from: number, to: number): boolean {
  if (covers(intervals, from, to)) return false;
  const first = firstEndingAtOrAfter(intervals, from - 1);
  let end = first;
  let low = from;
  let high = to;
  while (end < intervals.length && (intervals[end] as number) <= to + 1) {
    low = Math.min(low, intervals[end] as number);
    high = Math.max(high, intervals[end + 1] as number);
    end += 2;
  }
  intervals.splice(first, end - first, low, high);
  return true;
}

function cut(intervals: Intervals, from: number, to: number): void {
  const first = firstEndingAtOrAfter(intervals, from);
  // The common case by far: an interval is consumed from its front.
  if (from === intervals[first] && from <= to && to < (intervals[first + 1] as number)) {
    intervals[first] = to + 1;
    return;
  }
  let end = first;
  const kept: number[] = [];
  while (end < intervals.length && (intervals[end] as number) <= to) {
    const low = intervals[end] as number;
    const high = intervals[end + 1] as number;
    if (low < from) kept.push(low, from - 1);
    if (high > to) kept.push(to + 1, high);
    end += 2;
  }
  if (end > first) intervals.splice(first, end - first, ...kept);
}
