/**
 * What a write to a row must respect: its references lead to rows, it closes no cycle, and its unique values are free.
 * A store, a client and a member each check that against the rows that they have, so they give the same issues.
 *
 * A unique *group* is a list of fields in which no two rows have the same values. Values are a *claim* if none is empty.
 * An orphan and a row in the trash keep their claims, because they may return. Each caller finds the rows with some
 * values in an index of its own.
 */
import type { RowIssue } from './row-input.ts';
import { isBelow, isCascading, type RowReference, type RowSource } from './row-state.ts';

/** The issue of a reference that is written while its row is missing (row-state.ts). */
export const noRowIssue = ({ column }: RowReference, parentId: string): RowIssue => ({
  field: column.name,
  message: `there is no row with the id ${parentId}`,
});

/** Only these can close a cycle, because a definition cannot refer to a later one. */
export const formsTree = (reference: RowReference): boolean =>
  isCascading(reference) && reference.parent.name === reference.child.name;

/** Returns an issue if the row `id` would cascade from itself with this parent. */
export function cycleIssue(
  source: RowSource,
  reference: RowReference,
  id: string,
  parentId: string,
): RowIssue | undefined {
  const { column, child, parent } = reference;
  if (!formsTree(reference) || !isBelow(source, `${child.name}/${id}`)(parent, parentId)) return undefined;
  return { field: column.name, message: 'a row cannot be below itself' };
}

/** The names of the fields. */
export type Group = readonly string[];

/** Values by the names of their fields, such as a row. It may have fields beyond those of a group. */
export type Values = { readonly [name: string]: unknown };

/** False for the values that any number of rows may have. */
export const isFilled = (value: unknown): boolean => value !== undefined && value !== null && value !== '';

/** True if no other row may have these values. As with NULL in SQL, one empty field exempts the row. */
export const isClaim = (group: Group, values: Values): boolean => group.every((name) => isFilled(values[name]));

/** `field` is one that the refused write changes, so that a form can show the issue at that input. */
export function takenIssue(group: Group, field: string, isInTrash: boolean): RowIssue {
  const claimant = isInTrash ? 'a row in the trash' : 'another row';
  return { field, message: `${claimant} has ${group.length === 1 ? 'this value' : `the same ${group.join(' and ')}`}` };
}
