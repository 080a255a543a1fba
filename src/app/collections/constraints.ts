/** Checks the references and unique values of a write against the rows that this store has. Members check them again (relation-rules.ts). */
import type { FieldEdit } from '../../../crdts/row-layout.ts';
import type { Column } from './column.ts';
import { invalidRow } from './edits.ts';
import { parentsOf } from './parents.ts';
import type { Parts } from './parts.ts';
import { closesCycle, CYCLIC } from './relations.ts';
import { isOrphan } from './rows.ts';
import { isClaim, TAKEN } from './unique.ts';
import { type Issue, readingOf } from './validation.ts';

/** An update of a row that does not exist writes nothing, so it passes `isWritten`. Throws `InvalidRow`. */
export function checkEdits(
  parts: Parts,
  id: string,
  edits: readonly FieldEdit[],
  isWritten = (): boolean => true,
): void {
  const { definition, hub, isMissing } = parts.table;
  const issues: Issue[] = [];
  const isCyclic = (column: Column, parent: string): boolean =>
    definition.references.some(
      (each) => each.column === column && closesCycle(parentsOf(hub).records, each, id, parent),
    );
  // An orphan keeps its values, because its parent may return.
  const isOther = (other: string): boolean => {
    const stored = other === id ? undefined : parts.table.current(other);
    return stored !== undefined && (stored.row !== undefined || isOrphan(stored));
  };
  for (const column of definition.columns.values()) {
    const { name, storedName, reference, isUnique } = column;
    const edit =
      (reference ?? isUnique) && edits.find(({ field, type }) => field === storedName && type === 'register');
    const value = edit && readingOf(column, edit.value)?.output;
    if (value === undefined) continue;
    if (reference && isMissing(column, value as string))
      issues.push({ field: name, message: `there is no row with the id ${value as string}` });
    else if (reference && isCyclic(column, value as string)) issues.push({ field: name, message: CYCLIC });
    else if (isUnique && isClaim(value) && parts.indexes.lookupOf(column).idsWith([value]).some(isOther))
      issues.push({ field: name, message: TAKEN });
  }
  if (issues.length > 0 && isWritten()) throw invalidRow(definition, issues);
}
