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

/** With more gaps than these between its dots, `ahead` is not what residue is made of. */
const AHEAD_GAPS_MAX = 64;

export class PeerClock implements DotSet {
  readonly #mine: Clock;
  /** Dots of mine that the peer lacks. */
  readonly behind = new Clock();
  /** Dots of the peer that I lack. */
  readonly ahead = new Clock();
  /** The peer's whole clock, while `ahead` has many gaps. */
  #cover: Clock | null = null;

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

  learnedAll(news: Clock): void {
    this.behind.addAll(news.minus(this.ahead));
    this.ahead.removeAll(news);
  }

  /** The peer's clock contains these dots, as is known from now on. */
  gainedAll(clock: Clock): void {
    if (clock.isEmpty) return;
    this.ahead.addAll(clock.minus(this.#mine));
    this.behind.removeAll(clock);
    this.#cover?.addAll(clock);
  }

  /**
   * All of `ahead`, and nothing that the peer lacks, in few intervals; to be read at once. Of its 1–9 I may have been sent 2, 4 and 6, since the
   * others were replaced: `ahead` falls into a piece for each, and this stays 1–9.
   */
  get cover(): Clock {
    const { ahead } = this;
    if (ahead.intervalCount - ahead.actorCount <= AHEAD_GAPS_MAX) {
      this.#cover = null;
      return ahead;
    }
    if (this.#cover === null) {
      this.#cover = this.#mine.minus(this.behind);
      this.#cover.addAll(ahead);
    }
    return this.#cover.intervalCount < ahead.intervalCount ? this.#cover : ahead;
  }

  /** The peer's clock is mine, as it is now. */
  replaceByMine(): void {
    this.#cover = null;
    this.behind.clear();
    this.ahead.clear();
  }

  /** The peer's clock is exactly `entries` as far as actors for which `isMeant` are concerned. */
  replace(entries: Clock, isMeant: (actor: Actor) => boolean): void {
    this.#cover = null;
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
