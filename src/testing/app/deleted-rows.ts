/**
 * Laws 5 and 11 for rows: finds in the ledger the accepted writes that a delete has hidden. Call when nothing is in
 * transit.
 *
 * laws.ts lists the laws, and ledger.ts explains the ledger with its `Batch` and `Write`. A row exists while its field
 * `id` has a value, so a write of `id` is an insert or a restore, and its removal is a delete. A value is *entered* if
 * it is neither a default nor restored by an undo (crdts/causality/timestamp.ts).
 */
import { ORDER } from '../../../crdts/rows/row-layout.ts';
import { isEntered } from '../../../crdts/causality/timestamp.ts';
import { openPath, stockRecordAt } from '../../../crdts/stocks/stock-path.ts';
import { type Batch, isEditedFlag, isRowId, isTrashing, type Ledger, type Write } from './ledger.ts';
import { isCounter, isDocument, NOTHING } from './values.ts';

/** Whether this is a user's last value for a field of a row that was deleted before it arrived, and has stayed so. */
export function isHiddenByDelete(ledger: Ledger, write: Write): boolean {
  const { batch, entry, fields, key, path } = write;
  const isValue = entry.kind === 'live' && isEntered(entry) && !isEditedFlag(write) && fields[0] !== ORDER;
  if (!isValue || isTrashing(write) || isDocument(path) || !batch.isAccepted || !isUpdateOf(batch, key)) return false;
  const ids = idsOf(ledger, key).filter((id) => id.batch.isStored);
  const isEarlier = (id: Write): boolean => (id.batch.resultNumber ?? Infinity) < (batch.resultNumber ?? 0);
  const deletes = ids.filter((id) => id.after === NOTHING && id.batch.isAccepted && isEarlier(id));
  if (deletes.length === 0 || ids.some((id) => id.after !== NOTHING && !deletes.some(({ seen }) => seen.has(id))))
    return false;
  const all = ledger.byPath.get(path) ?? [];
  if (all.some((other) => other.seen.has(write) && !isCleanUp(other)) || isSeenByStockDelete(ledger, write))
    return false;
  if (!isCounter(path)) return true;
  const isReset = (added: Write): boolean =>
    all.some((other) => other.isReset && !other.batch.isRefused && !isCleanUp(other) && other.seen.has(added));
  const chain = all.filter((other) => other.entry.actor === entry.actor && !other.batch.isRefused && !isReset(other));
  return chain.reduce((sum, { amount }) => sum + amount, 0n) !== 0n;
}

/** A delete leaves the lines of a stock. If it has seen an addition, it removes the flag that the addition has written. */
function isSeenByStockDelete({ byPath }: Ledger, { batch, path }: Write): boolean {
  const record = stockRecordAt(path);
  if (record === null) return false;
  const flags = byPath.get(openPath(record.map, record.generation)) ?? [];
  const opening = flags.find((each) => each.batch === batch);
  const removals = flags.filter((each) => each.after === NOTHING && !each.batch.isRefused && !isCleanUp(each));
  return opening !== undefined && removals.some(({ seen }) => seen.has(opening));
}

/** Whether the row may have been missing under this write: by a delete that had not seen it, or by a failed insert. */
export function mayLackRow(ledger: Ledger, write: Write): boolean {
  const removes = ({ writes }: Batch): boolean => writes.some(({ seen }) => seen.has(write));
  return idsOf(ledger, write.key).some(({ after, batch }) => (after === NOTHING ? !removes(batch) : !batch.isAccepted));
}

/** Whether the undo of a delete has written this reference, with its row. The user has entered nothing then. */
export const isRestoredWithRow = ({ batch, key }: Write): boolean =>
  batch.writes.some(
    (write) => write.key === key && isRowId(write) && write.after !== NOTHING && !isEntered(write.entry),
  );

/**
 * Whether a reference may have been saved while its parent was there, so that the row is no lost work. That takes a parent whose
 * deletes are all later than the reference, by their timestamps and on the device's member. An older delete does not
 * count if it may have arrived after such a one, because the row had already gone with its parent.
 */
export function mayBeSavedBeforeDelete(ledger: Ledger, write: Write, parentKey: string, isOneMember: boolean): boolean {
  const ids = idsOf(ledger, parentKey).filter(({ batch }) => batch.isStored);
  const inForce = deletesInForce(ids);
  // With several members, the order of the validation results does not say what the device's member had.
  const mayFollow = (second: Write, first: Write): boolean =>
    !isOneMember || (second.batch.resultNumber ?? 0) > (first.batch.resultNumber ?? Infinity);
  const isOlder = ({ entry }: Write): boolean => isEntered(write.entry) && entry.time < write.entry.time;
  const later = inForce.filter((id) => !isOlder(id) && mayFollow(id, write));
  const isHarmless = (id: Write): boolean => later.some((other) => other === id || mayFollow(id, other));
  return write.batch.isStored && ids.length > 0 && inForce.every(isHarmless);
}

/** Whether the reference was saved first, and its device was offline when each delete of the parent reached the members. */
export function hasMissedDeletes(
  ledger: Ledger,
  write: Write,
  parentKey: string,
  isMissed: (batch: Batch) => boolean,
): boolean {
  const deletes = deletesInForce(idsOf(ledger, parentKey).filter(({ batch }) => batch.isStored));
  const isLater = (batch: Batch): boolean => (batch.resultNumber ?? 0) > (write.batch.resultNumber ?? Infinity);
  return deletes.length > 0 && deletes.every(({ batch }) => isLater(batch) && isMissed(batch));
}

/** `ids` are the stored writes of one row's id. Returns the accepted deletes that nobody has undone. */
const deletesInForce = (ids: readonly Write[]): Write[] =>
  ids
    .filter((id) => id.after === NOTHING && id.batch.isAccepted)
    .filter((id) => !ids.some((other) => other.after !== NOTHING && other.seen.has(id)));

const idsOf = ({ batches }: Ledger, key: string): Write[] =>
  batches.flatMap(({ writes }) => writes.filter((write) => write.key === key && isRowId(write)));

const isUpdateOf = ({ writes }: Batch, key: string): boolean =>
  writes.some((write) => write.key === key && isEditedFlag(write) && write.after !== NOTHING);

const isCleanUp = ({ batch, key }: Write): boolean =>
  !batch.isRecorded && !isUpdateOf(batch, key) && !batch.intended.some(isRowId);
