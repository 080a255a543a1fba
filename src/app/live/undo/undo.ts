/**
 * Undo and redo of the changes that this tab or process has made. An undo is a new write, which syncs like any other.
 * The history is in memory and ends with the page. Edits inside documents are not recorded: editors undo those.
 *
 * A *batch* is one write of this tab. A *step* is what one undo reverts: one batch, or several that continue typing. A
 * leaf's batch is *unvalidated* until a member has accepted or refused it, which may be long after it was undone. Three
 * rules hold:
 *
 * 1. Undo reverts the newest unrefused step in one batch. It restores the unrefused values that the step replaced, or
 *    subtracts its amount. It reverts the insert or delete of a row with a mark, and copies nothing.
 * 2. It skips a record that another writer has since replaced. It skips a whole row that another writer has since
 *    deleted or inserted, or has changed if the step created it. Its result lists the skipped keys.
 * 3. It depends on the step, and on this history's unvalidated writes to the same keys. If one of them is refused, the
 *    undo is refused too. So an undo never has to be corrected afterwards. The undo of a delete writes no
 *    values, and so depends only on its step.
 *
 * This file records each write as a batch, passes refusals on, and writes the undo. Read the others in this order:
 *
 *     trace.ts      what the batches did to one record, and whether another writer has replaced it since
 *     step.ts       batches and steps
 *     stacks.ts     which steps can be undone and redone, also after refusals (rule 1)
 *     units.ts      the rows and list items that a batch has touched
 *     rows.ts       the rows that a batch has inserted, deleted or restored
 *     plan.ts       the edits that revert one step (rule 2)
 *     row-writes.ts, counters.ts, stocks.ts, files.ts, deadlines.ts      what those types need in addition
 *
 * The stories in these files have two users. Ann owns the history, and Bob writes on another device.
 *
 * Start with test/full/app/live/undo.test.ts. test/daily/app/live/undo-refusals.test.ts tests rule 3.
 */
