/**
 * The undo and redo stacks, and what a refusal does to them.
 *
 * An *action* is one thing that the user did. Its *turns* are its writes in order: the first write, those that type on,
 * each undo and each redo. A member may refuse any of them, long after the next was made. So the stacks follow from
 * the turns that are not refused: the last one that changed direction is on a stack.
 *
 *     do, undo                       the undo is on the redo stack
 *     do, undo (refused)             the step is on the undo stack again
 *     do (refused), type on          the second write is on the undo stack
 *     do (refused), undo             nothing is on a stack, and the undo is *surplus*
 *
 * A surplus turn repeats the direction of the one before it. It must not change a counter, so the store takes its
 * additions back (undo-notes.ts).
 *
 * Turns that are on no stack are *spare*. A leaf keeps them for refusals that are still to come, and gives them up
 * first at a limit. A turn that is given up counts as accepted.
 */
import type { Path } from '../../../crdts/path.ts';
import type { Edit } from '../../../crdts/records.ts';
import type { Write } from '../../runtime/node/write.ts';
import type { Step } from './undo-step.ts';
import type { Change, Trace } from './undo-trace.ts';

/** About an hour of typing without a connection. */
const SPARE_TURNS_MAX = 10_000;

interface Action {
  readonly turns: Turn[];
  /** Whether the action was in effect before the first turn that is still kept. */
  wasDone: boolean;
}

export interface Turn {
  readonly step: Step;
  readonly action: Action;
  /** Counts all turns of the history. */
  readonly number: number;
  readonly isUndo: boolean;
  /** For an undo or redo: the number of the turn that it has reverted. Otherwise 0. */
  readonly reverts: number;
  /** Undefined if the turn cannot be refused. */
  write: Write | undefined;
  isRefused: boolean;
  /** Nothing of the step could be reverted. */
  isSpent: boolean;
}

export interface Limits {
  readonly stepsMax: number;
  readonly bytesMax: number;
  readonly mayBeRefused: boolean;
}

const turnOf = new WeakMap<Change, Turn>();

/** Returns undefined if the write that made the change cannot be refused. */
export const writeOf = (change: Change): Write | undefined => turnOf.get(change)?.write;

export class Stacks {
  /** Both oldest first. */
  readonly done: Turn[] = [];
  readonly undone: Turn[] = [];
  /** The latest trace of each record that a turn has changed. */
  readonly traces = new Map<Path, Trace>();
  /** The refused changes that removed a value, each with the number of turns when its refusal became known. */
  readonly refusedRemovals = new Map<Change, number>();
  readonly #limits: Limits;
  readonly #spare = new Set<Turn>();
  #byteCount = 0;
  #turnCount = 0;
  /** The number of the last new change. The undos before it cannot be redone. */
  #changedAt = 0;

  constructor(limits: Limits) {
    this.#limits = limits;
  }

  /** Records a new change. With `mayJoin`, it joins the last step if it only types on. */
  add(step: Step, write: Write | undefined, mayJoin: boolean): void {
    if (step.changes.length + step.files.length === 0) return;
    const last = this.done.at(-1);
    const group = mayJoin && !step.isEmpty && last?.step.isContinuedBy(step) ? last : undefined;
    const turn = this.#newTurn(group?.action ?? { turns: [], wasDone: false }, step, write);
    group?.step.extendTo(step);
    if (!step.isEmpty) {
      for (const undone of this.undone.splice(0)) this.#spare.add(undone);
      this.#changedAt = turn.number;
    }
    if (group !== undefined || step.isEmpty) this.#spare.add(turn);
    else this.done.push(turn);
    this.#trim();
  }

  /** Records the write that has reverted the top turn of a stack. */
  addInverse(reverted: Turn, step: Step, write: Write | undefined): void {
    this.#spare.add(this.#stackOf(reverted).pop() as Turn);
    const turn = this.#newTurn(reverted.action, step, write, reverted);
    if (step.isEmpty) this.#spare.add(turn);
    else this.#stackOf(turn).push(turn);
    this.#trim();
  }

  /** Removes the top turn of a stack, because nothing of it can be reverted. */
  skip(turn: Turn): void {
    turn.isSpent = true;
    this.#spare.add(this.#stackOf(turn).pop() as Turn);
    this.#trim();
  }

