/**
 * Reads the *leftovers* of a deleted row: the values that were written concurrently with the delete, and so survived
 * it. No collection shows them. The replica that wrote them lists them as unsaved, and lost-edits.ts has an example.
 *
 * This file has the parts that other code needs too. It finds the values that users have entered among the leftovers,
 * and defines the local key in which a replica stores its copy of them:
 *
 *     h s l <path of the row's map> → checksum, then per edit: whether it is listed, its path, its `RefusedRecord`
 *
 * lost-edits.ts writes these keys. A collection in any tab reads them before it removes leftovers, so that it does not
 * remove a value that its writer has yet to find.
 */
import { Writer } from '../../../../crdts/encoding/bytes.ts';
import { documentOf } from '../../../../crdts/documents/chunk-path.ts';
import type { Engine } from '../../../../crdts/engine/engine.ts';
import type { Host } from '../../../../crdts/handles/host.ts';
import { endOfPrefix, parsePath, type Path } from '../../../../crdts/encoding/path.ts';
import { type Entry, NO_BYTES, ofKind, TOMBSTONE } from '../../../../crdts/records/record.ts';
import { EDITED, isTrashMark, ORDER, PURGED, TRASHED } from '../../../../crdts/rows/row-layout.ts';
import { isLedgerPath } from '../../../../crdts/stocks/stock-path.ts';
import type { Key, OrderedStore } from '../../../../crdts/ordered/store.ts';
import { isEntered } from '../../../../crdts/causality/timestamp.ts';
import { counterValue } from '../../../../crdts/types/counter.ts';
import { decodeValue, encodeValue } from '../../../../crdts/types/register.ts';
import { isOn } from '../../../../crdts/types/toggle.ts';
import { idOf, readRecord, type RefusedRecord, writeRecord, dotOfId } from '../../cluster/notices.ts';
import { readChecksummed, withChecksum } from '../../sync/checksummed.ts';
import { mayHaveLeftovers, type UnclaimedEdit } from '../../../../crdts/rows/leftovers.ts';
import { isStockFlag } from '../../../../crdts/stocks/stock-records.ts';
import type { Identity } from '../../cluster/identity.ts';

export const LOST_ROWS: Key = 'h\0\0sl';

/** One value that a user has entered in a deleted row. Its id has the timestamp and the dot of the event. */
export interface LostEdit extends RefusedRecord {
  readonly path: Path;
  /**
   * True once the edit was added to the refused writes, even if the app has dismissed it since. Its value is then no
   * longer stored under the row's key.
   */
  readonly isListed: boolean;
}

/**
 * Returns the values that users have entered in one record of a row. It leaves out the row's internal flags and
 * position, defaults, values that an undo has restored, and documents. It also leaves out a move to the trash, because
 * the delete has done what that user wanted.
 *
 * For a stock, it returns only the flag that each addition sets. lost-additions.ts finds the amounts.
 */
export function editsIn(path: Path, entries: readonly Entry[]): LostEdit[] {
  const { key, fields, type, element } = parsePath(path);
  if ([EDITED, ORDER, PURGED].includes(fields[0] ?? '') || documentOf(path) !== null || isLedgerPath(path)) return [];
  const place = { path, key, fields, type, slot: '', element: element === undefined ? NO_BYTES : encodeValue(element) };
  const resets = ofKind(entries, TOMBSTONE);
  const valueIn = (entry: Entry): Uint8Array | null => {
    if (fields[0] === TRASHED && type === 'register' && isTrashMark(decodeValue(entry.body))) return null;
    if (type === 'register') return Uint8Array.from(entry.body);
    const value = type === 'counter' ? Number(counterValue([...resets, entry])) : isOn([entry], 0);
    return value ? encodeValue(value) : null;
  };
  return ofKind(entries, 'live').flatMap((entry) => {
    const value = isEntered(entry) ? valueIn(entry) : null;
    return value === null ? [] : { ...place, id: idOf(entry.time, entry), value, isDropped: false, isListed: false };
  });
}

interface RowReplica {
  readonly engine: Engine;
  readonly identity?: Pick<Identity, 'self' | 'isOwn'> | undefined;
}

/** The host of a store or space, with the optional access to its engine that `unclaimedIn` needs. */
export type RowHost = Host<unknown> & { readonly context?: { readonly observed: RowReplica | undefined } | undefined };

/**
 * Returns the *unclaimed* leftovers of a row: values that users have entered, and that this store has not copied
 * to the row's key. They should not be removed yet. The user who would remove them has never seen them, and their
 * writer needs them to find out that its edit was lost.
 */
export function unclaimedIn(host: RowHost, map: Path): UnclaimedEdit[] {
  const observed = host.context?.observed;
  return observed !== undefined && mayHaveLeftovers(host, map) ? unclaimedAmongLeftovers(observed, map) : [];
}

/** Like `unclaimedIn`, for a row that is known to have leftovers. */
export function unclaimedAmongLeftovers({ engine, identity }: RowReplica, map: Path): UnclaimedEdit[] {
  const edits = lostEditsAt(engine.store, map);
  const copied = new Set(edits?.map(({ id }) => dotOfId(id).join()));
  // A member gives a row its key at once. Without one, its own values there are no user's work, and nobody will claim them.
  const isNoWork = (id: string): boolean =>
    edits === null && identity?.self.role === 'member' && identity.isOwn(dotOfId(id)[0]);
  return [...engine.records(map, endOfPrefix(map))]
    .flatMap(([path, { entries }]) => editsIn(path, engine.marks.coverAt(map)?.show(path, entries) ?? entries))
    .filter(({ id }) => !copied.has(dotOfId(id).join()) && !isNoWork(id))
    .map(({ id, path }) => ({ id, path, isStockFlag: isStockFlag(path) }));
}

/**
 * Returns the edits under a row's key, or null if that key is absent or corrupt. The list is empty while the replica
 * suspects a loss, but may not have received the whole delete yet.
 */
export const lostEditsAt = (store: OrderedStore, map: Path): LostEdit[] | null =>
  readChecksummed(store.get(LOST_ROWS + map), (reader) => {
    const edits: LostEdit[] = [];
    while (!reader.done)
      edits.push({ isListed: reader.byte() === 1, path: reader.byteString(reader.varint()), ...readRecord(reader) });
    return edits;
  });

export function encodeLostEdits(edits: readonly LostEdit[]): Uint8Array {
  const writer = new Writer();
  for (const edit of edits) {
    writer.byte(Number(edit.isListed));
    writer.byteStringBlob(edit.path);
    writeRecord(writer, edit.isListed ? { ...edit, value: NO_BYTES } : edit);
  }
  return withChecksum(writer.finish());
}
