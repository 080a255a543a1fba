/**
 * Undo and redo of the changes that this tab or process has made. An undo is a new write, which syncs like any other.
 * It reverts only what nobody else has changed since (undo-step.ts).
 *
 * A write or batch is one step. Undoing a step is a write too, and that write is the step which redo reverts. A step
 * that a member refuses leaves the history (undo-stacks.ts). Files have steps too (undo-files.ts).
 *
 * The history is in memory and ends with the page. Documents are not recorded, because they have their own undo.
 */
import type { Clock } from '../../../crdts/clock.ts';
import { documentsAt } from '../../../crdts/chunk-path.ts';
import type { Actor } from '../../../crdts/dot.ts';
import { HearsayError } from '../../../crdts/error.ts';
import { endOfPrefix, keysPrefix, type Path } from '../../../crdts/path.ts';
import type { Entry } from '../../../crdts/record.ts';
import { NODES, recordOf } from '../../core/cluster/node-record.ts';
import { check, checkNames, isCount } from '../../platform/system/checks.ts';
import { BATCH_BYTES_MAX, BATCH_OPERATIONS_MAX } from '../../runtime/node/limits.ts';
import type { Write } from '../../runtime/node/write.ts';
import type { AppStore } from '../../api/store/app-store.ts';
import { refusalsOf } from '../../api/store/space/refusals.ts';
import type { WritingHost } from '../../api/store/space/store-host.ts';
import { isRefused } from '../../api/store/space/undo-log.ts';
import { type Live, LiveValue, reportErrors } from './live.ts';
import { onRights } from './rights.ts';
import { hostOf, type Source, sourceOf } from './source.ts';
import { type FileChange, fileIn, UndoFiles } from './undo-files.ts';
import { UndoNotes } from './undo-notes.ts';
import { Stacks, type Turn } from './undo-stacks.ts';
import { isEditedFlag, Step, type Written } from './undo-step.ts';
import { newTrace } from './undo-trace.ts';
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
  readonly #stacks: Stacks;
  readonly #files: UndoFiles;
  /** The events of this device that members have refused. Undefined on a member. */
  readonly #refusals: { readonly dots: Clock } | undefined;
  /** Undefined on a member. */
  readonly #notes: UndoNotes | undefined;
  /** The refused events that the stacks know of. */
  #refused: Clock | undefined;
  /** The monotonic time until which a write may join the last step. */
  #groupEndMs = 0;
  /** Set while the write of an undo or redo is being made. `files` is what that does to files. */
  #reverting: { readonly turn: Turn; readonly files: readonly FileChange[] } | null = null;
  #isRepairDue = false;
  /** Set while the write of a repair is being made. It continues the traces, but is no step. */
  #isRepairing = false;
  /** Ends the wait of `#repair`. Null while it does not run. */
  #waiting: AbortController | null = null;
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
    const refusals = this.#source.store.status().leaf && refusalsOf(this.#host.context);
    this.#refusals = refusals;
    this.#notes = refusals && new UndoNotes(this.#source);
    this.#stacks = new Stacks({ stepsMax, bytesMax, mayBeRefused: refusals !== undefined });
    this.#files = new UndoFiles(this.#source, (path) => this.#isRecorded(path));
    const follow = (wake: () => void): (() => void) => {
      this.#wakes.add(wake);
      return () => void this.#wakes.delete(wake);
    };
    this.canUndo = new LiveValue(() => this.#stacks.done.length > 0, follow);
    this.canRedo = new LiveValue(() => this.#stacks.undone.length > 0, follow);
    const whileOpen = (work: () => void): void => (this.#host.isClosed ? this.close() : reportErrors(work));
    this.#stops = [
      this.#source.onWrite((before, write) => whileOpen(() => this.#written(before, write))),
      this.#source.onStep((paths) => whileOpen(() => this.#changed(paths))),
      onRights(this.#source.store, ({ write }) => this.#keepWritable(write.map(keysPrefix))),
      this.#files.follow((change) => this.#record([], [change], undefined)),
      refusals?.subscribe(() => whileOpen(() => this.#dropRefused())) ?? (() => {}),
    ];
  }

  /**
   * Reverts the latest step. A step that others have overwritten entirely is dropped, and the one before it is reverted
   * instead. Returns undefined if nothing is left to revert. Throws the errors of any write, and then keeps the step.
   * The write rejects if a file cannot be brought back: with `FileUnavailable` if its contents are gone.
   */
  readonly undo = (): Write | undefined => this.#revert(this.#stacks.done);

  /** Reverts the latest undo, like `undo`. A new change discards the steps that could be redone. */
  readonly redo = (): Write | undefined => this.#revert(this.#stacks.undone);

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
    this.#waiting?.abort();
    this.clear();
  };

  #revert(stack: readonly Turn[]): Write | undefined {
    if (this.#source.isWriting)
      throw new HearsayError('InvalidOption', 'undo() and redo() cannot be called inside a batch.');
    this.endGroup();
    try {
      // A follower tab may learn the dots of a write after their refusal.
      this.#refused = undefined;
      this.#dropRefused();
      for (let turn = stack.at(-1); turn !== undefined; turn = stack.at(-1)) {
        const write = this.#revertTurn(turn);
        if (write !== undefined) return write;
        this.#stacks.skip(turn);
      }
      return undefined;
    } finally {
      this.#reverting = null;
      this.#wake();
    }
  }

  /** Returns undefined if nothing of the step can be reverted. */
  #revertTurn(turn: Turn): Write | undefined {
    const nowMs = this.#host.nowMs();
    const isOwnFile = (path: Path, entries: readonly Entry[]): boolean => {
      const file = fileIn(path, entries, nowMs)?.file;
      const isIt = (change: FileChange): boolean => change.path === path && change.after?.file === file;
      return file !== undefined && [turn, ...this.#stacks.done].some(({ step }) => step.files.some(isIt));
    };
    const reversal = turn.step.reversal(this.#stacks, isOwnFile, nowMs);
    const { edits, changes, start } = this.#files.plan(reversal.files, reversal.edits);
    if (edits.length + changes.length === 0) return undefined;
    this.#reverting = { turn, files: changes };
    this.#host.context?.notes.keepCommitOpen();
    // Other histories of this store treat the write as somebody else's.
    const write = unrecorded(this.#source, () => this.#host.write(edits));
    const restored = start();
    if (restored === undefined) return write;
    restored.catch((error: HearsayError) => {
      if (edits.length > 0 || error.code !== 'WriteRefused') return;
      this.#stacks.refuse((each) => each === write);
      this.#wake();
    });
    return write.waitingFor(restored.then(() => ({ acknowledged: [], missing: [] })));
  }

  #written(touched: ReadonlyMap<Path, readonly Entry[]>, write: Write): void {
    if (this.#isRepairing) {
      this.#isRepairing = false;
      return void this.#follow(touched, true, this.#host.nowMs());
    }
    const reverting = this.#reverting;
    this.#reverting = null;
    if (reverting === null) this.#dropRefused();
    const nowMs = this.#host.nowMs();
    const records = this.#follow(touched, reverting !== null || !isUnrecorded(this.#source), nowMs);
    this.#notes?.written(records, write, reverting?.turn);
    if (records.length > BATCH_OPERATIONS_MAX) return this.clear();
    this.#record(records, reverting?.files ?? this.#files.changesIn(records, nowMs), write, reverting?.turn);
  }

  #record(records: readonly Written[], files: readonly FileChange[], write: Write | undefined, reverted?: Turn): void {
    const step = new Step(this.#source, records, files, this.#host.nowMs());
    // An undo is one batch. If the step does not fit one, undo must not revert an older step in its place.
    if (!step.fits(BATCH_OPERATIONS_MAX, BATCH_BYTES_MAX)) return this.clear();
    this.#files.keep(files);
    if (reverted !== undefined) this.#stacks.addInverse(reverted, step, write);
    else {
      const monoMs = performance.now();
      this.#stacks.add(step, write, monoMs < this.#groupEndMs);
      if (!step.isEmpty) this.#groupEndMs = monoMs + this.#groupMs;
    }
    this.#wake();
  }

  #dropRefused(): void {
    const refused = this.#refusals?.dots;
    if (refused === undefined || refused.isEmpty || refused === this.#refused) return;
    this.#refused = refused;
    if (!this.#stacks.refuse(({ dots }) => isRefused(dots, refused))) return;
    this.#wake();
    this.#isRepairDue = true;
    // It fails if the store closes, or if a key may no longer be written.
    if (this.#waiting === null) this.#repair().catch(() => {});
  }

  /**
   * An undo that was made before a refusal was known may have restored a refused value or amount. This corrects it. It
   * first waits for the verdict on that undo, which may be refused too.
   */
  async #repair(): Promise<void> {
    const { signal } = (this.#waiting = new AbortController());
    try {
      while (this.#isRepairDue) {
        this.#isRepairDue = false;
        const { turnCount } = this.#stacks;
        await this.#source.store.synced({ signal });
        this.#dropRefused();
        const edits = this.#stacks.repairs(turnCount, this.#host.nowMs());
        this.#isRepairing = true;
        if (edits.length > 0) unrecorded(this.#source, () => void this.#host.write(edits));
        this.#isRepairing = false;
        this.#wake();
      }
    } finally {
      this.#isRepairing = false;
      this.#waiting = null;
    }
  }

  /** Notes a local write in the traces. Returns the records that belong in the history. */
  #follow(touched: ReadonlyMap<Path, readonly Entry[]>, isOwn: boolean, nowMs: number): Written[] {
    const records: Written[] = [];
    for (const [path, before] of touched) {
      const known = this.#stacks.traces.get(path);
      if (!(isOwn ? this.#isRecorded(path) : known !== undefined)) continue;
      const after = this.#host.entries(path);
      if (isSameRecord(before, after)) continue;
      if (!isOwn) {
        known?.check(after, nowMs);
        continue;
      }
      // A write that replaces a concurrent one has taken somebody else's change with it.
      if (known?.check(before, nowMs) && known.concurrent(before, nowMs).length > 0) known.isBroken = true;
      const trace = known === undefined || known.isBroken ? newTrace(path, this.#isSameNode) : known;
      trace.recordWrite(before, after, nowMs);
      if (records.push({ path, trace, before, after }) > BATCH_OPERATIONS_MAX) break;
    }
    return records;
  }

  readonly #isSameNode = (...actors: Actor[]): boolean =>
    [...(this.#host.context?.observed?.engine.storedRows(NODES, endOfPrefix(NODES)) ?? [])].some(([path, row]) => {
      const runs = recordOf(path.slice(NODES.length), row)?.runs ?? [];
      return actors.every((actor) => runs.some((run) => run.actor === actor));
    });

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
    if (this.#source.isWriting) return;
    this.#files.endWrite();
    this.#dropRefused();
    const { traces } = this.#stacks;
    if (traces.size === 0) return;
    const nowMs = this.#host.nowMs();
    for (const path of paths ?? traces.keys()) traces.get(path)?.check(this.#host.entries(path), nowMs);
  }

  /** Drops the steps that the token forbids. They cannot be reverted, and hold values that the user may not read. */
  #keepWritable(prefixes: readonly Path[]): void {
    this.#stacks.keepOnly(({ changes, files }) =>
      [...changes, ...files].every(({ path }) => prefixes.some((prefix) => path.startsWith(prefix))),
    );
    this.endGroup();
    this.#wake();
  }

  #wake(): void {
    for (const wake of [...this.#wakes]) wake();
  }
}

const isSameRecord = (a: readonly Entry[], b: readonly Entry[]): boolean =>
  a.length === b.length && a.every(({ actor, n }, i) => actor === b[i]?.actor && n === b[i].n);
