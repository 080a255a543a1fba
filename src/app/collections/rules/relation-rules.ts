/**
 * What references and unique fields add to the rules of a row (row-rules.ts).
 *
 * Whoever may delete a row may also delete its children and clear the references to it, and whoever brings it back may
 * bring those back. So the parent's rules validate a cascade and its undo, and the child's functions are not asked.
 *
 * A refusal takes the whole batch, so the undo of a large delete must not fail for one row:
 *
 *     the row's other parent was deleted meanwhile     it returns as an orphan, and shows if that parent returns
 *     somebody else had deleted the row first          unless its own rules allow it, the member discards it
 */
import { keysPrefix, nameAt, type Path } from '../../../../crdts/encoding/path.ts';
import { ofKind, except } from '../../../../crdts/records/record.ts';
import { EDITED_SUFFIX, ID_SUFFIX, isId } from '../../../../crdts/rows/row-layout.ts';
import { stockRecordAt } from '../../../../crdts/stocks/stock-path.ts';
import { isEntered } from '../../../../crdts/causality/timestamp.ts';
import { decodeValue, rivals } from '../../../../crdts/types/register.ts';
import type { SpaceReader } from '../../../core/replica/rules/validation/reader.ts';
import { type Change, isCounter, type ProposedBatch } from '../../../core/replica/rules/validation/rule.ts';
import { cycleIssue, isClaim, takenIssue } from '../../../core/schema/row-checks.ts';
import {
  hasId,
  hiddenAs,
  isBelow,
  isCascading,
  isErased,
  leadsToCycle,
  parentIdOf,
  suffixOfReference,
} from '../../../core/schema/row-state.ts';
import type { Definition, Reference } from '../schema/definition.ts';
import { isSame } from '../schema/equality.ts';
import { isRemoval, type ProposedRow } from './proposed-row.ts';
import { storedRowsWith } from './read-rows.ts';
import { mapOf, ORPHAN_REASON, snapshotOf } from '../relations/relations.ts';
import type { AnyRow } from '../reading/rows.ts';
import { valuesIn } from '../relations/unique-groups.ts';
import { describe } from '../schema/validation.ts';

const MOVED = 'Somebody has moved a part of this elsewhere meanwhile. Delete it again.';

/** True if the batch does to the row only what follows from the delete of its parent, or from the undo of that. */
export function followsParent(row: ProposedRow, batch: ProposedBatch, allowsInexactRestores: boolean): boolean {
  if (row.definition.references.length === 0) return false;
  if (row.changes.every(isRemoval)) return row.existsAfter ? isCleared(row, batch) : isCascaded(row, batch);
  return (isRestored(row, batch, allowsInexactRestores) || isRefilled(row, batch)) && isUnique(row, batch);
}

/** Anybody may remove an orphan: no replica shows it, and a second delete of its parent must not be refused for it. */
function isCascaded(row: ProposedRow, { reader }: ProposedBatch): boolean {
  return parentsIn(reader, row).some(([{ parent }, id]) => isErasedAfter(reader, parent, id));
}

/**
 * Refuses the delete of a row that may be part of a cascade, if the row has left its parent concurrently. The user has meant to
 * delete that parent, and not a row that is saved elsewhere. Call it only if `followsParent` is false.
 */
export function checkNotMoved(row: ProposedRow, batch: ProposedBatch): true | string {
  const moved = row.definition.references.filter((each) => isCascading(each) && hasLeft(row, each, batch.reader));
  return !moved.some(({ parent }) => deletesRowOf(parent, row, batch)) || MOVED;
}

/** True if the delete has seen a value of the reference that somebody has replaced or emptied since. */
function hasLeft(row: ProposedRow, reference: Reference, { after }: SpaceReader): boolean {
  const change = changeOf(row, reference);
  if (change === undefined) return false;
  if (parentIdOf(snapshotOf(after.recordHost), reference, row.id) !== undefined) return true;
  // The reference is empty. That alone proves no concurrent edit, because a leaf also repeats its own removals
  // (row-delete.ts). Only a concurrent edit leaves the flag `~edited` after the delete.
  return rivals(change.before, 0).length === 0 && isEdited(after, row);
}

