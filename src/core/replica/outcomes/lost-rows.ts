/**
 * Finds the entered values in the leftovers of a deleted row, and stores which of them a leaf lists as unsaved. lost-edits.ts
 * writes these keys. A collection reads them before it removes leftovers, in any tab.
 *
 *     h s l <path of the row's map> → checksum, then for each edit: is it listed, its path, its refused record
 */
import { Writer } from '../../../../crdts/encoding/bytes.ts';
import { documentOf } from '../../../../crdts/documents/chunk-path.ts';
import type { Engine } from '../../../../crdts/engine/engine.ts';
import { type Host, isPresent, removalsUnder } from '../../../../crdts/handles/host.ts';
import { endOfPrefix, parsePath, type Path, typeOf } from '../../../../crdts/encoding/path.ts';
import { type Entry, NO_BYTES, ofKind, TOMBSTONE } from '../../../../crdts/records/record.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import {
  EDITED,
  EDITED_SUFFIX,
  ID_SUFFIX,
  isTrashMark,
  ORDER,
  PURGED,
  PURGED_SUFFIX,
  TRASHED,
} from '../../../../crdts/rows/row-layout.ts';
import { isLedgerPath } from '../../../../crdts/stocks/stock-path.ts';
import { isStockFlag } from '../../../../crdts/stocks/stock-records.ts';
import type { Key, OrderedStore } from '../../../../crdts/ordered/store.ts';
import { isEntered } from '../../../../crdts/causality/timestamp.ts';
import { counterValue } from '../../../../crdts/types/counter.ts';
import { decodeValue, encodeValue } from '../../../../crdts/types/register.ts';
import { isOn } from '../../../../crdts/types/toggle.ts';
import type { Identity } from '../../cluster/identity.ts';
import { dotOfId, idOf, readRecord, type RefusedRecord, writeRecord } from '../../cluster/notices.ts';
import { readChecksummed, withChecksum } from '../../sync/checksummed.ts';

export const LOST_ROWS: Key = 'h\0\0sl';

/** One value in a deleted row. Its id names the event. */
export interface LostEdit extends RefusedRecord {
  readonly path: Path;
  /** It is among the refused writes, or the app has dismissed it. Its value is then not stored here. */
  readonly isListed: boolean;
}

/**
 * Returns what users have entered in one record. That leaves out defaults, restored values, positions, documents, and a
 * move to the trash, which the delete has fulfilled. A stock's ledger outlives the row, so only its flag counts. That stands
 * for additions, whose amounts only their writer knows (stock-additions.ts).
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

/** The host of a store or space. */
export type RowHost = Host<unknown> & {
  readonly context?:
    | {
        readonly observed:
          | { readonly engine: Engine; readonly identity?: Pick<Identity, 'nodes' | 'nodeOf'> | undefined }
          | undefined;
      }
    | undefined;
};

/** The leftovers of a purged row wait until members have removed its children, because they look for `~purged`. */
export function hasLeftovers(host: RowHost, map: Path): boolean {
  const has = (suffix: Path): boolean => isPresent(map + suffix, host.entries(map + suffix), 0);
  return has(EDITED_SUFFIX) && !has(ID_SUFFIX) && !has(PURGED_SUFFIX);
}

/** Returns the values in a deleted row that a leaf may not have found yet. Whoever removes them has never shown them. */
export function unclaimedIn(host: RowHost, map: Path): LostEdit[] {
  const observed = host.context?.observed;
  if (observed === undefined || !hasLeftovers(host, map)) return [];
  const { engine, identity } = observed;
  const copied = new Set(lostEditsAt(engine.store, map)?.map(({ id }) => id));
  const mayBeOfLeaf = (id: string): boolean =>
    identity?.nodes().get(identity.nodeOf(dotOfId(id)[0]) ?? '')?.entry.role !== 'member';
  return [...engine.records(map, endOfPrefix(map))]
    .flatMap(([path, { entries }]) => editsIn(path, entries))
    .filter(({ id }) => !copied.has(id) && mayBeOfLeaf(id));
}

/**
 * Returns the batch of an insert, which removes what an earlier row has left. Unclaimed values stay and are concurrent
 * with it, as they would be if they arrived after it. A stock's flag never stays, because the new row would get the
 * whole amount of the old one.
 */
export function overLeftovers(host: RowHost, map: Path, edits: readonly Edit[]): Edit[] {
  const kept = new Set(unclaimedIn(host, map).flatMap(({ path }) => (isStockFlag(path) ? [] : path)));
  return [
    ...removalsUnder(host, map).filter(({ path }) => !kept.has(path)),
    ...edits.map((edit) => (kept.has(edit.path) && typeOf(edit.path) === 'register' ? beside(edit) : edit)),
  ];
}

/** Makes the edit of a register keep the values that it has seen. */
export const beside = (edit: Edit): Edit => ({
  ...edit,
  isBeside: true,
  decide(keep, dot) {
    const decision = edit.decide([], dot);
    return decision && { ...decision, keep };
  },
});

/** Returns null if the row has no key, or a corrupt one. It is empty until the leaf has the whole delete. */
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
