/**
 * What references and unique fields add to the rules of a row (row-rules.ts).
 *
 * Whoever may delete a row may also delete its children and clear the references to it, and whoever brings it back may
 * bring those back. So the parent's rules judge a cascade and its undo, and the child's functions are not asked.
 */
import { keysPrefix, type Path } from '../../../crdts/path.ts';
import { EDITED_SUFFIX, ID_SUFFIX, isId } from '../../../crdts/row-layout.ts';
import { decodeValue, rivals } from '../../../crdts/types/register.ts';
import type { SpaceReader } from '../../core/replica/rules/reader.ts';
import type { Change, ProposedBatch } from '../../core/replica/rules/rule.ts';
import { except } from '../../core/replica/rules/values.ts';
import type { Definition, Reference } from './definition.ts';
import { isSame } from './equality.ts';
import { isRemoval, type ProposedRow } from './proposed-row.ts';
import { storedRowsWith } from './read-rows.ts';
import {
  closesCycle,
  CYCLIC,
  isCascading,
  isMissing,
  leadsToCycle,
  mapOf,
  ORPHAN_REASON,
  parentIdOf,
  snapshotOf,
  suffixOfReference,
} from './relations.ts';
import type { AnyRow } from './rows.ts';
import { isClaim, takenIssue, valuesIn } from './unique-groups.ts';
import { describe } from './validation.ts';

const MOVED = 'Somebody has moved a part of this elsewhere meanwhile. Delete it again.';

/** True if the batch does to the row only what follows from the delete of its parent, or from the undo of that. */
export function followsParent(row: ProposedRow, batch: ProposedBatch, allowsInexactRestores: boolean): boolean {
  if (row.definition.references.length === 0) return false;
  if (row.changes.every(isRemoval)) return row.existsAfter ? isCleared(row, batch) : isCascaded(row, batch);
  return (isRestored(row, batch, allowsInexactRestores) || isRefilled(row, batch)) && isWhole(row, batch);
}

/** Anybody may remove an orphan: no replica shows it, and a second delete of its parent must not be refused for it. */
function isCascaded(row: ProposedRow, { reader }: ProposedBatch): boolean {
  return parentsIn(reader, row).some(([{ parent }, id]) => isMissingAfter(reader, parent, id));
}

/** Returns the reason for a refused delete that may be a cascade, if the row has got another parent concurrently. */
export function reasonIfMoved({ definition, id }: ProposedRow, { reader, changes }: ProposedBatch): string | undefined {
  const isMoved = (reference: Reference): boolean => {
    const [prefix, own] = [keysPrefix(`${reference.parent.name}/`), mapOf(definition, id)];
    const isOfParent = ({ path }: Change): boolean =>
      path.startsWith(prefix) && path.endsWith(ID_SUFFIX) && !path.startsWith(own);
    return parentIdOf(reader.after.records, reference, id) !== undefined && changes.some(isOfParent);
  };
  return definition.references.filter(isCascading).some(isMoved) ? MOVED : undefined;
}

/** A removal also takes the values that have lost a conflict. It takes none if the reference was replaced concurrently. */
function isCleared(row: ProposedRow, { reader }: ProposedBatch): boolean {
  return row.changes.every(({ path, before, after }) => {
    const reference = clearingAt(row, path);
    const [first] = rivals(except(before, after), 0);
    const parent = first && decodeValue(first.body);
    return reference !== undefined && (!isId(parent) || isMissingAfter(reader, reference.parent, parent));
  });
}

/** The member has verified that this user has deleted these values, in the same batch as the parent. */
function isRestored(row: ProposedRow, { reader, restoreOf }: ProposedBatch, allowsInexact: boolean): boolean {
  const changes = valuesOf(row);
  if (restoreOf === undefined || changes.length === 0) return false;
  return parentsIn(reader.after, row).some(([{ parent }, id]) => {
    const restores = isMissingAfter(reader, parent, id)
      ? [undefined]
      : changes.map(({ path }) => restoreOf(path, mapOf(parent, id)));
    return restores.every((restore) => restore !== undefined && (restore.isExact || allowsInexact));
  });
}

/** The batch only fills references that the delete of a returning row has cleared. Other fields may have been edited since. */
function isRefilled(row: ProposedRow, { reader, restoreOf }: ProposedBatch): boolean {
  const isIt = (change: Change): boolean => {
    const { path, before } = change;
    const reference = clearingAt(row, path);
    const id = reference && parentIdOf(reader.after.records, reference, row.id);
    if (id === undefined || rivals(before, 0).length > 0 || isMissingAfter(reader, reference!.parent, id)) return false;
    return restoreOf?.wasClearedWith(change, mapOf(reference!.parent, id)) === true;
  };
  const changes = valuesOf(row);
  return row.before !== null && changes.length > 0 && changes.every(isIt);
}

const valuesOf = ({ definition, id, changes }: ProposedRow): Change[] =>
  changes.filter(({ path }) => path !== mapOf(definition, id) + EDITED_SUFFIX);

const clearingAt = ({ definition, id }: ProposedRow, path: Path): Reference | undefined =>
  definition.references.find((each) => !isCascading(each) && path === mapOf(definition, id) + suffixOfReference(each));

/** A restored row may have another parent that is gone, or a unique value that was taken meanwhile. */
const isWhole = (row: ProposedRow, batch: ProposedBatch): boolean =>
  [...row.outcomes()].every(
    ({ row: after }) => checkParents(row, after, batch) === true && checkUnique(row, after, batch) === true,
  );

/** Returns the cascading parents. In a cycle it returns none: the rows would answer for each other, and no function would be asked. */
function parentsIn({ records }: SpaceReader, { definition, id }: ProposedRow): (readonly [Reference, string])[] {
  if (leadsToCycle(snapshotOf(records), definition, id)) return [];
  return definition.references.filter(isCascading).flatMap((reference) => {
    const parent = parentIdOf(records, reference, id);
    return parent === undefined ? [] : [[reference, parent] as const];
  });
}

const isMissingAfter = ({ after }: SpaceReader, definition: Definition, id: string): boolean =>
  isMissing(snapshotOf(after.records), definition, id);

/** Refuses a value in an orphan, which nobody would see, and a move that closes a cycle. A clearing reference to a missing row does no harm. */
export function checkParents(row: ProposedRow, after: AnyRow, { reader }: ProposedBatch): true | string {
  const { definition, id, before } = row;
  for (const reference of row.changes.every(isRemoval) ? [] : definition.references.filter(isCascading)) {
    const { name: field } = reference.column;
    const parent = after[field] as string | undefined;
    if (parent === undefined) continue;
    if (isMissingAfter(reader, reference.parent, parent)) return ORPHAN_REASON;
    if (before !== null && before.row[field] !== parent && closesCycle(reader.after.records, reference, id, parent))
      return `Invalid row for ${definition.name}: ${describe([{ field, message: CYCLIC }])}.`;
  }
  return true;
}

/** A row that has a duplicate already may keep its value. An orphan's value is taken, because its parent may return. */
export function checkUnique(row: ProposedRow, after: AnyRow, { reader }: ProposedBatch): true | string {
  const { definition, before } = row;
  const issues = definition.uniques.flatMap((group) => {
    const changed = group.find((name) => before === null || !isSame(before.row[name], after[name]));
    if (changed === undefined || !isClaim(group, after)) return [];
    const holders = storedRowsWith(reader.after, definition, valuesIn(group, after));
    return holders.some(({ id }) => id !== row.id) ? [takenIssue(group, changed)] : [];
  });
  return issues.length === 0 || `Invalid row for ${definition.name}: ${describe(issues)}.`;
}