import { Opaque } from '../../../../crdts/handles/opaque.ts';
import type { Dots } from '../../../../crdts/causality/clock.ts';
import { documentsAt } from '../../../../crdts/documents/chunk-path.ts';
import type { Actor, Dot } from '../../../../crdts/causality/dot.ts';
import { hasCode, HearsayError } from '../../../../crdts/errors/error.ts';
import { isDeadlinePath } from '../../../../crdts/deadlines/deadline-path.ts';
import { storedOf } from '../../../../crdts/deletes/cover.ts';
import { isMarkPath } from '../../../../crdts/deletes/mark-path.ts';
import { keysPrefix, nameAt, type Path, SYSTEM } from '../../../../crdts/encoding/path.ts';
import { EMPTY_RECORD, type Entry, type StoredRecord } from '../../../../crdts/records/record.ts';
import { ID_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { isLedgerPath } from '../../../../crdts/stocks/stock-path.ts';
import { check, checkNames, isCount } from '../../../platform/system/checks.ts';
import { BATCH_BYTES_MAX, BATCH_OPERATIONS_MAX } from '../../../runtime/node/limits.ts';
import type { Write } from '../../../runtime/node/write.ts';
import type { AppStore } from '../../../api/store/app-store.ts';
import { documentsDeletedBy } from '../deleted-documents.ts';
import { hubOf } from '../hub.ts';
import { type Live, LiveValue, reportErrors } from '../live.ts';
import { onRights } from '../rights.ts';
import { type Source, sourceOf } from '../source.ts';
import { deadlinesIn } from './deadlines.ts';
import { type FileChange, UndoFiles } from './files.ts';
import { Plan } from './plan.ts';
import { dependingOn, writeWithRows } from './row-writes.ts';
import {
  amountsIn,
  recordsFoundBy,
  recordsOf,
  type RowChange,
  rowChangesIn,
  Undeleted,
  withoutEarlier,
} from './rows.ts';
import { Stacks } from './stacks.ts';
import {
  type Batch,
  bytesOf,
  hasEffect,
  isEffective,
  type NewRow,
  type OtherChanges,
  type Step,
  unrefused,
} from './step.ts';
import { stockChangesIn } from './stocks.ts';
import { isCounter, isSameDot, type Trace, type TracedEntry } from './trace.ts';
import { isBookkeeping, keysUnder, presentUnder, unitsOf } from './units.ts';
import { isUnrecorded, unrecorded } from '../unrecorded.ts';
import { SLICE_RECORDS } from '../../../../crdts/handles/host.ts';
import { isShortage } from '../../../../crdts/stocks/stock-records.ts';
import { accessOf, type SpaceAccess } from '../../../api/access/contract.ts';
import type { Refusals } from '../../../api/access/local.ts';
import { isProvisional } from '../../../../crdts/causality/provisional.ts';

export interface UndoOptions {
  /** Records only the batches that change a key with one of these prefixes. Each is undone whole. Default: all keys. */
  readonly prefixes?: readonly string[] | undefined;
  /** Successive edits of the same registers are one step while they are less than this far apart. Default: 500. */
  readonly groupMs?: number | undefined;
  /** The number of steps to keep. The oldest are dropped first. Default: 100. */
  readonly stepsMax?: number | undefined;
  /** The approximate memory for all steps. Default: 16 MiB. */
  readonly bytesMax?: number | undefined;
}

/** The write of an undo or redo. */
export interface UndoWrite extends Write {
  /** The keys in which something was left as it is, because somebody else has changed it since, or it is purged or has expired. */
  readonly skipped: readonly string[];
}

/** The undo or redo that is being written. `#onWrite` needs it to record that write as a batch. */
interface Reverting {
  readonly step: Step;
  readonly plan: Plan;
  /** What the write does to files. */
  readonly files: readonly FileChange[];
  /** What it does to rows. */
  readonly rows: RowChange[];
  readonly keys: ReadonlySet<string>;
  readonly dependsOn: readonly Dot[];
}

type Records = ReadonlyMap<Path, readonly Entry[]>;

/** The methods are bound, so they can be passed as event handlers. */
export class UndoHistory extends Opaque {
  readonly canUndo: Live<boolean>;
  readonly canRedo: Live<boolean>;
  readonly #source: Source;
  readonly #host: SpaceAccess;
  readonly #prefixes: readonly Path[];
  readonly #groupMs: number;
  readonly #stacks: Stacks;
  readonly #files: UndoFiles;
  /** The events of this device that members have refused. Undefined on a member. */
  readonly #refusals: Refusals | undefined;
  /** The value of `#refusals.dots` that `#applyRefusals` has last passed to the stacks. */
  #appliedRefusals: Dots | undefined;
  /** The monotonic time until which a write may join the last step. */
  #groupEndMs = 0;
  /** Set while the write of an undo or redo is being made. */
  #reverting: Reverting | null = null;
  /** In a follower tab: the takes that the leader may yet reject. */
  readonly #undecidedTakes = new Set<Write>();
  #batchCount = 0;
  /** Each makes `canUndo` or `canRedo` read its value again. */
  readonly #wakes = new Set<() => void>();
  readonly #stops: readonly (() => void)[];

  /** Internal: use `undoHistory`. */
  constructor(store: AppStore<Write>, options: UndoOptions, startFiles: () => void) {
    super();
    check('options', options, typeof options === 'object' && options !== null, 'an object');
    checkNames(options, ['prefixes', 'groupMs', 'stepsMax', 'bytesMax']);
    const { prefixes = [''], groupMs = 500, stepsMax = 100, bytesMax = 16 * 2 ** 20 } = options;
    const arePrefixes = Array.isArray(prefixes) && prefixes.every((each) => typeof each === 'string');
    check('prefixes', prefixes, arePrefixes, 'a list of key prefixes');
    check('groupMs', groupMs, typeof groupMs === 'number' && groupMs >= 0, 'a duration in ms');
    check('stepsMax', stepsMax, isCount(stepsMax, 1, 100_000), 'an integer from 1 to 100,000');
    check('bytesMax', bytesMax, isCount(bytesMax, 1, 2 ** 30), 'an integer from 1 to 1,073,741,824');
    this.#source = sourceOf(store);
    this.#host = accessOf(store);
    this.#prefixes = prefixes.map(keysPrefix);
    this.#groupMs = groupMs;
    const refusals = this.#source.store.status().leaf && this.#host.shared.refusals;
    this.#refusals = refusals;
    this.#stacks = new Stacks({ stepsMax, bytesMax, mayBeRefused: refusals !== undefined });
    this.#files = new UndoFiles(this.#source, startFiles);
    const follow = (wake: () => void): (() => void) => {
      this.#wakes.add(wake);
      return () => void this.#wakes.delete(wake);
    };
    this.canUndo = new LiveValue(() => this.#stacks.done.length > 0, follow);
    this.canRedo = new LiveValue(() => this.#stacks.undone.length > 0, follow);
    const whileOpen = (work: () => void): void => (this.#host.isClosed ? this.close() : reportErrors(work));
    this.#stops = [
      this.#source.onWrite((before, write) => whileOpen(() => this.#onWrite(before, write))),
      // This is a step of the view (consistent-view.ts), which is unrelated to the steps of the history.
      this.#source.onStep((paths) => whileOpen(() => this.#onChange(paths))),
      onRights(this.#source.store, ({ write }) => this.#keepWritable(write.map(keysPrefix))),
      this.#files.follow((change) =>
        this.#record(new Map(), { files: [change], documents: [], stocks: [], rows: [] }, undefined),
      ),
      refusals?.subscribe(() => whileOpen(() => this.#applyRefusals())) ?? (() => {}),
    ];
  }

  /**
   * Reverts the latest step. If others have overwritten all of it, it drops the step, writes nothing and lists the keys in
   * `skipped`. Returns undefined if no step is left. Throws the errors of any write, and then keeps the step.
   * That includes `SoldOut` and `ShareTooSmall`, if it has to take more from a stock than this replica's share.
   * Throws `InvalidRow` if a deleted row cannot return, because its parent is missing or a unique value is taken. That
   * step is dropped, and the row stays in the trash. A row that is purged is listed in `skipped`.
   * The write rejects if a file cannot be brought back: with `FileUnavailable` if its contents are gone.
   */
  readonly undo = (): UndoWrite | undefined => this.#revert(this.#stacks.done);

  /** Reverts the latest undo, like `undo`. A new change discards the steps that could be redone. */
  readonly redo = (): UndoWrite | undefined => this.#revert(this.#stacks.undone);

  /** Makes the next write a step of its own. Call it when an input loses the focus. */
  readonly endGroup = (): void => {
    this.#groupEndMs = 0;
  };

  /** Forgets all steps. */
  readonly clear = (): void => {
    this.#stacks.keepOnly(() => false);
    this.#wake();
  };

  /** Forgets all steps and stops recording. */
  readonly close = (): void => {
    for (const stop of this.#stops) stop();
    this.clear();
  };

  #revert(stack: readonly Step[]): UndoWrite | undefined {
    if (this.#source.isWriting)
      throw new HearsayError('InvalidOption', 'undo() and redo() cannot be called inside a batch.');
    if (this.#undecidedTakes.size > 0)
      throw new HearsayError('Overloaded', 'A take is not decided yet. Await it, and try again.');
    this.endGroup();
    try {
      // Look at all refusals again. A follower tab may hear of a refusal before it learns which dots the leader gave
      // its write, and `#applyRefusals` then found no batch.
      this.#appliedRefusals = undefined;
      this.#applyRefusals();
      const step = stack.at(-1);
      const skipped = new Set<string>();
      return step && Object.assign(this.#revertStep(step, skipped), { skipped: [...skipped] });
    } finally {
      this.#reverting = null;
      this.#wake();
    }
  }

  /** Adds the keys that it leaves alone to `skipped`. */
  #revertStep(step: Step, skipped: Set<string>): Write {
    const plan = new Plan(this.#source, this.#stacks, step, this.#appliedRefusals);
    const { edits, changes, start } = this.#files.plan(plan.files, plan.edits);
    const { hides, restores, deletes } = plan.rows;
    const rows = [...hides.keys(), ...restores.keys(), ...deletes];
    const reverted = new Set(pathsOf({ files: changes, documents: plan.documents, stocks: plan.stocks, rows }));
    for (const { trace } of plan.skipped) skipped.add(nameAt(trace.path, 0));
    for (const path of unrefused(step).flatMap(pathsOf)) if (!reverted.has(path)) skipped.add(nameAt(path, 0));
    if (edits.length + changes.length + rows.length === 0) {
      plan.noteWritten(step);
      this.#stacks.pop(step);
      for (const listener of hubOf(this.#source.store).revertListeners) listener([]);
      // To go on to an earlier step would revert a change that the user did not mean.
      return unrecorded(this.#source, () => this.#host.write([]));
    }
    // Rule 3:
    // 1. A title is "a". Offline, Ann sets it to "b", and in another step to "c".
    // 2. She undoes the last step, which writes "b" again.
    // 3. A member refuses the step that wrote "b". It must refuse the undo too, or "b" would be stored after all.
    // 4. The step that wrote "c" is on the stack again. Its next undo restores "a".
    const keys = new Set([...edits, ...hides.keys()].map(({ path }) => nameAt(path, 0)));
    const earlier = this.#refusals && [...this.#stacks.dependencies(step, keys), ...plan.origins];
    const dependsOn = [...(earlier ?? []), ...edits.flatMap((edit) => edit.dependsOn ?? [])];
    const done: RowChange[] = [];
    this.#reverting = { step, plan, files: changes, rows: done, keys, dependsOn };
    for (const listener of hubOf(this.#source.store).revertListeners) listener(edits.map(({ path }) => path));
    let write: Write;
    try {
      // Other histories of this store treat the write as somebody else's.
      write = unrecorded(this.#source, () =>
        rows.length > 0
          ? writeWithRows(this.#source, plan.rows, edits, earlier, done)
          : this.#host.write(earlier ? dependingOn(edits, earlier) : edits),
      );
    } catch (error) {
      // The step would fail in the same way each time, and block the ones before it.
      if (rows.length > 0 && hasCode(error, ['InvalidRow', 'BatchTooLarge'])) this.#stacks.giveUp(step);
      throw error;
    }
    const restored = start();
    if (restored === undefined) return write;
    // An undo that only brings back files has no dots, so `#applyRefusals` cannot find its refusal.
    restored.catch((error: HearsayError) => {
      if (edits.length + rows.length > 0 || error.code !== 'WriteRefused') return;
      this.#stacks.refuse((info) => info.write === write);
      this.#wake();
    });
    return write.waitingFor(restored.then(() => ({ acknowledged: [], missing: [] })));
  }

  /** Is called right after each local write. `touched` has its records as they were before it. */
  #onWrite(touched: Records, write: Write): void {
    if (this.#reverting === null) {
      if (isUnrecorded(this.#source) || !this.#isRecorded([...touched.keys(), ...this.#files.reportedPaths])) return;
      this.#applyRefusals(touched);
    }
    const rows = this.#reverting?.rows ?? rowChangesIn(this.#source, this.#stacks, touched, this.#noted);
    const undeleted = new Undeleted(this.#host, rows);
    // An undo edits a row only while that is shown, and inserts none.
    const before = this.#reverting
      ? new Map([...touched].filter(([path]) => !isMarkPath(path)))
      : recordsFoundBy(this.#source, touched, rows, undeleted);
    // Documents and the ledgers of stocks are not restored record by record. They become `OtherChanges`. For deadlines, see deadlines.ts.
    const isChanged = ([path, entries]: [Path, readonly Entry[]]): boolean =>
      path[0] !== SYSTEM &&
      documentsAt(path) === null &&
      !isLedgerPath(path) &&
      !isDeadlinePath(path) &&
      !isBookkeeping(this.#source, path) &&
      !isSameRecord(entries, undeleted.entries(path));
    const records = new Map([...before].filter(isChanged));
    const files = this.#reverting?.files ?? this.#files.changesIn(records);
    const documents = this.#reverting?.plan.documents ?? documentsDeletedBy(before, undeleted);
    this.#record(records, { files, documents, stocks: stockChangesIn(before, undeleted), rows }, write, touched);
  }

  /** Puts a write on the stacks. `records` and `touched` are as they were before it. `write` is undefined for an upload. */
  #record(records: Records, others: OtherChanges, write: Write | undefined, touched = records): void {
    const reverting = this.#reverting;
    this.#reverting = null;
    // A cascade changes the keys of the children too.
    const marks = others.rows.length > 0 ? [...touched.keys()].filter(isMarkPath) : [];
    const paths = [...records.keys(), ...pathsOf(others), ...marks];
    if (reverting === null && !this.#isRecorded(paths)) return;
    if (records.size > BATCH_OPERATIONS_MAX) return this.clear();
    const batch = this.#batchOf(records, touched, others, write, reverting);
    if (reverting === null) {
      const monoMs = performance.now();
      this.#stacks.add(batch, monoMs < this.#groupEndMs);
      if (hasEffect(batch)) this.#groupEndMs = monoMs + this.#groupMs;
    } else {
      reverting.plan.noteWritten(reverting.step);
      this.#stacks.pop(reverting.step, batch);
    }
    if (write && this.#host.stocks?.isRemote && others.stocks.some(({ amount }) => amount < 0))
      this.#awaitLeader(write);
    // An undo is one batch, so a larger step cannot be undone. The older steps go too: otherwise the user would press
    // undo for this step and revert another.
    if (!fitsOneBatch(batch)) return this.clear();
    this.#files.keep(others.files);
    this.#wake();
  }

  /**
   * Blocks undo and redo in a follower tab until the leader tab has decided a take from a stock:
   *
   * 1. The device's share has one item left. Two tabs take it at the same moment.
   * 2. The leader applies the other tab's take, and rejects this one.
   * 3. An undo of this take would add an item that was never taken. So the take counts as refused.
   */
  #awaitLeader(write: Write): void {
    this.#undecidedTakes.add(write);
    const decided = (outcome: unknown): void => {
      this.#undecidedTakes.delete(write);
      if (!isShortage(outcome)) return;
      this.#stacks.refuse((info) => info.write === write);
      this.#wake();
    };
    write.then(decided, decided);
  }

  /** Adds a change to the trace of each record that the write has changed or relied on, and returns them as a batch. */
  #batchOf(
    records: Records,
    touched: Records,
    others: OtherChanges,
    write: Write | undefined,
    reverting: Reverting | null,
  ): Batch {
    const [revertedKeys, dependsOn] = [reverting?.keys, reverting?.dependsOn ?? []];
    const info = { number: ++this.#batchCount, write, revertedKeys, dependsOn, isRefused: false };
    const nowMs = this.#host.nowMs();
    const undeleted = new Undeleted(this.#host, others.rows);
    const units = unitsOf(this.#source, undeleted, records);
    const traceAt = (path: Path): Trace => this.#stacks.traceAt(path, { isMember: this.#isMember, read: this.#read });
    // An anchor (units.ts) gets a change even if it was not written. Its trace then notices if somebody else replaces
    // the row or moves the new item.
    const reliedOn = [
      ...units.flatMap(({ isRow, existedBefore, anchor }) => (isRow || !existedBefore ? anchor : [])),
      ...others.rows.flatMap(({ type, path }) => (type === 'inserted' ? [] : path + ID_SUFFIX)),
    ];
    const changes = Array.from(new Set([...records.keys(), ...reliedOn]), (path) => {
      const after = this.#allNoted(undeleted.entries(path));
      const before = records.has(path) ? this.#allNoted(records.get(path)!) : after;
      return traceAt(path).add(info, before, after, nowMs, this.#appliedRefusals);
    });
    // The traces of a new row tell its undo whether others have changed it.
    const newRows = new Map<Path, NewRow>();
    for (const row of others.rows) {
      if (row.type !== 'inserted') continue;
      const shown = recordsOf(row, this.#host, undeleted);
      for (const path of [...presentUnder(shown, row.path, nowMs)]) {
        if (isCounter(path) || documentsAt(path) !== null || isBookkeeping(this.#source, path)) continue;
        const after = this.#allNoted(shown.entries(path));
        const before = reverting === null && touched.has(path) ? this.#allNoted(touched.get(path)!) : after;
        changes.push(traceAt(path).addOfNewRow(info, before, after, nowMs));
      }
      const pathsUnder = new Set(presentUnder(shown, keysUnder(row.path), nowMs, touched));
      newRows.set(row.path, { amounts: amountsIn(withoutEarlier(row, shown), row.path), pathsUnder });
    }
    return { info, changes, units, newRows, deadlines: deadlinesIn(this.#source, records.keys()), ...others };
  }

  /** In a follower tab, an entry has a placeholder for its dot until the leader has applied its write. */
  readonly #noted = (entry: Entry): TracedEntry =>
    isProvisional(entry) ? { ...entry, pending: this.#host.shared.pendingWriteOf(entry) } : entry;

  /** Keeps the reference to the covered dots. */
  #allNoted(entries: readonly Entry[]): readonly TracedEntry[] {
    return Object.assign(entries.map(this.#noted), { stored: storedOf(entries).map(this.#noted) });
  }

  /**
   * Marks the batches that members have refused since the last call. While a write is being recorded, the store has it
   * but the traces do not. `earlier` then has its records as they were before it.
   */
  #applyRefusals(earlier?: Records): void {
    const refused = this.#refusals?.dots;
    if (refused === undefined || refused.isEmpty || refused === this.#appliedRefusals) return;
    this.#appliedRefusals = refused;
    const batches = this.#stacks.refuse(
      ({ write }) => isRefused(write?.currentDots ?? [], refused),
      ({ dependsOn }) => !dependsOn.some(({ actor, n }) => refused.has(actor, n)),
    );
    for (const { trace } of batches.flatMap(({ changes }) => changes))
      trace.observe(earlier?.get(trace.path) ?? this.#host.entries(trace.path), this.#host.nowMs());
    if (batches.length > 0) this.#wake();
  }

  readonly #read = (path: Path): StoredRecord => this.#host.shared.replica?.read(path) ?? EMPTY_RECORD;

  readonly #isMember = (actor: Actor): boolean => this.#host.shared.replica?.isMember(actor) === true;

  #isRecorded(paths: readonly Path[]): boolean {
    return paths.some((path) => isUnder(this.#prefixes, path));
  }

  /**
   * Shows each change of the store to the traces. Null means that any path may have changed. To look only at the time
   * of the undo would be too late:
   *
   * 1. Ann removes "x" from a set.
   * 2. Bob adds "x", and later removes it.
   * 3. The record has no value again, as after Ann's step. But the last removal is Bob's, so her undo must not add "x".
   */
  #onChange(paths: readonly Path[] | null): void {
    if (this.#source.isDestroyed) return this.close();
    if (this.#source.isWriting) return;
    this.#files.endWrite();
    const { traces } = this.#stacks;
    if (paths?.some((path) => traces.has(path)) === false) return;
    this.#applyRefusals();
    const nowMs = this.#host.nowMs();
    for (const path of paths ?? traces.keys()) traces.get(path)?.observe(this.#host.entries(path), nowMs);
  }

  /** Drops the steps that the token forbids. They cannot be reverted, and hold values that the user may not read. */
  #keepWritable(prefixes: readonly Path[]): void {
    this.#stacks.keepOnly((batch) =>
      [...batch.changes.map(({ trace }) => trace.path), ...pathsOf(batch)].every((path) => isUnder(prefixes, path)),
    );
    this.endGroup();
    this.#wake();
  }

  #wake(): void {
    for (const wake of [...this.#wakes]) wake();
  }
}

const isSameRecord = (a: readonly Entry[], b: readonly Entry[]): boolean =>
  a.length === b.length && a.every((entry, i) => isSameDot(entry, b[i] as Entry));

/** Returns one path for each file, stock, row and document. */
const pathsOf = ({ files, documents, stocks, rows }: OtherChanges): Path[] => [
  ...[...files, ...stocks, ...rows].map(({ path }) => path),
  ...documents.map(({ start }) => start),
];

const isUnder = (prefixes: readonly Path[], path: Path): boolean => prefixes.some((prefix) => path.startsWith(prefix));

/**
 * Whether the write with these dots is refused. One dot is enough, because members of earlier releases report only some
 * dots of a batch. But a large delete runs in several batches, and counts as refused only if all of it is.
 */
function isRefused(dots: readonly Dot[], refused: Dots): boolean {
  const isIn = ({ actor, n }: Dot): boolean => refused.has(actor, n);
  return dots.length > SLICE_RECORDS ? dots.every(isIn) : dots.some(isIn);
}

function fitsOneBatch(batch: Batch): boolean {
  const changes = batch.changes.filter((change) => !change.isOfNewRow && isEffective(change));
  // An edit of a row writes `~edited`. A restore also writes `~trashed` and the mark.
  const rowCount = batch.units.filter(({ isRow }) => isRow).length + 3 * batch.rows.length;
  const count = changes.length + batch.files.length + rowCount + batch.documents.flatMap(({ parts }) => parts).length;
  return count <= BATCH_OPERATIONS_MAX && bytesOf({ ...batch, changes, files: [] }) <= BATCH_BYTES_MAX;
}
