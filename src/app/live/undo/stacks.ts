/**
 * The undo and redo stacks. A member may refuse a batch long after the next was made, so pushing and popping is not
 * enough. After each refusal, the stacks are rebuilt from the batches: a step is on its stack unless it is refused, or
 * an unrefused batch has reverted it.
 *
 *     do, undo                       the undo is on the redo stack
 *     do, undo (refused)             the step is on the undo stack again
 *     do, undo (refused) twice       the step is given up, so that undo gets to the steps before it
 *     do (refused), continue typing  the step stays, with its second batch
 *
 * A batch is *spare* if only a refusal would make it relevant: its step is on no stack, or it lies between the first
 * and last batch of its step. A leaf keeps spare batches, and forgets them first at a limit. A member forgets them at
 * once, because nobody refuses its writes.
 *
 * undo.ts defines *batch* and *step*. trace.ts defines *trace* and *overtake*.
 */
import type { Dot } from '../../../../crdts/causality/dot.ts';
import { nameAt, type Path } from '../../../../crdts/encoding/path.ts';
import {
  type Batch,
  bytesOf,
  changesOf,
  continuesTyping,
  hasEffect,
  isEffective,
  type Step,
  unrefused,
} from './step.ts';
import { type BatchInfo, isCounter, isReset, type Lookups, newTrace, type Trace } from './trace.ts';

/** About an hour of typing without a connection. */
const SPARE_BATCHES_MAX = 10_000;

/** After the first refusal, the user may remove its cause, such as a name that is taken. */
const REFUSALS_MAX = 2;

export interface Limits {
  readonly stepsMax: number;
  readonly bytesMax: number;
  readonly mayBeRefused: boolean;
}

export class Stacks {
  /** The undo stack and the redo stack, both oldest first. */
  readonly done: Step[] = [];
  readonly undone: Step[] = [];
  /** The records that the batches have changed. */
  readonly traces = new Map<Path, Trace>();
  readonly #tracesByKey = new Map<string, Set<Trace>>();
  readonly #limits: Limits;
  /** Every batch that is kept, with its step. Oldest first. */
  readonly #batches = new Map<Batch, Step>();
  readonly #spare = new Set<Batch>();
  #byteCount = 0;
  /** The number of the last batch with an effect that was no undo or redo. Earlier undos cannot be redone. */
  #lastChangeNumber = 0;

  constructor(limits: Limits) {
    this.#limits = limits;
  }

  /** Creates the trace if there is none. A batch with a change of it must be added next. */
  traceAt(path: Path, lookups: Lookups): Trace {
    const trace = this.traces.get(path) ?? newTrace(path, lookups);
    this.traces.set(path, trace);
    this.#tracesByKey.set(nameAt(path, 0), this.tracesOf(nameAt(path, 0)).add(trace));
    return trace;
  }

  tracesOf(key: string): Set<Trace> {
    return this.#tracesByKey.get(key) ?? new Set();
  }

  /**
   * Returns one event of each batch that an undo of `step` depends on (rule 3 in undo.ts). The undo writes to `keys`.
   */
  dependencies(step: Step, keys: ReadonlySet<string>): Dot[] {
    const infos = new Set(unrefused(step).map(({ info }) => info));
    const traces = [...keys].flatMap((key) => [...this.tracesOf(key)]);
    for (const { path, changes } of traces) {
      // An earlier undo depends on everything before it, so the list can start there.
      const from = changes.findLastIndex(({ info }) => info.revertedKeys?.has(nameAt(path, 0)) && !info.isRefused);
      for (const { info } of changes.slice(Math.max(0, from))) if (!info.isRefused) infos.add(info);
    }
    return [...infos].flatMap(({ write }) => write?.currentDots.at(-1) ?? []);
  }

  /** Whether a step on the stacks has deleted the row with this delete, other than as the undo of its insert. */
  hasDeleted(map: Path, id: string): boolean {
    const rows = [...this.done, ...this.undone].flatMap(unrefused).flatMap((batch) => batch.rows);
    return rows.some((row) => row.type === 'deleted' && row.path === map && row.id === id && row.insert === undefined);
  }

  /** Records a batch that is no undo or redo. With `mayJoin`, it joins the last step if it continues typing. */
  add(batch: Batch, mayJoin: boolean): void {
    const group = mayJoin && hasEffect(batch) ? this.done.at(-1) : undefined;
    const last = group && unrefused(group).at(-1);
    if (hasEffect(batch)) {
      this.#lastChangeNumber = batch.info.number;
      for (const step of this.undone.splice(0)) this.#place(step);
    }
    if (group === undefined || last === undefined || !continuesTyping(last, batch))
      this.#beginStep(batch, false, undefined);
    else {
      if (last !== unrefused(group)[0]) this.#spare.add(last);
      this.#addToStep(batch, group);
    }
    this.#trim();
  }

  /**
   * Records the batch that has reverted the top step of a stack. Without one, nothing of the step could be reverted.
   */
  pop(step: Step, batch?: Batch): void {
    this.#stackOf(step).pop();
    if (batch === undefined) step.isSkipped = true;
    else step.revertedBy = batch.info;
    this.#place(step);
    if (batch !== undefined) this.#beginStep(batch, !step.isUndo, unrefused(step)[0]?.info);
    this.#trim();
  }

