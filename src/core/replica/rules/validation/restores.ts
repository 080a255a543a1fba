/**
 * Tells the rules which writes are *restores*: they bring back what the same user has deleted under a plain key. A row needs none of
 * this, because its delete erases nothing (crdts/deletes/mark.ts).
 *
 * 1. An admin deletes Ann's value, and undoes that. The undo writes the value again.
 * 2. A rule would refuse a write in another user's name. So it needs to know that this is an undo.
 * 3. The device cannot prove that, because it chooses its own timestamps and undo tombstones.
 * 4. So when the member accepts the delete, it stores a *note* with the user and the digests (hashes) of the removed
 *    values. It later compares the undo with that note.
 *
 * There is one note for each *unit*: a key with one type (delete-notes.ts). A note is *open* until the unit is written again, and
 * is then *spent*, so each delete allows one restore. A batch restores a unit if its user has an open note, it writes only noted
 * values, and it leaves none out. In doubt, it is no restore.
 *
 * Notes are stored, and other members compare their digests. So changing what a digest is computed from makes the
 * existing notes prove nothing.
 */
import { toByteString } from '../../../../../crdts/encoding/bytes.ts';
import { isHidden } from '../../../../../crdts/records/hidden.ts';
import { readStored } from '../../../../../crdts/errors/corruption.ts';
import type { Dot } from '../../../../../crdts/causality/dot.ts';
import type { Engine } from '../../../../../crdts/engine/engine.ts';
import { type Path, SYSTEM } from '../../../../../crdts/encoding/path.ts';
import { type Entry, namesOf, ofKind, type StoredRecord, except } from '../../../../../crdts/records/record.ts';
import { EDITED_SUFFIX } from '../../../../../crdts/rows/row-layout.ts';
import { counterValue } from '../../../../../crdts/types/counter.ts';
import { encodeValue } from '../../../../../crdts/types/register.ts';
import { userOf } from '../../../cluster/fair-share.ts';
import type { Grant } from '../../../cluster/grants.ts';
import { DELETE_NOTES, type DeleteNote, DeleteNotes, type DeleteNotesParts, unitOf } from './delete-notes.ts';
import { type Digest, type Digests, unlessDamaged } from './digests.ts';
import type { RecordSource, PathEntries } from './reader.ts';
import { type Change, isCounter, type IsRestored } from './rule.ts';

/** A unit with more records or values gets no note. A note then stays below the limit for a value. */
const VALUES_MAX = 10_000;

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

export class Restores {
  readonly #engine: Engine;
  readonly #records: () => RecordSource;
  readonly #digests: Digests;
  readonly #notes: DeleteNotes;

  constructor(parts: RestoresParts) {
    this.#engine = parts.engine;
    this.#records = parts.records;
    this.#digests = parts.digests;
    this.#notes = new DeleteNotes(parts, this.#digests);
  }

  // ---------------------------------------------------------------- verifying

  /** Returns the function by which rules ask whether `changes` restore a path. Each unit is verified when it is first asked about. */
  in(changes: readonly Change[], token: Grant | null): IsRestored {
    const units = unitsOf(changes);
    const answers = new Map<Path, boolean>();
    return (path) => {
      const change = units.get(unitOf(path));
      if (change !== undefined && !answers.has(change.unit)) answers.set(change.unit, this.#verify(change, token));
      return answers.get(unitOf(path)) === true;
    };
  }

  /** Whether the changes bring back what the user's open note describes. */
  #verify({ unit, changes }: UnitChange, token: Grant | null): boolean {
    if (!changes.some(addsValue) || changes.some(removesValue)) return false;
    const note = this.#notes.of(unit).find(({ kind, user }) => kind === 'values' && user === this.#userOf(token));
    if (note === undefined) return false;
    const values = new Set(note.values);
    return (
      changes.every((change) => readStored(change.path, () => this.#writesOnlyNoted(values, change))) &&
      this.#digests.ofState(changes.map(({ path, after }): PathEntries => [path, after])) === note.state
    );
  }

  /** Values that the record still holds count as noted. For a counter, either the new sum or the added amount must be noted. */
  #writesOnlyNoted(values: ReadonlySet<Digest>, { path, before, after, added }: Change): boolean {
    if (isCounter(path)) {
      const amounts = [counterValue(after), counterValue(after) - counterValue(before)];
      return !hasValue(after) || amounts.some((amount) => values.has(this.#digests.ofAmount(path, amount)));
    }
    const held = new Set(this.#valuesIn(path, before));
    return this.#valuesIn(path, added).every((value) => values.has(value) || held.has(value));
  }

  // ---------------------------------------------------------------- noting

  /** Call for every change to a record. */
  changed(path: Path, before: StoredRecord, after: StoredRecord): void {
    if (path.startsWith(DELETE_NOTES)) this.#notes.changed(before, after);
  }

  /**
   * Call before a leaf's allowed batch is joined. Writes a note for each unit that the batch deletes, and spends the
   * notes of those that it writes. A corrupt record does not stop the batch: its unit just gets no open note.
   */
  accepting(all: readonly Change[], token: Grant | null): void {
    let batch: Digest | undefined;
    const records = this.#records();
    // No rule was asked about removing expired values (batch-deadlines.ts), so that must earn no right to restore them.
    // Neither must a purge, which removes covered ones.
    const isAsked = (change: Change): boolean =>
      addsValue(change) ||
      !unlessDamaged(() => isHidden(records.entries(change.path)) || this.#engine.marks.has(change.path));
    for (const { unit, changes } of unitsOf(all.filter(isAsked)).values()) {
      if (changes.some(addsValue)) this.#spend(unit);
      else if (changes.some(removesValue)) {
        const contents = unlessDamaged(() => this.#contentsOf(changes));
        batch ??= this.#digests.of([...namesOf(all.flatMap(({ added }) => added))].sort().join());
        if (contents === undefined) this.#spend(unit);
        else this.#notes.put(unit, { kind: 'values', ...contents, batch, user: this.#userOf(token) });
      }
    }
  }

  /**
   * Call after this member has written for its program, an HTTP client or the upload of a file. Spends the notes of the
   * units that it has overwritten.
   */
  written(dots: readonly Dot[]): void {
    const paths = dots.flatMap(({ actor, n }) => this.#engine.pathOf(actor, n) ?? []);
    for (const unit of new Set(paths.filter((path) => path[0] !== SYSTEM).map(unitOf))) this.#spend(unit);
  }

  #spend(unit: Path): void {
    const note = this.#notes.of(unit).find(({ kind }) => kind !== 'spent');
    if (note !== undefined) this.#notes.put(unit, { ...note, kind: 'spent', values: [] });
  }

  /** Returns what the note of a delete holds, or undefined if the unit is too large. */
  #contentsOf(changes: readonly Change[]): Pick<DeleteNote, 'state' | 'values'> | undefined {
    const deleted = changes.filter(removesValue).map(({ path, before }): PathEntries => [path, before]);
    const values = deleted.flatMap(([path, entries]) => this.#valuesIn(path, entries));
    return values.length <= VALUES_MAX ? { state: this.#digests.ofState(deleted), values } : undefined;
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

/** Leaves out `~edited`, which the undo of an erasing delete of 0.6.0 turns on. */
function unitsOf(changes: readonly Change[]): Map<Path, UnitChange> {
  const units = new Map<Path, UnitChange>();
  for (const change of changes) {
    const unit = unitOf(change.path);
    if (change.path === unit + EDITED_SUFFIX) continue;
    if (units.get(unit)?.changes.push(change) === undefined) units.set(unit, { unit, changes: [change] });
  }
  return units;
}
