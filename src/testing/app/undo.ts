/**
 * Law 4, for one run of the app in one tab. It keeps its own stacks of the user's steps, and checks each undo and redo
 * against them. A redo is the undo of an undo. Each step is in one of three states:
 *
 *     certain    the tab has got no other write to some of its records    undo must not pass it, and must revert those exactly
 *     gone       it was undone, passed or given up, or is known refused   undo must pass it
 *     open       anything else                                            undo may revert some of its records, or pass it
 *
 * An undo *passes* a step if it skips it, to revert an earlier one or none.
 *
 * In every state, an undo writes only the records of one step, and never replaces somebody else's later value. An undo
 * that changes only files must revert a change of each that is later than every certain step.
 *
 * A step is given up once the rules have refused two of its undos. No undo moves a row back under a missing parent.
 * A step is *blocked* if a row that it has deleted cannot return. Its undo throws `InvalidRow`, and must drop it.
 *
 * The ledger of a stock only grows, so an undo reverts a take by an addition. It must change each stock by the opposite
 * of its step. Elsewhere in this file, the *ledger* is the list of all batches (ledger.ts). laws.ts lists the laws.
 */
import type { Clock } from '../../../crdts/causality/clock.ts';
import { type Path, typeOf } from '../../../crdts/encoding/path.ts';
import { storedOf } from '../../../crdts/deletes/cover.ts';
import { isMarkPath } from '../../../crdts/deletes/mark-path.ts';
import { hasCode } from '../../../crdts/errors/error.ts';
import { isLedgerPath, stockRecordAt } from '../../../crdts/stocks/stock-path.ts';
import { counterValue } from '../../../crdts/types/counter.ts';
import { decodeValue, encodeValue } from '../../../crdts/types/register.ts';
import type { Reference } from '../../app/collections/schema/definition.ts';
import type { Issue } from '../../app/collections/schema/validation.ts';
import { hostOf } from '../../../crdts/handles/host-owner.ts';
import { sourceOf } from '../../app/live/source.ts';
import { type FileChange, UndoFiles } from '../../app/live/undo/files.ts';
import { isUnrecorded } from '../../app/live/unrecorded.ts';
import { type UndoHistory, undoHistory } from '../../app/live/index.ts';
import type { Space } from '../../api/store/space/space-api.ts';
import type { Store } from '../../api/store/store.ts';
import type { StoreStatus } from '../../api/types/status.ts';
import { violation } from './laws.ts';
import { engineOf, isEditedFlag, isRowId, type Ledger, isRestoredFlag, textOfMarks } from './ledger.ts';
import type { Version } from './options.ts';
import { isTakenIssue } from './rows.ts';
import { cascadingOf, pathOfField, rowAt, type RowName, rowNamed, StoredRows } from './stored-rows.ts';
import { isCounter, isDocument, nameOf, NOTHING, shown, stockChangeOf, textOfBody, textOfSum } from './values.ts';
import type { Batch, Write } from './batch.ts';

type Verb = 'undo' | 'redo';

interface Step {
  readonly batch: Batch;
  /** The writes that changed what a record reads as. */
  readonly changes: readonly Write[];
  /** The changes that remove what a deleted row has left. No undo brings that back. */
  readonly leftovers?: readonly Write[];
  /** The call that reverts it. */
  readonly verb: Verb;
  /** The step that it has reverted. */
  readonly origin?: Step | undefined;
  isGone?: boolean;
  /** It is open for good. */
  isOpen: boolean;
  /** Its latest undo. If a member refuses that, the step is in force again. */
  undo?: Batch | undefined;
  /** The undos that can have reverted no other step. */
  readonly sureUndos: Batch[];
}

interface Undone {
  readonly batch: Batch | undefined;
  /**
   * With `certain`, the call has reverted the latest certain step, and with `later` an open step that came after it.
   * With `file`, it has changed only files. With `open`, no step was certain, and with `no`, no step was left. Only
   * with `open` may the call either write or do nothing. With `blocked`, it has thrown and dropped a step.
   */
  readonly kind: 'certain' | 'open' | 'later' | 'file' | 'no' | 'blocked';
  /** The keys of the files that the undo has changed. */
  readonly fileKeys: readonly string[];
}

/** The number of refused undos after which a step is given up. */
const REFUSALS_MAX = 2;

