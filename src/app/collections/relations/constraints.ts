/** Checks the references and unique values of a write against the rows that this store has. Members check them again (relation-rules.ts). */
import type { FieldEdit } from '../../../../crdts/rows/row-layout.ts';
import {
  cycleIssue,
  type Group,
  isClaim,
  noRowIssue,
  takenIssue,
  type Values,
} from '../../../core/schema/row-checks.ts';
import { invalidRow } from '../writing/edits.ts';
import { parentsOf } from './parents.ts';
import type { Indexes } from '../indexes/finder.ts';
import type { Table } from '../reading/table.ts';
import { isOrphan, type StoredRow } from '../reading/rows.ts';
import { writtenIn, writtenValues } from './unique-groups.ts';
import type { Issue } from '../schema/validation.ts';
import { isCascading, parentIdOf } from '../../../core/schema/row-state.ts';

/** What the checks need of a collection's parts. ../parts.ts imports this file. */
interface Parts {
  readonly table: Table;
  readonly indexes: Indexes;
}

/** An update of a deleted row passes, because its restore is checked. Throws `InvalidRow`. */
export function checkEdits(parts: Parts, kind: 'insert' | 'update', id: string, edits: readonly FieldEdit[]): void {
  const { definition, hub, isMissing } = parts.table;
  const issues: Issue[] = [];
  for (const reference of definition.references) {
    const { column } = reference;
    const parent = writtenIn(edits, column)?.value as string | undefined;
    if (parent === undefined) continue;
    // A new row closes no cycle: a parent that cascades from it is missing.
    const issue = isMissing(column, parent)
      ? noRowIssue(reference, parent)
      : kind === 'update' && cycleIssue(parentsOf(hub).records, reference, id, parent);
    if (issue) issues.push(issue);
  }
  for (const group of definition.uniqueGroups) {
    const written = writtenValues(definition, group, kind, edits);
    const [field] = Object.keys(written);
    if (field === undefined || issues.some((issue) => issue.field === field)) continue;
    const claimant = claimantOf(parts, group, id, written);
    if (claimant !== undefined) issues.push(takenIssue(group, field, claimant.isHidden === true));
  }
  if (issues.length > 0 && (kind === 'insert' || parts.table.exists(id))) throw invalidRow(definition, issues);
}

/** Call inside the batch that restores the row. Throws `InvalidRow`. */
export function checkReturnedRow(parts: Parts, id: string, isRoot: boolean): void {
  const { definition, hub, isMissing } = parts.table;
  const references = isRoot ? definition.references.filter(isCascading) : [];
  if (references.length + definition.uniqueGroups.length === 0 || !parts.table.exists(id)) return;
  const issues: Issue[] = references.flatMap((reference) => {
    const parent = parentIdOf(parentsOf(hub).records, reference, id);
    return parent !== undefined && isMissing(reference.column, parent) ? noRowIssue(reference, parent) : [];
  });
  for (const group of definition.uniqueGroups) {
    const claimant = claimantOf(parts, group, id, {});
    if (claimant !== undefined) issues.push(takenIssue(group, group[0]!, claimant.isHidden === true));
  }
  if (issues.length > 0) throw invalidRow(definition, issues);
}

/** Returns another row that has the values. */
function claimantOf({ table, indexes }: Parts, group: Group, id: string, written: Values): StoredRow | undefined {
  const lookup = indexes.lookupOfGroup(group);
  const isWhole = group.every((name) => Object.hasOwn(written, name));
  const values = isWhole ? written : { ...lookup.valuesOf(id), ...written };
  const others = isClaim(group, values) ? lookup.idsMatching([values]).filter((other) => other !== id) : [];
  // An orphan and a row in the trash of 0.6.0 keep their values, because they may return.
  return others
    .flatMap((other) => table.current(other) ?? [])
    .find((stored) => stored.row !== undefined || stored.isHidden === true || isOrphan(stored));
}
