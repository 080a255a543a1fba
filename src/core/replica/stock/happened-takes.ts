/**
 * Writes a note for each take that had already happened. Such a take records a sale after the fact. It needs no share,
 * and so it can cause a shortfall. The ledger has only sums, so the notes tell an operator which sales were involved
 * (src/core/inspect/stock/take-notes.ts reads them).
 *
 * For example, a till takes 2 teapots and writes the key `order:18` in the same batch. The note has the stock, the
 * time, the till's id, the amount 2 and the key `order:18`. Only the member that accepts a batch sees it whole, so that
 * member writes the note.
 *
 * A *line* is one counter of a stock's ledger (crdts/stocks/stock-path.ts). Each shareholder has a line that sums its
 * takes that had already happened, so an increase of that line is such a take.
 *
 * A note is a replicated system record, which members of other releases read too. Its path and its field names are
 * therefore a stored format. take-notes.ts also returns the fields, except `stock`, as the public type `HappenedTake`.
 */
import type { Dot } from '../../../../crdts/causality/dot.ts';
import type { Edit, Engine } from '../../../../crdts/engine/engine.ts';
import { nameAt, type Path, SYSTEM } from '../../../../crdts/encoding/path.ts';
import { type Entry, ofKind } from '../../../../crdts/records/record.ts';
import { isHappened, stockRecordAt } from '../../../../crdts/stocks/stock-path.ts';
import { wallMsOf } from '../../../../crdts/causality/timestamp.ts';
import { counterValue } from '../../../../crdts/types/counter.ts';
import { removeRecord, setRegister } from '../../../../crdts/types/register.ts';
import { digits } from '../../cluster/notices.ts';
import { nameOf, notesAt, prefixOf } from '../../inspect/stock/take-notes.ts';
import type { Writing } from '../writing.ts';

/** The most notes that are kept for one stock. A new note replaces the oldest. */
const NOTES_MAX = 20;
/** A note expires after 30 days. */
const NOTE_MS = 30 * 86_400_000;
/** The most keys of its batch that a note names. */
const KEYS_MAX = 4;

/** The entries of a record before and after a write. The record need not be a line: `accepting` gets a whole batch. */
interface LineChange {
  readonly path: Path;
  readonly before: readonly Entry[];
  readonly after: readonly Entry[];
}

function isHappenedPath(path: Path): boolean {
  const line = stockRecordAt(path)?.line;
  return Boolean(line && isHappened(line));
}

export class HappenedTakes {
  readonly #engine: Engine;
  readonly #writing: Writing;
  readonly #wallMs: () => number;
  /** The takes that had already happened in the write that this member is making. `written` turns them into notes. */
  readonly #own: LineChange[] = [];

  constructor(engine: Engine, writing: Writing, wallMs: () => number) {
    this.#engine = engine;
    this.#writing = writing;
    this.#wallMs = wallMs;
  }

  /** Call when a leaf's batch has passed validation, before its records are merged into the store. */
  accepting(changes: readonly LineChange[]): void {
    const paths = (): Path[] => changes.map(({ path }) => path);
    for (const change of changes) if (isHappenedPath(change.path)) this.#note(change, paths());
  }

  /** Call for every change to a record. It collects this member's own takes for `written`. */
  changed(path: Path, before: readonly Entry[], after: readonly Entry[]): void {
    // Every line is a counter, and a counter's path ends in `\0c`. This cheap test avoids parsing most other paths.
    if (path[0] === SYSTEM || !path.endsWith('\0c')) return;
    const isNew = ({ actor, n }: Entry): boolean =>
      actor === this.#engine.actor && !before.some((old) => old.actor === actor && old.n === n);
    if (isHappenedPath(path) && after.some(isNew)) this.#own.push({ path, before, after });
  }

  /** Call with the dots of a batch that this member has written for its own program or for an HTTP client. */
  written(dots: readonly Dot[]): void {
    if (this.#own.length === 0) return;
    const paths = dots.flatMap(({ actor, n }) => this.#engine.pathOf(actor, n) ?? []);
    for (const change of this.#own.splice(0)) this.#note(change, paths);
  }

  /** Writes the note for one take, and removes the stock's oldest notes. `batch` has the paths of the take's batch. */
  #note({ path, before, after }: LineChange, batch: readonly Path[]): void {
    const { map, line } = stockRecordAt(path)!;
    const latest = ofKind(after, 'live').toSorted((a, b) => b.time - a.time)[0];
    const amount = Number(counterValue(after) - counterValue(before));
    if (latest === undefined || amount <= 0) return;
    // The note names the batch's other keys, such as that of an order, and leaves out the keys that hold its stocks.
    const ofUser = batch.filter((each) => each[0] !== SYSTEM);
    const ofStocks = new Set(ofUser.filter((each) => stockRecordAt(each) !== null).map((each) => nameAt(each, 0)));
    const keys = [...new Set(ofUser.map((each) => nameAt(each, 0)))]
      .filter((key) => !ofStocks.has(key))
      .slice(0, KEYS_MAX);
    const [shareholder, atMs, nowMs] = [line!.writer, wallMsOf(latest.time), this.#wallMs()];
    // Notes are sorted by the time in their name, and only the latest are kept. That time is limited to the present, or
    // a device whose wall clock is ahead would push out the notes of all others for good. The time has a fixed width so
    // that names sort by it. The shareholder and the dot's number tell apart takes of the same millisecond.
    const name = digits(Math.min(atMs, nowMs), 14) + shareholder + latest.n;
    const note = { stock: nameOf(map), atMs, holder: shareholder, amount, keys };
    this.#write(setRegister(prefixOf(map) + name, note, nowMs + NOTE_MS));
    // With the time 0, `notesAt` also returns the expired notes that are still stored, so they count for the limit.
    for (const [old] of notesAt(this.#engine, map, 0).slice(NOTES_MAX)) this.#write(removeRecord(old));
  }

  #write(edit: Edit): void {
    this.#writing.ensureActor();
    this.#writing.apply(edit);
  }
}