const changesOf = (batch: Batch | undefined): Write[] =>
  batch?.writes.filter(
    (write) =>
      write.before !== write.after && !isEditedFlag(write) && !isRestoredFlag(write) && !isDocument(write.path),
  ) ?? [];

const rightsIn = ({ signIn }: StoreStatus): string => JSON.stringify([signIn?.read, signIn?.write]);

const sumOf = (text: string): bigint => (text === NOTHING ? 0n : BigInt(text));

export class UndoCheck {
  readonly #store: Store | Space;
  readonly #ledger: Ledger;
  readonly #version: Version;
  readonly #history: UndoHistory;
  /** Oldest first. */
  readonly #steps: Step[] = [];
  readonly #files: UndoFiles;
  /** The user's changes of files, each with the number of steps before it. */
  readonly #fileSteps = new Map<FileChange, number>();
  /** For each undo of files that may be redone: their changes, and the number of steps before it. */
  readonly #undoneFiles: { readonly changes: readonly FileChange[]; readonly at: number }[] = [];
  /** The steps and the undos of this history. */
  readonly #own = new Set<Batch>();
  /** Each undo of a certain step. */
  readonly #undos: { readonly step: Step; readonly undo: Batch }[] = [];

  constructor(store: Store | Space, ledger: Ledger, version: Version) {
    this.#version = version;
    this.#store = store;
    this.#ledger = ledger;
    this.#history = undoHistory(store, { groupMs: 0, stepsMax: 100_000, bytesMax: 2 ** 30 });
    // A member writes a file's description, so the ledger has neither an upload nor the undo of a delete.
    const source = sourceOf(store);
    const changed = (change: FileChange): void => {
      this.#fileSteps.set(change, this.#steps.length);
      this.#endRedo(false);
    };
    this.#files = new UndoFiles(source);
    this.#files.follow(changed);
    source.onWrite((touched) => {
      if (isUnrecorded(source) || hostOf(store).isClosed) return;
      for (const change of this.#files.changesIn(touched)) changed(change);
    });
    // A history drops the steps that the token stops allowing, and data may be evicted and fetched again.
    let rights = rightsIn(store.status());
    (store as Space).on('status', (status) => {
      if (rightsIn(status) !== rights) for (const step of this.#steps) step.isOpen = true;
      rights = rightsIn(status);
    });
  }

  written(batch: Batch): void {
    if (!batch.isRecorded || batch.writes.every(({ path }) => isDocument(path))) return;
    this.#own.add(batch);
    this.#endRedo(changesOf(batch).length > 0);
    const changes = changesOf(batch);
    const leftovers = changes.filter((write) => this.#removesLeftover(write));
    // An undo skips an update of a deleted row.
    const isOpen = batch.writes.some((write) => this.#updatesDeletedRow(write));
    this.#steps.push({ batch, verb: 'undo', changes, leftovers, isOpen, sureUndos: [] });
  }

  /** Call right after the write. */
  #updatesDeletedRow(write: Write): boolean {
    const { batch, key, after } = write;
    const row = isEditedFlag(write) && after !== NOTHING ? rowAt(this.#version, key) : undefined;
    if (row === undefined || StoredRows.of(this.#store).hasId(row)) return false;
    return !batch.writes.some((other) => other.key === key && isOfRow(other));
  }

  /** Call right after the write. A leftover can be a field that a script has set concurrently with the row's delete. */
  #removesLeftover({ batch, key, fields, after }: Write): boolean {
    const row = rowAt(this.#version, key);
    if (row === undefined || fields.length === 0 || after !== NOTHING) return false;
    return !StoredRows.of(this.#store).hasId(row) && !batch.writes.some((write) => write.key === key && isRowId(write));
  }

  /** A new change discards the steps that could be redone. */
  #endRedo(isCertain: boolean): void {
    for (const step of this.#steps) if (step.verb === 'redo') step[isCertain ? 'isGone' : 'isOpen'] = true;
    if (isCertain) this.#undoneFiles.length = 0;
  }

  /** Undoes or redoes a step, and checks the result. */
  revert(verb: Verb): Undone {
    const isLeft = ({ batch, undo, isGone }: Step): boolean =>
      !isGone && !this.#isKnownRefused(batch) && (undo === undefined || undo.isRefused || undo.isErased);
    const steps = this.#steps.filter((step) => step.verb === verb && isLeft(step) && !this.#isGivenUp(step));
    const expectations = new Map(steps.map((step) => [step, this.#expectation(step)]));
    const count = this.#ledger.batches.length;
    const inForce = [...this.#fileSteps].filter(([change]) => this.#isInForce(change));
    const certain = steps.findLast((step) => expectations.get(step) !== undefined);
    let write: ReturnType<UndoHistory[Verb]>;
    try {
      write = this.#history[verb]();
    } catch (error) {
      // The call must not have passed a certain step.
      if (!this.#dropBlocked(certain === undefined ? steps : steps.slice(steps.indexOf(certain)), error)) throw error;
      return { batch: undefined, kind: 'blocked', fileKeys: [] };
    }
    write?.catch(() => {});
    const batch = this.#ledger.batches[count];
    if (batch !== undefined) this.#own.add(batch);
    if (batch !== undefined) this.#checkMoves(batch);
    const reverted = inForce.filter(([change]) => !this.#isInForce(change));
    const fileKeys = reverted.map(([{ key }]) => key);
    if (verb === 'undo' && reverted.length > 0)
      this.#undoneFiles.push({ changes: reverted.map(([change]) => change), at: this.#steps.length });
    const above = certain === undefined ? steps : steps.slice(steps.indexOf(certain) + 1);
    const redone = verb === 'redo' && write !== undefined ? this.#redoneFiles(batch, certain) : undefined;
    if (redone !== undefined) return { batch, kind: 'file', fileKeys: redone };
    if (fileKeys.length > 0 && (batch?.writes ?? []).every(({ key }) => fileKeys.includes(key))) {
      const start = certain === undefined ? 0 : this.#steps.indexOf(certain) + 1;
      const stray = fileKeys.find((key) => !reverted.some(([change, at]) => change.key === key && at >= start));
      if (stray === undefined) return { batch, kind: 'file', fileKeys };
      throw violation(4, `The undo must revert ${certain?.batch.name}, but it changes the file ${stray}.`);
    }
    // An undo ends at a step that cannot be reverted. That may be one which this check does not keep, such as an upload.
    const isOfCertain = (key: string): boolean => certain?.changes.some((change) => change.key === key) === true;
    if (batch === undefined && write !== undefined && (above.length > 0 || !write.skipped.some(isOfCertain))) {
      for (const step of above) step.isOpen = true;
      this.#openBeside(above.flatMap(({ changes }) => changes));
      return { batch, kind: 'open', fileKeys };
    }
    const open = batch && above.findLast((step) => reaches(step, batch));
    if (batch !== undefined && open !== undefined) this.#checkOpen(open, batch);
    else if (certain !== undefined) this.#checkCertain(certain, expectations.get(certain) ?? new Map(), batch);
    else if (batch !== undefined)
      throw violation(4, `The undo, ${batch.name}, reverts no accepted step of this history.`);
    const target = open ?? certain;
    if (target !== undefined) target.undo = batch;
    if (
      batch !== undefined &&
      this.#steps.every((step) => step === target || step.verb !== verb || !reaches(step, batch))
    )
      target?.sureUndos.push(batch);
    for (const passed of above.slice(open === undefined ? 0 : above.indexOf(open) + 1)) {
      passed.isOpen = true;
      // The history may not know yet that the step is in force again.
      passed.isGone = passed.undo === undefined;
      if (passed.changes.length > 0) this.#openBeside(passed.changes);
    }
    if (batch !== undefined) {
      const opposite = verb === 'undo' ? 'redo' : 'undo';
      this.#steps.push({
        batch,
        verb: opposite,
        origin: target,
        changes: changesOf(batch),
        isOpen: open !== undefined,
        sureUndos: [],
      });
    }
    if (certain !== undefined) return { batch, kind: open === undefined ? 'certain' : 'later', fileKeys };
    return { batch, kind: steps.length === 0 ? 'no' : 'open', fileKeys };
  }

  /** Returns false if none of the steps explains the error. */
  #dropBlocked(steps: readonly Step[], error: unknown): boolean {
    if (!hasCode(error, ['InvalidRow'])) return false;
    const issues = error.facts['issues'] as readonly Issue[];
    const [first, ...others] = steps.filter((step) =>
      step.batch.writes.some(({ key, marks }) => {
        const row = marks.length > 0 ? rowAt(this.#version, key) : undefined;
        if (row === undefined || row.definition.name !== error.facts['collection']) return false;
        return issues.every((issue) => isTakenIssue(issue) || this.#lacksParent(step, row, issue));
      }),
    );
    if (first === undefined) return false;
    // With several, the error does not say which one was dropped.
    if (others.length === 0) first.isGone = true;
    const reached = steps.slice(steps.indexOf(first));
    for (const step of reached) step.isOpen = true;
    this.#openBeside(reached.flatMap(({ changes }) => changes));
    return true;
  }

  /** Whether the issue names a parent that is missing, or that goes with the undo of the step. */
  #lacksParent({ batch }: Step, row: RowName, { field, message }: Issue): boolean {
    const reference = cascadingOf(row).find(({ column }) => column.name === field);
    const [, id] = /^there is no row with the id (.+)$/s.exec(message) ?? [];
    if (reference === undefined || id === undefined) return false;
    const [rows, parent] = [StoredRows.of(this.#store), rowNamed(reference.parent, id)];
    const isReverted = ({ key }: RowName): boolean => batch.writes.some((write) => write.key === key && isOfRow(write));
    return rows.isMissing(parent) || rows.lineOf(parent).some(isReverted);
  }

  /** Returns the keys of the files if the redo is that of an undo of files which came after `certain`. */
  #redoneFiles(batch: Batch | undefined, certain: Step | undefined): string[] | undefined {
    const { changes = [], at = -1 } = this.#undoneFiles.at(-1) ?? {};
    const keys = changes.map(({ key }) => key);
    if (at <= (certain === undefined ? -1 : this.#steps.indexOf(certain))) return undefined;
    if (batch?.writes.some(({ key }) => !keys.includes(key))) return undefined;
    this.#undoneFiles.pop();
    for (const change of changes) this.#fileSteps.set(change, this.#steps.length);
    return keys;
  }

  #isGivenUp({ sureUndos }: Step): boolean {
    return sureUndos.filter((undo) => undo.isAgainstRules && this.#isKnownRefused(undo)).length >= REFUSALS_MAX;
  }

  /** Returns the row and the reference, if the write changes a cascading reference of a row that its batch keeps. */
  #moveOf({ batch, key, path }: Write): readonly [RowName, Reference] | undefined {
    const row = rowAt(this.#version, key);
    const reference = row && cascadingOf(row).find(({ column }) => pathOfField(row, column) === path);
    const isMove = reference !== undefined && !batch.writes.some((write) => write.key === key && isRowId(write));
    return isMove ? [row as RowName, reference] : undefined;
  }

  #checkMoves(undo: Batch): void {
    const rows = StoredRows.of(this.#store);
    for (const move of changesOf(undo).map((write) => this.#moveOf(write))) {
      const parent = move && rows.hasId(move[0]) ? rows.parentOf(...move) : undefined;
      if (parent !== undefined && rows.isMissing(parent))
        throw violation(
          4,
          `The undo, ${undo.name}, moves ${move?.[0].key} back under ${parent.key}, which is missing.`,
        );
    }
  }

  /** Whether the write has moved a row out of a parent that is missing now. */
  #hasLeftMissingRow(write: Write): boolean {
    const [, reference] = this.#moveOf(write) ?? [];
    if (reference === undefined) return false;
    const values = this.#reverted(write);
    return [...write.seen].some(({ after, entry }) => {
      const id = after !== NOTHING && values.includes(after) ? decodeValue(entry.body) : undefined;
      return typeof id === 'string' && StoredRows.of(this.#store).isMissing(rowNamed(reference.parent, id));
    });
  }

  #openBeside(writes: readonly Write[]): void {
    const keys = new Set(writes.map(({ key }) => key));
    for (const other of this.#steps) other.isOpen ||= other.changes.some(({ key }) => keys.has(key));
  }

  /** Whether the key still holds what the change gave it. Planning a removal has no effects. */
  #isInForce(change: FileChange): boolean {
    return this.#files.plan([{ ...change, before: undefined }], []).changes.length > 0;
  }

  #checkOpen(step: Step, undo: Batch): void {
    // The undo may as well have reverted an earlier step on these keys.
    this.#openBeside([...step.batch.writes, ...undo.writes]);
    for (const { path, before, after, seen, key } of changesOf(undo)) {
      const isRestored = undo.writes.some((write) => write.key === key && isRowId(write) && write.after !== NOTHING);
      if (typeOf(path) !== 'register' || isMarkPath(path) || isRestored) continue;
      const holders = [...seen].filter((write) => write.after === before);
      const isTheirs = (write: Write): boolean =>
        !this.#own.has(write.batch) && [...seen].every((own) => !this.#own.has(own.batch) || write.seen.has(own));
      if (before !== NOTHING && holders.length > 0 && holders.every(isTheirs))
        throw violation(
          4,
          `The undo, ${undo.name}, changes ${nameOf(path)} to ${after}. Its value came from ${holders[0]?.batch.name}.`,
        );
    }
  }

  #checkCertain(step: Step, expected: ReadonlyMap<Path, readonly string[]>, undo: Batch | undefined): void {
    const failure = (text: string): Error => violation(4, `The undo must revert ${step.batch.name}, but ${text}.`);
    if (undo === undefined) throw failure('it does nothing');
    const stray = changesOf(undo).find((write) => !isPartOf(step, write));
    if (stray !== undefined) throw failure(`it changes ${nameOf(stray.path)} to ${stray.after}`);
    if (!revertsStocks(step, undo)) throw failure('it does not change each stock by the opposite amount');
    for (const [path, values] of expected) {
      const actual = this.#read(path);
      if (!values.includes(actual)) throw failure(`${nameOf(path)} is then ${actual}, not ${values[0]}`);
    }
    this.#undos.push({ step, undo });
  }

  /** Call at the end. The device may have undone a step before it could know that a member would refuse it. */
  checkRefused(): void {
    for (const { step, undo } of this.#undos)
      if (step.batch.isRefused && !step.batch.isStored && undo.isAccepted)
        throw violation(4, `A member refused ${step.batch.name}, but its undo, ${undo.name}, was accepted.`);
  }

  #read(path: Path): string {
    const entries = hostOf(this.#store).entries(path);
    return isMarkPath(path) ? textOfMarks(storedOf(entries)) : shown(path, entries);
  }

  #isKnownRefused({ isStored, compensation }: Batch): boolean {
    return !isStored && compensation !== undefined && engineOf(this.#store).clock.contains(compensation);
  }

  /** Returns what the records of a certain step may read as after its undo. Returns undefined for an open step. */
  #expectation(step: Step): Map<Path, readonly string[]> | undefined {
    const { batch, changes } = step;
    const keys = new Set(changes.map(({ key }) => key));
    const neighbours = this.#ledger.batches.flatMap(({ writes }) => writes.filter(({ key }) => keys.has(key)));
    const isDisturbing = (write: Write): boolean => {
      const other = write.batch;
      const isIn = (clock: Clock): boolean => other.isApplied && clock.has(write.entry.actor, write.entry.n);
      const isEarlier = other.tab === batch.tab ? other.number <= batch.number : isIn(batch.clock);
      if (!this.#ledger.isTracked(write.path)) return true;
      if (other.tab !== batch.tab && !isIn(engineOf(this.#store).clock)) return false;
      if (!other.isRefused) return !this.#own.has(other) && !isEarlier;
      if (other.author !== batch.author) return other.isStored;
      // The step may have been built on a row that a refusal has since removed or restored.
      const isKnownBefore = other.compensation !== undefined && batch.clock.contains(other.compensation);
      return (
        !isKnownBefore &&
        (!this.#isKnownRefused(other) || !this.#own.has(other) || !other.isRecorded || (isEarlier && isOfRow(write)))
      );
    };
    // Lists keep records of moves, and a delete of a deleted row removes only leftovers. Neither comes back exactly.
    const isPlain = (write: Write): boolean =>
      write.fields.length <= 1 &&
      stockRecordAt(write.path) === null &&
      !(isEditedFlag(write) && write.after === NOTHING && !batch.writes.some(isRowId));
    const isInDoubt = (other: Batch): boolean => other.isErased && other.intended.some(({ key }) => keys.has(key));
    if (step.isOpen || step.origin?.batch.isRefused || [...this.#own].some(isInDoubt)) return undefined;
    if (changes.some((write) => this.#isInUse(write))) return undefined;
    const disturbing = neighbours.filter(isDisturbing);
    const isWhole = batch.writes.some((write) => isOfRow(write) || !isPlain(write));
    const isKept = ({ key, path, isReset }: Write): boolean =>
      !disturbing.some(
        (other) =>
          isWhole ||
          other.batch.isRefused ||
          (other.key === key && isOfRow(other)) ||
          (other.path === path && (!isCounter(path) || isReset || other.isReset)),
      );
    if (!batch.writes.every(isPlain) && !batch.writes.some(isRowId)) return undefined;
    const expected = new Map(
      changes
        .filter((write) => isPlain(write) && !step.leftovers?.includes(write))
        // The undo of a restore is a new delete, which takes the children that are shown then.
        .filter(({ unmarks }) => unmarks.every(({ parent }) => parent === undefined))
        .filter((write) => isKept(write) && !this.#hasLeftMissingRow(write))
        .map((write) => [write.path, this.#reverted(write)]),
    );
    return [...expected].some(([path, values]) => !values.includes(this.#read(path))) ? expected : undefined;
  }

  /** Whether the write inserts a row that undo keeps, because another batch refers to it or has added a key under it. */
  #isInUse(insert: Write): boolean {
    if (!isRowId(insert) || insert.before !== NOTHING) return false;
    const { key, batch } = insert;
    const id = textOfBody(encodeValue(key.slice(key.lastIndexOf('/') + 1)));
    const uses = (write: Write): boolean => {
      if (write.key.startsWith(`${key}/`)) return !this.#own.has(write.batch) && this.#read(write.path) !== NOTHING;
      const isReference = write.key !== key && !isRowId(write) && write.after === id;
      return isReference && this.#read(write.path) === id;
    };
    const isOutside = ({ path }: Write): boolean => !batch.writes.some((write) => write.path === path);
    return this.#ledger.batches.flatMap(({ writes }) => writes).some((write) => isOutside(write) && uses(write));
  }

  #reverted({ batch, path, key, before, after, seen, isMark }: Write): readonly string[] {
    if (isMark) return [before];
    if (batch.writes.some((write) => write.key === key && isRowId(write) && write.before === NOTHING)) return [NOTHING];
    if (isCounter(path))
      return [textOfSum(counterValue(hostOf(this.#store).entries(path)) - sumOf(after) + sumOf(before))];
    // The step may have replaced a value that was refused later. That value must not return.
    const isOnRefused = [...seen].some((write) => write.batch.isRefused && write.after === before);
    return isOnRefused ? this.#ledger.expected(path, (write) => seen.has(write) && !write.batch.isRefused) : [before];
  }
}

/** Whether the write inserts, deletes or restores a row. */
const isOfRow = (write: Write): boolean => isRowId(write) || write.isMark;

/** Undoing such a write concerns the whole row, with its children. `revertsStocks` checks the lines of stocks. */
const isPartOf = ({ batch }: Step, { path, key, marks, unmarks }: Write): boolean =>
  isLedgerPath(path) ||
  batch.writes.some((write) => write.path === path || (write.key === key && isOfRow(write))) ||
  (batch.writes.some(isOfRow) &&
    marks.length + unmarks.length > 0 &&
    [...marks, ...unmarks].every(({ parent }) => parent !== undefined));

const reaches = (step: Step, undo: Batch): boolean =>
  changesOf(undo).every((write) => isPartOf(step, write)) && revertsStocks(step, undo);

/** The first amount of a row goes with the row. */
function revertsStocks({ batch }: Step, undo: Batch): boolean {
  const inserted = batch.writes.filter((write) => isRowId(write) && write.before === NOTHING).map(({ key }) => key);
  const sums = new Map<string, number>();
  for (const { path, key, amount } of [...batch.writes, ...undo.writes]) {
    const stock = inserted.includes(key) ? null : stockRecordAt(path);
    if (stock === null) continue;
    const name = stock.map + stock.generation;
    sums.set(name, (sums.get(name) ?? 0) + stockChangeOf(path, Number(amount)));
  }
  return [...sums.values()].every((sum) => sum === 0);
}
