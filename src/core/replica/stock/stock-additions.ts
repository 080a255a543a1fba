/**
 * Remembers the amounts of a leaf's latest additions to the stocks of rows, for lost-edits.ts.
 *
 * A delete leaves a stock's ledger as it is, so the ledger does not tell which additions the delete had seen. But every
 * addition also writes the flag of its generation. If this leaf's dot is still on that flag after the delete, then the
 * delete has missed the last addition. Those that were unsaved when the last was written count as missed too:
 *
 *     add 10, saved │ add 3 and 2, offline │ the delete arrives, and the flag is still on     listed as unsaved: 3 + 2
 *
 * So each addition is stored until the leaf's dot leaves the flag, or until a later addition finds it saved.
 *
 *     h s a                                     the time up to which additions are saved, and the id of the latest one
 *     h s a <path of the flag> <id of the dot>  a `StockAddition`
 *
 * Both begin with a checksum. A corrupt addition is left out.
 *
 * Known limits: a delete that was made offline may also have missed saved additions, and any delete may have seen one whose
 * confirmation was on its way. Nothing is listed as unsaved once another write has replaced the leaf's dot, such as another
 * replica's addition, or an insert of the row that has seen it.
 */
import { type Reader, Writer } from '../../../../crdts/encoding/bytes.ts';
import { Clock } from '../../../../crdts/causality/clock.ts';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import { endOfName, nameAt, type Path } from '../../../../crdts/encoding/path.ts';
import type { Key } from '../../../../crdts/ordered/store.ts';
import { endOfKeys } from '../../../../crdts/ordered/stored-map.ts';
import { type Entry, ofKind, type StoredRecord } from '../../../../crdts/records/record.ts';
import { ID_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { openPath, stockRecordAt } from '../../../../crdts/stocks/stock-path.ts';
import { chainOf } from '../../../../crdts/types/counter.ts';
import { decodeValue } from '../../../../crdts/types/register.ts';
import { dotOfId, idOf, timeOf } from '../../cluster/notices.ts';
import { readChecksummed, withChecksum } from '../../sync/checksummed.ts';
import type { RoleParts } from '../role.ts';
import { lostEditsAt } from '../outcomes/lost-rows.ts';

const ADDITIONS: Key = 'h\0\0sa';

export interface StockAddition {
  /** Names the event that has raised the line. */
  readonly id: string;
  /** The path of the ledger's line. */
  readonly line: Path;
  readonly amount: number;
  /**
   * The map had an `id` that equals the end of its key. An addition by a stock's handle writes no `~edited`, so only this
   * tells that the map was a row.
   */
  readonly wasInRow: boolean;
}

/** Returns a test of whether these events are *saved*: they have a validation result, and what that member had is here. */
type WatchSaved = (dots: Clock) => () => boolean;

export class StockAdditions {
  readonly #parts: RoleParts;
  readonly #watchSaved: WatchSaved;
  /** The additions up to this timestamp are saved. */
  #savedTime = 0;
  /** The id of the latest addition while that is unsaved, and otherwise ''. */
  #unsavedId = '';
  /** An unsaved addition. A later one does not replace it, because the latest is never saved while they keep coming. */
  #watched: { readonly id: string; readonly isSaved: () => boolean } | undefined;

  constructor(parts: RoleParts, watchSaved: WatchSaved) {
    this.#parts = parts;
    this.#watchSaved = watchSaved;
    const state = readChecksummed(parts.core.engine.store.get(ADDITIONS), readState);
    if (state !== null) [this.#savedTime, this.#unsavedId] = state;
  }

  /** Call for every change to a record. Throws `RecordDamaged`, and then stores nothing. */
  changed(path: Path, before: StoredRecord, after: StoredRecord): void {
    const record = stockRecordAt(path);
    // A stock that is a whole key is in no row.
    if (record === null || record.map === rowMapOf(path)) return;
    const flag = openPath(record.map, record.generation);
    if (record.line === null) {
      if (this.#hasOwnDot(before) && !this.#hasOwnDot(after)) this.#forget(flag, () => true);
    } else if (record.line.sign === '+' && this.#parts.links.source === null) {
      this.#lineWritten(path, flag, before, after);
    }
  }

  /** Call after each event, and before each commit. */
  advance(): void {
    while (this.#unsavedId !== '') {
      this.#watched ??= this.#watch(this.#unsavedId);
      const { id, isSaved } = this.#watched;
      if (!isSaved()) return;
      this.#watched = undefined;
      // Members get a leaf's batches in order, so the earlier additions are saved too.
      this.#setState(timeOf(id), id === this.#unsavedId ? '' : this.#unsavedId);
    }
  }

  #watch(id: string): { readonly id: string; readonly isSaved: () => boolean } {
    const dots = new Clock();
    dots.add(...dotOfId(id));
    return { id, isSaved: this.#watchSaved(dots) };
  }

  /** Returns the additions under the path of a row's map or of a flag. Those of one flag are in the order of writing. */
  under(prefix: Path): StockAddition[] {
    const stored = this.#parts.core.engine.store.range(ADDITIONS + prefix, endOfKeys(ADDITIONS + prefix));
    return [...stored].flatMap(([, value]) => readChecksummed(value, readAddition) ?? []);
  }

  /** Returns the paths of the flags that have additions in this row. */
  flagsUnder(map: Path): Path[] {
    // A first sync asks for every row.
    if (this.#savedTime === 0 && this.#unsavedId === '') return [];
    const records = this.under(map).flatMap(({ line }) => stockRecordAt(line) ?? []);
    return [...new Set(records.map((record) => openPath(record.map, record.generation)))];
  }

  #hasOwnDot({ entries }: StoredRecord): boolean {
    return ofKind(entries, 'live').some(({ actor }) => this.#parts.history?.runs.has(actor));
  }

  #lineWritten(line: Path, flag: Path, before: StoredRecord, after: StoredRecord): void {
    const { engine } = this.#parts.core;
    if (engine.actor === null) return;
    const [earlier, later] = [liveOf(before, engine.actor), liveOf(after, engine.actor)];
    const entry = later.find(({ n }) => earlier.every((each) => each.n !== n));
    if (entry === undefined) return;
    // The events of a batch have one timestamp.
    const isInBatch = ({ actor, time }: Entry): boolean => actor === entry.actor && time === entry.time;
    const ids = ofKind(engine.read(rowMapOf(line) + ID_SUFFIX).entries, 'live');
    // The undo of a take raises a line without writing the flag, and is no addition.
    if (!ofKind(engine.read(flag).entries, 'live').some(isInBatch)) return;
    // An insert outlives a delete that has missed it, so it is never listed as unsaved.
    if (ids.some(isInBatch)) return;

    const rowId = nameAt(line, 0).split('/').at(-1);
    const addition: StockAddition = {
      id: idOf(entry.time, entry),
      line,
      amount: totalOf(later) - totalOf(earlier),
      wasInRow: ids.some(({ body }) => decodeValue(body) === rowId),
    };
    // A follower tab may add after the delete has arrived. The saved additions are then about to be listed as unsaved.
    const isInDeletedRow = ids.length === 0 && lostEditsAt(engine.store, rowMapOf(line)) !== null;
    if (!isInDeletedRow) this.#forget(flag, (id) => timeOf(id) <= this.#savedTime);
    engine.store.put(ADDITIONS + flag + addition.id, encodeAddition(addition));
    this.#setState(this.#savedTime, addition.id);
  }

  /** Deletes the oldest additions of a flag, up to the first that is not selected. */
  #forget(flag: Path, isSelected: (id: string) => boolean): void {
    const { store } = this.#parts.core.engine;
    const prefix = ADDITIONS + flag;
    const keys: Key[] = [];
    for (const [key] of store.range(prefix, endOfKeys(prefix))) {
      if (!isSelected(key.slice(prefix.length))) break;
      keys.push(key);
    }
    for (const key of keys) store.delete(key);
  }

  #setState(savedTime: number, unsavedId: string): void {
    this.#savedTime = savedTime;
    this.#unsavedId = unsavedId;
    const writer = new Writer();
    writer.varint(savedTime);
    writer.byteStringBlob(unsavedId);
    this.#parts.core.engine.store.put(ADDITIONS, withChecksum(writer.finish()));
    this.#parts.replica.batches.isDirty = true;
  }
}

const rowMapOf = (path: Path): Path => path.slice(0, endOfName(path, 0) + 1);

/** Reads no other actor's dots of a large counter. */
const liveOf = (record: StoredRecord, actor: Actor): readonly Entry[] =>
  record.liveOf?.(actor) ?? ofKind(record.entries, 'live').filter((entry) => entry.actor === actor);

const totalOf = (entries: readonly Entry[]): number => entries.reduce((sum, entry) => sum + chainOf(entry).plus, 0);

const readState = (reader: Reader): [savedTime: number, unsavedId: string] => [
  reader.varint(),
  reader.byteStringBlob(),
];

const readAddition = (reader: Reader): StockAddition => ({
  wasInRow: reader.byte() === 1,
  amount: reader.varint(),
  line: reader.byteStringBlob(),
  id: reader.byteStringBlob(),
});

function encodeAddition({ wasInRow, amount, line, id }: StockAddition): Uint8Array {
  const writer = new Writer();
  writer.byte(Number(wasInRow));
  writer.varint(amount);
  writer.byteStringBlob(line);
  writer.byteStringBlob(id);
  return withChecksum(writer.finish());
}