  /** Forgets each step that has a batch which `isKept` rejects. */
  keepOnly(isKept: (batch: Batch) => boolean): void {
    for (const [batch, step] of this.#batches) if (!isKept(batch)) this.#forgetStep(step);
    this.#rebuild();
  }

  /**
   * Marks the batches that `isRefused` selects, and returns those that were not marked before. `isRefusedForItself` is
   * false for one that was refused because a batch that it depends on was.
   */
  refuse(isRefused: (info: BatchInfo) => boolean, isRefusedForItself = (_: BatchInfo): boolean => false): Batch[] {
    const refused = [...this.#batches.keys()].filter(({ info }) => !info.isRefused && isRefused(info));
    for (const { info, changes } of refused) {
      info.isRefused = true;
      for (const change of changes) change.trace.refuse(change);
    }
    if (refused.length === 0) return refused;
    const causes = new Set(refused.map(({ info }) => info).filter(isRefusedForItself));
    for (const step of new Set(this.#batches.values()))
      if (step.revertedBy !== undefined && causes.has(step.revertedBy)) this.#countRefusal(step);
    this.#rebuild();
    return refused;
  }

  /**
   * Gives a step up if its undo keeps being refused:
   *
   * 1. Ann changes a unique name from "a" to "b". Bob then gives "a" to another row.
   * 2. Ann's undo is refused, and the step is on top of her stack again.
   * 3. Her second undo is refused too. If the step came back each time, she could never undo the ones before it.
   */
  #countRefusal(step: Step): void {
    if (++step.refusalCount < REFUSALS_MAX) return;
    step.isSkipped = true;
    this.#overtakeBy(step);
  }

  /** Drops the top step of a stack, because its undo or redo has failed and would fail again. */
  giveUp(step: Step): void {
    this.#overtakeBy(step);
    this.pop(step);
  }

  #overtakeBy(step: Step): void {
    // The change stays, so earlier changes of its record cannot be undone either. Additions can, as they commute.
    for (const change of step.isUndo ? [] : changesOf(step).values())
      if (isEffective(change) && (!isCounter(change.trace.path) || isReset(change))) change.trace.overtake(change);
  }

  #beginStep(batch: Batch, isUndo: boolean, reverts: BatchInfo | undefined): void {
    const step = { batches: [], number: batch.info.number, isUndo, reverts, refusalCount: 0 };
    this.#addToStep(batch, step);
    this.#place(step);
  }

  #addToStep(batch: Batch, step: Step): void {
    step.batches.push(batch);
    this.#batches.set(batch, step);
    this.#byteCount += bytesOf(batch);
  }

  #stackOf({ isUndo }: Step): Step[] {
    return isUndo ? this.undone : this.done;
  }

  /** Puts a step on top of its stack if it belongs there, and notes which of its batches are spare. */
  #place(step: Step): void {
    const batches = unrefused(step);
    const isOver = step.isSkipped || step.revertedBy?.isRefused === false || step.reverts?.isRefused;
    const isCurrent = !isOver && !(step.isUndo && step.number < this.#lastChangeNumber) && batches.some(hasEffect);
    if (isCurrent) this.#stackOf(step).push(step);
    for (const batch of step.batches)
      if (!isCurrent || (batch !== batches[0] && batch !== batches.at(-1))) this.#spare.add(batch);
  }

  #rebuild(): void {
    this.done.length = this.undone.length = 0;
    this.#spare.clear();
    for (const step of new Set(this.#batches.values())) this.#place(step);
    this.#trim();
  }

  /** Keeps the limits. Spare batches go first, then the oldest steps to undo, then those to redo. */
  #trim(): void {
    const { stepsMax, bytesMax, mayBeRefused } = this.#limits;
    for (const batch of this.#spare) {
      if (mayBeRefused && this.#spare.size <= SPARE_BATCHES_MAX && this.#byteCount <= bytesMax) break;
      this.#forgetBatch(batch);
    }
    while (this.done.length + this.undone.length > stepsMax || this.#byteCount > bytesMax)
      this.#forgetStep((this.done.length > 0 ? this.done : this.undone).shift() as Step);
  }

  #forgetStep({ batches }: Step): void {
    for (const batch of [...batches]) this.#forgetBatch(batch);
  }

  #forgetBatch(batch: Batch): void {
    const { batches } = this.#batches.get(batch) as Step;
    batches.splice(batches.indexOf(batch), 1);
    this.#batches.delete(batch);
    this.#spare.delete(batch);
    this.#byteCount -= bytesOf(batch);
    for (const change of batch.changes) {
      const { trace } = change;
      if (trace.forget(change)) continue;
      const key = nameAt(trace.path, 0);
      this.traces.delete(trace.path);
      this.tracesOf(key).delete(trace);
      if (this.tracesOf(key).size === 0) this.#tracesByKey.delete(key);
    }
  }
}
