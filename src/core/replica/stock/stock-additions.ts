/**
 * Remembers the amounts of a leaf's latest additions to the stocks in rows, for a delete that leaves no mark: one that is purged by
 * force, or the erasing delete of 0.6.0. ../outcomes/lost-edits.ts then lists those amounts as unsaved.
 *
 * Such a delete leaves a stock's ledger as it is, and only removes the flag that says that the stock exists. So the ledger
 * does not tell which additions the delete had seen. But every addition also writes that flag. If this leaf's dot is
 * still on the flag after the delete, then the delete has missed the leaf's last addition. The additions that were not
 * yet saved when the last one was written count as missed too. For example:
 *
 * 1. The leaf adds 10, and a member saves that.
 * 2. The leaf goes offline, and adds 3 and then 2. Meanwhile, somebody deletes the row.
 * 3. The delete arrives, and the leaf's dot is still on the flag. So 3 + 2 are listed as unsaved, but not the 10.
 *
 * Each addition is therefore stored until the leaf's dot leaves the flag, or until a later addition finds that it is
 * saved. These are the keys:
 *
 *     h s a                                     the time up to which additions are saved, and the id of the latest one
 *     h s a <path of the flag> <id of the dot>  a `StockAddition`
 *
 * Both values begin with a checksum. A corrupt addition is left out.
 *
 * Known limits: a delete that was made offline may also have missed saved additions, and those are not listed. Any
 * delete may have seen an addition whose confirmation was still on its way, which may be listed all the same. Nothing
 * is listed once another write has replaced the leaf's dot on the flag, such as another replica's addition, or an
 * insert of the row that has seen the dot.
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
  /** The id of the event that has raised the line. It begins with the event's timestamp, so ids sort by time. */
  readonly id: string;
  /** The path of the ledger's line. */
  readonly line: Path;
  readonly amount: number;
  /**
   * Whether the stock's map was a row, which is assumed if it had a field `id` that equals the end of its key. Other
   * edits mark a row with the field `~edited`. An addition through a stock's handle does not, so this is the only
   * evidence.
   */
  readonly wasInRow: boolean;
}

/**
 * Returns a function that tells whether these events are *saved*: a member has validated them, and this leaf has
 * received the data that the member had.
 */
type WatchSaved = (dots: Clock) => () => boolean;

export class StockAdditions {
  readonly #parts: RoleParts;
  readonly #watchSaved: WatchSaved;
  /** The additions up to this timestamp are saved. */
  #savedTime = 0;
  /** The id of the latest addition while that is unsaved, and otherwise ''. */
  #unsavedId = '';
  /**
   * The unsaved addition that `advance` is waiting for. A later addition does not replace it. Otherwise `#savedTime`
   * would never advance while additions keep coming, because the latest one would always be unsaved.
   */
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
    // A stock that is a whole key is not in a row, so the delete of a row cannot affect it.
    if (record === null || record.map === rowMapOf(path)) return;
    const flag = openPath(record.map, record.generation);
    if (record.line === null) {
      if (this.#hasOwnDot(before) && !this.#hasOwnDot(after)) this.#forget(flag, () => true);
    } else if (record.line.sign === '+' && this.#parts.links.source === null) {
      this.#lineWritten(path, flag, before, after);
    }
  }

  /**
   * Advances `#savedTime` over the additions that are saved by now. Call it after each input, and before each commit.
   */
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

  /**
   * Returns the stored additions under `prefix`, which is the path of a row's map or of a flag. The additions of one
   * flag are in the order in which they were written.
   */
  under(prefix: Path): StockAddition[] {
    const stored = this.#parts.core.engine.store.range(ADDITIONS + prefix, endOfKeys(ADDITIONS + prefix));
    return [...stored].flatMap(([, value]) => readChecksummed(value, readAddition) ?? []);
  }

  hasAnyUnder(map: Path): boolean {
    // Most leaves have never stored an addition. Skipping the lookup matters, because a first sync calls this for every row.
    return (this.#savedTime !== 0 || this.#unsavedId !== '') && this.under(map).length > 0;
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
    // On a leaf, all events of a batch have the same timestamp.
    const isInBatch = ({ actor, time }: Entry): boolean => actor === entry.actor && time === entry.time;
    const ids = ofKind(engine.read(rowMapOf(line) + ID_SUFFIX).entries, 'live');
    // The undo of a take raises the same line, but does not write the flag. It does not count as an addition.
    if (!ofKind(engine.read(flag).entries, 'live').some(isInBatch)) return;
    // The addition is part of the row's insert. An insert survives a delete that has not seen it, so nothing can be
    // lost.
    if (ids.some(isInBatch)) return;

    const rowId = nameAt(line, 0).split('/').at(-1);
    const addition: StockAddition = {
      id: idOf(entry.time, entry),
      line,
      amount: totalOf(later) - totalOf(earlier),
      wasInRow: ids.some(({ body }) => decodeValue(body) === rowId),
    };
    // Normally, a new addition drops the earlier ones that are saved. But a follower tab may add after the row's delete
    // has arrived. The earlier additions are then about to be listed as unsaved, so they must stay.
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

/** Returns the live entries of one actor. In a large counter, it does not read the entries of the other actors. */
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
