/**
 * Remembers the latest takes that had already happened, so that a shortfall can name its orders. The ledger has only sums.
 *
 * Only the member that accepts a batch sees it whole. It writes a *note* for each such take, with the other keys of the
 * batch. A note is a system record, so all holders have it and no leaf does. It decides nothing.
 */
import { fromByteString } from '../../../crdts/encoding/bytes.ts';
import { crc32 } from '../../../crdts/encoding/crc32.ts';
import type { Dot } from '../../../crdts/causality/dot.ts';
import { type Edit, type Engine, isCorruptionError } from '../../../crdts/engine/engine.ts';
import { endOfPrefix, nameAt, type Path, SYSTEM } from '../../../crdts/encoding/path.ts';
import { type Entry, ofKind } from '../../../crdts/records/record.ts';
import { isHappened, placeOfStock, stockRecordAt } from '../../../crdts/stocks/stock-path.ts';
import { wallMsOf } from '../../../crdts/causality/timestamp.ts';
import { counterValue } from '../../../crdts/types/counter.ts';
import { registerValue, removeRecord, setRegister } from '../../../crdts/types/register.ts';
import { digits } from '../cluster/notices.ts';
import type { DeviceNamed } from '../protocol/terms.ts';

/** Inside `MOVE_NOTES` (replica/data/expiry.ts), so that members of earlier releases also remove the expired ones. */
const NOTES: Path = `${SYSTEM}vo`;

/** For one stock. */
const NOTES_MAX = 20;
const NOTE_MS = 30 * 86_400_000;
const KEYS_MAX = 4;

/** A take that was marked as having already happened. */
export interface HappenedTake extends DeviceNamed {
  /** By the clock of the replica that made it. */
  readonly atMs: number;
  /** The id of that replica. */
  readonly holder: string;
  /** Its node name, or null if that is not known. Absent in the answers of releases up to 0.4.0. */
  readonly name?: string | null;
  readonly amount: number;
  /** The first 4 keys of its batch, such as that of an order, without those whose stocks the batch changed. */
  readonly keys: readonly string[];
}

interface LineChange {
  readonly path: Path;
  readonly before: readonly Entry[];
  readonly after: readonly Entry[];
}

/** Two stocks may share a prefix, so a note also has the name of its stock. */
const prefixOf = (map: Path): Path => NOTES + crc32(fromByteString(map)).toString(16).padStart(8, '0');

const nameOf = (map: Path): string => JSON.stringify(Object.values(placeOfStock(map)));

function isHappenedPath(path: Path): boolean {
  const line = stockRecordAt(path)?.line;
  return Boolean(line && isHappened(line));
}

export class HappenedTakes {
  readonly #engine: Engine;
  readonly #write: (edit: Edit) => void;
  readonly #wallMs: () => number;
  /** Those of the write that this member is making. */
  readonly #own: LineChange[] = [];

  constructor(engine: Engine, write: (edit: Edit) => void, wallMs: () => number) {
    this.#engine = engine;
    this.#write = write;
    this.#wallMs = wallMs;
  }

  /** Call before a leaf's allowed batch is joined. */
  accepting(changes: readonly LineChange[]): void {
    const paths = (): Path[] => changes.map(({ path }) => path);
    for (const change of changes) if (isHappenedPath(change.path)) this.#note(change, paths());
  }

  /** Call for every change to a user's record. */
  changed(path: Path, before: readonly Entry[], after: readonly Entry[]): void {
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
    const [holder, atMs, nowMs] = [line!.writer, wallMsOf(latest.time), this.#wallMs()];
    // A device whose clock is ahead must not push out the notes of the others for good.
    const name = digits(Math.min(atMs, nowMs), 14) + holder + latest.n;
    const note = { stock: nameOf(map), atMs, holder, amount, keys };
    this.#write(setRegister(prefixOf(map) + name, note, nowMs + NOTE_MS));
    for (const [old] of notesAt(this.#engine, map, 0).slice(NOTES_MAX)) this.#write(removeRecord(old));
  }
}

/** Newest first. With a corrupt note, it returns only those before it. */
function notesAt(engine: Engine, map: Path, nowMs: number): [Path, HappenedTake & { readonly stock: string }][] {
  const notes: ReturnType<typeof notesAt> = [];
  const [start, name] = [prefixOf(map), nameOf(map)];
  try {
    for (const [path, { entries }] of engine.records(start, endOfPrefix(start), true)) {
      const note = registerValue(entries, nowMs) as (typeof notes)[number][1] | undefined;
      if (note?.stock === name) notes.push([path, note]);
    }
  } catch (error) {
    if (!isCorruptionError(error)) throw error;
  }
  return notes;
}

/** Returns the latest takes that add up to at least `amount`, newest first, as far as they are remembered. */
export function latestTakes(engine: Engine, map: Path, amount: number, nowMs: number): HappenedTake[] {
  const takes: HappenedTake[] = [];
  let sum = 0;
  for (const [, { stock: _, ...take }] of notesAt(engine, map, nowMs)) {
    if (sum >= amount) break;
    takes.push(take);
    sum += take.amount;
  }
  return takes;
}
