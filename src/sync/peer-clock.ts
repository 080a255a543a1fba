/**
 * What a peer's clock contains, kept as its difference to mine.
 *
 * Copies of whole clocks would cost, for every peer, an entry for each actor that ever was. The differences are what sync
 * works with anyway: `behind` is what rounds have to send, `ahead` is what they will bring and what residue is made of.
 * In sync both are empty, whatever the clocks have grown to.
 *
 * Always true: behind ⊆ mine, ahead ∩ mine = ∅; the peer's clock = (mine − behind) ∪ ahead, as far as it has told.
 */
import { Clock, type DotSet, gapsIn } from '../../crdts/clock.ts';
import type { Actor } from '../../crdts/dot.ts';

/**
 * Intervals of one actor that are taken in one by one. Each may move all that lie behind it, so that of two clocks with gaps
 * between each other's dots the time would grow with the square; more are merged in one pass, which costs as much as all there are.
 */
const SINGLE_INTERVALS_MAX = 64;

/** As `Clock.boundsOf` gives them: one behind the other, in order. Flat, since millions of them may come in one message. */
type Bounds = readonly number[];

/** What is in `all` and not in `less`; both are walked over once. */
function difference(all: Bounds, less: Bounds): number[] {
  const rest: number[] = [];
  let at = 0;
  for (let i = 0; i < all.length; i += 2) {
    const to = all[i + 1] as number;
    let next = all[i] as number;
    while (at < less.length && (less[at + 1] as number) < next) at += 2;
    for (let cut = at; cut < less.length && (less[cut] as number) <= to; cut += 2) {
      if ((less[cut] as number) > next) rest.push(next, (less[cut] as number) - 1);
      next = (less[cut + 1] as number) + 1;
    }
    if (next <= to) rest.push(next, to);
  }
  return rest;
}

/** Makes `clock` have these of the actor, and no others: the lists are gone through side by side, so that each comes last, where nothing has to move. */
function replaceIn(clock: Clock, actor: Actor, one: Bounds, other: Bounds = []): void {
  clock.remove(actor, 1, Number.MAX_SAFE_INTEGER);
  for (let i = 0, j = 0; i < one.length || j < other.length; ) {
    const isOne = j >= other.length || (i < one.length && (one[i] as number) < (other[j] as number));
    const bounds = isOne ? one : other;
    const at = isOne ? i : j;
    clock.add(actor, bounds[at] as number, bounds[at + 1] as number);
    if (isOne) i += 2;
    else j += 2;
  }
}

export class PeerClock implements DotSet {
  readonly #mine: Clock;
  /** Dots of mine that the peer lacks. */
  readonly behind = new Clock();
  /** Dots of the peer that I lack. */
  readonly ahead = new Clock();

  /** Starts out equal to `mine`, which is watched, not copied: call `learned` whenever it grows. */
  constructor(mine: Clock) {
    this.#mine = mine;
  }

  has(actor: Actor, n: number): boolean {
    return this.#mine.has(actor, n) ? !this.behind.has(actor, n) : this.ahead.has(actor, n);
  }

  get isEqual(): boolean {
    return this.behind.isEmpty && this.ahead.isEmpty;
  }

  /** Of `noted`, which my clock contains, the peer lacks nothing. */
  hasAll(noted: Clock): boolean {
    return this.behind.intersect(noted).isEmpty;
  }

  /** My clock has just come to contain these dots. */
  learned(actor: Actor, from: number, to: number): void {
    if (from < to) for (const gap of gapsIn(this.ahead, actor, from, to)) this.behind.add(actor, gap.from, gap.to);
    else if (!this.ahead.has(actor, from)) this.behind.add(actor, from);
    this.ahead.remove(actor, from, to);
  }

  /** The peer's clock contains these dots, as is known from now on. */
  gained(actor: Actor, from: number, to: number): void {
    for (const gap of gapsIn(this.#mine, actor, from, to)) this.ahead.add(actor, gap.from, gap.to);
    this.behind.remove(actor, from, to);
  }

  gainedAll(clock: Clock): void {
    for (const actor of clock.actors()) {
      if (clock.boundsOf(actor).length > 2 * SINGLE_INTERVALS_MAX) this.#gainedMany(actor, clock.boundsOf(actor));
      else for (const { from, to } of clock.intervalsOf(actor)) this.gained(actor, from, to);
    }
  }

  #gainedMany(actor: Actor, gained: Bounds): void {
    // Its own list is emptied before it is filled again, which must not be the one that is read.
    const ahead = this.ahead.boundsOf(actor).slice();
    replaceIn(this.ahead, actor, difference(difference(gained, this.#mine.boundsOf(actor)), ahead), ahead);
    replaceIn(this.behind, actor, difference(this.behind.boundsOf(actor), gained));
  }

  /** The peer's clock is mine, as it is now. */
  replaceByMine(): void {
    this.behind.clear();
    this.ahead.clear();
  }

  /** The peer's clock is exactly `entries` as far as actors for which `isMeant` are concerned. */
  replace(entries: Clock, isMeant: (actor: Actor) => boolean): void {
    for (const clock of [this.behind, this.ahead]) {
      for (const actor of [...clock.actors()]) if (isMeant(actor)) clock.remove(actor, 1, Number.MAX_SAFE_INTEGER);
    }
    for (const actor of this.#mine.actors()) {
      if (!isMeant(actor)) continue;
      for (const { from, to } of this.#mine.intervalsOf(actor)) {
        for (const gap of gapsIn(entries, actor, from, to)) this.behind.add(actor, gap.from, gap.to);
      }
    }
    entries.forEach((actor, from, to) => {
      for (const gap of gapsIn(this.#mine, actor, from, to)) this.ahead.add(actor, gap.from, gap.to);
    });
  }
}
