/**
 * Reverts refused writes to registers, flags and set elements.
 *
 * 1. A title is "a". Ann's leaf overwrites it with "b", and drops the dot of "a".
 * 2. The member refuses that. It cannot just send "a" again: the leaf covers that dot, so a join would ignore it.
 * 3. So the member replaces "a" with a *compensating value*: a new event with the same payload, expiry and timestamp. A note names
 *    the old dot as its *original* (compensation-notes.ts).
 *
 * ⚑ refusal-time: a compensating value keeps the timestamp of its original, so that it wins and loses against the same writes.
 *
 * ⚑ refusal-follows: a concurrent write must have the effect that it would have had without the refusal.
 *
 * 4. Bob, offline, has deleted "a". His delete replaces the original, but has not seen the compensating value.
 * 5. A plain join would keep the compensating value, and so undo Bob's delete. The compensating value is *outdated*, and any member that
 *    finds it beside the delete removes it (`follow`).
 *
 * Most of this file decides whether a compensating value is outdated. In doubt it stays, because removing it could lose a write.
 * test/daily/core/replica/compensation-model.test.ts checks those decisions against a model.
 *
 * A *default* or *restored* value is one that nobody has entered: a field's default, or a value that an undo has
 * brought back. It has a reserved timestamp, which it shares with every restore of it (crdts/causality/timestamp.ts).
 */
import { clockOf, type DotSet } from '../../../../../crdts/causality/clock.ts';
import { dotNameOf, isDotName } from '../../../../../crdts/records/deleted-names.ts';
import type { Dot } from '../../../../../crdts/causality/dot.ts';
import type { Engine } from '../../../../../crdts/engine/engine.ts';
import type { Path } from '../../../../../crdts/encoding/path.ts';
import { type Entry, namesOf, NO_BYTES, ofKind, TOMBSTONE, except } from '../../../../../crdts/records/record.ts';
import type { TimedValue } from '../../../../../crdts/records/records.ts';
import { isEntered, rankOf, RESTORED } from '../../../../../crdts/causality/timestamp.ts';
import { type CompensatingValue, isSameDot, type Notes, type Write } from './compensation-notes.ts';
import { isMarkPath } from '../../../../../crdts/deletes/mark-path.ts';

/**
 * The timestamp of a tombstone that is a compensating write. It tells such a tombstone from a delete. It is stored and
 * transmitted, so it must not change.
 */
export const COMPENSATION_TIME = 0;

/** What was known about one record when it arrived. */
export interface PreJoinState {
  readonly path: Path;
  /** The dots that this member held before the join. */
  readonly held: readonly Entry[];
  /**
   * Whether this member covered a dot before the join. It answers only for the originals of the compensating values in `added`.
   */
  readonly wasCovered: (dot: Dot) => boolean;
  /** The dots that the sender holds. */
  readonly sent: readonly Entry[];
  /** Those of `sent` that were new here. */
  readonly added: readonly Entry[];
  /** The dots that the sender has seen for this record. */
  readonly theirCoverage: DotSet;
  /** Returns the id of the node that wrote an event, if it is known. */
  readonly writerOf: (event: Dot) => string | null;
  /** Whether the sender wrote `event` itself, and had seen `original` by then as far as is known. */
  readonly mayHaveSeen: (event: Entry, original: Dot) => boolean;
  readonly isFromMember: boolean;
  /**
   * For a field of a row: the state of the record of the row's id, if a tombstone of that has arrived with the field.
   */
  readonly rowId?: PreJoinState | undefined;
}

/** Writes each value as an event of this member, with the value's timestamp. The events replace `replaced`. */
export type AddAll = (path: Path, replaced: DotSet, values: readonly TimedValue[]) => void;

type IsOutdated = (entry: Entry, compensatingValue: CompensatingValue) => boolean;

/** Each compensating value is compared with this many of a record's latest events. If only an earlier one replaced it, it stays. */
const COMPARED_EVENTS_MAX = 32;

/** A note names the latest refused event of this many writers. */
const CAUSES_MAX = 16;
/** A note names this many earlier compensating values. A delete that saw only an older one leaves the value. */
const COPIES_MAX = 16;

export const byDot = (a: Dot, b: Dot): number => (a.actor === b.actor ? a.n - b.n : a.actor < b.actor ? -1 : 1);

export class ValueCompensations {
  readonly #engine: Engine;
  readonly #notes: Notes;
  readonly #write: Write;
  readonly #addAll: AddAll;
  /** The answers of `#deletesThatMiss`, which each field of a row asks for. */
  readonly #deletesThatMissCache = new WeakMap<PreJoinState, ReadonlySet<string>>();

