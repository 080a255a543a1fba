/**
 * Decides what the undo of one step writes. A redo is planned in the same way: it reverts the step that an undo has
 * written. A plan writes nothing itself.
 *
 * Each record gets back the unrefused value that the step replaced, or loses the step's amount, unless another writer
 * has replaced it (trace.ts). A row or a list item, which is a *unit* (units.ts), goes or stays whole:
 *
 *     others have since deleted it, or inserted the row         it stays as it is
 *     the step created it, and others have since changed it     it stays as it is
 *     the step deleted a row                                    it returns with any concurrent edits, unless its id is in use
 *     the step moved a row, and its former parent is missing    it stays where it is
 *
 * Others also change a row by adding a key under its own, such as an attachment in `tasks/7/files/`, or a reference to
 * it.
 *
 * A step that has changed the amount of a stock is reverted whole or not at all. Otherwise an order could stay while its
 * items return to the stock.
 *
 * The plan reads the records as they will be once the step's deleted rows are restored (`Undeleted` in rows.ts).
 *
 * undo.ts defines *batch* and *step*, and introduces Ann and Bob. stocks.ts explains the *generations* of a stock and
 * their flags. crdts/rows/row-layout.ts has a row's fields `~edited` and `~trashed`.
 */
import type { Dots } from '../../../../crdts/causality/clock.ts';
import type { Dot } from '../../../../crdts/causality/dot.ts';
import { storedOf } from '../../../../crdts/deletes/cover.ts';
import { type Deletion, isRestorable } from '../../../../crdts/deletes/mark.ts';
import { removalOf } from '../../../../crdts/handles/host.ts';
import { AT, ITEM, TO } from '../../../../crdts/lists/list-fields.ts';
import { fieldPrefix, keyPrefixOf, nameAt, type Path, typeOf } from '../../../../crdts/encoding/path.ts';
import { isPosition } from '../../../../crdts/lists/positions.ts';
import { type Entry, hasLiveEntry, ofKind } from '../../../../crdts/records/record.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import { restoreCounter, restoreRival, restoreValue, takeBack } from '../../../../crdts/records/restore.ts';
import { EDITED_SUFFIX, ID_SUFFIX, isTrashMark, TRASHED_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { coverIn, deletionsHiding } from '../../../core/schema/deleting.ts';
import { isEntered } from '../../../../crdts/causality/timestamp.ts';
import { addToCounter, counterValue, isSummary } from '../../../../crdts/types/counter.ts';
import { decodeValue, registerValue, rivals, writeTombstone } from '../../../../crdts/types/register.ts';
import { turnOn } from '../../../../crdts/types/toggle.ts';
import type { Write } from '../../../runtime/node/write.ts';
import { type DeletedDocument, deleteDocumentAgain, restoreDocument } from '../deleted-documents.ts';
import { hubOf } from '../hub.ts';
import { rowAt } from '../row-keys.ts';
import type { Source } from '../source.ts';
import { expandSummary } from './counters.ts';
import { editsOfDeadline, hasEnded } from './deadlines.ts';
import { type FileChange, fileIn } from './files.ts';
import type { RowReversals } from './row-writes.ts';
import {
  amountsIn,
  type Deleted,
  type Inserted,
  isShown,
  keyOf,
  recordsOf,
  type RowChange,
  Undeleted,
  withoutEarlier,
} from './rows.ts';
import type { Stacks } from './stacks.ts';
import {
  changesOf,
  isEffective,
  isSameValue,
  type NewRow,
  readsTheSame,
  type Step,
  unrefused,
  valueIn,
  visible,
} from './step.ts';
import { reversalOf, revertedIn, type StockChange } from './stocks.ts';
import { type Change, isCounter, isDefault, isReset, type TracedEntry, withStoredTime } from './trace.ts';
import { exists, fieldsOf, isBookkeeping, keysUnder, moveAt, positionOf, presentUnder, type Unit } from './units.ts';

/** What reverting does to one record. `value` is undefined if the record will be absent. */
interface Outcome {
  readonly value: Entry | undefined;
  readonly edits: readonly Edit[];
}

export class Plan {
  /** A record may have several edits. They also set the `~edited` flag of each changed row that exists afterwards. */
  readonly edits: Edit[];
  /** The changes of files, documents and stocks that the plan reverts. `edits` has nothing for the files yet. */
  readonly files: readonly FileChange[];
  readonly documents: DeletedDocument[] = [];
  readonly stocks: readonly StockChange[];
  readonly rows: RowReversals;
  /** The other writers' events whose values return. The undo depends on them, as another tab's may still be refused. */
  readonly origins: readonly Dot[];
  /** The changes that are left alone. */
  readonly skipped: readonly Change[];
  readonly #source: Source;
  readonly #stacks: Stacks;
  readonly #refused: Dots | undefined;
  readonly #nowMs: number;
  readonly #changes: ReadonlyMap<Path, Change>;
  /** The changes of the rows that the step has inserted. */
  readonly #newChanges: ReadonlyMap<Path, Change>;
  readonly #records: Undeleted;
  /** The plan so far. A record without an outcome is left alone. */
  readonly #outcomes = new Map<Path, Outcome>();
  /** Null if somebody has written in the document since. */
  readonly #documentEdits = new Map<DeletedDocument, Edit[] | null>();

  constructor(source: Source, stacks: Stacks, step: Step, refused: Dots | undefined) {
    this.#source = source;
    this.#refused = refused;
    this.#stacks = stacks;
    const host = source.access;
    this.#nowMs = host.nowMs();
    this.#changes = changesOf(step);
    // Later batches of a step only continue typing, so the first one has all of these.
    const {
      units = [],
      files = [],
      documents = [],
      stocks = [],
      rows = [],
      changes = [],
      deadlines = [],
      newRows,
      info,
    } = unrefused(step)[0] ?? {};
    this.#newChanges = new Map(changes.flatMap((each) => (each.isOfNewRow ? [[each.trace.path, each] as const] : [])));

    // Phase 1: find what the step has changed, the latest row first. An amount is added or taken back, and its stock stays open.
    const restores = new Map<Deleted, readonly Deletion[]>();
    for (const row of rows.toReversed()) {
      const deletions = row.type === 'deleted' ? this.#deletionsToRemove(row) : [];
      if (deletions.length > 0) restores.set(row as Deleted, deletions);
    }
    const lifted = [...restores].flatMap(([row, deletions]) => deletions.map(({ id }) => ({ ...row, id })));
    this.#records = new Undeleted(host, lifted);
    const stockAmounts = stocks.filter(({ amount }) => amount !== 0);
    const openFlags = new Set(
      stockAmounts
        .map(({ path }) => path)
        .filter((path) => this.#changes.get(path)?.after.some(({ kind }) => kind === 'live')),
    );
    for (const each of documents)
      this.#documentEdits.set(
        each,
        step.isUndo ? deleteDocumentAgain(each, this.#records) : restoreDocument(each, this.#records, this.#isRefused),
      );
    const effective = [...this.#changes.values()].filter(
      (change) => isEffective(change) && !openFlags.has(change.trace.path),
    );

    // Phase 2: plan the records and units. A row that has to stay can make others stay, so repeat until none is added.
    // `kept` has the prefixes of those rows, of the keys under them, and of the keys that have ended.
    const kept = deadlines.flatMap((each) =>
      hasEnded(source, each, (path) => this.#isUnchanged(path)) ? each.key : [],
    );
    const isKept = (path: Path): boolean => kept.some((prefix) => path.startsWith(prefix));
    const isKeptRow = ({ path }: RowChange): boolean => kept.includes(path);
    const inserts = rows.filter((row) => row.type === 'inserted');
    const deletes = rows.filter((row) => row.type === 'restored' && this.#isSameRow(row.path)).reverse();
    const freed = new Set([...inserts, ...deletes].map(({ path }) => path));
    const canRevert = (row: RowChange): boolean => {
      if (row.type === 'inserted') return this.#isAsInserted(row, newRows!.get(row.path)!, step);
      if (row.type === 'restored') return deletes.includes(row);
      // A cascade may free the id too, which only the write finds out.
      return restores.has(row) && (!isShown(host, row.path) || freed.has(row.path) || deletes.length > 0);
    };
    let staying = rows.filter((row) => !canRevert(row));
    let skippedUnits: Unit[];
    do {
      for (const { path } of staying) kept.push(path, keysUnder(path));
      skippedUnits = this.#planRecords(effective, units, isKept);
      staying = this.#stillReferenced(inserts.filter((row) => !isKeptRow(row)));
    } while (staying.length > 0);
    this.#dropStrayListMoves(units);
    this.#dropMovesUnderMissingParents(units);

    // Phase 3: give up a step that must be reverted whole, but cannot be. A null in `reversals` is a stock change that
    // cannot be reverted.
    const isWhole =
      kept.length === 0 &&
      effective.every(({ trace }) => this.#outcomes.has(trace.path)) &&
      ![...this.#documentEdits.values()].includes(null);
    const mayRevert = isWhole && (revertedIn.get(info?.write as Write) ?? stacks) === stacks;
    const reversals = mayRevert
      ? stockAmounts.map((each) => reversalOf(each, this.#records, host.stocks, this.#outcomes.get(each.path)?.value))
      : [null];
    const isLeftAlone = reversals.includes(null) && stockAmounts.length > 0;
    if (isLeftAlone) {
      this.#outcomes.clear();
      this.#documentEdits.clear();
    }

    // Phase 4: list the edits. Removals come last, so that an item stays visible while it moves.
    const outcomes = [...this.#outcomes.values()].sort((a, b) => Number(!a.value) - Number(!b.value));
    this.edits = outcomes.flatMap(({ edits }) => edits);
    const refilled = new Set(
      deadlines.length > 0 ? [...this.#outcomes].flatMap(([path, { value }]) => (value ? keyPrefixOf(path) : [])) : [],
    );
    for (const each of deadlines) if (refilled.has(each.key)) this.edits.push(...editsOfDeadline(source, each));
    if (!isLeftAlone) this.edits = this.edits.concat(reversals.flatMap((edits) => edits ?? []));
    this.stocks = isLeftAlone ? [] : stocks;
    const isReverted = (row: RowChange): boolean => !isLeftAlone && !isKeptRow(row);
    const undone = [step, ...stacks.undone].flatMap(unrefused).flatMap((batch) => batch.rows);
    this.rows = {
      hides: new Map(inserts.filter(isReverted).map((row) => [row, recordsOf(row, host, this.#records)])),
      restores: new Map([...restores].filter(([row]) => isReverted(row))),
      deletes: deletes.filter(isReverted),
      redoable: new Set(undone.flatMap((row) => (row.type === 'deleted' ? row.id : []))),
    };
    // Like any edit of a row, the undo sets its flag `~edited`.
    for (const { isRow, prefix, anchor, paths } of units) {
      const isEdited = isRow && [...paths].some((path) => this.#outcomes.get(path)?.edits.length);
      if (isEdited && this.#planned(anchor) !== undefined) this.edits.push(turnOn(prefix + EDITED_SUFFIX, 0));
    }
    for (const [document, edits] of this.#documentEdits) {
      if (edits === null || isKept(document.start) || skippedUnits.some((unit) => isPartOf(unit, document))) continue;
      this.documents.push(document);
      for (const edit of edits) this.edits.push(edit);
    }
    const reverted = effective.filter(({ trace }) => this.#outcomes.has(trace.path));
    this.origins = reverted
      .flatMap(originsOf)
      .filter((entry) => !this.#isRefused(entry))
      .map(({ actor, n }) => ({ actor, n }));
    this.files = files.filter(({ path }) => !isLeftAlone && !isKept(path));
    this.skipped = effective.filter(({ trace }) => !this.#outcomes.has(trace.path));
  }

  /** Starts the outcomes anew: first for each record, then for each unit. Returns the units that are left alone. */
  #planRecords(changes: readonly Change[], units: readonly Unit[], isKept: (path: Path) => boolean): Unit[] {
    this.#outcomes.clear();
    for (const change of changes) {
      const { path } = change.trace;
      if (!isKept(path) && this.#canRevert(path) && !this.#hasReplacedRefusedValue(change))
        this.#outcomes.set(path, this.#outcomeOfReverting(change));
    }
    const skipped = units.filter((unit) => isKept(unit.prefix) || !this.#planUnit(unit));
    for (const { paths } of skipped) for (const path of paths) this.#outcomes.delete(path);
    return skipped;
  }

  /**
   * Returns the rows that the plan removes although a reference to them stays. Their own references then stay too:
   *
   * 1. In one batch, Ann inserts a project and a task in it.
   * 2. Bob inserts a comment on the task.
   * 3. Ann's undo leaves the task, because the comment refers to it. It leaves the project, because the task does.
   */
  #stillReferenced(rows: readonly Inserted[]): Inserted[] {
    const { relations } = hubOf(this.#source.store);
    const maps = new Set(rows.map(({ path }) => path));
    const stays = (path: Path): boolean => !this.#outcomes.has(path) && !maps.has(rowAt(this.#source, path)!);
    return rows.filter(({ path }) => relations?.referencesTo(path).some(stays));
  }

  /**
   * Leaves a cascading reference alone if its earlier value leads to no row:
   *
   * 1. Ann moves a task from project A to project B.
   * 2. Bob deletes A.
   * 3. If Ann's undo moved the task back, it would disappear as an orphan, although nobody has deleted it.
   */
  #dropMovesUnderMissingParents(units: readonly Unit[]): void {
    const edited = units.filter((unit) => unit.isRow);
    const paths = edited.flatMap((unit) => [...unit.paths]).filter((path) => this.#outcomes.get(path)?.value);
    const planned = (path: Path): readonly Entry[] =>
      this.#outcomes.has(path) ? [this.#outcomes.get(path)!.value ?? []].flat() : this.#entries(path);
    for (const path of hubOf(this.#source.store).relations?.leadingToNoRow(paths, planned) ?? [])
      this.#outcomes.delete(path);
  }

  /** Updates the traces. Call it once the edits are written, or if there are none. */
  noteWritten(step: Step): void {
    const write = unrefused(step)[0]?.info.write;
    if (write !== undefined && this.stocks.length > 0) revertedIn.set(write, this.#stacks);
    // A change that stays overtakes the earlier changes of its record:
    // 1. Ann moves a task from project A to B, and then to C. Bob deletes B.
    // 2. The undo of her second move is skipped, so the task stays in C.
    // 3. Her first move was from A to B. Its undo must not take the task out of C.
    if (!step.isUndo) for (const change of this.skipped) change.trace.overtake(change);
  }

  /** Plans one record by itself. `#planUnit` may replace or drop the outcome. */
  #outcomeOfReverting(change: Change): Outcome {
    const { trace, before, amount } = change;
    const { path } = trace;
    const entries = this.#entries(path);
    if (isCounter(path)) {
      const value = visible(path, before, 0);
      const live = ofKind(entries, 'live');
      const isAlone = new Set(live.map(({ actor }) => actor)).size === 1 || live.every((entry) => trace.isOwn(entry));
      // Nobody else has added to a counter that the step created, so the key can go.
      if (value === undefined && isAlone && counterValue(entries) === amount)
        return this.#outcomeOfWriting(path, undefined);
      if (value === undefined && amount === 0n) return { value, edits: [] };
      return {
        value,
        edits: isReset(change) ? restoreOfCounter(change, -amount, this.#isRefused) : subtractionOf(change),
      };
    }
    // Taking back a write uncovers those that were concurrent with it:
    // 1. A title is "a". Ann writes "b", while Bob concurrently writes "c".
    // 2. Bob's write arrives, and Ann undoes hers.
    // 3. The title is "c", as if Ann had never written.
    const foreign = unlessOutranked(trace.foreign(entries, this.#nowMs), before);
    const value = foreign.length > 0 ? visible(path, foreign, this.#nowMs) : valueIn(path, before, this.#nowMs);
    const isThere =
      isSameValue(value, visible(path, entries, this.#nowMs)) &&
      (foreign.length > 0 || readsTheSame(path, before, entries, this.#nowMs));
    if (isThere) return { value, edits: [] };
    return this.#outcomeOfWriting(path, value, foreign.length > 0 ? foreign : before);
  }

  /**
   * Plans to write `value`, or to remove the record. If `value` has won a conflict among `entries`, its losers return
   * too.
   */
  #outcomeOfWriting(path: Path, value: Entry | undefined, entries: readonly Entry[] = []): Outcome {
    // Where off wins a conflict, the undo of an on writes a tombstone and not an off:
    // 1. Ann and Bob concurrently turn a flag on.
    // 2. Ann undoes her write before Bob's arrives.
    // 3. An off would beat Bob's on. A tombstone removes only hers.
    if (value === undefined)
      return { value, edits: [typeOf(path).endsWith('wins') ? writeTombstone(path) : removalOf(path)] };
    const isValue = (entry: Entry): boolean => !this.#isRefused(entry) && fileIn(path, [entry], 0) === undefined;
    const losers = typeOf(path) === 'register' ? rivals(entries, this.#nowMs).slice(1).filter(isValue) : [];
    // The winner is written last, and so wins a tie again.
    const values = [...losers.reverse(), value].map((entry) => withStoredTime(entry, this.#nowMs));
    return { value, edits: values.map((entry, i) => (i === 0 ? restoreValue : restoreRival)(path, entry)) };
  }

  // ---------------------------------------------------------------- rows and items

  /**
   * Returns false if the unit must be left alone. One that the step has edited or created must still be there. The
   * records of a deleted item need no plan as a unit.
   */
  #planUnit(unit: Unit): boolean {
    const { isRow, anchor, prefix, existedBefore, existedAfter } = unit;
    if (isRow && existedAfter) return this.#isSameRow(prefix) || this.#isMissingByRefusal(prefix);
    // Without its id afterwards, the row was erased through its map, and not deleted.
    if (isRow) return this.#outcomes.has(anchor) && !isShown(this.#records, prefix);
    return !existedAfter || (this.#exists(prefix) && (existedBefore || this.#planRemoval(unit)));
  }

  /** Whether the row that the step found is shown, and not only a later one with its id. */
  #isSameRow(map: Path): boolean {
    const id = this.#changes.get(map + ID_SUFFIX);
    return id?.trace.showsValueOf(id, this.#entries(map + ID_SUFFIX)) === true;
  }

  /**
   * Whether the step has edited a row that a refusal has taken away. Its values are reverted all the same:
   *
   * 1. Offline, Ann deletes a task, undoes that, and edits the title.
   * 2. A member refuses the undo. The task is deleted again, and the title is a late edit of it.
   * 3. If the undo of the edit were skipped, the next undo would restore the task with that title.
   */
  #isMissingByRefusal(map: Path): boolean {
    const deletions = deletionsHiding(this.#source.access, keyPrefixOf(map));
    const isInsertRefused = !hasLiveEntry(this.#changes.get(map + ID_SUFFIX)!.after, 0);
    return (
      !isShown(this.#records, map) && (isInsertRefused || deletions.some(({ id }) => this.#stacks.hasDeleted(map, id)))
    );
  }

  /** Plans to remove an item that the step created. Returns false if others have changed it. */
  #planRemoval({ prefix, anchor, paths }: Unit): boolean {
    const all = [...paths, ...presentUnder(this.#records, prefix, this.#nowMs)];
    if (![anchor, ...all].every((path) => this.#isUnchanged(path))) return false;
    for (const path of all) this.#outcomes.set(path, this.#outcomeOfWriting(path, undefined));
    return true;
  }

  /** Whether the record has nothing that others have written since the step. */
  #isUnchanged(path: Path, change = this.#changes.get(path), entries = this.#entries(path)): boolean {
    for (const [{ start }, edits] of this.#documentEdits) if (path.startsWith(start)) return edits !== null;
    if (change?.trace.canRevert(change, entries, this.#nowMs) === false) return false;
    if (isCounter(path)) return counterValue(entries) === (change?.total ?? 0n);
    // A default, such as one that a backfill has added, is nobody's change.
    if (change !== undefined) return change.trace.foreign(entries, this.#nowMs).every(isDefault);
    return entries.length > 0 && entries.every(isDefault);
  }

  /**
   * Whether a row that the step inserted is shown, and others have not changed it. Nor may they have added something
   * under its key:
   *
   * 1. Ann inserts `tasks/7`.
   * 2. Bob attaches the file `tasks/7/files/plan.pdf`.
   * 3. If Ann's undo removed the task, Bob's file would be left without one.
   */
  #isAsInserted(row: Inserted, { amounts, pathsUnder }: NewRow, step: Step): boolean {
    // The refusal of a delete shows the earlier row again. The undo leaves that, and hides only the insert.
    const records = withoutEarlier(row, recordsOf(row, this.#source.access, this.#records));
    const id = this.#newChanges.get(row.path + ID_SUFFIX);
    if (!id?.trace.showsValueOf(id, records.entries(row.path + ID_SUFFIX))) return false;
    // A 0.6.0 device has put the row in its trash.
    if (isTrashMark(registerValue(records.entries(row.path + TRASHED_SUFFIX), this.#nowMs))) return false;
    const now = amountsIn(records, row.path);
    if ([...amounts.keys(), ...now.keys()].some((path) => (amounts.get(path) ?? 0n) !== (now.get(path) ?? 0n)))
      return false;
    const isUnchanged = (path: Path): boolean => {
      const change = this.#newChanges.get(path);
      if (isCounter(path) || isBookkeeping(this.#source, path) || (change === undefined && now.has(path))) return true;
      const entries = records.entries(path);
      if (change === id) return ofKind(entries, 'live').every((entry) => id.trace.showsValueOf(id, [entry]));
      // `change` may be undefined, which must not select that of an earlier row.
      return change === undefined ? ofKind(entries, 'live').every(isDefault) : this.#isUnchanged(path, change, entries);
    };
    const written = [...this.#stacks.tracesOf(nameAt(row.path, 0))]
      .map(({ path }) => path)
      .filter((path) => this.#newChanges.has(path));
    if (![...written, ...presentUnder(records, row.path, this.#nowMs)].every(isUnchanged)) return false;
    const isOwnFile = (path: Path): boolean => {
      const file = fileIn(path, this.#entries(path), this.#nowMs)?.file;
      const changes = file ? [step, ...this.#stacks.done].flatMap(unrefused).flatMap(({ files }) => files) : [];
      return changes.some((change) => change.path === path && change.after?.file === file);
    };
    return [...presentUnder(records, keysUnder(row.path), this.#nowMs)].every(
      (path) => pathsUnder.has(path) || this.#isUnchanged(path) || isOwnFile(path),
    );
  }

  /**
   * Returns the deletions that hide a row which the step deleted, or none if it cannot return. They include concurrent
   * deletes of the same row, as in a `restore`:
   *
   * 1. Ann and Bob concurrently delete a task.
   * 2. Ann undoes her delete.
   * 3. If that left Bob's mark, nothing would happen on her screen.
   */
  #deletionsToRemove(row: Deleted): readonly Deletion[] {
    const host = this.#source.access;
    const all = coverIn(host, keyOf(row))?.deletions ?? [];
    const ids = ofKind(storedOf(host.entries(row.path + ID_SUFFIX)), 'live');
    // 1. Ann deletes a task, and restores it from the trash.
    // 2. She undoes the restore, which deletes the task anew.
    // 3. The undo of her first delete has to remove that new mark.
    const isSuccessor = ({ id }: Deletion): boolean =>
      row.insert === undefined && this.#stacks.hasDeleted(row.path, id);
    const roots = all.filter(({ parent }) => parent === undefined);
    const own = roots.find(({ id }) => id === row.id) ?? roots.findLast(isSuccessor);
    const idsOf = ({ seen }: Deletion): Entry[] => ids.filter(({ actor, n }) => seen.has(actor, n));
    const listed = own ? idsOf(own) : [];
    // A delete also lists the ids of other deleted rows, which are not to return. The undo of an insert does not.
    const anchor = this.#changes.get(row.path + ID_SUFFIX);
    const id = listed.find((each) => row.insert !== undefined || anchor?.trace.showsValueOf(anchor, [each]));
    const hiding = id ? all.filter((each) => idsOf(each).includes(id)) : [];
    // Somebody has restored the row, or has deleted another one with its id.
    const isOvertaken = own ? hiding.flatMap(idsOf).some((each) => !listed.includes(each)) : ids.length > 0;
    if (isOvertaken) return [];
    if (id && hiding.every((each) => each.parent === undefined && isRestorable(each))) return hiding;
    return [];
  }

  /**
   * Drops the edits that would leave a list with moves that belong to no item. A move has two records, `TO` and `AT`,
   * and takes effect only if they agree (`moveAt` in units.ts).
   */
  #dropStrayListMoves(units: readonly Unit[]): void {
    const outcomes = this.#outcomes;
    const moves = [...outcomes.keys()].flatMap((path) => {
      const move = moveAt(path);
      return move === undefined ? [] : [{ ...move, path }];
    });
    if (moves.length === 0) return;
    const returning = new Set(
      units.filter(({ paths }) => [...paths].some((path) => outcomes.get(path)?.value)).map(({ prefix }) => prefix),
    );
    const willExist = (item: Path): boolean => returning.has(item) || this.#exists(item);
    const textAt = (path: Path): unknown => {
      const value = this.#planned(path);
      return value && decodeValue(value.body);
    };
    const contents = [...outcomes].filter(([path, { edits }]) => edits.length > 0 && moveAt(path) === undefined);
    const edited = new Set(contents.flatMap(([path]) => Array.from(fieldsOf(path), ([map]) => map)));
    // 1. Ann moves an item, and Bob then deletes it.
    // 2. Ann's undo leaves `TO` alone, because there is no item to move back.
    for (const { list, kind, name, path } of moves) {
      if (kind !== TO || (isPosition(name) && willExist(fieldPrefix(list, ITEM + name)))) continue;
      // A list keeps some moves of its deleted items. Those change only when an item returns or goes.
      if (!edited.has(list)) outcomes.delete(path);
    }
    // An `AT` is restored only if `TO` will agree with it, and removed only if it will not.
    for (const { list, kind, name, path } of moves) {
      if (kind !== AT) continue;
      const isRestored = outcomes.get(path)?.value !== undefined;
      const id = isRestored ? textAt(path) : registerValue(this.#entries(path), this.#nowMs);
      const isCurrent = typeof id === 'string' && isPosition(id) && textAt(positionOf(list, id)) === name;
      if (isCurrent !== isRestored) outcomes.delete(path);
    }
  }

  // ---------------------------------------------------------------- reading

  readonly #isRefused = ({ actor, n }: Dot): boolean => this.#refused?.has(actor, n) === true;

  /**
   * Whether the change has replaced another tab's write that was refused since. Its record is then left alone:
   *
   * 1. A title is "a". Ann's other tab sets it to "b", and this tab to "c".
   * 2. A member refuses "b".
   * 3. An undo here must not restore "b", and only the other tab knows that "a" came before it.
   */
  #hasReplacedRefusedValue(change: Change | undefined): boolean {
    return change !== undefined && originsOf(change).some(this.#isRefused);
  }

  #canRevert(path: Path): boolean {
    const change = this.#changes.get(path);
    return change?.trace.canRevert(change, this.#entries(path), this.#nowMs) === true;
  }

  /** Returns the visible entry that the record will have once the plan is carried out. */
  #planned(path: Path): Entry | undefined {
    const outcome = this.#outcomes.get(path);
    return outcome === undefined ? visible(path, this.#entries(path), this.#nowMs) : outcome.value;
  }

  #entries(path: Path): readonly Entry[] {
    return this.#records.entries(path);
  }

  #exists(prefix: Path): boolean {
    return exists(this.#records, prefix, this.#nowMs);
  }
}

/**
 * Returns the foreign values, or none if they are all defaults and an entered value returns:
 *
 * 1. Offline, Ann writes "a" into an empty field, and in another step "b".
 * 2. Meanwhile, a backfill writes the field's default, which is concurrent with both.
 * 3. Ann's undo must bring back "a", and not uncover the default.
 */
function unlessOutranked(foreign: readonly Entry[], returning: readonly Entry[]): readonly Entry[] {
  const isOutranked = foreign.every(isDefault) && !ofKind(returning, 'live').every(isDefault);
  return isOutranked ? [] : foreign;
}

/** Returns the other writers' events that the undo of a change writes again. The undo of an addition has none. */
const originsOf = (change: Change): readonly Dot[] =>
  isCounter(change.trace.path) && !isReset(change)
    ? []
    : change.inherited.flatMap((entry) => entry.pending?.currentDots.slice(-1) ?? entry);

const isPartOf = ({ isRow, prefix }: Unit, { start }: DeletedDocument): boolean =>
  isRow ? `${nameAt(start, 0)}/`.startsWith(`${nameAt(prefix, 0)}/`) : start.startsWith(prefix);

/**
 * Returns the edits that add `sum` to a counter that the change has reset. They name the removed additions, as far as
 * those have dots, so that each counts once however many undos restore it (crdts/types/counter-undo.ts). They do not
 * name what a refused undo had restored:
 *
 * 1. A counter is 5. Ann resets it, undoes that, adds 2, and resets it again.
 * 2. A member refuses her undo. So the second reset has removed only 2.
 * 3. If its undo named the 5 too, it would have to subtract 5 to arrive at 2.
 * 4. Ann then undoes the first reset again. Its 5 would count already, and the counter would stay at 2 instead of 7.
 */
function restoreOfCounter({ trace: { path }, seen }: Change, sum: bigint, isRefused: (dot: Dot) => boolean): Edit[] {
  const isOfRefusedUndo = (entry: Entry): boolean => entry.kind === 'live' && !isEntered(entry) && isRefused(entry);
  const hasDot = (entry: TracedEntry): boolean => entry.pending === undefined && !isSummary(entry);
  const named = expandSummary(seen).filter((entry) => hasDot(entry) && !isOfRefusedUndo(entry));
  const [edits, rest] = [restoreCounter(path, named), sum - counterValue(named)];
  return rest === 0n && edits.length > 0 ? edits : [...edits, ...additions(path, rest)];
}

/**
 * Returns the edits that take back an addition. If possible they name it, so that a concurrent reset does not subtract
 * it too.
 */
function subtractionOf({ trace: { path }, made, applied, amount }: Change): Edit[] {
  const added = applied ?? ofKind(made, 'live')[0];
  return added && Number.isSafeInteger(Number(amount))
    ? [takeBack(path, Number(amount), added)]
    : additions(path, -amount);
}

/** Splits `sum` into additions, each of which is limited to the safe integers. */
function additions(path: Path, sum: bigint): Edit[] {
  const most = BigInt(Number.MAX_SAFE_INTEGER);
  const edits: Edit[] = [];
  let rest = sum;
  do {
    const amount = rest > most ? most : rest < -most ? -most : rest;
    edits.push(addToCounter(path, Number(amount)));
    rest -= amount;
  } while (rest !== 0n);
  return edits;
}
