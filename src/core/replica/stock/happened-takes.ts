/**
 * Writes a note for each take that had already happened (src/core/inspect/stock/take-notes.ts).
 *
 * Only the member that accepts a batch sees it whole. So that member writes the note, with the other keys of the batch.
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

/** For one stock. */
const NOTES_MAX = 20;
const NOTE_MS = 30 * 86_400_000;
const KEYS_MAX = 4;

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
  /** Those of the write that this member is making. */
  readonly #own: LineChange[] = [];

  constructor(engine: Engine, writing: Writing, wallMs: () => number) {
    this.#engine = engine;
    this.#writing = writing;
    this.#wallMs = wallMs;
  }

  /** Call before a leaf's allowed batch is joined. */
  accepting(changes: readonly LineChange[]): void {
    const paths = (): Path[] => changes.map(({ path }) => path);
    for (const change of changes) if (isHappenedPath(change.path)) this.#note(change, paths());
  }

  /** Call for every change to a record. */
  changed(path: Path, before: readonly Entry[], after: readonly Entry[]): void {
    if (path[0] === SYSTEM || !path.endsWith('\0c')) return;
    const isNew = ({ actor, n }: Entry): boolean =>
      actor === this.#engine.actor && !before.some((old) => old.actor === actor && old.n === n);
    if (isHappenedPath(path) && after.some(isNew)) this.#own.push({ path, before, after });
  }

  /** Call after this member has written for its program or an HTTP client. */
  written(dots: readonly Dot[]): void {
    if (this.#own.length === 0) return;
    const paths = dots.flatMap(({ actor, n }) => this.#engine.pathOf(actor, n) ?? []);
    for (const change of this.#own.splice(0)) this.#note(change, paths);
  }

  #note({ path, before, after }: LineChange, batch: readonly Path[]): void {
    const { map, line } = stockRecordAt(path)!;
    const latest = ofKind(after, 'live').toSorted((a, b) => b.time - a.time)[0];
    const amount = Number(counterValue(after) - counterValue(before));
    if (latest === undefined || amount <= 0) return;
    const ofUser = batch.filter((each) => each[0] !== SYSTEM);
    const ofStocks = new Set(ofUser.filter((each) => stockRecordAt(each) !== null).map((each) => nameAt(each, 0)));
    const keys = [...new Set(ofUser.map((each) => nameAt(each, 0)))]
      .filter((key) => !ofStocks.has(key))
      .slice(0, KEYS_MAX);
    const [shareholder, atMs, nowMs] = [line!.writer, wallMsOf(latest.time), this.#wallMs()];
    // A device whose clock is ahead must not push out the notes of the others for good.
    const name = digits(Math.min(atMs, nowMs), 14) + shareholder + latest.n;
    const note = { stock: nameOf(map), atMs, holder: shareholder, amount, keys };
    this.#write(setRegister(prefixOf(map) + name, note, nowMs + NOTE_MS));
    for (const [old] of notesAt(this.#engine, map, 0).slice(NOTES_MAX)) this.#write(removeRecord(old));
  }

  #write(edit: Edit): void {
    this.#writing.ensureActor();
    this.#writing.apply(edit);
  }
}
