/**
 * A peer's clock, stored as its difference from the local clock (`mine`):
 *
 *     behind   the dots that the peer lacks; anti-entropy rounds must send these
 *     ahead    the dots that this replica lacks; the peer's rounds will deliver these, and until then they
 *              are stored as causal context with the records that the peer sends
 *
 * A full copy per peer would need an entry for every actor that ever existed, and sync needs only the differences. When
 * the two replicas are in sync, both sets are empty, however large the clocks are.
 *
 * Invariant: behind ⊆ mine and ahead ∩ mine = ∅. The clock that the peer has reported is (mine − behind) ∪ ahead.
 */
import { Clock, type DotSet, gapsIn } from '../../../../crdts/causality/clock.ts';
import type { ClockDifference } from '../../../../crdts/causality/clock-sketch.ts';
import type { Actor } from '../../../../crdts/causality/dot.ts';

/** If `ahead` has more gaps than this, causal context is built from the peer's whole clock instead (see `cover`). */
const AHEAD_GAPS_MAX = 64;

export class PeerClock implements DotSet {
  readonly #mine: Clock;
  /** Dots in the local clock that the peer lacks. */
  readonly behind = new Clock();
  /** Dots in the peer's clock that the local clock lacks. */
  readonly ahead = new Clock();
  /** The peer's whole clock, while `ahead` has many gaps. */
  #cover: Clock | null = null;
  /** While `ahead` is large: a superset of it that only grows, so that its copies differ little. */
  #steadyCover: Clock | null = null;

  /** Starts out equal to `mine`, which is referenced and not copied. Call `learned` whenever `mine` grows. */
  constructor(mine: Clock) {
    this.#mine = mine;
  }

  has(actor: Actor, n: number): boolean {
    return this.#mine.has(actor, n) ? !this.behind.has(actor, n) : this.ahead.has(actor, n);
  }

  /** The number of actors in the local clock. */
  get localActorCount(): number {
    return this.#mine.actorCount;
  }

  get isEqual(): boolean {
    return this.behind.isEmpty && this.ahead.isEmpty;
  }

  /** Whether the peer has every dot of `noted`, which must be a subset of the local clock. */
  hasAll(noted: Clock): boolean {
    return !this.behind.overlaps(noted);
  }

  /** Like `hasAll`, for any dots. A leaf's clock lacks some of its own writes after it has added a prefix. */
  contains(dots: Clock): boolean {
    return this.hasAll(dots) && (this.#mine.contains(dots) || this.ahead.contains(dots.minus(this.#mine)));
  }

  /** Records that the local clock has gained these dots. */
  learned(actor: Actor, from: number, to: number): void {
    if (from < to) for (const gap of gapsIn(this.ahead, actor, from, to)) this.behind.add(actor, gap.from, gap.to);
    else if (!this.ahead.has(actor, from)) this.behind.add(actor, from);
    this.ahead.remove(actor, from, to);
  }

  learnedAll(gained: Clock): void {
    this.behind.addAll(gained.minus(this.ahead));
    this.ahead.removeAll(gained);
  }

  /** Records that the peer's clock contains these dots. */
  gainedAll(clock: Clock): void {
    if (clock.isEmpty) return;
    const gained = clock.minus(this.#mine);
    this.ahead.addAll(gained);
    this.#steadyCover?.addAll(gained);
    this.behind.removeAll(clock);
    this.#cover?.addAll(clock);
  }

  /**
   * A subset of the peer's clock that contains all of `ahead` in few intervals. Read it immediately. Example: the peer
   * has 1–9 and sent only 2, 4 and 6, because the others were overwritten. `ahead` is then fragmented, but this stays
   * 1–9.
   */
  get cover(): Clock {
    this.#steadyCover = this.ahead.isLarge ? (this.#steadyCover ?? this.#compactCover().clone()) : null;
    return this.#steadyCover ?? this.#compactCover();
  }

  #compactCover(): Clock {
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

  /** Sets the peer's clock to the current local clock. */
  replaceByMine(): void {
    this.#cover = this.#steadyCover = null;
    this.behind.clear();
    this.ahead.clear();
  }

  /** Sets the peer's clock to the current local clock with this difference. */
  differBy({ actors, entries }: ClockDifference): void {
    this.replaceByMine();
    for (const actor of actors) this.#noteBehind(actor, entries);
    this.#noteAhead(entries);
  }

  /** Sets the peer's clock to `entries`. */
  replace(entries: Clock): void {
    this.replaceByMine();
    for (const actor of this.#mine.actors()) this.#noteBehind(actor, entries);
    this.#noteAhead(entries);
  }

  #noteBehind(actor: Actor, entries: Clock): void {
    for (const { from, to } of this.#mine.intervalsOf(actor))
      for (const gap of gapsIn(entries, actor, from, to)) this.behind.add(actor, gap.from, gap.to);
  }

  #noteAhead(entries: Clock): void {
    entries.forEach((actor, from, to) => {
      for (const gap of gapsIn(this.#mine, actor, from, to)) this.ahead.add(actor, gap.from, gap.to);
    });
  }
}
