/**
 * The rules for the trash of 0.6.0 (row-rules.ts), which devices of that release still write. Today's restore writes `~trashed` too.
 *
 * A row's *mark* is its register `~trashed`: the time of the delete, or false after a restore
 * (src/core/schema/row-changes.ts). A purge replaces the row with the *flag* `~purged` until its children are
 * gone. A member *closes* a row whose retention is over with a *closure*, which repeats the mark as a default
 * (crdts/rows/closed-mark.ts). Two writes *meet* if they are concurrent.
 */
import { type Entry, ofKind, except } from '../../../../crdts/records/record.ts';
import { closuresIn, isClosure } from '../../../../crdts/rows/closed-mark.ts';
import { EDITED_SUFFIX, isTrashMark, PURGED_SUFFIX, TRASHED_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { decodeValue } from '../../../../crdts/types/register.ts';
import type { Change, ProposedBatch } from '../../../core/replica/rules/validation/rule.ts';
import { isPurged, isTrashed } from '../../../core/schema/row-state.ts';
import { isRemoval, type ProposedRow } from './proposed-row.ts';
import { isEdited, onlyAdds } from './relation-rules.ts';
import { mapOf, PURGED_REASON, snapshotOf } from '../relations/relations.ts';

export const RESTORED = 'Somebody has restored it from the trash meanwhile.';
const NOT_IN_TRASH = 'Only a row in the trash can be purged.';
const ONLY_MEMBERS_CLOSE = 'The mark of the trash cannot be a default.';
const BEING_PURGED = 'A row with this id is still being purged.';

const changeAt = ({ definition, id, changes }: ProposedRow, suffix: string): Change | undefined =>
  changes.find(({ path }) => path.endsWith(suffix) && path === mapOf(definition, id) + suffix);

const hasMark = (entries: readonly Entry[]): boolean =>
  ofKind(entries, 'live').some(({ body }) => isTrashMark(decodeValue(body)));

const writesMark = ({ added }: Change): boolean => hasMark(added);

/** Returns what the batch does to the mark of a row. A batch that writes two values does both. */
export function trashActionsOf(row: ProposedRow): ('trash' | 'restore')[] {
  const change = changeAt(row, TRASHED_SUFFIX);
  if (change === undefined || (row.definition.trash === undefined && writesMark(change))) return [];
  if (!writesMark(change)) return ['restore'];
  return ofKind(change.added, 'live').every(({ body }) => isTrashMark(decodeValue(body)))
    ? ['trash']
    : ['trash', 'restore'];
}

/** True if the batch writes nothing of the row but its mark. */
export const onlyMarks = (row: ProposedRow): boolean =>
  row.changes.every(
    (change) =>
      change.marking !== undefined ||
      [TRASHED_SUFFIX, EDITED_SUFFIX].some((suffix) => changeAt(row, suffix) === change),
  );

/**
 * True for a change that a row without `id` may get although it stores a value: the flag of a purge, and a move to the trash that
 * has met a purge. `checkPurge` validates both.
 */
export function isTrashRemains(row: ProposedRow, change: Change): boolean {
  if (row.definition.trash === undefined || isRemoval(change)) return false;
  if (change === changeAt(row, PURGED_SUFFIX)) return true;
  return row.before === null && change === changeAt(row, TRASHED_SUFFIX) && writesMark(change);
}

/** Refuses a purge that has met a saved restore, and whatever else would make members remove the children of a row that is not in the trash. */
export function checkPurge(row: ProposedRow, batch: ProposedBatch): true | string {
  const { definition, id, before } = row;
  const { after } = batch.reader;
  const [rows, rowsAfter] = [snapshotOf(batch.reader.recordHost), snapshotOf(after.recordHost)];
  const flag = changeAt(row, PURGED_SUFFIX);
  if (row.existsAfter && flag !== undefined) return BEING_PURGED;
  const mark = row.existsAfter && definition.trash ? changeAt(row, TRASHED_SUFFIX) : undefined;
  if (mark?.added.some(isClosure)) return ONLY_MEMBERS_CLOSE;
  // A member that is off may be erasing a closed row.
  if (mark !== undefined && closuresIn(mark.before).length > 0 && trashActionsOf(row).includes('restore'))
    return PURGED_REASON;
  // Only members end a purge. Its remaining children would otherwise stay, and a new row with the id would get them.
  if (before === null && isPurged(rows, definition, id) && !isPurged(rowsAfter, definition, id)) return BEING_PURGED;
  if (row.existsAfter) return before !== null || !isPurged(rows, definition, id) || BEING_PURGED;
  if (definition.trash === undefined) return true;
  if (before === null) return checkTooLate(row, batch);
  const mayHaveMetRestore = isEdited(after, row) && changeAt(row, TRASHED_SUFFIX) !== undefined;
  if (isTrashed(rows, definition, id)) {
    const isTrashedAgain = isTrashed(rowsAfter, definition, id) && !removesMark(row);
    return !(isTrashedAgain && (flag !== undefined || mayHaveMetRestore)) || RESTORED;
  }
  if (mayHaveMetRestore) return RESTORED;
  return flag === undefined || isRemoval(flag) || NOT_IN_TRASH;
}

/** False if the batch has seen only marks that a restore has replaced since. */
function removesMark(row: ProposedRow): boolean {
  const change = changeAt(row, TRASHED_SUFFIX);
  return change !== undefined && hasMark(except(change.before, change.after));
}

/** The row is gone already, so a further delete or purge has nothing to do. No function can validate it, and it leaves nothing. */
function checkTooLate(row: ProposedRow, { discard }: ProposedBatch): true | string {
  const remains = row.changes.filter((change) => isTrashRemains(row, change));
  if (remains.length === 0) return true;
  if (discard === undefined || !remains.every(onlyAdds)) return NOT_IN_TRASH;
  discard(remains);
  return true;
}