/** True if the batch deletes a row of `definition` other than `row` and its own children. */
function deletesRowOf(definition: Definition, row: ProposedRow, { reader, changes }: ProposedBatch): boolean {
  const prefix = keysPrefix(`${definition.name}/`);
  const goesWithRow = isBelow(snapshotOf(reader.recordHost), `${row.definition.name}/${row.id}`);
  return changes
    .filter((change) => change.path.startsWith(prefix) && change.path.endsWith(ID_SUFFIX) && isRemoval(change))
    .some(({ path }) => !goesWithRow(definition, nameAt(path, 0).slice(definition.name.length + 1)));
}

const changeOf = ({ definition, id, changes }: ProposedRow, reference: Reference): Change | undefined =>
  changes.find(({ path }) => path === mapOf(definition, id) + suffixOfReference(reference));

export const isEdited = ({ recordHost: records }: SpaceReader, { definition, id }: ProposedRow): boolean =>
  ofKind(records.entries(mapOf(definition, id) + EDITED_SUFFIX), 'live').length > 0;

/**
 * Call for a row that is refused. If the batch undoes a delete that has removed nothing of this row here, then this has the member
 * discard the row's values and returns true. Somebody else's delete or edit came first, and stands.
 */
export function discardsWithRestore(row: ProposedRow, batch: ProposedBatch): boolean {
  const { definition, id } = row;
  const { restoreOf, discard } = batch;
  if (discard === undefined || restoreOf === undefined || restoreOf.wasDeletedByUser(mapOf(definition, id)))
    return false;
  const isRestoredReference = (reference: Reference): boolean =>
    ofKind(changeOf(row, reference)?.added ?? [], 'live').some((entry) => !isEntered(entry));
  if (!definition.references.some(isRestoredReference) || !valuesOf(row).every(onlyAdds)) return false;
  if (!restoresRow(batch)) return false;
  discard(row.changes);
  return true;
}

/** True if removing what the change has added leaves the record as it was. */
export const onlyAdds = ({ path, before, after }: Change): boolean =>
  ofKind(isCounter(path) ? before : except(before, after), 'live').length === 0 && stockRecordAt(path) === null;

const restoringBatches = new WeakMap<ProposedBatch, boolean>();

/** True if the member has verified that the batch brings back a row which its user has deleted. */
function restoresRow(batch: ProposedBatch): boolean {
  const isVerified = ({ path }: Change): boolean => path.endsWith(ID_SUFFIX) && batch.restoreOf?.(path) !== undefined;
  if (!restoringBatches.has(batch)) restoringBatches.set(batch, batch.changes.some(isVerified));
  return restoringBatches.get(batch)!;
}

/**
 * True if the batch only removes clearing references whose rows are erased after it. A removal also takes the values
 * that have lost a conflict, so only the winner among the removed values is tested. It takes none if the reference was
 * replaced concurrently, and is then allowed.
 */
function isCleared(row: ProposedRow, { reader }: ProposedBatch): boolean {
  return row.changes.every(({ path, before, after }) => {
    const reference = clearingAt(row, path);
    if (reference === undefined) return false;
    const [first] = rivals(except(before, after), 0);
    const parent = first && decodeValue(first.body);
    return !isId(parent) || isErasedAfter(reader, reference.parent, parent);
  });
}