  constructor(engine: Engine, notes: Notes, write: Write, addAll: AddAll) {
    this.#engine = engine;
    this.#notes = notes;
    this.#write = write;
    this.#addAll = addAll;
  }

  /**
   * Writes the events that take the place of a refused write: one compensating value for each value that it would have `removed`.
   * `cause` is the write's last event at this path, and `refused` its last tombstone. Each is null if there is none.
   */
  revert(path: Path, removed: readonly Entry[], refused: Dot | null, cause: Dot | null): void {
    // A refused write that created the value gets a tombstone. A round finds a record only by a dot that it holds, so
    // without one the leaf would never be sent this record, and would keep its value.
    if (removed.length === 0) this.#remove(path, []);
    const compensatingValues = removed.map((entry): CompensatingValue => {
      const { actor, n } = entry;
      // If the value is itself a compensating value, the new note takes over from the old one, and names the same original.
      const earlier = this.#notes.compensatingValueAt(entry);
      if (earlier !== undefined) this.#notes.forget(entry);
      const generation = (earlier?.generation ?? 0) + 1;
      const others = earlier?.causes?.filter((each) => each.actor !== cause?.actor) ?? [];
      const causes = others.concat(cause ?? []).slice(-CAUSES_MAX);
      const note = { path, original: earlier?.original ?? { actor, n }, generation, refused, causes, stretch: null };
      if (earlier === undefined) return note;
      return { ...note, copies: [...(earlier.copies ?? []), { actor, n }].slice(-COPIES_MAX) };
    });
    this.#notes.describeNextEvents(compensatingValues);
    // A write for each of many values would store the record as many times.
    if (removed.length > 1) return this.#addAll(path, clockOf(removed), removed);
    for (const { body, expires, time } of removed)
      this.#write({ path, decide: (seen) => ({ keep: except(seen, removed), kind: 'live', body, expires }) }, time);
  }

  /** Call after a record was joined. Removes the compensating values whose original somebody else has replaced. */
  follow(preJoinState: PreJoinState): void {
    const { path } = preJoinState;
    const { entries } = this.#engine.read(path);
    if (this.#compensatingValuesIn(entries).length === 0) return;
    const outdated = this.outdatedAmong(entries, preJoinState);
    if (outdated.length > 0) this.#remove(path, outdated);
    this.settle(path);
  }

  /** Returns the compensating values that `follow` removes, if the join has left `entries`. */
  outdatedAmong(entries: readonly Entry[], preJoinState: PreJoinState): Entry[] {
    const compensatingValues = this.#compensatingValuesIn(entries);
    if (compensatingValues.length === 0) return [];
    if (isMarkPath(preJoinState.path))
      return compensatingValues
        .filter(([mark, note]) => isMarkRemoved(mark, note, preJoinState))
        .map(([entry]) => entry);
    const added = namesOf(preJoinState.added);
    const [isNewOutdated, isHeldOutdated] = [
      this.#outdatedOnArrival(preJoinState, entries),
      this.#outdatedBySender(preJoinState),
    ];
    return compensatingValues
      .filter(([entry, compensatingValue]) =>
        (added.has(nameOf(entry)) ? isNewOutdated : isHeldOutdated)(entry, compensatingValue),
      )
      .map(([entry]) => entry);
  }

  /**
   * Returns the test for a compensating value that has just arrived. It is outdated if another event had replaced its original
   * here:
   *
   * 1. Member A refuses Ann's overwrite of "a", and writes "a" again.
   * 2. Meanwhile this member accepts Bob's delete of "a".
   * 3. The compensating value arrives. This member covers the original but no longer holds it, and it holds a later event.
   */
  #outdatedOnArrival({ held, wasCovered }: PreJoinState, entries: readonly Entry[]): IsOutdated {
    const originals = this.#originalsOf(held);
    const names = namesOf(held);
    const latest = latestOf(entries.filter((each) => names.has(nameOf(each))));
    return (entry, compensatingValue) => {
      if (!wasCovered(compensatingValue.original) || originals.has(nameOf(compensatingValue.original))) return false;
      // An earlier compensating value also shows that the value is alive here. But `originals` misses it if its note is gone: the
      // member that writes a value once more removes that note, and the removal may arrive first.
      if (ofKind(held, 'live').some((each) => isEarlierCompensatingValue(each, entry, compensatingValue))) return false;
      return latest.some((each) => mayHaveReplaced(each, entry, compensatingValue));
    };
  }

