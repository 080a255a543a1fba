/**
 * Bases: short names for large clocks. They keep cursors and session tokens small in a store with many actors.
 *
 * A *base* is the clock that a member had at one of its own events, the *marker*. The member overwrites that event in
 * the same step (replica/members/base-maker.ts), so no record ever carries it.
 *
 * ⚑ marker: a clock that contains a marker contains its base. A push cannot deliver the marker. Only a completed round
 * with a member can, and that delivers the member's whole clock.
 *
 * The clock can therefore be written as a marker plus the few dots beyond its base:
 *
 *     {A: 1–9, B: 1–3, … 100,000 more actors, Z: 1–2}  =  base of (A,7)  ∪  {A: 8–9, Z: 1–2}
 *
 * - A session token lists the marker and those dots. Any node checks it with `contains`.
 * - A cursor lists an *alias* of the marker and those dots. To resume, a node needs the dots that it has beyond the
 *   base. If it does not know the base, it uses an earlier one of the same actor, or none. The watch then repeats
 *   changes, and misses none.
 *
 * No base is stored or sent whole. Each replica keeps a log of the bases that it knows and of what its clock gained
 * between them. A member passes bases on with the round that delivers their markers, as differences from its own clock.
 * A hash of each base guards against a wrong difference.
 *
 *     c 00 00 2 number → entry     the log
 *     c 00 00 3 …                  the dots gained since the last entry (stored-clock.ts)
 *
 * The log is thinned out with age, so it grows no faster than the clock.
 */
import { Reader, refuseUnless, Writer } from '../../../../crdts/encoding/bytes.ts';
import { Clock } from '../../../../crdts/causality/clock.ts';
import type { Actor, Dot } from '../../../../crdts/causality/dot.ts';
import { type Engine, keyOfNumber, numberOfKey } from '../../../../crdts/engine/engine.ts';
import { hashOf, hashOfActor } from '../../../../crdts/causality/hashed-clock.ts';
import { type Path, SYSTEM } from '../../../../crdts/encoding/path.ts';
import { StoredClock } from '../../../../crdts/engine/stored-clock.ts';
import { endOfKeys } from '../../../../crdts/ordered/stored-map.ts';
import { kindPrefix } from '../../../../crdts/engine/key-layout.ts';

/** The register at which members write their markers. Leaves do not hold it. */
export const MARKERS: Path = `${SYSTEM}b`;

export interface Base {
  readonly marker: Dot;
  /** See `hashWithout`. */
  readonly hash: number;
  /** The dots of the clock that were outside the base when it was noted. */
  readonly beyond: Clock;
}

interface Entry extends Base {
  readonly number: number;
  /** The dots that the clock gained between the previous entry and this one. */
  readonly gained: Clock;
  /** The first known base of an actor is kept, so that all later ones have a base to fall back to. */
  readonly isKept: boolean;
}

/** The latest entries are held in memory. Only these are passed on, and one message has at most this many. */
const RECENT_MAX = 32;
/** All of the last this many entries are kept, half of as many before them, a quarter of twice as many, and so on. */
const DENSE_ENTRIES = 256;
/** The previous base stays in use up to this many intervals beyond it, which take about 400 characters. */
const PREVIOUS_INTERVALS_MAX = 24;
/** A position with this many intervals takes less than 2,000 characters. */
export const POSITION_INTERVALS_MAX = 96;

const writer = new Writer();

export class ClockBases {
  readonly #engine: Engine;
  readonly #prefix: string;
  /** The dots gained since the last entry. Empty while there is none. */
  readonly #tail: StoredClock;
  /** Newest first. */
  #recent: Entry[] = [];
  /** Members' actors that have a kept entry from this run. */
  readonly #actors = new Set<Actor>();
  /** The engine's `fallCount` when the log was checked against the clock, or -1 before that. */
  #checkedAt = -1;
  /** The stored log does not describe the clock, and is deleted with the next batch. */
  #isStale = false;
  #position: Clock | null = null;
  #isInUse = false;

