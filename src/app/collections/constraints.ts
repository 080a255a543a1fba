/** Checks the references and unique values of a write against the rows that this store has. Members check them again (relation-rules.ts). */
import type { FieldEdit } from '../../../crdts/row-layout.ts';
import { invalidRow } from './edits.ts';
import { parentsOf } from './parents.ts';
import type { Parts } from './parts.ts';
import { closesCycle, CYCLIC } from './relations.ts';
import { isOrphan } from './rows.ts';
import { type Group, isClaim, takenIssue, type Values, writtenIn, writtenValues } from './unique-groups.ts';
import type { Issue } from './validation.ts';

/** An update of a row that does not exist writes nothing, so it passes. Throws `InvalidRow`. */
export function checkEdits(parts: Parts, kind: 'insert' | 'update', id: string, edits: readonly FieldEdit[]): void {
  const { definition, hub, isMissing } = parts.table;
  const issues: Issue[] = [];
  for (const reference of definition.references) {
    const { column } = reference;
    const parent = writtenIn(edits, column)?.value as string | undefined;
    if (parent === undefined) continue;
    if (isMissing(column, parent))
      issues.push({ field: column.name, message: `there is no row with the id ${parent}` });
    else if (closesCycle(parentsOf(hub).records, reference, id, parent))
      issues.push({ field: column.name, message: CYCLIC });
  }
  for (const group of definition.uniques) {
    const written = writtenValues(definition, group, kind, edits);
    const [field] = Object.keys(written);
    if (field === undefined || issues.some((issue) => issue.field === field)) continue;
    if (isTaken(parts, group, id, written)) issues.push(takenIssue(group, field));
  }
  if (issues.length > 0 && (kind === 'insert' || parts.table.exists(id))) throw invalidRow(definition, issues);
}

function isTaken({ table, indexes }: Parts, group: Group, id: string, written: Values): boolean {
  const lookup = indexes.lookupOfGroup(group);
  const isWhole = group.every((name) => Object.hasOwn(written, name));
  const values = isWhole ? written : { ...lookup.valuesOf(id), ...written };
  // An orphan keeps its values, because its parent may return.
  const isOther = (other: string): boolean => {
    const stored = other === id ? undefined : table.current(other);
    return stored !== undefined && (stored.row !== undefined || isOrphan(stored));
  };
  return isClaim(group, values) && lookup.idsMatching([values]).some(isOther);
}
