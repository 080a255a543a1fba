/**
 * Undo and redo of the changes that this tab or process has made. An undo is a new write, which syncs like any other.
 * It reverts only what nobody else has changed since (undo-step.ts).
 *
 * A write or batch is one step. Undoing a step is a write too, and that write is the step which redo reverts.
 *
 * The history is in memory and ends with the page. Documents are not recorded, because they have their own undo.
 */
import { documentsAt } from '../../crdts/chunk-path.ts';
import { HearsayError } from '../../crdts/error.ts';
import { keysPrefix, type Path } from '../../crdts/path.ts';
import type { Entry } from '../../crdts/record.ts';
import { check, checkNames, isCount } from '../node/checks.ts';
import { BATCH_BYTES_MAX, BATCH_OPERATIONS_MAX } from '../node/limits.ts';
import type { Write } from '../node/write.ts';
import type { AppStore } from '../store/app-store.ts';
import type { WritingHost } from '../store/store-host.ts';
import { type Live, LiveValue, reportErrors } from './live.ts';
import { onRights } from './rights.ts';
import { hostOf, type Source, sourceOf } from './source.ts';
import { isEditedFlag, Step, type Written } from './undo-step.ts';
import { newTrace, type Trace } from './undo-trace.ts';
import { isUnrecorded, unrecorded } from './unrecorded.ts';

export interface UndoOptions {
  /** Records only the keys that start with one of these prefixes. Default: all keys. */
  readonly prefixes?: readonly string[] | undefined;
  /** Successive edits of the same registers are one step while they are less than this far apart. Default: 500. */
  readonly groupMs?: number | undefined;
  /** The number of steps to keep. The oldest are dropped first. Default: 100. */
  readonly stepsMax?: number | undefined;
  /** The approximate memory for all steps. Default: 16 MiB. */
  readonly bytesMax?: number | undefined;
}

/** Starts recording the writes to `store`, which may be a view or a session. Throws `InvalidOption`. */
export const undoHistory = (store: AppStore<Write>, options: UndoOptions = {}): UndoHistory =>
  new UndoHistory(store, options);

/** The methods are bound, so they can be passed as event handlers. */
export class UndoHistory {
  readonly canUndo: Live<boolean>;
  readonly canRedo: Live<boolean>;
  readonly #source: Source;
  readonly #host: WritingHost;
  readonly #prefixes: readonly Path[];
  readonly #groupMs: number;
  readonly #stepsMax: number;
  readonly #bytesMax: number;
  /** Both oldest first. */
  readonly #done: Step[] = [];
  readonly #undone: Step[] = [];
  #byteCount = 0;
  /** The latest trace of each record that has a change in either stack. */
  readonly #traces = new Map<Path, Trace>();
  /** The monotonic time until which a write may join the last step. */
  #groupEndMs = 0;
  /** Set while the write of an undo or redo is being made. */
  #reverting: { readonly from: Step[]; readonly to: Step[] } | null = null;
  readonly #wakes = new Set<() => void>();
  readonly #stops: readonly (() => void)[];