  /**
   * Returns the test for a compensating value that this member held already. It is outdated if the sender brings a later event
   * that has replaced the original. Usually the sender's coverage shows that: it has seen the original, and lacks it.
   *
   * But a compensating value can overtake a delete, and coverage then proves nothing:
   *
   * 1. Bob, offline, deletes the title "x". Cat has meanwhile written "a", which Bob has not seen.
   * 2. Ann's overwrite of "a" is refused, and "a" is written again.
   * 3. Bob reconnects, and receives the compensating value before he sends his delete. He now covers the original and lacks it.
   * 4. His record looks as if he had deleted "a". Removing the compensating value would lose Cat's write.
   *
   * So a leaf's tombstone names what it has deleted: its `expires` is the timestamp of that value
   * (crdts/records/deleted-names.ts). Bob's names "x", and the compensating value stays.
   */
  #outdatedBySender(preJoinState: PreJoinState): IsOutdated {
    const { sent, added, theirCoverage, writerOf, mayHaveSeen, isFromMember, rowId } = preJoinState;
    const [names, originals] = [namesOf(sent), this.#originalsOf(sent)];
    const latest = latestOf(added);
    // The sender holds a value that is in this member's clock but is not stored here, such as a refused one.
    const holdsDiscardedValue = except(sent, added).some(
      ({ kind, actor, n }) => kind !== TOMBSTONE && this.#engine.pathOf(actor, n) === null,
    );
    // Ann's "b" is refused, and "a" is written again. Before the compensating value reaches her, she writes "c". That replaces only
    // "b", but she had seen "a" too. So the compensating value is outdated, whatever timestamp her wall clock gave "c".
    const hasWriterMovedOn = (cause: Dot): boolean => {
      const writer = theirCoverage.has(cause.actor, cause.n) ? writerOf(cause) : null;
      return writer !== null && latest.some((each) => writerOf(each) === writer && !isSameDot(each, cause));
    };
    // But if Ann has deleted the row in between, "c" belongs to a new row and replaces nothing. A restore needs "a".
    const isDeleted = ({ actor, n }: Dot): boolean =>
      this.#engine.marks.coverAt(preJoinState.path)?.deletions.some(({ seen }) => seen.has(actor, n)) === true;
    return (entry, compensatingValue) => {
      const { original, causes = [] } = compensatingValue;
      // A write leaves the values that a delete covers, so the sender still holds this one on purpose.
      if (names.has(nameOf(entry)) && isDeleted(entry)) return false;
      const followed = causes.filter(hasWriterMovedOn);
      if (followed.length > 0) return !followed.every(isDeleted);
      const later = latest.filter((each) => mayHaveReplaced(each, entry, compensatingValue));
      if (later.length === 0 || !theirCoverage.has(original.actor, original.n)) return false;
      if (names.has(nameOf(original))) return false;
      // A member that sends the compensating value beside a delete has decided to keep it. That member knew more than this one: it
      // had the leaf's clock and the whole batch.
      const isKeptByMember = isFromMember && names.has(nameOf(entry));
      // A default or restored value shares its timestamp with every restore of it. So a tombstone with the right
      // timestamp may still have deleted another one. This tells whether there is evidence of that.
      const isMissedBy = (event: Entry): boolean =>
        (rankOf(entry.time) === RESTORED && namesOtherDots(event, latest, compensatingValue)) ||
        (!isEntered(entry) &&
          (isKeptByMember || (rowId !== undefined && this.#deletesThatMiss(rowId).has(batchOf(event)))));
      // The sender may lack the original because a compensating value or the refused write has replaced it, and not the event.
      const isCauseUnclear = holdsDiscardedValue || originals.has(nameOf(original));
      // In that case a delete counts only if it names the value. For an overwrite there is only an estimate.
      const hadSeen = (event: Entry, dot: Dot): boolean =>
        event.kind === TOMBSTONE ? event.expires === entry.time && !isMissedBy(event) : mayHaveSeen(event, dot);
      return !isCauseUnclear || later.some((each) => hadSeen(each, original));
    };
  }

  /**
   * Returns the batches that delete a row's id while a restored id survives them. An undo restores a row whole, so such
   * a delete has missed the row's other restored values too:
   *
   * 1. A row has a field with a default. Bob, offline, deletes the row.
   * 2. Ann deletes it too, and undoes that. The id and the default get new dots, and the default keeps its timestamp.
   * 3. A refused write causes a compensating value of the restored default.
   * 4. Bob's delete arrives, and names that timestamp. The restored id survives, so the row stays. If the compensating value were
   *    removed, the row would lack the field.
   */
  #deletesThatMiss(id: PreJoinState): ReadonlySet<string> {
    const known = this.#deletesThatMissCache.get(id);
    if (known !== undefined) return known;
    const sent = namesOf(id.sent);
    const restored = ofKind(id.held, 'live').filter(
      (entry) => !isEntered(entry) && (sent.has(nameOf(entry)) || !id.theirCoverage.has(entry.actor, entry.n)),
    );
    const survives = this.outdatedAmong(restored, id).length < restored.length;
    const batches = new Set(survives ? ofKind(id.added, TOMBSTONE).map(batchOf) : []);
    this.#deletesThatMissCache.set(id, batches);
    return batches;
  }

  /** Returns the names of the dots that these entries are, or are compensating values of. */
  #originalsOf(entries: readonly Entry[]): Set<string> {
    return new Set(
      entries.flatMap((entry) => [entry, this.#notes.compensatingValueAt(entry)?.original ?? entry].map(nameOf)),
    );
  }

  /**
   * ⚑ refusal-once: if several members have refused the same write, each has written the value again. This keeps one compensating value
   * of each original: that of the highest generation, and among those the lowest dot. All members use this order, so
   * none removes the compensating value that the others keep.
   */
  settle(path: Path): void {
    const compensatingValues = this.#compensatingValuesIn(this.#engine.read(path).entries);
    compensatingValues.sort(([a, noteA], [b, noteB]) => noteB.generation - noteA.generation || byDot(a, b));
    const kept = new Map(compensatingValues.toReversed().map(([entry, { original }]) => [nameOf(original), entry]));
    const spare = compensatingValues.filter(([entry, { original }]) => kept.get(nameOf(original)) !== entry);
    if (spare.length > 0)
      this.#remove(
        path,
        spare.map(([entry]) => entry),
      );
  }

  #compensatingValuesIn(entries: readonly Entry[]): (readonly [Entry, CompensatingValue])[] {
    return ofKind(entries, 'live').flatMap((entry) => {
      const compensatingValue = this.#notes.compensatingValueAt(entry);
      return compensatingValue === undefined ? [] : [[entry, compensatingValue] as const];
    });
  }

  #remove(path: Path, entries: readonly Entry[]): void {
    this.#write(
      { path, decide: (seen) => ({ keep: except(seen, entries), kind: TOMBSTONE, body: NO_BYTES, expires: 0 }) },
      COMPENSATION_TIME,
    );
  }
}

