/**
 * Decides what the undo of one step writes. A redo is planned in the same way: it reverts the step that an undo has
 * written. A plan writes nothing itself.
 *
 * Each record gets back the unrefused value that the step replaced, or loses the step's amount, unless another writer
 * has replaced it (trace.ts). A row or a list item, which is a *unit* (units.ts), goes or stays whole:
 *
 *     others have since deleted it, or inserted the row         it stays as it is
 *     the step created it, and others have since changed it     it stays as it is
 *     the step deleted a row                                    it returns whole, with any concurrent edits
 *     the step moved a row, and its former parent is missing    it stays where it is
 *
 * Others also change a row by adding a key under its own, such as an attachment in `tasks/7/files/`, or a reference to
 * it.
 *
 * Two kinds of step are reverted whole or not at all. One has changed the amount of a stock: otherwise an order could
 * stay while its items return to the stock. The other is a cascade that is being redone (`#splitsCascade`).
 *
 * undo.ts defines *batch* and *step*, and introduces Ann and Bob. stocks.ts explains the *generations* of a stock and
 * their flags. crdts/rows/row-layout.ts has a row's fields `~edited` and `~trashed`.
 */
import type { Dots } from '../../../../crdts/causality/clock.ts';
import type { Dot } from '../../../../crdts/causality/dot.ts';
import { isPresent, removalOf } from '../../../../crdts/handles/host.ts';
import { AT, ITEM, TO } from '../../../../crdts/lists/list-fields.ts';
import { fieldPrefix, nameAt, type Path, typeOf } from '../../../../crdts/encoding/path.ts';
import { isPosition } from '../../../../crdts/lists/positions.ts';
import { type Entry, ofKind } from '../../../../crdts/records/record.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import { restoreCounter, restoreRival, restoreValue, takeBack } from '../../../../crdts/records/restore.ts';
import { EDITED_SUFFIX, isTrashMark, TRASHED_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { generationAt, isSeal } from '../../../../crdts/stocks/stock-records.ts';
import { isEntered, justBefore } from '../../../../crdts/causality/timestamp.ts';
import { addToCounter, counterValue, isCounterPresent, isSummary } from '../../../../crdts/types/counter.ts';
import { decodeValue, registerValue, rivals, setRegister, writeTombstone } from '../../../../crdts/types/register.ts';
import { turnOn } from '../../../../crdts/types/toggle.ts';
import type { Write } from '../../../runtime/node/write.ts';
import { type DeletedDocument, deleteDocumentAgain, restoreDocument } from '../deleted-documents.ts';
import { hubOf } from '../hub.ts';
import type { Source } from '../source.ts';
import { expandSummary } from './counters.ts';
import { type FileChange, fileIn } from './files.ts';
import type { Stacks } from './stacks.ts';
import { changesOf, isEffective, isSameValue, readsTheSame, type Step, unrefused, valueIn, visible } from './step.ts';
import { reversalOf, revertedIn, type StockChange } from './stocks.ts';
import { type Change, isCounter, isDefault, isReset, isSameBody, type TracedEntry, withStoredTime } from './trace.ts';
import { exists, fieldsOf, isEditedFlag, keysUnder, moveAt, positionOf, presentUnder, type Unit } from './units.ts';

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
  /** The other writers' events whose values return. The undo depends on them, as another tab's may still be refused. */
  readonly origins: readonly Dot[];
  /** The changes that are left alone. */
  readonly skipped: readonly Change[];
  readonly #source: Source;
  readonly #stacks: Stacks;
  readonly #refused: Dots | undefined;
  readonly #nowMs: number;
  readonly #changes: ReadonlyMap<Path, Change>;
  /** By the path of the generation's flag. */
  readonly #stocks: ReadonlyMap<Path, StockChange>;
  /** The plan so far. A record without an outcome is left alone. */
  readonly #outcomes = new Map<Path, Outcome>();
  /** Null if somebody has written in the document since. */
  readonly #documentEdits = new Map<DeletedDocument, Edit[] | null>();
  /** The fields of deleted rows that return as they were. */
  readonly #restored: Change[] = [];

  constructor(source: Source, stacks: Stacks, step: Step, refused: Dots | undefined) {
    this.#source = source;
    this.#refused = refused;
    this.#stacks = stacks;
    const host = source.access;
    this.#nowMs = host.nowMs();
    this.#changes = changesOf(step);
    // Later batches of a step only continue typing, so the first one has all of these.
    const { units = [], files = [], documents = [], stocks = [], info } = unrefused(step)[0] ?? {};
    this.#stocks = new Map(stocks.map((each) => [each.path, each]));
    // Phase 1: find what the step has changed. The amount with which it inserted a row goes with that row, and needs no
    // share. Any other amount is added or taken back, and its stock stays open.
    const inserted = new Set(units.flatMap((unit) => (unit.isRow && !this.#existed(unit)[0] ? [...unit.paths] : [])));
    const stockAmounts = stocks.filter(({ path, amount }) => amount !== 0 && (info?.isReversal || !inserted.has(path)));
    const openFlags = new Set(
      stockAmounts
        .map(({ path }) => path)
        .filter((path) => this.#changes.get(path)?.after.some(({ kind }) => kind === 'live')),
    );
    for (const each of documents)
      this.#documentEdits.set(
        each,
        step.isUndo ? deleteDocumentAgain(each, host) : restoreDocument(each, host, this.#isRefused),
      );
    const effective = [...this.#changes.values()].filter(
      (change) => isEffective(change) && !openFlags.has(change.trace.path),
    );

    // Phase 2: plan the records and units. A row that has to stay can make others stay, so repeat until none is added.
    // `kept` has the prefixes of those rows and of the keys under them.
    const kept: Path[] = [];
    const isKept = (path: Path): boolean => kept.some((prefix) => path.startsWith(prefix));
    let staying = units.filter((unit) => this.#hasAddedKeysUnder(unit, step));
    let skippedUnits: Unit[];
    do {
      for (const { prefix } of staying) kept.push(prefix, keysUnder(prefix));
      skippedUnits = this.#planRecords(effective, units, isKept);
      // A row that a redo cannot delete keeps its files too:
      // 1. Ann deletes a task with its attachment, and undoes that.
      // 2. Bob edits the title.
      // 3. Ann's redo leaves the task, because Bob has changed it. So it must leave the attachment.
      const undeleted = skippedUnits.filter(
        (unit) => this.#isDeletedAgain(unit, step) && exists(this.#source, unit.anchor),
      );
      staying = [...undeleted.filter(({ prefix }) => !isKept(prefix)), ...this.#stillReferenced(units)];
    } while (staying.length > 0);
    this.#dropStrayListMoves(units);
    this.#dropMovesUnderMissingParents(units);

    // Phase 3: give up a step that must be reverted whole, but cannot be. A null in `reversals` is a stock change that
    // cannot be reverted.
    const isWhole =
      effective.every(({ trace }) => this.#outcomes.has(trace.path)) &&
      ![...this.#documentEdits.values()].includes(null);
    const mayRevert = isWhole && (revertedIn.get(info?.write as Write) ?? stacks) === stacks;
    const reversals = mayRevert
      ? stockAmounts.map((each) => reversalOf(each, host, this.#outcomes.get(each.path)?.value))
      : [null];
    const isLeftAlone =
      (reversals.includes(null) && stocks.some(({ amount }) => amount !== 0)) ||
      skippedUnits.some((unit) => this.#splitsCascade(unit, step));
    if (isLeftAlone) {
      this.#outcomes.clear();
      this.#documentEdits.clear();
      this.#restored.length = 0;
    }

    // Phase 4: list the edits. Removals come last, so that an item stays visible while it moves.
    const outcomes = [...this.#outcomes.values()].sort((a, b) => Number(!a.value) - Number(!b.value));
    this.edits = outcomes.flatMap(({ edits }) => edits);
    if (!isLeftAlone) this.edits = this.edits.concat(reversals.flatMap((edits) => edits ?? []));
    this.stocks = isLeftAlone ? [] : stocks;
    // Like any edit of a row, the undo sets its flag `~edited`.
    for (const { isRow, prefix, anchor, paths } of units) {
      const isEdited = isRow && [...paths].some((path) => this.#outcomes.get(path)?.edits.length);
      if (isEdited && this.#planned(anchor) !== undefined) this.edits.push(turnOn(prefix + EDITED_SUFFIX, 0));
    }
    for (const [document, edits] of this.#documentEdits) {
      if (edits === null || skippedUnits.some((unit) => isPartOf(unit, document))) continue;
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
    this.#restored.length = 0;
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
  #stillReferenced(units: readonly Unit[]): Unit[] {
    const isRemoved = ({ isRow, anchor }: Unit): boolean =>
      isRow && this.#outcomes.has(anchor) && this.#planned(anchor) === undefined;
    const targets = new Map(
      units.filter(isRemoved).flatMap((unit) => this.#referencesTo(unit).map((path) => [path, unit])),
    );
    const staying = new Set([...targets].flatMap(([path, unit]) => (this.#outcomes.has(path) ? [] : unit)));
    for (const { paths } of staying) for (const path of paths) if (targets.has(path)) staying.add(targets.get(path)!);
    return [...staying];
  }

  /**
   * Leaves a cascading reference alone if its earlier value leads to no row:
   *
   * 1. Ann moves a task from project A to project B.
   * 2. Bob deletes A.
   * 3. If Ann's undo moved the task back, it would disappear as an orphan, although nobody has deleted it.
   */
  #dropMovesUnderMissingParents(units: readonly Unit[]): void {
    const edited = units.filter((unit) => unit.isRow && this.#existed(unit).every(Boolean));
    const paths = edited.flatMap((unit) => [...unit.paths]).filter((path) => this.#outcomes.get(path)?.value);
    const planned = (path: Path): readonly Entry[] =>
      this.#outcomes.has(path) ? [this.#outcomes.get(path)!.value ?? []].flat() : this.#entries(path);
    for (const path of hubOf(this.#source.store).relations?.leadingToNoRow(paths, planned) ?? [])
      this.#outcomes.delete(path);
  }

  /**
   * For a unit that is left alone: whether the redo would still delete its children or clear the references to it.
   *
   * 1. Ann deletes a task, and the cascade deletes its comments. She undoes that.
   * 2. Bob edits the task.
   * 3. Ann's redo has to leave the task. It must not delete only the comments, so it is skipped whole.
   */
  #splitsCascade(unit: Unit, step: Step): boolean {
    return this.#isDeletedAgain(unit, step) && this.#referencesTo(unit).some((path) => this.#outcomes.has(path));
  }

  /** Whether this is a redo, and the undo that it reverts has brought the row back. */
  #isDeletedAgain(unit: Unit, step: Step): boolean {
    return step.isUndo && unit.isRow && !this.#existed(unit)[0];
  }

  #referencesTo({ prefix }: Unit): readonly Path[] {
    return hubOf(this.#source.store).relations?.referencesTo(prefix) ?? [];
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
    // What happened to a field while its row was deleted no longer matters:
    // 1. Ann edits the title of a task, and then deletes the task.
    // 2. Bob's concurrent title arrives and overtakes her changes. It is then removed as a leftover (`#planRestore`).
    // 3. Ann undoes the delete, which restores her title. So she can undo her edit too.
    for (const { trace, overtakenUpTo } of this.#restored) trace.overtakenUpTo = overtakenUpTo;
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
    const foreign = unlessOutranked(trace.foreignToKeep(entries, this.#nowMs), before);
    const value = foreign.length > 0 ? visible(path, foreign, this.#nowMs) : valueIn(path, before, this.#nowMs);
    const isThere =
      isSameValue(value, visible(path, entries, this.#nowMs)) &&
      (foreign.length > 0 || readsTheSame(path, before, entries, this.#nowMs));
    if (isThere) return { value, edits: [] };
    // A row leaves the trash as it does by `restore`, with a new false. The undo is then listed as unsaved if a concurrent
    // purge has erased the row (src/core/schema/row-changes.ts).
    if (isOutOfTrash(path, value)) return { value, edits: [setRegister(path, false, 0)] };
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
   * Whether the unit existed before and after the step. For a row, a refusal may have changed that since:
   *
   * 1. Ann deletes task 7, and inserts another task 7.
   * 2. A member refuses the delete.
   * 3. The insert now counts as an edit. Its undo must restore the first task, and not remove the row.
   */
  #existed({ isRow, anchor, existedBefore, existedAfter }: Unit): [before: boolean, after: boolean] {
    const id = isRow ? this.#changes.get(anchor) : undefined;
    return id ? [isPresent(anchor, id.before, 0), isPresent(anchor, id.after, 0)] : [existedBefore, existedAfter];
  }

  /**
   * Returns false if the unit must be left alone. A unit that the step has edited or created must still be there. A row
   * that it has deleted must still be absent. The records of a deleted item need no plan as a unit.
   */
  #planUnit(unit: Unit): boolean {
    const { isRow, anchor, prefix } = unit;
    const [before, after] = this.#existed(unit);
    const isThere = exists(this.#source, isRow ? anchor : prefix);
    if (isRow && !this.#canRevert(anchor)) return false;
    if (after) return isThere && (before || this.#planRemoval(unit));
    return !isRow || (before && !isThere && this.#planRestore(unit));
  }

  /** Plans to remove a unit that the step created. Returns false if others have changed it. */
  #planRemoval({ prefix, anchor, paths }: Unit): boolean {
    const present = [...presentUnder(this.#source, prefix)];
    // The insert has *sealed* the stock of an earlier row with this id, so that a late addition cannot open it again
    // (`sealsOf` in stock-records.ts). The seal stays, for a redo. Such an addition is no change to this row.
    const seals = [...paths].filter((path) => isSeal(path, this.#entries(path)));
    const written = [...paths].filter((path) => !seals.includes(path));
    if (![anchor, ...written, ...present].every((path) => this.#isUnchanged(path))) return false;
    for (const path of seals) this.#outcomes.set(path, { value: undefined, edits: [] });
    for (const path of [...written, ...present]) this.#outcomes.set(path, this.#outcomeOfWriting(path, undefined));
    return true;
  }

  /** Whether the record has nothing that others have written since the step. */
  #isUnchanged(path: Path): boolean {
    for (const [{ start }, edits] of this.#documentEdits) if (path.startsWith(start)) return edits !== null;
    const [change, entries] = [this.#changes.get(path), this.#entries(path)];
    if (change !== undefined && !this.#canRevert(path)) return false;
    if (isCounter(path)) return counterValue(entries) === (change?.total ?? 0n);
    const stock = this.#stocks.get(path);
    if (stock !== undefined && generationAt(this.#source.access, path).amount !== stock.left) return false;
    if (isEditedFlag(this.#source, path)) return true;
    // 1. Ann inserts a task, deletes it into the trash, and undoes the delete. That leaves `~trashed` false.
    // 2. The undo of her insert finds this record, which the insert has not written.
    // 3. It is her own, so it does not keep the row.
    if (change === undefined && isOutOfTrash(path, visible(path, entries, this.#nowMs)))
      return this.#stacks.traces.get(path)?.foreign(entries, this.#nowMs).length === 0;
    // A default, such as one that a backfill has added, is nobody's change.
    if (change !== undefined) return change.trace.foreign(entries, this.#nowMs).every(isDefault);
    return entries.length > 0 && entries.every(isDefault);
  }

  /**
   * Whether the step created the row, and others have since added something under its key:
   *
   * 1. Ann inserts `tasks/7`.
   * 2. Bob attaches the file `tasks/7/files/plan.pdf`.
   * 3. If Ann's undo removed the task, Bob's file would be left without one.
   */
  #hasAddedKeysUnder(unit: Unit, step: Step): boolean {
    const isOwnFile = (path: Path): boolean => {
      const file = fileIn(path, this.#entries(path), this.#nowMs)?.file;
      const changes = file ? [step, ...this.#stacks.done].flatMap(unrefused).flatMap(({ files }) => files) : [];
      return changes.some((change) => change.path === path && change.after?.file === file);
    };
    const isAdded = (path: Path): boolean =>
      !unit.pathsUnder?.has(path) && !this.#isUnchanged(path) && !isOwnFile(path);
    return (
      unit.isRow && !this.#existed(unit)[0] && [...presentUnder(this.#source, keysUnder(unit.prefix))].some(isAdded)
    );
  }

  /**
   * Plans to restore a row that the step deleted. Returns false if its unrefused values are not known.
   *
   * An edit that was concurrent with the delete leaves fields without an id, which are *leftovers*. Any replica may
   * remove them, so the undo writes them again:
   *
   * 1. Ann deletes a task, while Bob concurrently changes its title from "a" to "b".
   * 2. Bob's title arrives, and Ann undoes the delete. Meanwhile, a third device removes that title as a leftover.
   * 3. If the undo relied on Bob's dot, the task would return without a title. With a new dot, it has "b".
   */
  #planRestore({ prefix, paths }: Unit): boolean {
    if ([...paths].some((path) => this.#hasReplacedRefusedValue(this.#changes.get(path)))) return false;
    const isEdited = exists(this.#source, prefix + EDITED_SUFFIX);
    for (const path of new Set([...paths, ...presentUnder(this.#source, prefix)])) {
      const [trace, change, entries] = [this.#stacks.traces.get(path), this.#changes.get(path), this.#entries(path)];
      // Without an edit, a set element in a deleted row is one that a refusal has brought back. It is removed, unless
      // the code below finds that the row had it.
      if (!isEdited && typeOf(path) === 'set') this.#outcomes.set(path, this.#outcomeOfWriting(path, undefined));
      if (trace === undefined) continue;
      const before = change && visible(path, change.before, this.#nowMs);
      // A sealed stock returns only with the row that had it.
      if (before === undefined && isSeal(path, entries)) continue;
      // A concurrent edit beats the deleted value.
      const foreign = unlessOutranked(trace.foreign(entries, this.#nowMs), change?.before ?? []);
      const edited = visible(path, foreign, this.#nowMs);
      if (change !== undefined && edited === undefined) this.#restored.push(change);
      if (!isCounter(path)) {
        const deleted = change?.before ?? [];
        const values = edited ? [...foreign, ...this.#losersOf(edited, deleted)] : deleted;
        this.#outcomes.set(path, this.#outcomeOfWriting(path, edited ?? before, values));
      } else {
        // Normally the delete has reset the counter, and what is in it now are others' additions, which stay. After a
        // refusal, it may hold an amount of this history instead, and is reset first.
        const mayHoldOwnAmount =
          !change || !isReset(change) || trace.changesAfter(change).some(({ info }) => !info.isRefused);
        const removal = mayHoldOwnAmount && isCounterPresent(entries) ? [removalOf(path)] : [];
        const restore = change && before ? restoreOfCounter(change, change.total - change.amount, this.#isRefused) : [];
        this.#outcomes.set(path, { value: before, edits: [...removal, ...restore] });
      }
    }
    return true;
  }

  /**
   * Returns the deleted values, with timestamps that lose against a concurrent edit:
   *
   * 1. Ann sets a title to "a", while Bob concurrently sets it to "b".
   * 2. Ann deletes the task. Then Bob's title arrives, and she undoes the delete.
   * 3. Bob has never seen "a", so it returns as the loser of a conflict. That also happens if the undo comes first.
   */
  #losersOf(edit: Entry, deleted: readonly Entry[]): Entry[] {
    const latest = justBefore(edit.time);
    return rivals(deleted, this.#nowMs)
      .filter((entry) => !isSameBody(entry, edit))
      .map((entry) => withStoredTime(entry, this.#nowMs))
      .map(({ pending: _, ...entry }: TracedEntry) => ({ ...entry, time: Math.min(entry.time, latest) }));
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
    const willExist = (item: Path): boolean => returning.has(item) || exists(this.#source, item);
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
    return this.#source.access.entries(path);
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

/** Whether the record is the field `~trashed`, and this value of it does not put the row in the trash. */
const isOutOfTrash = (path: Path, value: Entry | undefined): boolean =>
  path.endsWith(TRASHED_SUFFIX) && (value === undefined || !isTrashMark(decodeValue(value.body)));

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
