/**
 * Leaves notes on a leaf about the undos and redos that add to counters, or that restore a value of this history. The
 * store corrects those that turn out to build on a refused write, even after this history has ended
 * (src/api/store/space/undo-log.ts).
 *
 * A note is stored in the commit of its write. A follower tab therefore sends it with the write. If the leader is of an
 * earlier release, the note follows once the write is durable and its dots are known.
 */
import { toByteString } from '../../../crdts/bytes.ts';
import { typeOf } from '../../../crdts/path.ts';
import { counterValue, isCounterPresent } from '../../../crdts/types/counter.ts';
import type { Write } from '../../runtime/node/write.ts';
import { renamed, type Restored, runsOf, type UndoNote } from '../../api/store/space/undo-note.ts';
import { hostOf, type Source } from './source.ts';
import { type Turn, writeOf, writesUpTo } from './undo-stacks.ts';
import { safeAmounts, type Written } from './undo-step.ts';
import { type Change, isSame, type Trace, valueIn } from './undo-trace.ts';

/** A note names this many earlier writes of its step, and of each value. Those before them count as accepted. */
const EARLIER_MAX = 32;
/** No further origin of a value is noted once its earlier values have this many bytes. */
const ORIGIN_BYTES = 16 * 2 ** 10;

export class UndoNotes {
  readonly #source: Source;
  /** The counters that a note has mentioned. */
  readonly #noted = new WeakSet<Trace>();
  /** The notes that are not stored yet, oldest first. */
  readonly #drafts = new Set<UndoNote<Write>>();
  #isWaiting = false;

  constructor(source: Source) {
    this.#source = source;
  }

  /** Call after each recorded write. An undo or redo has the turn that it has `reverted`. */
  written(records: readonly Written[], write: Write, reverted: Turn | undefined): void {
    const earlier = reverted === undefined ? [] : writesUpTo(reverted).slice(0, EARLIER_MAX);
    const counters = records.filter(({ path }) => typeOf(path) === 'counter');
    const resets = counters.filter(({ trace, after }) => this.#noted.has(trace) && !isCounterPresent(after));
    const added = earlier.length === 0 ? [] : counters.filter(({ after }) => isCounterPresent(after));
    const restored = reverted === undefined ? [] : restoredBy(records, reverted);
    if (added.length + resets.length + restored.length === 0) return;
    for (const { trace } of added) this.#noted.add(trace);
    const additions = added.flatMap(({ path, before, after }) =>
      safeAmounts(counterValue(after) - counterValue(before)).map((amount) => [path, amount] as const),
    );
    const draft = { runs: write, reverted: earlier, additions, resets: resets.map(({ path }) => path), restored };
    this.#drafts.add(draft);
    hostOf(this.#source.store).context?.notes.sendUndoNote?.(draft, () => this.#drafts.delete(draft));
    // A tab becomes the leader only when its earlier writes are done, so their dots are known too.
    if (write.dots.length > 0) return this.#store();
    if (this.#isWaiting) return;
    this.#isWaiting = true;
    // A flush calls listeners that may write, so it waits until this write has ended.
    queueMicrotask(() => void this.#source.store.flush().then(this.#store, this.#store));
  }

  readonly #store = (): void => {
    const notes = Array.from(this.#drafts, (draft) => renamed(draft, runsOf));
    this.#drafts.clear();
    this.#isWaiting = false;
    if (notes.length === 0) return;
    // It fails only if the store has closed or failed, which the store reports itself.
    hostOf(this.#source.store)
      .context?.notes.noteUndos(notes)
      .catch(() => {});
  };
}

/**
 * Returns the values that the records got back from before the turn, if this history had written them. Removals are
 * left out: once their tombstone is collected, the store cannot tell them from a later delete.
 */
function restoredBy(records: readonly Written[], { step }: Turn): Restored<Write>[] {
  const changes = new Map(step.changes.map((change) => [change.trace, change]));
  return records.flatMap(({ path, trace, after }) => {
    const change = changes.get(trace);
    if (change?.before === undefined || typeOf(path) === 'counter' || !isSame(valueIn(path, after, 0), change.before))
      return [];
    const origins = originsOf(change);
    return origins.length === 0 ? [] : [{ path, origins }];
  });
}

function originsOf(last: Change): Restored<Write>['origins'] {
  const { changes } = last.trace;
  const origins: Restored<Write>['origins'][number][] = [];
  for (let index = changes.lastIndexOf(last), bytes = 0; origins.length < EARLIER_MAX && bytes < ORIGIN_BYTES; ) {
    const [next, change] = [changes[index] as Change, changes[--index]];
    const write = change && writeOf(change);
    if (change === undefined || write === undefined || !isSame(next.seen, change.after)) break;
    const { before } = change;
    origins.push([write, before === undefined ? null : [toByteString(before.body), before.expires]]);
    bytes += before?.body.length ?? 0;
  }
  return origins;
}
