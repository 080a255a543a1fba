/**
 * What references and unique fields add to the rules of a row (row-rules.ts).
 *
 * Whoever may delete a row may also delete its children and clear the references to it, and whoever brings it back may
 * bring those back. So the parent's rules judge a cascade and its undo, and the child's functions are not asked.
 */
import { EDITED_SUFFIX } from '../../../crdts/row-layout.ts';
import type { SpaceReader } from '../../core/replica/rules/reader.ts';
import type { ProposedBatch } from '../../core/replica/rules/rule.ts';
import type { Reference } from './definition.ts';
import { isSame } from './equality.ts';
import { isRemoval, type ProposedRow } from './proposed-row.ts';
import { readRows } from './read-rows.ts';
import { isCascading, isMissing, lineageOf, mapOf, ORPHAN_REASON, parentIdOf, suffixOfReference } from './relations.ts';
import type { AnyRow } from './rows.ts';
import { isClaim, TAKEN } from './unique.ts';
import { describe } from './validation.ts';

/** True if the batch does to the row only what follows from the delete of its parent, or from the undo of that. */
export function followsParent(row: ProposedRow, batch: ProposedBatch, allowsInexactRestores: boolean): boolean {
  if (row.definition.references.length === 0) return false;
  if (!row.changes.every(isRemoval)) return isRestored(row, batch, allowsInexactRestores) && isWhole(row, batch);
  return row.existsAfter ? isCleared(row, batch) : isCascaded(row, batch);
}

/** Anybody may remove an orphan: no replica shows it, and a second delete of its parent must not be refused for it. */
function isCascaded(row: ProposedRow, { reader }: ProposedBatch): boolean {
  return row.definition.references.filter(isCascading).some((reference) => {
    const parent = parentOutsideCycle(reader, reference, row.id);
    return parent !== undefined && isMissing(reader.after.records, reference.parent, parent);
  });
}

/** Also true if the removal misses the shown value, because somebody has replaced the reference concurrently. */
function isCleared({ definition, id, changes }: ProposedRow, { reader }: ProposedBatch): boolean {
  const isAllowed = (reference: Reference): boolean => {
    const parent = parentIdOf(reader.records, reference, id);
    const isKept = parent === parentIdOf(reader.after.records, reference, id);
    return isKept || (parent !== undefined && isMissing(reader.after.records, reference.parent, parent));
  };
  const clearing = definition.references.filter((each) => !isCascading(each));
  return changes.every(({ path }) =>
    clearing.some((each) => path === mapOf(definition, id) + suffixOfReference(each) && isAllowed(each)),
  );
}

/** The member has verified that this user has deleted these values, in the same batch as the parent. */
function isRestored(row: ProposedRow, { reader, restoreOf }: ProposedBatch, allowsInexact: boolean): boolean {
  const changes = row.changes.filter(({ path }) => path !== mapOf(row.definition, row.id) + EDITED_SUFFIX);
  if (restoreOf === undefined || changes.length === 0) return false;
  return row.definition.references.some((reference) => {
    const parent = parentOutsideCycle(reader.after, reference, row.id);
    if (parent === undefined || isMissing(reader.after.records, reference.parent, parent)) return false;
    const restores = changes.map(({ path }) => restoreOf(path, mapOf(reference.parent, parent)));
    return restores.every((restore) => restore !== undefined && (restore.isExact || allowsInexact));
  });
}

/** A restored row may have another parent that is gone, or a unique value that was taken meanwhile. */
const isWhole = (row: ProposedRow, batch: ProposedBatch): boolean =>
  [...row.outcomes()].every(
    ({ row: after }) => checkParents(row, after, batch) === true && checkUnique(row, after, batch) === true,
  );

/** The rows of a cycle would otherwise answer for each other, and no function would be asked. */
function parentOutsideCycle({ records }: SpaceReader, reference: Reference, id: string): string | undefined {
  const { child, parent } = reference;
  const parentId = parentIdOf(records, reference, id);
  if (parentId === undefined || child.name !== parent.name) return parentId;
  for (const { key } of lineageOf(records, parent, parentId)) if (key === `${child.name}/${id}`) return undefined;
  return parentId;
}

/** Refuses a value in an orphan, which nobody would see. A clearing reference to a missing row does no harm. */
export function checkParents(row: ProposedRow, after: AnyRow, { reader }: ProposedBatch): true | string {
  const isLost = ({ column, parent }: Reference): boolean =>
    after[column.name] !== undefined && isMissing(reader.after.records, parent, after[column.name] as string);
  return !row.definition.references.filter(isCascading).some(isLost) || row.changes.every(isRemoval) || ORPHAN_REASON;
}

/** A row that has a duplicate already may keep its value. */
export function checkUnique(row: ProposedRow, after: AnyRow, { reader }: ProposedBatch): true | string {
  const { definition, before } = row;
  const taken = [...definition.columns.values()].filter(({ name, isUnique }) => {
    if (!isUnique || !isClaim(after[name]) || (before !== null && isSame(before.row[name], after[name]))) return false;
    const holders = readRows(reader.after, definition).filter({ [name]: after[name] } as never);
    return holders.some(({ id }) => id !== row.id);
  });
  const issues = taken.map(({ name }) => ({ field: name, message: TAKEN }));
  return issues.length === 0 || `Invalid row for ${definition.name}: ${describe(issues)}.`;
}
