/**
 * Tells the rules which writes are *restores*: they bring back what the same user has deleted.
 *
 * 1. An admin deletes Ann's row, and undoes that. The undo writes the row again, with Ann as its author.
 * 2. The rule for inserts would refuse a row in another user's name. So a rule needs to know that this is an undo.
 * 3. The device cannot prove that, because it chooses its own timestamps and undo tombstones.
 * 4. So when the member accepts the delete, it stores a *note* with the user and the digests (hashes) of the removed
 *    values. It later compares the undo with that note.
 *
 * There is one note for each *unit*: a key with one type, such as a row (delete-notes.ts). A note is *open* until the
 * unit is written again, and is then *spent*, so each delete allows one restore. A batch restores a unit if its user
 * has an open note, it writes only noted values, and it leaves none out. In doubt, it is no restore.
 *
 * A restore is *exact* if the unit reads as it did here before the delete. Only the restore of a row may be inexact,
 * because the device may not have seen the latest edits (replaced-values.ts). Such an edit also survives the delete.
 * Its values are *leftovers*: fields of a row without an id, which anybody may remove.
 *
 * Known limit: a member cannot tell whether a device has really missed an edit. So rules are told whether a restore is
 * exact.
 *
 * Notes are stored, and other members compare their digests. So changing what a digest is computed from makes the
 * existing notes prove nothing.
 */
import { toByteString } from '../../../../../crdts/encoding/bytes.ts';
import { isHidden } from '../../../../../crdts/records/hidden.ts';
import { readStored } from '../../../../../crdts/errors/corruption.ts';
import { isDotName } from '../../../../../crdts/records/deleted-names.ts';
import type { Dot } from '../../../../../crdts/causality/dot.ts';
import type { Engine } from '../../../../../crdts/engine/engine.ts';
import { endOfPrefix, type Path, SYSTEM, typeOf } from '../../../../../crdts/encoding/path.ts';
import {
  type Entry,
  namesOf,
  ofKind,
  type StoredRecord,
  TOMBSTONE,
  except,
} from '../../../../../crdts/records/record.ts';
import { EDITED_SUFFIX, ID_SUFFIX } from '../../../../../crdts/rows/row-layout.ts';
import { isEntered } from '../../../../../crdts/causality/timestamp.ts';
import { counterValue } from '../../../../../crdts/types/counter.ts';
import { byPrecedence, encodeValue } from '../../../../../crdts/types/register.ts';
import { userOf } from '../../../cluster/fair-share.ts';
import type { Grant } from '../../../cluster/grants.ts';
import { DELETE_NOTES, type DeleteNote, DeleteNotes, type DeleteNotesParts, unitOf } from './delete-notes.ts';
import { type Digest, type Digests, unlessDamaged } from './digests.ts';
import type { RecordSource, SpaceReader, PathEntries } from './reader.ts';
import { incarnationOf, ReplacedValues } from './replaced-values.ts';
import { type Change, isCounter, type Restore, type RestoreOf } from './rule.ts';
import type { IsUncovered } from './undo-steps.ts';

/** A unit with more records or values gets no note. A note then stays below the limit for a value. */
const VALUES_MAX = 10_000;

/**
 * A delete can clear the references to its row in other rows, which gives each of those a note. Its undo may write the
 * references again although such a row was edited since (`wasClearedWith`). So a spent note keeps its values, if there
 * are at most this many.
 */
const CLEARED_MAX = 16;

/** Names the batch that is being validated, in a note that is not stored. No digest is empty. */
const SAME_BATCH: Digest = '';

export interface RestoresParts extends DeleteNotesParts {
  readonly digests: Digests;
  /** Returns the records as users see them now. */
  readonly records: () => RecordSource;
}

/** What one batch does to one unit. */
interface UnitChange {
  readonly unit: Path;
  readonly changes: Change[];
}

type NoteContents = Omit<DeleteNote, 'batch' | 'user'>;

/** A restore, and the note that proves it. */
type Verified = Restore & { readonly note: DeleteNote };