/** The member has verified that this user has deleted these values, in the same batch as the parent. */
function isRestored(row: ProposedRow, { reader, restoreOf }: ProposedBatch, allowsInexact: boolean): boolean {
  const changes = valuesOf(row);
  if (restoreOf === undefined || changes.length === 0) return false;
  return parentsIn(reader.after, row).some(([{ parent }, id]) => {
    const restores = hasId(snapshotOf(reader.after.recordHost), parent, id)
      ? changes.map(({ path }) => restoreOf(path, mapOf(parent, id)))
      : [undefined];
    return restores.every((restore) => restore !== undefined && (restore.isExact || allowsInexact));
  });
}

/** The batch only fills references that the delete of a returning row has cleared. Other fields may have been edited since. */
function isRefilled(row: ProposedRow, { reader, restoreOf }: ProposedBatch): boolean {
  const isIt = (change: Change): boolean => {
    const { path, before } = change;
    const reference = clearingAt(row, path);
    const id = reference && parentIdOf(snapshotOf(reader.after.recordHost), reference, row.id);
    if (
      id === undefined ||
      rivals(before, 0).length > 0 ||
      !hasId(snapshotOf(reader.after.recordHost), reference!.parent, id)
    )
      return false;
    return restoreOf?.wasClearedWith(change, mapOf(reference!.parent, id)) === true;
  };
  const changes = valuesOf(row);
  return row.before !== null && changes.length > 0 && changes.every(isIt);
}

const valuesOf = ({ definition, id, changes }: ProposedRow): Change[] =>
  changes.filter(({ path }) => path !== mapOf(definition, id) + EDITED_SUFFIX);

const clearingAt = ({ definition, id }: ProposedRow, path: Path): Reference | undefined =>
  definition.references.find((each) => !isCascading(each) && path === mapOf(definition, id) + suffixOfReference(each));

/** A restored row may have a unique value that was taken meanwhile. */
const isUnique = (row: ProposedRow, batch: ProposedBatch): boolean =>
  [...row.outcomes()].every(({ row: after }) => checkUnique(row, after, batch) === true);

/** Returns the cascading parents. In a cycle it returns none: the rows would answer for each other, and no function would be asked. */
function parentsIn(
  { recordHost: records }: SpaceReader,
  { definition, id }: ProposedRow,
): (readonly [Reference, string])[] {
  if (leadsToCycle(snapshotOf(records), definition, id)) return [];
  return definition.references.filter(isCascading).flatMap((reference) => {
    const parent = parentIdOf(snapshotOf(records), reference, id);
    return parent === undefined ? [] : [[reference, parent] as const];
  });
}

/**
 * A row in the trash does not count as erased. Otherwise anybody could remove its children (`isCascaded`), and edits of
 * them that were concurrent with its delete would be refused (`checkParents`).
 */
const isErasedAfter = ({ after }: SpaceReader, definition: Definition, id: string): boolean =>
  isErased(snapshotOf(after.recordHost), definition, id);

/** Refuses a value in an orphan, which nobody would see, and a move that closes a cycle. A clearing reference to a missing row does no harm. */
export function checkParents(row: ProposedRow, after: AnyRow, { reader, restoreOf }: ProposedBatch): true | string {
  const { definition, id, before } = row;
  if (before === null && restoreOf?.(mapOf(definition, id) + ID_SUFFIX) !== undefined) return true;
  for (const reference of row.changes.every(isRemoval) ? [] : definition.references.filter(isCascading)) {
    const { name: field } = reference.column;
    const parent = after[field] as string | undefined;
    if (parent === undefined) continue;
    if (isErasedAfter(reader, reference.parent, parent)) return ORPHAN_REASON;
    const isMove = before !== null && before.row[field] !== parent;
    const issue = isMove ? cycleIssue(snapshotOf(reader.after.recordHost), reference, id, parent) : undefined;
    if (issue !== undefined) return `Invalid row for ${definition.name}: ${describe([issue])}.`;
  }
  return true;
}

/** A row that has a duplicate already may keep its value. An orphan's value is taken, because its parent may return. */
export function checkUnique(row: ProposedRow, after: AnyRow, { reader }: ProposedBatch): true | string {
  const { definition, before } = row;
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
