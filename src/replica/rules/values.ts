/**
 * Corrections of registers, flags and set elements.
 *
 * The writer of a refused write has seen the old dot and dropped it, so no join gives it back. The member therefore
 * replaces the old dot with a *copy*: a new event with the same payload, expiry and timestamp.
 *
 * ⚑ refusal-time: a copy keeps the timestamp of its original, so that it wins and loses against the same writes.
 * ⚑ refusal-follows: a write or delete that replaced the original has not seen the copy. A member that finds the two
 * together removes the copy.
 */
import type { DotSet } from '../../../crdts/clock.ts';
import type { Dot } from '../../../crdts/dot.ts';
import type { Engine } from '../../../crdts/engine.ts';
import type { Path } from '../../../crdts/path.ts';
import { type Entry, NO_BYTES, ofKind } from '../../../crdts/record.ts';
import { type Copy, isSameDot, type Notes, type Write } from './notes.ts';

/** The timestamp of a tombstone that is a correction. It tells such a tombstone from a delete. */
export const CORRECTION_TIME = 0;

/** What was known about one record when it arrived. */
export interface Meeting {
  readonly path: Path;
  /** The dots held here before the join, and the local coverage at that time of the dots asked about. */
  readonly held: readonly Entry[];
  readonly wasCovered: (dot: Dot) => boolean;
  /** The dots that the sender holds, and those of them that were new here. */
  readonly sent: readonly Entry[];
  readonly added: readonly Entry[];
  readonly theirCoverage: DotSet;
  /** Whether the sender wrote `event` itself, and had seen `original` by then as far as is known. */
  readonly mayHaveSeen: (event: Entry, original: Dot) => boolean;
}

export const byDot = (a: Dot, b: Dot): number => (a.actor === b.actor ? a.n - b.n : a.actor < b.actor ? -1 : 1);

export class ValueCorrections {
  readonly #engine: Engine;
  readonly #notes: Notes;
  readonly #write: Write;

  constructor(engine: Engine, notes: Notes, write: Write) {
    this.#engine = engine;
    this.#notes = notes;
    this.#write = write;
  }

  /** Writes the events that take the place of a refused write, which would have removed `removed`. */
  revert(path: Path, removed: readonly Entry[], refused: Dot | null): void {
    // A round finds a record only by a dot that it holds.
    if (removed.length === 0) this.#remove(path, []);
    for (const entry of removed) {
      const { actor, n, body, expires, time } = entry;
      const earlier = this.#notes.copyAt(entry);
      if (earlier !== undefined) this.#notes.forget(entry);
      const generation = (earlier?.generation ?? 0) + 1;
      this.#notes.announce({ path, original: earlier?.original ?? { actor, n }, generation, refused, stretch: null });
      this.#write({ path, decide: (seen) => ({ keep: except(seen, [entry]), kind: 'live', body, expires }) }, time);
    }
  }

  /** Call after a record was joined. Removes the copies whose original somebody else has replaced. */
  follow(meeting: Meeting): void {
    const { path } = meeting;
    const { entries } = this.#engine.read(path);
    const outdated = this.#copiesIn(entries).filter(([entry, copy]) =>
      meeting.added.some((each) => isSameDot(each, entry))
        ? this.#wasReplacedHere(meeting, entries, entry, copy)
        : this.#wasReplacedThere(meeting, entry, copy),
    );
    if (outdated.length > 0)
      this.#remove(
        path,
        outdated.map(([entry]) => entry),
      );
    this.settle(path);
  }

  /** The copy is new here, and this member had already lost the original to another event. */
  #wasReplacedHere({ held, wasCovered }: Meeting, entries: readonly Entry[], entry: Entry, copy: Copy): boolean {
    if (!wasCovered(copy.original) || held.some((each) => this.#standsFor(each, copy))) return false;
    return entries.some((each) => isLater(each, entry, copy) && held.some((other) => isSameDot(each, other)));
  }

  /** The sender brings a later event, and has lost the original to it. */
  #wasReplacedThere({ sent, added, theirCoverage, mayHaveSeen }: Meeting, entry: Entry, copy: Copy): boolean {
    const { original } = copy;
    const later = added.filter((each) => isLater(each, entry, copy));
    if (later.length === 0 || !theirCoverage.has(original.actor, original.n)) return false;
    if (sent.some((each) => isSameDot(each, original))) return false;
    // The sender may have lost the original to a copy or to the refused write, which says nothing about the event.
    const isUnclear = sent.some(
      (each) =>
        this.#standsFor(each, copy) ||
        (each.kind !== 'ghost' && !added.includes(each) && this.#engine.pathOf(each.actor, each.n) === null),
    );
    // A delete then counts only if it names the value (writing.ts). In doubt, the value stays.
    const hadSeen = (event: Entry, dot: Dot): boolean =>
      event.kind === 'ghost' ? event.expires === entry.time : mayHaveSeen(event, dot);
    return !isUnclear || later.some((each) => hadSeen(each, original));
  }

  #standsFor(entry: Entry, { original }: Copy): boolean {
    return isSameDot(entry, original) || isSameDot(original, this.#notes.copyAt(entry)?.original ?? null);
  }

  /**
   * ⚑ refusal-once: keeps one copy of each original, when several members have refused the same write. A copy of a copy ranks higher,
   * so no member removes the highest.
   */
  settle(path: Path): void {
    const copies = this.#copiesIn(this.#engine.read(path).entries);
    copies.sort(([a, ofA], [b, ofB]) => ofB.generation - ofA.generation || byDot(a, b));
    const spare = copies.filter(
      ([, { original }], at) => copies.findIndex(([, other]) => isSameDot(original, other.original)) < at,
    );
    if (spare.length > 0)
      this.#remove(
        path,
        spare.map(([entry]) => entry),
      );
  }

  #copiesIn(entries: readonly Entry[]): (readonly [Entry, Copy])[] {
    return ofKind(entries, 'live').flatMap((entry) => {
      const copy = this.#notes.copyAt(entry);
      return copy === undefined ? [] : [[entry, copy] as const];
    });
  }

  #remove(path: Path, entries: readonly Entry[]): void {
    this.#write(
      { path, decide: (seen) => ({ keep: except(seen, entries), kind: 'ghost', body: NO_BYTES, expires: 0 }) },
      CORRECTION_TIME,
    );
  }
}

/** An event that has seen a value has a greater timestamp. No correction has. */
const isLater = (event: Entry, entry: Entry, { refused }: Copy): boolean =>
  event.time > entry.time && !isSameDot(event, refused);

export function except(entries: readonly Entry[], others: readonly Dot[]): Entry[] {
  const names = new Set(others.map(({ actor, n }) => actor + n));
  return entries.filter(({ actor, n }) => !names.has(actor + n));
}