export class Restores {
  readonly #engine: Engine;
  readonly #records: () => RecordSource;
  readonly #digests: Digests;
  readonly #notes: DeleteNotes;
  readonly #replaced: ReplacedValues;

  constructor(parts: RestoresParts) {
    this.#engine = parts.engine;
    this.#records = parts.records;
    this.#digests = parts.digests;
    this.#notes = new DeleteNotes(parts, this.#digests);
    this.#replaced = new ReplacedValues(parts.engine, this.#digests);
  }

  // ---------------------------------------------------------------- verifying

  /**
   * Returns the function by which rules ask whether a path is restored by `changes`, which are one part of a batch.
   * Each unit is verified when it is first asked about. `earlier` are the parts that the rules have allowed before this
   * one. A delete among them counts as noted, although its note is not stored yet (undo-steps.ts).
   */
  in(changes: readonly Change[], token: Grant | null, reader: SpaceReader, earlier: readonly Change[]): RestoreOf {
    const { recordHost: records } = reader;
    const units = unitsOf(changes);
    const notesOf = this.#notesWithPending(earlier, token, reader);
    const openNoteOf = (unit: Path): DeleteNote | undefined => this.#openNoteAmong(notesOf(unit), token);
    const answers = new Map<Path, Verified | undefined>();
    const verified = (unit: Path): Verified | undefined => {
      const change = units.get(unit);
      if (change !== undefined && !answers.has(unit))
        answers.set(unit, this.#verify(change, openNoteOf(unit), records));
      return answers.get(unit);
    };
    const restoreOf = (path: Path, row?: Path): Restore | undefined => {
      const restore = verified(unitOf(path));
      if (restore === undefined || row === undefined) return restore;
      // The unit must also have been deleted by the same batch as `row`, which is restored now or was before.
      const ofRow = verified(row)?.note;
      const origin = ofRow?.kind === 'row' ? ofRow : this.#noteOfRestoredRow(row, records);
      return origin?.batch === restore.note.batch ? restore : undefined;
    };
    const wasClearedWith = ({ path, added }: Change, row: Path): boolean => {
      const note = verified(row)?.note;
      const own = notesOf(unitOf(path)).find(({ batch }) => note?.kind === 'row' && batch === note.batch);
      return own !== undefined && this.#valuesIn(path, added).every((value) => own.values.includes(value));
    };
    const wasDeletedByUser = (path: Path): boolean => openNoteOf(unitOf(path)) !== undefined;
    return Object.assign(restoreOf, { wasClearedWith, wasDeletedByUser });
  }

  /**
   * Returns a test for the values that this user's deletes of rows have *uncovered*: they had lost a conflict until the
   * delete removed the winner (undo-steps.ts). The test caches notes, so use it for one batch only.
   */
  uncoveredBy(token: Grant | null): IsUncovered {
    const noted = new Map<Path, ReadonlySet<Digest>>();
    return (path, entry) => {
      const unit = unitOf(path);
      const values = noted.get(unit) ?? new Set(this.#openNoteAmong(this.#notes.of(unit), token)?.values);
      noted.set(unit, values);
      return values.has(this.#digests.ofUncovered(this.#digests.ofValue(path, entry)));
    };
  }

  /** Returns the note of the delete whose restore has created the stored row. */
  #noteOfRestoredRow(row: Path, stored: RecordSource): DeleteNote | undefined {
    const incarnation = this.#digests.of(incarnationOf(stored.entries(row + ID_SUFFIX)));
    return this.#notes.of(row).find(({ kind, state }) => kind === 'spent' && state === incarnation);
  }

  /** Returns a function that gives a unit's notes, with that of a delete among the `earlier` parts of the batch. */
  #notesWithPending(
    earlier: readonly Change[],
    token: Grant | null,
    reader: SpaceReader,
  ): (unit: Path) => DeleteNote[] {
    const units = unitsOf(earlier);
    const pending = new Map<Path, DeleteNote[]>();
    return (unit) => {
      const change = units.get(unit);
      if (change === undefined || !this.#earnsNote(change)) return this.#notes.of(unit);
      if (!pending.has(unit)) {
        const contents = this.#contentsOf(change, this.#records());
        reader.countReads(contents?.values.length ?? VALUES_MAX);
        pending.set(unit, contents ? [{ ...contents, batch: SAME_BATCH, user: this.#userOf(token) }] : []);
      }
      return pending.get(unit) ?? [];
    };
  }

  #openNoteAmong(notes: readonly DeleteNote[], token: Grant | null): DeleteNote | undefined {
    return notes.find(({ kind, user }) => kind !== 'spent' && user === this.#userOf(token));
  }

  /** Returns the restore, or undefined unless the changes bring back what `note` describes. */
  #verify({ unit, changes }: UnitChange, note: DeleteNote | undefined, stored: RecordSource): Verified | undefined {
    if (note === undefined || !changes.some(addsValue)) return undefined;
    const values = new Set(note.values);
    if (!changes.every((change) => readStored(change.path, () => this.#writesOnlyNoted(values, change))))
      return undefined;
    const written = changes.map(({ path, after }): PathEntries => [path, after]);
    if (note.kind === 'values') {
      const isExact = !changes.some(removesValue) && this.#digests.ofState(written) === note.state;
      return isExact ? { note, isExact } : undefined;
    }
    // A row can be restored only while it has no id. Its leftovers count towards the fields that must return.
    const leftovers = hasValue(stored.entries(unit + ID_SUFFIX)) ? undefined : fieldsOf(unit, stored);
    if (leftovers === undefined) return undefined;
    const fields = [...new Map([...leftovers, ...written])].filter(([, entries]) => hasValue(entries));
    const paths = new Set(fields.map(([path]) => this.#digests.of(path)));
    if (!note.paths.every((path) => paths.has(path))) return undefined;
    return { note, isExact: this.#digests.ofState(fields) === note.state };
  }

  /**
   * Whether the change adds only values that a restore may write. Those are the noted `values`, the leftovers that the
   * record still holds, and the earlier values of a record whose origin is noted (replaced-values.ts). For a counter,
   * either the new sum or the added amount must be noted.
   */
  #writesOnlyNoted(values: ReadonlySet<Digest>, { path, before, after, added }: Change): boolean {
    if (isCounter(path)) {
      const amounts = [counterValue(after), counterValue(after) - counterValue(before)];
      return !hasValue(after) || amounts.some((amount) => values.has(this.#digests.ofAmount(path, amount)));
    }
    const held = new Set(this.#valuesIn(path, before));
    return this.#valuesIn(path, added).every(
      (value) => values.has(value) || held.has(value) || values.has(this.#replaced.originOf(value) ?? ''),
    );
  }

  // ---------------------------------------------------------------- noting

  /** Call for every change to a record. */
  changed(path: Path, before: StoredRecord, after: StoredRecord): void {
    if (path[0] !== SYSTEM) this.#replaced.changed(path, before.entries, after.entries);
    else if (path.startsWith(DELETE_NOTES)) this.#notes.changed(before, after);
  }

  /**
   * Call before a leaf's allowed batch is joined. Writes a note for each unit that the batch deletes, and spends the
   * notes of those that it writes. A corrupt record does not stop the batch: its unit just gets no open note.
   */
  accepting(all: readonly Change[], token: Grant | null): void {
    let batch: Digest | undefined;
    const records = this.#records();
    // No rule was asked about removing expired values (batch-deadlines.ts), so that must earn no right to restore them.
    const isAsked = (change: Change): boolean =>
      addsValue(change) || !unlessDamaged(() => isHidden(records.entries(change.path)));
    for (const change of unitsOf(all.filter(isAsked)).values()) {
      const { unit, changes } = change;
      const id = changes.find(({ path }) => path === unit + ID_SUFFIX);
      if (changes.some(addsValue)) {
        const restore =
          id && unlessDamaged(() => this.#verify(change, this.#openNoteAmong(this.#notes.of(unit), token), records));
        if (id && restore) this.#spend(unit, restore.note, incarnationOf(id.after));
        else this.#spendIfOverwritten(unit, id !== undefined);
      } else if (this.#earnsNote(change)) {
        const contents = unlessDamaged(() => this.#contentsOf(change, records));
        batch ??= this.#digests.of([...namesOf(all.flatMap(({ added }) => added))].sort().join());
        if (contents === undefined) this.#spendIfOverwritten(unit, true);
        else this.#notes.put(unit, { ...contents, batch, user: this.#userOf(token) });
      }
    }
  }

  /**
   * Call after this member has written for its program, an HTTP client or the upload of a file. Spends the notes of the
   * units that it has overwritten.
   */
  written(dots: readonly Dot[]): void {
    const units = new Map<Path, boolean>();
    for (const dot of dots) {
      const path = this.#engine.pathOf(dot.actor, dot.n);
      if (path === null || path[0] === SYSTEM) continue;
      const unit = unitOf(path);
      units.set(unit, units.get(unit) === true || path === unit + ID_SUFFIX);
    }
    for (const [unit, hasId] of units) this.#spendIfOverwritten(unit, hasId);
  }

  /**
   * Spends the unit's open note. That of a row is spent only if the row's id was written (`hasId`). An edit that was
   * concurrent with the delete writes other fields, and must not take away the right to undo.
   */
  #spendIfOverwritten(unit: Path, hasId: boolean): void {
    const note = this.#notes.of(unit).find(({ kind }) => kind === 'values' || (kind === 'row' && hasId));
    if (note !== undefined) this.#spend(unit, note, 'none');
  }

  /** `incarnation` names the row that a restore has created, or is 'none' if the note is spent by another write. */
  #spend(unit: Path, note: DeleteNote, incarnation: string): void {
    const values = note.kind === 'values' && note.values.length <= CLEARED_MAX ? note.values : [];
    this.#notes.put(unit, { ...note, kind: 'spent', state: this.#digests.of(incarnation), values, paths: [] });
  }

  /** Whether the change is a delete that gets a note. Removing a deleted row's leftovers must not replace the row's note. */
  #earnsNote(change: UnitChange): boolean {
    const { unit, changes } = change;
    if (changes.some(addsValue) || !changes.some(removesValue)) return false;
    return deletedIdOf(change) !== undefined || !this.#notes.of(unit).some(({ kind }) => kind === 'row');
  }

  /** Returns what the note of a delete holds, or undefined if the unit is too large. */
  #contentsOf(change: UnitChange, records: RecordSource): NoteContents | undefined {
    const id = deletedIdOf(change);
    const contents =
      id === undefined ? this.#contentsOfValues(change.changes) : this.#contentsOfRow(change, id, records);
    return contents !== undefined && contents.values.length <= VALUES_MAX ? contents : undefined;
  }

  #contentsOfValues(changes: readonly Change[]): NoteContents {
    const deleted = changes.filter(removesValue).map(({ path, before }): PathEntries => [path, before]);
    const values = deleted.flatMap(([path, entries]) => this.#valuesIn(path, entries));
    return { kind: 'values', state: this.#digests.ofState(deleted), values, paths: [] };
  }

  /** `id` is the record of the row's id before the delete. */
  #contentsOfRow({ unit, changes }: UnitChange, id: readonly Entry[], records: RecordSource): NoteContents | undefined {
    const fields = fieldsOf(unit, records);
    if (fields === undefined) return undefined;
    const incarnation = incarnationOf(id);
    const held = fields.flatMap(([path, entries]) => this.#valuesIn(path, entries));
    const seen = changes.flatMap((change) => readStored(change.path, () => this.#seenByDevice(change, incarnation)));
    const uncovered = changes.flatMap((change) => this.#uncoveredIn(change));
    // If the row was edited, it may have a field that the device has never seen, and so cannot bring back. Then only
    // the fields that the delete removes, or that were inserted with the id, must return.
    const isEdited = hasValue(records.entries(unit + EDITED_SUFFIX));
    const deleted = new Set(changes.map(({ path }) => path));
    const known = fields.filter(([path, entries]) => !isEdited || deleted.has(path) || isInsertedWith(id, entries));
    return {
      kind: 'row',
      state: this.#digests.ofState(fields),
      values: [...new Set([...held, ...seen, ...uncovered])],
      paths: known.map(([path]) => this.#digests.of(path)),
    };
  }

  /** If the delete removes the winner of a register, returns a digest for each other value that it leaves there. */
  #uncoveredIn({ path, before, after }: Change): Digest[] {
    const [winner] = typeOf(path) === 'register' ? ofKind(before, 'live').toSorted(byPrecedence) : [];
    if (winner === undefined || except([winner], after).length === 0) return [];
    const shown = this.#digests.ofValue(path, winner);
    const others = this.#valuesIn(path, after).filter((value) => value !== shown);
    return others.map((value) => this.#digests.ofUncovered(value));
  }

  /**
   * Returns the digests of what the device saw when it deleted, which its undo will write. That differs from the stored
   * value if an edit has arrived here first. If the tombstone names a value that was never here, such as a refused one,
   * this returns the record's origin, which allows any earlier value of the record (replaced-values.ts).
   */
  #seenByDevice({ path, before, after, added }: Change, incarnation: string): Digest | Digest[] {
    if (isCounter(path)) return this.#digests.ofAmount(path, counterValue(before) - counterValue(after));
    const held = new Set(ofKind(before, 'live').map(({ time }) => time));
    return ofKind(added, TOMBSTONE).flatMap(({ expires: name }) => {
      const isUnknown = name !== 0 && !isDotName(name) && !held.has(name);
      return (
        this.#replaced.find(path, incarnation, name) ?? (isUnknown ? this.#digests.ofOrigin(path, incarnation) : [])
      );
    });
  }

  #valuesIn(path: Path, entries: readonly Entry[]): Digest[] {
    if (isCounter(path)) return [readStored(path, () => this.#digests.ofAmount(path, counterValue(entries)))];
    return ofKind(entries, 'live').map((entry) => this.#digests.ofValue(path, entry));
  }

  #userOf(token: Grant | null): Digest {
    return this.#digests.of(toByteString(encodeValue(JSON.stringify(userOf(token)))));
  }
}

const hasValue = (entries: readonly Entry[]): boolean => entries.some(({ kind }) => kind === 'live');

const addsValue = ({ added }: Change): boolean => hasValue(added);

const removesValue = ({ before, after }: Change): boolean => hasValue(except(before, after));

/** If the change deletes a row, returns the record of its id before that. */
function deletedIdOf({ unit, changes }: UnitChange): readonly Entry[] | undefined {
  const id = changes.find(({ path }) => path === unit + ID_SUFFIX);
  return id !== undefined && hasValue(id.before) && !hasValue(id.after) ? id.before : undefined;
}

/** Whether a value is from the batch that wrote the row's id. Defaults and restored values have no batch's timestamp. */
const isInsertedWith = (id: readonly Entry[], entries: readonly Entry[]): boolean =>
  ofKind(entries, 'live').some((entry) =>
    id.some(({ actor, time }) => actor === entry.actor && (time === entry.time || !isEntered(entry))),
  );

/** Leaves out `~edited`, which every undo turns on. */
function unitsOf(changes: readonly Change[]): Map<Path, UnitChange> {
  const units = new Map<Path, UnitChange>();
  for (const change of changes) {
    const unit = unitOf(change.path);
    if (change.path === unit + EDITED_SUFFIX) continue;
    if (units.get(unit)?.changes.push(change) === undefined) units.set(unit, { unit, changes: [change] });
  }
  return units;
}

/** Returns a row's records that have a value, or undefined if there are too many. */
function fieldsOf(row: Path, source: RecordSource): PathEntries[] | undefined {
  const records: PathEntries[] = [];
  for (const record of source.scan(row, endOfPrefix(row))) if (records.push(record) > VALUES_MAX) return undefined;
  return records.filter(([path, entries]) => hasValue(entries) && path !== row + EDITED_SUFFIX);
}
