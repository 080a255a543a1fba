/**
 * Decides what a write does to a row that the store does not show. None may succeed and lose its change.
 *
 *     the row is                          update                          delete, move
 *     in the trash                        kept, and listed as unsaved     nothing
 *     purged, or absent after catching up NotFound                        nothing
 *     absent, and may exist elsewhere     NotFound                        NotFound
 *
 * So an update has the same result whether the delete arrives just before it or just after.
 */
import { CoveredRecords, type ReadableRecords } from '../../../../crdts/deletes/covered-records.ts';
import { isRestorable } from '../../../../crdts/deletes/mark.ts';
import { keyPrefixOf, typeOf } from '../../../../crdts/encoding/path.ts';
import { namesOf, ofKind } from '../../../../crdts/records/record.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import { replaceChunks } from '../../../../crdts/types/chunks.ts';
import { ID_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { coversKey } from '../../../core/cluster/prefixes.ts';
import { deletionsHiding, hasBeenRow } from '../../../core/schema/deleting.ts';
import type { Table } from '../reading/table.ts';
import { noRow } from './edits.ts';

const isInTrash = (table: Table, id: string): boolean => {
  const deletions = table.canHave(id) ? deletionsHiding(table.hub.source, keyPrefixOf(table.pathOf(id))) : [];
  return deletions.length > 0 && deletions.every(isRestorable);
};

/** Returns what an update of a row that does not exist is compared with. A deleted row shows as it would after a restore. */
export const hiddenRecords = (table: Table, id: string): ReadableRecords =>
  isInTrash(table, id) ? new CoveredRecords(table.hub.source, true) : table.hub.source;

/** A plain edit leaves the values that a delete hides, so a restore would show them as a conflict. The returned ones replace them. */
export function replacingHidden(table: Table, id: string, edits: Edit[]): Edit[] {
  const records = hiddenRecords(table, id);
  return edits.map((edit) => {
    const hidden = typeOf(edit.path) === 'counter' ? [] : ofKind(records.entries(edit.path), 'live');
    if (hidden.length === 0) return edit;
    const decision = edit.decide(hidden, hidden[0]!);
    return replaceChunks(edit.path, namesOf(hidden), decision?.kind === 'live' ? decision.body : undefined);
  });
}

function mayArrive(table: Table, id: string): boolean {
  const { source } = table.hub;
  const map = table.pathOf(id);
  // A tombstone shows that the row has been here.
  if (hasBeenRow(source.access, keyPrefixOf(map)) || source.access.entries(map + ID_SUFFIX).length > 0) return false;
  if (!coversKey(source.shared.replica?.interests ?? null, `${table.definition.name}/${id}`)) return true;
  const { catchUp, isReady, peers } = source.store.status();
  if (catchUp === undefined) return !isReady;
  // A leaf that was never given a member has all that there is.
  return catchUp.state !== 'caught up' && (peers.targets.length > 0 || catchUp.asOfMs !== null);
}

/** Throws `NotFound`. */
export function checkHasArrived(table: Table, id: string): void {
  if (table.canHave(id) && !table.exists(id) && mayArrive(table, id) && table.current(id) === undefined)
    throw noRow(table.definition, id, ' on this device. It may not have arrived yet');
}

/** Call for a row that does not exist. Throws `NotFound`. */
export function checkIsEditable(table: Table, id: string): void {
  if (isInTrash(table, id)) return;
  checkHasArrived(table, id);
  throw noRow(table.definition, id);
}