const nameOf = ({ actor, n }: Dot): string => actor + n;

const batchOf = ({ actor, time }: Entry): string => actor + time;

/**
 * Whether the delete that `tombstone` belongs to has deleted other restores of the value, and not this one. The delete
 * of a restored value also names its dot, in a further tombstone among `events` (crdts/records/deleted-names.ts).
 */
function namesOtherDots(
  tombstone: Entry,
  events: readonly Entry[],
  { original, copies = [] }: CompensatingValue,
): boolean {
  const named = ofKind(events, TOMBSTONE).filter(
    (each) => isDotName(each.expires) && batchOf(each) === batchOf(tombstone),
  );
  const own = [original, ...copies].map(dotNameOf);
  return named.length > 0 && !named.some(({ expires }) => own.includes(expires));
}

/**
 * Whether `held` is an earlier compensating value of the same value as `entry`. Compensating values keep their timestamp, so that usually
 * tells. A restored value shares its timestamp with other restores, so its note lists the earlier compensating values instead.
 */
const isEarlierCompensatingValue = (held: Entry, entry: Entry, { copies = [] }: CompensatingValue): boolean =>
  rankOf(entry.time) === RESTORED ? copies.some((copy) => isSameDot(copy, held)) : held.time === entry.time;

const latestOf = (entries: readonly Entry[]): Entry[] =>
  entries.toSorted((a, b) => b.time - a.time).slice(0, COMPARED_EVENTS_MAX);

/**
 * Whether `event` may have replaced the original of the compensating value `entry`. An event that has seen a value has a greater
 * timestamp, which rules out compensating writes. The refused delete itself does not count. It may have several tombstones, of
 * which the note names the last.
 */
const mayHaveReplaced = (event: Entry, entry: Entry, { refused }: CompensatingValue): boolean =>
  event.time > entry.time && !(event.kind === TOMBSTONE && event.actor === refused?.actor && event.n <= refused.n);

/**
 * Whether the sender has removed the original of a mark by itself, as Bob's restore does although Ann's was refused. A sender
 * that knows the refused write must name the mark's timestamp. Otherwise any later mark of Ann's would carry out her restore.
 */
function isMarkRemoved(
  mark: Entry,
  { original, refused, causes = [] }: CompensatingValue,
  state: PreJoinState,
): boolean {
  const isKnown = (dot: Dot | null): boolean => dot !== null && state.theirCoverage.has(dot.actor, dot.n);
  const isSent = state.sent.some((each) => isSameDot(each, original));
  const isNamed = ofKind(state.added, TOMBSTONE).some(({ expires }) => expires === mark.time);
  return isKnown(original) && !isSent && (isNamed || ![refused, ...causes].some(isKnown));
}