  /** Internal: use `undoHistory`. */
  constructor(store: AppStore<Write>, options: UndoOptions) {
    check('options', options, typeof options === 'object' && options !== null, 'an object');
    checkNames(options, ['prefixes', 'groupMs', 'stepsMax', 'bytesMax']);
    const { prefixes = [''], groupMs = 500, stepsMax = 100, bytesMax = 16 * 2 ** 20 } = options;
    const arePrefixes = Array.isArray(prefixes) && prefixes.every((each) => typeof each === 'string');
    check('prefixes', prefixes, arePrefixes, 'a list of key prefixes');
    check('groupMs', groupMs, typeof groupMs === 'number' && groupMs >= 0, 'a duration in ms');
    check('stepsMax', stepsMax, isCount(stepsMax, 1, 100_000), 'an integer from 1 to 100,000');
    check('bytesMax', bytesMax, isCount(bytesMax, 1, 2 ** 30), 'an integer from 1 to 1,073,741,824');
    this.#source = sourceOf(store);
    this.#host = hostOf(store);
    this.#prefixes = prefixes.map(keysPrefix);
    this.#groupMs = groupMs;
    this.#stepsMax = stepsMax;
    this.#bytesMax = bytesMax;
    const follow = (wake: () => void): (() => void) => {
      this.#wakes.add(wake);
      return () => void this.#wakes.delete(wake);
    };
    this.canUndo = new LiveValue(() => this.#done.length > 0, follow);
    this.canRedo = new LiveValue(() => this.#undone.length > 0, follow);
    this.#stops = [
      this.#source.onWrite((before) => reportErrors(() => this.#written(before))),
      this.#source.onStep((paths) => reportErrors(() => this.#changed(paths))),
      onRights(this.#source.store, ({ write }) => this.#keepWritable(write.map(keysPrefix))),
    ];
  }

  /**
   * Reverts the latest step. A step that others have overwritten entirely is dropped, and the one before it is reverted
   * instead. Returns undefined if nothing is left to revert. Throws the errors of any write, and then keeps the step.
   */
  readonly undo = (): Write | undefined => this.#revert(this.#done, this.#undone);

  /** Reverts the latest undo, like `undo`. A new change discards the steps that could be redone. */
  readonly redo = (): Write | undefined => this.#revert(this.#undone, this.#done);

  /** Makes the next write a step of its own. Call it when an input loses the focus. */
  readonly endGroup = (): void => {
    this.#groupEndMs = 0;
  };

  /** Forgets all steps. */
  readonly clear = (): void => {
    this.#dropAll();
    this.#wake();
  };

  /** Forgets all steps and stops recording. */
  readonly close = (): void => {
    for (const stop of this.#stops) stop();
    this.clear();
  };

  #revert(from: Step[], to: Step[]): Write | undefined {
    if (this.#source.isWriting)
      throw new HearsayError('InvalidOption', 'undo() and redo() cannot be called inside a batch.');
    this.endGroup();
    try {
      for (let step = from.at(-1); step !== undefined; step = from.at(-1)) {
        const edits = step.edits(this.#host.nowMs());
        if (edits.length > 0) {
          this.#reverting = { from, to };
          // Other histories of this store treat the write as somebody else's.
          return unrecorded(this.#source, () => this.#host.write(edits));
        }
        this.#drop(from.splice(-1));
      }
      return undefined;
    } finally {
      this.#reverting = null;
      this.#wake();
    }
  }

  #written(touched: ReadonlyMap<Path, readonly Entry[]>): void {
    const reverting = this.#reverting;
    this.#reverting = null;
    const nowMs = this.#host.nowMs();
    const records = this.#follow(touched, reverting !== null || !isUnrecorded(this.#source), nowMs);
    if (records.length > BATCH_OPERATIONS_MAX) return this.clear();
    const step = new Step(this.#source, records, nowMs);
    if (reverting !== null) {
      this.#push(reverting.to, step);
      this.#drop(reverting.from.splice(-1));
    } else if (step.changes.length > 0) {
      const monoMs = performance.now();
      const isGrouped = monoMs < this.#groupEndMs && this.#done.at(-1)?.isContinuedBy(step) === true;
      if (!isGrouped) this.#push(this.#done, step);
      this.#drop(this.#undone.splice(0));
      this.#groupEndMs = monoMs + this.#groupMs;
    }
    this.#keepWithinLimits(step);
    this.#wake();
  }

  /** Notes a local write in the traces. Returns the records that belong in the history. */
  #follow(touched: ReadonlyMap<Path, readonly Entry[]>, isOwn: boolean, nowMs: number): Written[] {
    const records: Written[] = [];
    for (const [path, before] of touched) {
      const known = this.#traces.get(path);
      if (!(isOwn ? this.#isRecorded(path) : known !== undefined)) continue;
      const after = this.#host.entries(path);
      if (isSameRecord(before, after)) continue;
      if (!isOwn) {
        known?.check(after, nowMs);
        continue;
      }
      // A write that replaces a concurrent one has taken somebody else's change with it.
      if (known?.check(before, nowMs) && known.concurrent(before, nowMs).length > 0) known.isBroken = true;
      const trace = known === undefined || known.isBroken ? newTrace(path) : known;
      trace.wrote(before, after, nowMs);
      if (records.push({ path, trace, before, after }) > BATCH_OPERATIONS_MAX) break;
    }
    return records;
  }

  #isRecorded(path: Path): boolean {
    return (
      this.#prefixes.some((prefix) => path.startsWith(prefix)) &&
      documentsAt(path) === null &&
      !isEditedFlag(this.#source, path)
    );
  }

  /** Checks the traces early, so that they notice a change that leaves no sign, such as an add and a later remove. */
  #changed(paths: readonly Path[] | null): void {
    if (this.#source.isDestroyed) return this.close();
    if (this.#traces.size === 0 || this.#source.isWriting) return;
    const nowMs = this.#host.nowMs();
    for (const path of paths ?? this.#traces.keys()) this.#traces.get(path)?.check(this.#host.entries(path), nowMs);
  }

  /** Drops the steps that the token forbids. They cannot be reverted, and hold values that the user may not read. */
  #keepWritable(prefixes: readonly Path[]): void {
    const isWritable = ({ changes }: Step): boolean =>
      changes.every(({ path }) => prefixes.some((prefix) => path.startsWith(prefix)));
    for (const stack of [this.#done, this.#undone]) {
      for (const step of stack.splice(0)) {
        if (isWritable(step)) stack.push(step);
        else this.#drop([step]);
      }
    }
    this.endGroup();
    this.#wake();
  }

  #push(stack: Step[], step: Step): void {
    if (step.changes.length === 0) return;
    stack.push(step);
    this.#byteCount += step.byteCount;
    for (const { path, trace } of step.changes) {
      trace.changeCount++;
      this.#traces.set(path, trace);
    }
  }

  #drop(steps: readonly Step[]): void {
    for (const { changes, byteCount } of steps) {
      this.#byteCount -= byteCount;
      for (const { path, trace } of changes)
        if (--trace.changeCount === 0 && this.#traces.get(path) === trace) this.#traces.delete(path);
    }
  }

  #dropAll(): void {
    this.#drop([...this.#done.splice(0), ...this.#undone.splice(0)]);
  }

  /** An undo is one batch. If `latest` does not fit one, undo must not revert an older step in its place. */
  #keepWithinLimits(latest: Step): void {
    if (latest.operationCount > BATCH_OPERATIONS_MAX || latest.byteCount > BATCH_BYTES_MAX) return this.#dropAll();
    while (this.#done.length + this.#undone.length > this.#stepsMax || this.#byteCount > this.#bytesMax)
      this.#drop((this.#done.length > 0 ? this.#done : this.#undone).splice(0, 1));
  }

  #wake(): void {
    for (const wake of [...this.#wakes]) wake();
  }
}

const isSameRecord = (a: readonly Entry[], b: readonly Entry[]): boolean =>
  a.length === b.length && a.every(({ actor, n }, i) => actor === b[i]?.actor && n === b[i].n);
