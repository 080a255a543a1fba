/**
 * Leaves notes on a leaf about the undos and redos that add to counters. The store corrects those whose step turns out
 * to be refused, even after this history has ended (src/store/undo-log.ts).
 *
 * A note is stored in the commit of its write. A follower tab learns the write's dots only when that is durable, so its
 * note follows in the next commit.
 */
import { clockOf } from '../../crdts/clock.ts';
import { typeOf } from '../../crdts/path.ts';
import { counterValue, isCounterPresent } from '../../crdts/types/counter.ts';
import type { Write } from '../node/write.ts';
import type { Runs, UndoNote } from '../store/undo-log.ts';
import { hostOf, type Source } from './source.ts';
import { safeAmounts, type Written } from './undo-step.ts';
import type { Trace } from './undo-trace.ts';

/** A note names this many earlier undos and redos of its step. Those before them count as accepted. */
const REVERTED_MAX = 32;

interface Draft extends Pick<UndoNote, 'additions' | 'resets'> {
  readonly write: Write;
  readonly reverted: readonly Write[];
}

export class UndoNotes {
  readonly #source: Source;
  /** The counters that a note has mentioned. */
  readonly #noted = new WeakSet<Trace>();
  /** The notes whose dots are not known yet, oldest first. */
  readonly #drafts: Draft[] = [];

  constructor(source: Source) {
    this.#source = source;
  }

  /** Call after each recorded write. For an undo or redo, `reverted` has the earlier writes of its step, newest first. */
  written(records: readonly Written[], write: Write, reverted: readonly Write[]): void {
    const counters = records.filter(({ path }) => typeOf(path) === 'counter');
    const resets = counters.filter(({ trace, after }) => this.#noted.has(trace) && !isCounterPresent(after));
    const added = reverted.length === 0 ? [] : counters.filter(({ after }) => isCounterPresent(after));
    if (added.length + resets.length === 0) return;
    for (const { trace } of added) this.#noted.add(trace);
    const additions = added.flatMap(({ path, before, after }) =>
      safeAmounts(counterValue(after) - counterValue(before)).map((amount) => [path, amount] as const),
    );
    const draft = {
      write,
      reverted: reverted.slice(0, REVERTED_MAX),
      additions,
      resets: resets.map(({ path }) => path),
    };
    if (this.#drafts.push(draft) > 1) return;
    if (write.dots.length > 0) this.#store();
    // A flush calls listeners that may write, so it waits until this write has ended.
    else queueMicrotask(() => void this.#source.store.flush().then(this.#store, this.#store));
  }

  readonly #store = (): void => {
    const notes = this.#drafts
      .splice(0)
      .map(({ write, reverted, ...rest }) => ({ runs: runsOf(write), reverted: reverted.map(runsOf), ...rest }));
    // It fails only if the store has closed or failed, which the store reports itself.
    hostOf(this.#source.store)
      .slot?.noteUndos?.(notes)
      .catch(() => {});
  };
}

function runsOf({ dots }: Write): Runs {
  const runs: Runs[number][] = [];
  clockOf(dots).forEach((...run) => runs.push(run));
  return runs;
}
