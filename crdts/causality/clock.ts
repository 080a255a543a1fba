/**
 * The vector clock: the set of dots that a replica has seen, stored as intervals per actor. Strictly, it is a version
 * vector that can have gaps. Dynamo keeps one with each value. Here a replica has one for all its keys.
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
 * An old store has 100,000 actors, of which a few still write. So the copies of a large clock share an immutable *base*,
 * and each stores only the actors that it has changed. Copying and comparing such clocks costs only those actors.
 *
 * Source: Gonçalves et al., *Concise server-wide causality management* (2015), §4; intervals as in Malkhi, Terry
 * (2005).
 */
import { type Reader, refuseUnless, safeInteger, type Writer } from '../encoding/bytes.ts';
import type { Actor, Dot } from './dot.ts';

/** Sorted, inclusive, flat: [from, to, from, to, …]. */
type Intervals = number[];

/**
 * Up to this many bounds of one actor are added or removed one at a time. More are merged in a single pass. Each single
 * change may shift all later bounds, which takes quadratic time for two clocks with interleaved dots.
 */
const SINGLE_BOUNDS_MAX = 128;

/**
 * A clock with more actors than this shares them with its copies, and stops sharing once it has changed this many. A
 * higher value makes each copy slower. A lower one makes full copies more frequent.
 */
const UNSHARED_ACTORS_MAX = 256;

const NONE: readonly number[] = [];

/** A set of dots that supports membership tests: a clock, or a clock plus a record's causal context. */
export interface DotSet {
  has(actor: Actor, n: number): boolean;
}

/** A clock that may come from another copy of hearsay. `clockFrom` copies it. */
export interface Dots extends DotSet {
  readonly isEmpty: boolean;
  forEach(visit: (actor: Actor, from: number, to: number) => void): void;
}

/** The dots that a walk of the dot index has yet to visit. A clock of any copy of hearsay is one. */
export interface DotQueue extends DotSet {
  actors(): Iterable<Actor>;
  firstRun(actor: Actor, gapMax: number): { from: number; to: number } | null;
  remove(actor: Actor, from: number, to: number): void;
}

export class Clock implements DotSet {
  /** Shared with other clocks, and never changed. */
  #base: ReadonlyMap<Actor, Intervals> | null = null;
  /** Overrides the base. An empty array hides an actor of the base. */
  #actors = new Map<Actor, Intervals>();
  #actorCount = 0;
  /** In a large clock: an actor of which `contains` last found dots missing. It is checked first the next time. */
  #missed: Actor | null = null;

  get actorCount(): number {
    return this.#actorCount;
  }

  get isEmpty(): boolean {
    return this.#actorCount === 0;
  }

  /** True if reading the whole clock is too slow to do for every record. */
  get isLarge(): boolean {
    return this.#actorCount > UNSHARED_ACTORS_MAX;
  }

  /** True if the two clocks share most of their actors, so that comparing them is cheap. */
  isCopyOf(other: Clock): boolean {
    return this.#base !== null && this.#base === other.#base;
  }

  has(actor: Actor, n: number): boolean {
    return covers(this.boundsOf(actor), n, n);
  }

  /** Returns the greatest n of `actor`, or 0 if there is none. */
  max(actor: Actor): number {
    return this.boundsOf(actor).at(-1) ?? 0;
  }

