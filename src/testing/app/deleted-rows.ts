/**
 * Law 5 for rows: a delete hides all that its author saw, and the ledger finds the accepted writes that it has hidden besides.
 *
 * laws.ts lists the laws, ledger.ts explains the ledger with its `Batch` and `Write`, and deletes.ts its markings. A value is
 * *entered* if it is neither a default nor restored by an undo (crdts/causality/timestamp.ts).
 */
import { isEntered } from '../../../crdts/causality/timestamp.ts';
import { keyPrefix } from '../../../crdts/encoding/path.ts';
import { hostOf } from '../../../crdts/handles/host-owner.ts';
import { ORDER } from '../../../crdts/rows/row-layout.ts';
import { isLedgerPath } from '../../../crdts/stocks/stock-path.ts';
import type { WritingOwner } from '../../api/store/space/store-host.ts';
import { rightsOf } from '../../app/live/rights.ts';
import { sourceOf } from '../../app/live/source.ts';
import { coversKey } from '../../core/cluster/prefixes.ts';
import { violation } from './laws.ts';
import { deletedBy, isEditedFlag, isRowId, type Ledger } from './ledger.ts';
import type { Version } from './options.ts';
import { idPathOf, isMain } from './stored-marks.ts';
import { cascadingOf, rowAt, StoredRows } from './stored-rows.ts';
import { isCounter, isDocument, nameOf, NOTHING, shown } from './values.ts';
import type { Batch, Write } from './batch.ts';

/** Call when a user has written `batch`. Whatever its deletes leave would show in the next row with that id. */
export function checkDelete(batch: Batch, ledger: Ledger, store: WritingOwner, version: Version): void {
  const rows = StoredRows.of(store);
  const isGone = (key: string): boolean => rowAt(version, key) !== undefined && !rows.hasId(rowAt(version, key)!);
  const deleted = batch.isRecorded ? deletedBy(batch).filter(isGone) : [];
  if (deleted.length === 0) return;
  // A store would catch an error of its listener.
  const fail = (text: string): void => batch.tab.scheduler.fail(violation(2, `${batch.name} deletes ${text}.`));
  const writable = rightsOf(sourceOf(store).store)?.write ?? [''];
  for (const [path, [write]] of ledger.byPath) {
    if (write === undefined || isLedgerPath(path) || shown(path, hostOf(store).entries(path)) === NOTHING) continue;
    if (deleted.includes(write.key)) fail(`a row, but leaves ${nameOf(path)}`);
    const row = isRowId(write) && coversKey(writable, write.key) ? rowAt(version, write.key) : undefined;
    const parents = row === undefined ? [] : cascadingOf(row).flatMap((each) => rows.parentOf(row, each) ?? []);
    // A child with another missing parent was not shown.
    const missing = parents.filter((parent) => rows.isMissing(parent));
    if (missing.length > 0 && missing.every(({ key }) => deleted.includes(key)))
      fail(`${missing[0]?.key}, but leaves its child ${write.key}`);
  }
}

const isAccepted = ({ batch }: Write): boolean => batch.isAccepted;

/** Whether this is a user's last value for a field of a row that is deleted, by a delete that has not seen it. Call in the end. */
export function isHiddenByDelete(ledger: Ledger, write: Write): boolean {
  const { batch, entry, fields, key, path } = write;
  const isValue = entry.kind === 'live' && isEntered(entry) && !isEditedFlag(write) && fields[0] !== ORDER;
  if (!isValue || write.isMark || isDocument(path) || !batch.isAccepted || !isUpdateOf(batch, key)) return false;
  // With several members, a disputed batch may count or not.
  const isShown = (counts: (write: Write) => boolean): boolean =>
    ledger.expected(idPathOf(keyPrefix(key)), counts)[0] !== NOTHING;
  if (isShown(isAccepted) || isShown(({ isStored }) => isStored) || !idsOf(ledger, key).some(isAccepted)) return false;
  const all = ledger.byPath.get(path) ?? [];
  const markings = ledger.markingsAt(path, ({ isStored }) => isStored).filter(isMain);
  const isEnded = (each: Write): boolean =>
    markings.some(({ hides }) => hides.has(each)) ||
    // A purge leaves the lines of a stock, and then removes its mark.
    (isLedgerPath(path) && ledger.markings.some(({ write, hides }) => isAccepted(write) && hides.has(each))) ||
    all.some((other) => other.seen.has(each) && !isCleanUp(other) && (!isCounter(path) || other.isReset));
  if (isEnded(write)) return false;
  if (!isCounter(path)) return true;
  const chain = all.filter((other) => other.entry.actor === entry.actor && !other.batch.isRefused && !isEnded(other));
  return chain.reduce((sum, { amount }) => sum + amount, 0n) !== 0n;
}

/** Whether the row may have been missing under this write: by a delete that had not seen it, or by a failed insert. */
export function mayLackRow(ledger: Ledger, write: Write): boolean {
  const removes = ({ writes }: Batch): boolean => writes.some(({ seen }) => seen.has(write));
  const key = `${write.key}/`;
  return (
    ledger.markings.some((each) => key.startsWith(`${each.write.key}/`) && !each.hides.has(write)) ||
    idsOf(ledger, write.key).some(({ entry, batch }) => (entry.kind === 'live' ? !batch.isAccepted : !removes(batch)))
  );
}

const idsOf = ({ byPath }: Ledger, key: string): readonly Write[] => byPath.get(idPathOf(keyPrefix(key))) ?? [];

const isUpdateOf = ({ writes }: Batch, key: string): boolean =>
  writes.some((write) => write.key === key && isEditedFlag(write) && write.entry.kind === 'live');

/** Whether the library has removed a leftover. */
const isCleanUp = ({ batch, key }: Write): boolean =>
  !batch.isRecorded && !batch.isPurge && !isUpdateOf(batch, key) && !batch.intended.some(isRowId);
