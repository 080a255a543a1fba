/**
 * What references and unique fields add to the rules of a row (row-rules.ts).
 *
 * delete-rules.ts says how a cascade is validated.
 */
import { ofKind, except } from '../../../../crdts/records/record.ts';
import { EDITED_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { stockRecordAt } from '../../../../crdts/stocks/stock-path.ts';
import type { SpaceReader } from '../../../core/replica/rules/validation/reader.ts';
import { type Change, isCounter, type ProposedBatch } from '../../../core/replica/rules/validation/rule.ts';
import { cycleIssue, isClaim, takenIssue } from '../../../core/schema/row-checks.ts';
import {
  hiddenAs,
  isCascading,
  isErased,
  leadsToCycle,
  cascadingParentsOf,
  placeOf,
} from '../../../core/schema/row-state.ts';
import { isSame } from '../schema/equality.ts';
import { isRemoval, type ProposedRow } from './proposed-row.ts';
import { storedRowsWith } from './read-rows.ts';
import { mapOf, ORPHAN_REASON, snapshotOf } from '../relations/relations.ts';
import type { AnyRow } from '../reading/rows.ts';
import { valuesIn } from '../relations/unique-groups.ts';
import { describe } from '../schema/validation.ts';
import { existsAt } from '../../../core/schema/row-records.ts';

/** Anybody may remove an orphan whose parent cannot return: no replica shows it. */
export function isLostOrphan({ definition, id }: ProposedRow, { reader }: ProposedBatch): boolean {
  const records = snapshotOf(reader.withTrash.recordHost);
  // In a cycle, the rows would answer for each other.
  if (leadsToCycle(records, definition, id)) return false;
  return cascadingParentsOf(records, placeOf(definition, id)).some((parent) =>
    isErased(records, parent.collection, parent.id),
  );
}

export const isEdited = ({ recordHost: records }: SpaceReader, { definition, id }: ProposedRow): boolean =>
  ofKind(records.entries(mapOf(definition, id) + EDITED_SUFFIX), 'live').length > 0;

/** True if removing what the change has added leaves the record as it was. */
export const onlyAdds = ({ path, before, after }: Change): boolean =>
  ofKind(isCounter(path) ? before : except(before, after), 'live').length === 0 && stockRecordAt(path) === null;

/** Refuses a value under a parent that cannot return, and a move that closes a cycle. A clearing reference to a missing row does no harm. */
export function checkParents(row: ProposedRow, after: AnyRow, { reader }: ProposedBatch): true | string {
  const { definition, id, before } = row;
  for (const reference of row.changes.every(isRemoval) ? [] : definition.references.filter(isCascading)) {
    const { name: field } = reference.column;
    const parent = after[field] as string | undefined;
    if (parent === undefined) continue;
    if (
      isErased(snapshotOf(reader.after.recordHost), reference.parent, parent) &&
      isErased(snapshotOf(reader.withTrash.after.recordHost), reference.parent, parent)
    )
      return ORPHAN_REASON;
    const isMove = before !== null && before.row[field] !== parent;
    const issue = isMove ? cycleIssue(snapshotOf(reader.after.recordHost), reference, id, parent) : undefined;
    if (issue !== undefined) return `Invalid row for ${definition.name}: ${describe([issue])}.`;
  }
  return true;
}

/** A row that has a duplicate already may keep its value. An orphan's value is taken, because its parent may return. */
export function checkUnique(row: ProposedRow, after: AnyRow, { reader }: ProposedBatch): true | string {
  const { definition } = row;
  // A row that returns from the trash claims its values anew.
  const before = row.wasShown || !existsAt(reader.after.recordHost, row.key) ? row.before : null;
  const issues = definition.uniqueGroups.flatMap((group) => {
    const changed = group.find((name) => before === null || !isSame(before.row[name], after[name]));
    if (changed === undefined || !isClaim(group, after)) return [];
    const claimants = storedRowsWith(reader.after, definition, valuesIn(group, after));
    const claimant = claimants.find(({ id }) => id !== row.id);
    if (claimant === undefined) return [];
    return takenIssue(
      group,
      changed,
      hiddenAs(snapshotOf(reader.after.recordHost), definition, claimant.id) === 'trashed',
    );
  });
  return issues.length === 0 || `Invalid row for ${definition.name}: ${describe(issues)}.`;
}