  /** Forgets each action that has a step which `isKept` rejects. */
  keepOnly(isKept: (step: Step) => boolean): void {
    for (const { action, step } of this.#all()) if (!isKept(step)) this.#forgetAll(action);
    this.#rebuild();
  }

  /** Marks the turns whose write was refused. Returns false if there is no new one. */
  refuse(isRefused: (write: Write) => boolean): boolean {
    const refused = this.#all().filter((turn) => !turn.isRefused && turn.write !== undefined && isRefused(turn.write));
    if (refused.length === 0) return false;
    const traces = new Set<Trace>();
    for (const turn of refused) {
      turn.isRefused = true;
      for (const change of turn.step.changes) {
        change.isRefused = true;
        change.trace.discount(change);
        if (change.after === undefined) this.refusedRemovals.set(change, this.#turnCount);
        traces.add(change.trace);
      }
    }
    for (const trace of traces) trace.skipRefused();
    this.#rebuild();
    return true;
  }

  get turnCount(): number {
    return this.#turnCount;
  }

  /** Returns the edits that correct the accepted undos and redos among the first `count` turns. See `Step.repairs`. */
  repairs(count: number, nowMs: number): Edit[] {
    const all = this.#all();
    const turns = new Map(all.map((turn) => [turn.number, turn]));
    const runs = [...new Set(all.map(({ action }) => action))].map(runsOf);
    const surplus = new Set(runs.flatMap((each) => each.flatMap((run, i) => run.slice(Math.min(i, 1)))));
    const edits = all.flatMap((turn) => {
      const reverted = turns.get(turn.reverts);
      if (reverted === undefined || turn.isRefused || turn.number > count) return [];
      if (surplus.has(turn)) turn.step.discountAdditions();
      const role = surplus.has(turn) ? 'surplus' : surplus.has(reverted) ? 'first' : 'inverse';
      return turn.step.repairs(reverted.step, role, nowMs);
    });
    this.#rebuild();
    return edits;
  }

  #stackOf({ isUndo }: Turn): Turn[] {
    return isUndo ? this.undone : this.done;
  }

  /** Oldest first. */
  #all(): Turn[] {
    const actions = new Set([...this.done, ...this.undone, ...this.#spare].map(({ action }) => action));
    return [...actions].flatMap(({ turns }) => turns).sort((a, b) => a.number - b.number);
  }

  #rebuild(): void {
    const all = this.#all();
    const current = new Set<Turn>();
    for (const action of new Set(all.map(({ action }) => action))) {
      const run = runsOf(action).slice(1).at(-1) ?? [];
      const [first] = run;
      if (first === undefined) continue;
      for (const { step } of run) first.step.extendTo(step);
      if (!first.isSpent && !first.step.isEmpty && (!first.isUndo || first.number > this.#changedAt))
        current.add(first);
    }
    this.done.length = this.undone.length = 0;
    this.#spare.clear();
    for (const turn of all) {
      if (current.has(turn)) this.#stackOf(turn).push(turn);
      else this.#spare.add(turn);
    }
    this.#trim();
  }

  #newTurn(action: Action, step: Step, write: Write | undefined, reverted?: Turn): Turn {
    const direction = { isUndo: reverted?.isUndo === false, reverts: reverted?.number ?? 0 };
    const turn = { step, action, number: ++this.#turnCount, ...direction, write, isRefused: false, isSpent: false };
    action.turns.push(turn);
    this.#byteCount += step.byteCount;
    for (const change of step.changes) {
      change.turnNumber = turn.number;
      change.isInverse = reverted !== undefined;
      change.trace.add(change);
      turnOf.set(change, turn);
      this.traces.set(change.path, change.trace);
    }
    return turn;
  }

  // ---------------------------------------------------------------- limits

  #trim(): void {
    const { stepsMax, bytesMax, mayBeRefused } = this.#limits;
    for (const turn of this.#spare) {
      if (mayBeRefused && this.#spare.size <= SPARE_TURNS_MAX && this.#byteCount <= bytesMax) break;
      this.#giveUp(turn);
    }
    while (this.done.length + this.undone.length > stepsMax || this.#byteCount > bytesMax)
      this.#forgetAll(((this.done.length > 0 ? this.done : this.undone).shift() as Turn).action);
  }

  #giveUp(turn: Turn): void {
    const { action } = turn;
    const earlier = action.turns.slice(0, action.turns.indexOf(turn)).findLast(({ isRefused }) => !isRefused);
    if (!turn.isRefused && earlier === undefined) action.wasDone = !turn.isUndo;
    else if (!turn.isRefused && earlier?.isUndo === turn.isUndo) {
      earlier.step.extendTo(turn.step, true);
      earlier.write = undefined;
    }
    action.turns.splice(action.turns.indexOf(turn), 1);
    this.#release(turn);
  }

  #forgetAll({ turns }: Action): void {
    for (const turn of turns.splice(0)) this.#release(turn);
  }

  #release(turn: Turn): void {
    this.#spare.delete(turn);
    this.#byteCount -= turn.step.byteCount;
    for (const change of turn.step.changes) {
      const { path, trace } = change;
      trace.remove(change);
      this.refusedRemovals.delete(change);
      if (trace.changes.length === 0 && this.traces.get(path) === trace) this.traces.delete(path);
    }
  }
}

/** Returns the write of the turn, then that of the turn which it has reverted, and so on, while they may be refused. */
export function writesUpTo(last: Turn): Write[] {
  const writes: Write[] = [];
  let wanted = last.number;
  for (const { number, reverts, write } of last.action.turns.toReversed()) {
    if (number !== wanted) continue;
    if (write === undefined) break;
    writes.push(write);
    wanted = reverts;
  }
  return writes;
}

/** Splits the accepted turns wherever the direction changes. The first run has those before any change. */
function runsOf({ turns, wasDone }: Action): Turn[][] {
  const runs: Turn[][] = [[]];
  let isUndo = !wasDone;
  for (const turn of turns) {
    if (turn.isRefused) continue;
    if (turn.isUndo === isUndo) runs.at(-1)?.push(turn);
    else runs.push([turn]);
    isUndo = turn.isUndo;
  }
  return runs;
}