  /** Adds the dots `from`–`to` (inclusive) of `actor`. Returns true if the clock changed. */
  add(actor: Actor, from: number, to: number = from): boolean {
    if (this.#base !== null && covers(this.boundsOf(actor), from, to)) return false;
    const intervals = this.#writable(actor);
    if (intervals === undefined || intervals.length === 0) {
      this.#actors.set(actor, [from, to]);
      this.#actorCount++;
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
    const intervals = this.#writable(actor);
    if (intervals === undefined || intervals.length === 0) return;
    cut(intervals, from, to);
    if (intervals.length > 0) return;
    this.#actorCount--;
    if (this.#base?.has(actor) !== true) this.#actors.delete(actor);
  }

  /** Returns the actor's intervals in an array that no other clock shares. */
  #writable(actor: Actor): Intervals | undefined {
    const own = this.#actors.get(actor);
    if (own !== undefined || this.#base === null) return own;
    if (this.#actors.size >= UNSHARED_ACTORS_MAX) {
      const all = new Map<Actor, Intervals>();
      for (const each of this.actors()) all.set(each, this.boundsOf(each).slice());
      this.#actors = all;
      this.#base = null;
      return all.get(actor);
    }
    const copy = this.#base.get(actor)?.slice();
    if (copy !== undefined) this.#actors.set(actor, copy);
    return copy;
  }

  /** Returns the actors for which this clock may have dots that `other` lacks. */
  #actorsBeyond(other: Clock): Iterable<Actor> {
    if (!this.isCopyOf(other)) return this.actors();
    return new Set([...this.#actors.keys(), ...other.#actors.keys()]);
  }

  addAll(other: Clock): void {
    if (other === this) return;
    if (this.isEmpty && other.isLarge) return this.#become(other.clone());
    for (const actor of other.#actorsBeyond(this)) {
      const more = other.boundsOf(actor);
      this.#addInOrder(actor, more, more.length > SINGLE_BOUNDS_MAX ? this.#takeFrom(actor, more[0] as number) : NONE);
    }
  }

  /** Removes and returns the intervals that end at or after `n`. */
  #takeFrom(actor: Actor, n: number): Intervals {
    const intervals = this.boundsOf(actor);
    const taken = intervals.slice(firstEndingAtOrAfter(intervals, n));
    this.remove(actor, taken[0] ?? n, Infinity);
    return taken;
  }

  /** Merges two sorted lists into the clock. After `#takeFrom`, every interval is appended, so nothing shifts. */
  #addInOrder(actor: Actor, one: readonly number[], other: readonly number[]): void {
    for (let i = 0, j = 0; i < one.length || j < other.length; )
      if (j === other.length || (one[i] ?? Infinity) < (other[j] as number))
        this.add(actor, one[i++] as number, one[i++]);
      else this.add(actor, other[j++] as number, other[j++]);
  }

  removeAll(other: Clock): void {
    if (other === this) return this.clear();
    if (this.isCopyOf(other)) return this.#become(this.minus(other));
    // Iterate over the smaller clock. One often has a handful of actors and the other thousands of ended ones.
    for (const actor of [...(other.actorCount < this.actorCount ? other : this).actors()]) {
      const cuts = other.boundsOf(actor);
      if (cuts.length > SINGLE_BOUNDS_MAX)
        this.#addInOrder(actor, difference(this.#takeFrom(actor, cuts[0] as number), cuts), []);
      else for (let i = cuts.length - 2; i >= 0; i -= 2) this.remove(actor, cuts[i] as number, cuts[i + 1] as number);
    }
  }

  clear(): void {
    this.#base = null;
    this.#actors.clear();
    this.#actorCount = 0;
  }

  /** Takes over the contents of a clock that nobody else uses. */
  #become(other: Clock): void {
    this.clear();
    this.#base = other.#base;
    this.#actors = other.#actors;
    this.#actorCount = other.#actorCount;
  }

  clone(): Clock {
    if (this.#base === null && this.isLarge) {
      this.#base = this.#actors;
      this.#actors = new Map();
    }
    const copy = new Clock();
    copy.#base = this.#base;
    copy.#actorCount = this.#actorCount;
    copy.#missed = this.#missed;
    for (const [actor, intervals] of this.#actors) copy.#actors.set(actor, intervals.slice());
    return copy;
  }

  /** Returns a new clock with the dots of this one that `other` lacks. */
  minus(other: Clock): Clock {
    if (other.#actorCount < this.#actorCount / 2 && !this.isCopyOf(other)) {
      const rest = this.clone();
      rest.removeAll(other);
      return rest;
    }
    const rest = new Clock();
    for (const actor of this.#actorsBeyond(other)) {
      const intervals = difference(this.boundsOf(actor), other.boundsOf(actor));
      if (intervals.length > 0) rest.#actors.set(actor, intervals);
    }
    rest.#actorCount = rest.#actors.size;
    return rest;
  }

  /** Returns a new clock with the dots that are in both. */
  intersect(other: Clock): Clock {
    return this.minus(this.minus(other));
  }

  /** Whether a dot is in both. Unlike `intersect`, it costs little if either clock is small. */
  overlaps(other: Clock): boolean {
    for (const actor of (other.#actorCount < this.#actorCount ? other : this).actors())
      if (overlap(this.boundsOf(actor), other.boundsOf(actor))) return true;
    return false;
  }

  contains(other: Clock): boolean {
    if (other.#actorCount > this.#actorCount) return false;
    if (other.#missed !== null && !this.#hasAllOf(other, other.#missed)) return false;
    let isContained = true;
    for (const actor of other.#actorsBeyond(this)) {
      if (this.#hasAllOf(other, actor)) continue;
      if (!other.isLarge) return false;
      // Actors tend to arrive in this order, so the last one stays missing the longest.
      other.#missed = actor;
      isContained = false;
    }
    return isContained;
  }

  #hasAllOf(other: Clock, actor: Actor): boolean {
    const wanted = other.boundsOf(actor);
    const mine = this.boundsOf(actor);
    for (let i = 0, at = 0; i < wanted.length; i += 2) {
      at = nextEndingAtOrAfter(mine, wanted[i + 1] as number, at);
      if (at === mine.length || (mine[at] as number) > (wanted[i] as number)) return false;
    }
    return true;
  }

  equals(other: Clock): boolean {
    return this.contains(other) && other.contains(this);
  }

  actors(): IterableIterator<Actor> {
    return this.#base === null ? this.#actors.keys() : this.#actorsOver(this.#base, this.#actors);
  }

  *#actorsOver(base: ReadonlyMap<Actor, Intervals>, changed: ReadonlyMap<Actor, Intervals>): Generator<Actor> {
    for (const actor of base.keys()) if (this.boundsOf(actor).length > 0) yield actor;
    for (const actor of changed.keys()) if (!base.has(actor) && this.boundsOf(actor).length > 0) yield actor;
  }

  /** Calls `visit` for every interval, with inclusive bounds. `visit` must not change the clock. */
  forEach(visit: (actor: Actor, from: number, to: number) => void): void {
    this.#forEachActor((intervals, actor) => {
      for (let i = 0; i < intervals.length; i += 2) visit(actor, intervals[i] as number, intervals[i + 1] as number);
    });
  }

  /** Visits the actors in the order of `actors`, but faster. */
  #forEachActor(visit: (intervals: Intervals, actor: Actor) => void): void {
    const base = this.#base;
    const changed = this.#actors;
    if (base === null) return changed.forEach(visit);
    base.forEach((shared, actor) => {
      const intervals = changed.get(actor) ?? shared;
      if (intervals.length > 0) visit(intervals, actor);
    });
    changed.forEach((intervals, actor) => base.has(actor) || visit(intervals, actor));
  }

  /** Returns the flat bounds of one actor's intervals. This is the internal array: read it before the clock changes. */
  boundsOf(actor: Actor): readonly number[] {
    return this.#actors.get(actor) ?? this.#base?.get(actor) ?? NONE;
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
    const intervals = this.boundsOf(actor);
    if (intervals.length === 0) return null;
    let end = 1;
    while (end + 2 < intervals.length && (intervals[end + 1] as number) - (intervals[end] as number) - 1 <= gapMax)
      end += 2;
    return { from: intervals[0] as number, to: intervals[end] as number };
  }

  get intervalCount(): number {
    let count = 0;
    this.#forEachActor((intervals) => (count += intervals.length / 2));
    return count;
  }

  /**
   * Writes the format in which clocks are both stored and sent to peers, so it cannot change. An actor without gaps
   * takes about 12 bytes: 8 for its id and the rest for a variable-length interval.
   */
  write(writer: Writer): void {
    writer.varint(this.#actorCount);
    this.#forEachActor((intervals, actor) => {
      writer.byteString(actor);
      writeIntervals(writer, intervals);
    });
  }

  /** Reads into `clock`, which must be new. */
  static read(reader: Reader, clock = new Clock()): Clock {
    const count = reader.varint();
    for (let i = 0; i < count; i++) clock.#actors.set(reader.byteString(8) as Actor, readIntervals(reader));
    refuseUnless(clock.#actors.size === count, 'a clock');
    clock.#actorCount = count;
    return clock;
  }

  /** The number of dots. */
  get dotCount(): number {
    let count = 0;
    this.#forEachActor((intervals) => (count += dotCountIn(intervals)));
    return count;
  }
}

/** The number of dots in the flat bounds of one actor. */
export function dotCountIn(bounds: readonly number[]): number {
  let count = 0;
  for (let i = 0; i < bounds.length; i += 2) count += (bounds[i + 1] as number) - (bounds[i] as number) + 1;
  return count;
}

/** Yields every dot. Use it only on small clocks: a clock of a million events yields a million dots. */
export function* dotsOf(clock: Clock): Generator<Dot> {
  for (const actor of clock.actors()) {
    for (const { from, to } of clock.intervalsOf(actor)) for (let n = from; n <= to; n++) yield { actor, n };
  }
}

/** The inverse of `dotsOf`. It sorts first, because adding a dot before others shifts them all. */
export function clockOf(dots: readonly Dot[]): Clock {
  const clock = new Clock();
  for (const { actor, n } of dots.toSorted((a, b) => a.n - b.n)) clock.add(actor, n);
  return clock;
}

/** Adds `dots` to `clock`, by default a new one, and returns that. */
export function clockFrom(dots: Dots, clock = new Clock()): Clock {
  dots.forEach((actor, from, to) => clock.add(actor, from, to));
  return clock;
}

export const dotCountOf = (clock: Clock): number => clock.dotCount;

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

function overlap(one: readonly number[], other: readonly number[]): boolean {
  if (one.length > other.length) return overlap(other, one);
  for (let i = 0; i < one.length; i += 2)
    if ((other[firstEndingAtOrAfter(other, one[i] as number)] ?? Infinity) <= (one[i + 1] as number)) return true;
  return false;
}

/** Returns the intervals of `all` minus `less`. */
function difference(all: readonly number[], less: readonly number[]): Intervals {
  const rest: Intervals = [];
  for (let i = 0, first = 0; i < all.length; i += 2) {
    const to = all[i + 1] as number;
    let next = all[i] as number;
    first = nextEndingAtOrAfter(less, next, first);
    for (let at = first; at < less.length && (less[at] as number) <= to; at += 2) {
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
  // An array that has grown reserves room for 17 numbers. A copy has no spare room.
  return intervals.slice();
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

/** Like `firstEndingAtOrAfter`, if the result is known to be `from` or later. It is fast if that is near. */
function nextEndingAtOrAfter(intervals: readonly number[], n: number, from: number): number {
  for (let at = from; at < from + 6; at += 2)
    if (at === intervals.length || (intervals[at + 1] as number) >= n) return at;
  return firstEndingAtOrAfter(intervals, n);
}

function covers(intervals: readonly number[], from: number, to: number): boolean {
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