  /** Only reads from the store. */
  constructor(engine: Engine) {
    const space = kindPrefix('c');
    this.#engine = engine;
    this.#prefix = `${space}\x02`;
    this.#tail = new StoredClock(engine.store, `${space}\x03`, new Clock());
    for (const entry of this.#stored()) if (this.#recent.push(entry) === RECENT_MAX) break;
  }

  /** Call for all dots that the clock gains. */
  learned(actor: Actor, from: number, to: number): void {
    this.#position = null;
    if (this.#recent.length > 0) this.#tail.add(actor, from, to);
  }

  learnedAll(gained: Clock): void {
    this.#position = null;
    if (this.#recent.length > 0) this.#tail.addAll(gained);
  }

  /** Call before every commit. */
  save(): void {
    if (this.#engine.fallCount > 0) this.#check();
    if (this.#isStale) this.#clear();
    this.#tail.save(writer);
  }

  /** About how many intervals the clock has beyond the latest base. Null if there is no base. */
  get beyondCount(): number | null {
    const [last] = this.#recent;
    return last === undefined ? null : last.beyond.intervalCount + this.#tail.clock.intervalCount;
  }

  /** Whether `witness` or `position` was called since the latest base was added. */
  get isInUse(): boolean {
    return this.#isInUse;
  }

  // ---------------------------------------------------------------- naming the clock

  /** Returns a small clock that only a replica with this replica's whole clock contains. */
  witness(): Clock {
    this.#isInUse = true;
    const base = this.#current();
    if (base === undefined) return this.#engine.clock.clone();
    base.beyond.add(base.marker.actor, base.marker.n);
    return base.beyond;
  }

  /** Returns the clock as a feed position. All callers share the result, so they must not modify it. */
  position(): Clock {
    this.#isInUse = true;
    this.#check();
    if (this.#position !== null) return this.#position;
    // A position that leaves dots out is earlier than the clock, which only causes repeats.
    const position = this.#isTooFar() ? new Clock() : (this.#current()?.beyond ?? this.#engine.clock.clone());
    for (const { marker } of this.#recent.slice(0, 2)) position.add(aliasOf(marker.actor), 1, marker.n);
    return (this.#position = position);
  }

  /** Whether the clock is far beyond its latest base, or a first sync is about to deliver one. */
  #isTooFar(): boolean {
    const { beyondCount } = this;
    if (beyondCount !== null) return beyondCount > POSITION_INTERVALS_MAX;
    const engine = this.#engine;
    return engine.clock.actorCount > POSITION_INTERVALS_MAX && engine.causalContext.actorCount > POSITION_INTERVALS_MAX;
  }

  /** Returns the dots of the clock that a feed position lacks, and more if its base is unknown here. */
  missing(position: Clock): Clock {
    this.#check();
    const { clock } = this.#engine;
    const isNamed = ({ marker }: Base): boolean => position.has(aliasOf(marker.actor), marker.n);
    const entries = this.#recent.some(isNamed) || this.#isStale ? this.#recent : this.#stored();
    const [base] = this.#latest(entries, isNamed);
    return (base !== undefined && hashWithout(clock, base.beyond) === base.hash ? base.beyond : clock).minus(position);
  }

  /** Prefers the previous base. The latest may not have reached other nodes yet, and is lost if its member fails. */
  #current(): Base | undefined {
    const [last, previous] = this.recent(() => true, 2);
    if (last === undefined || previous === undefined) return last;
    const isSmall = previous.beyond.intervalCount <= Math.max(PREVIOUS_INTERVALS_MAX, last.beyond.intervalCount);
    return isSmall ? previous : last;
  }

  /** Returns up to `limit` recent bases that `isWanted` selects, newest first, each relative to the current clock. */
  recent(isWanted: (base: Base) => boolean, limit = RECENT_MAX): Base[] {
    this.#check();
    const wanted = this.#recent.filter(isWanted).slice(0, limit);
    const entries = this.#recent.slice(0, this.#recent.indexOf(wanted.at(-1) as Entry) + 1);
    return wanted.length === 0 ? [] : [...this.#latest(entries, (entry) => wanted.includes(entry))];
  }

  *#latest(entries: Iterable<Entry>, isWanted: (entry: Entry) => boolean): Generator<Base> {
    const later = this.#tail.clock.clone();
    for (const entry of entries) {
      if (isWanted(entry)) {
        const beyond = later.clone();
        beyond.addAll(entry.beyond);
        yield { marker: entry.marker, hash: entry.hash, beyond };
      }
      later.addAll(entry.gained);
    }
  }

  // ---------------------------------------------------------------- adding bases

  /** Notes the current clock as the base of `marker`, which must be the last dot that the clock gained. */
  mark(marker: Dot): void {
    const beyond = new Clock();
    this.#add({ marker, hash: hashWithout(this.#engine.clock, beyond), beyond });
  }

  /**
   * Notes the bases that `writeBase` wrote for another clock. `extra` holds the local dots that the other clock lacks.
   * Returns false if a base was left out because its marker is missing or its hash differs. Throws `Malformed`.
   */
  adopt(bytes: Uint8Array, extra: Clock): boolean {
    const { clock } = this.#engine;
    const bases: Base[] = [];
    for (const reader = new Reader(bytes); !reader.done; )
      refuseUnless(bases.push(readBase(reader)) <= RECENT_MAX, 'a list of bases');
    let isAll = true;
    for (const { marker, hash, beyond: theirs } of bases.reverse()) {
      this.#check();
      if (this.#recent.some((entry) => entry.marker.actor === marker.actor && entry.marker.n === marker.n)) continue;
      const beyond = theirs.intersect(clock);
      beyond.addAll(extra);
      if (clock.has(marker.actor, marker.n) && hashWithout(clock, beyond) === hash) this.#add({ marker, hash, beyond });
      else isAll = false;
    }
    return isAll;
  }

  #add(base: Base): void {
    this.#check();
    if (this.#isStale) this.#clear();
    const { actor } = base.marker;
    const number = (this.#recent[0]?.number ?? 0) + 1;
    const entry = { ...base, number, gained: this.#tail.clock.clone(), isKept: !this.#actors.has(actor) };
    this.#actors.add(actor);
    this.#put(entry);
    this.#recent = [entry, ...this.#recent.slice(0, RECENT_MAX - 1)];
    this.#tail.replace(new Clock());
    this.#position = null;
    this.#isInUse = false;
    // An entry whose number is an odd multiple of `step` stays for `step` × `DENSE_ENTRIES` further entries.
    for (let step = 1; step * DENSE_ENTRIES < number; step *= 2)
      if (number % (2 * step) === step) this.#drop(number - step * DENSE_ENTRIES);
  }

  /** Merges an entry into the next one. */
  #drop(number: number): void {
    const key = this.#prefix + keyOfNumber(number);
    const [entry, next] = this.#stored(key);
    if (entry?.number !== number || entry.isKept || next === undefined) return;
    next.gained.addAll(entry.gained);
    this.#put(next);
    this.#engine.store.delete(key);
  }

  // ---------------------------------------------------------------- the stored log

  /** Forgets the log if the clock has shrunk, or has changed under an older build that does not keep the log. */
  #check(): void {
    const { clock, fallCount } = this.#engine;
    if (this.#checkedAt === fallCount) return;
    this.#checkedAt = fallCount;
    this.#position = null;
    const [base] = this.#latest(this.#recent, () => true);
    if (base === undefined || (fallCount === 0 && hashWithout(clock, base.beyond) === base.hash)) return;
    this.#recent = [];
    this.#isStale = true;
  }

  #clear(): void {
    const { store } = this.#engine;
    for (const [key] of [...store.range(this.#prefix, endOfKeys(this.#prefix))]) store.delete(key);
    this.#tail.replace(new Clock());
    this.#recent = [];
    this.#actors.clear();
    this.#isStale = false;
  }

  #put(entry: Entry): void {
    writeBase(writer.reset(), entry);
    entry.gained.write(writer);
    writer.byte(entry.isKept ? 1 : 0);
    this.#engine.store.put(this.#prefix + keyOfNumber(entry.number), writer.finish());
  }

  /** Yields the entries newest first, or oldest first from the key `start`. Stops at a corrupt one. */
  *#stored(start?: string): Generator<Entry> {
    const options = { reverse: start === undefined };
    for (const [key, value] of this.#engine.store.range(start ?? this.#prefix, endOfKeys(this.#prefix), options)) {
      const reader = new Reader(value);
      try {
        const number = numberOfKey(key, this.#prefix.length);
        yield { ...readBase(reader), number, gained: Clock.read(reader), isKept: reader.byte() === 1 };
      } catch {
        this.#isStale = true;
        return;
      }
    }
  }
}

/** This encoding is both stored in the log and sent in `complete`. So is the result of `hashWithout`, as `hash`. */
export function writeBase(to: Writer, { marker, hash, beyond }: Base): void {
  to.byteString(marker.actor);
  to.varint(marker.n);
  to.varint(hash);
  beyond.write(to);
}

const readBase = (reader: Reader): Base => ({
  marker: { actor: reader.byteString(8) as Actor, n: reader.varint() },
  hash: reader.varint(),
  beyond: Clock.read(reader),
});

/**
 * The actor that stands for the bases of `actor` in a feed position. The marker itself cannot: a position from the
 * middle of a walk may contain a marker without its base. Clients keep aliases in their cursors, so this mapping must
 * not change.
 */
const aliasOf = (actor: Actor): Actor => (String.fromCharCode(actor.charCodeAt(0) ^ 0xff) + actor.slice(1)) as Actor;

/** Returns 52 bits of the hash of `clock` minus `beyond`, at a cost that depends only on `beyond`. */
function hashWithout(clock: Clock, beyond: Clock): number {
  let [high, low] = hashOf(clock);
  const rest = new Clock();
  for (const actor of beyond.actors()) for (const { from, to } of clock.intervalsOf(actor)) rest.add(actor, from, to);
  rest.removeAll(beyond);
  for (const actor of beyond.actors()) {
    const [before, after] = [hashOfActor(clock, actor), hashOfActor(rest, actor)];
    high = (high - before[0] + after[0]) >>> 0;
    low = (low - before[1] + after[1]) >>> 0;
  }
  return (high >>> 12) * 2 ** 32 + low;
}
