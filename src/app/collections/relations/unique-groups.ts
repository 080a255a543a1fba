/**
 * The unique groups of a definition (src/core/schema/row-checks.ts). The option `unique` declares groups, and a field in
 * `unique()` is a group of one. This file has what stores, members and clients share.
 */
import type { FieldEdit } from '../../../../crdts/rows/row-layout.ts';
import type { Group, Values } from '../../../core/schema/row-checks.ts';
import type { Column, Shape } from '../schema/column.ts';
import { keyOf } from '../schema/equality.ts';
import { invalidOption, type Sorts } from '../queries/sorting.ts';
import { readingOf } from '../schema/validation.ts';

/** Returns a text that is equal for rows that have the same values in the group. */
export const keyIn = (group: Group, values: Values): string =>
  keyOf(group.length === 1 ? values[group[0]!] : group.map((name) => values[name]));

export const valuesIn = (group: Group, row: Values): Values =>
  Object.fromEntries(group.map((name) => [name, row[name]]));

/** Returns what a register shows after the edits, if they write it. */
export function writtenIn(edits: readonly FieldEdit[], column: Column): { readonly value: unknown } | undefined {
  const edit = edits.find(({ field, type }) => field === column.storedName && type === 'register');
  return edit && { value: readingOf(column, edit.value)?.output };
}

/** Returns the values that a write gives to the group. An insert gives all of them, and an update maybe none. */
export function writtenValues(
  { columns }: Shape,
  group: Group,
  kind: 'insert' | 'update',
  edits: readonly FieldEdit[],
): Values {
  const values: Record<string, unknown> = {};
  for (const name of group) {
    const column = columns.get(name)!;
    const written = writtenIn(edits, column);
    if (written !== undefined) values[name] = written.value;
    else if (kind === 'insert') values[name] = readingOf(column, undefined)?.output;
  }
  return values;
}

/** Returns the group that has exactly the fields of `values`. Throws `InvalidOption`. */
export function groupOf(
  { name, uniqueGroups }: Shape & { readonly uniqueGroups: readonly Group[] },
  values: Values,
): Group {
  const names = Object.keys(values ?? {});
  const group = uniqueGroups.find((each) => isSameGroup(each, names));
  if (group !== undefined) return group;
  if (names.length === 1) throw invalidOption(`${names[0]} is not a unique field of ${name}.`);
  throw invalidOption(`[${names.join(', ')}] is not a unique group of ${name}.`);
}

/** Returns a copy of the option `unique`. Throws `InvalidOption`. */
export function checkedGroups({ name, columns }: Shape, option: readonly Group[]): Group[] {
  const subject = `The option unique of ${name}`;
  if (!Array.isArray(option) || !option.every((group) => Array.isArray(group) && group.length > 0))
    throw invalidOption(`${subject} must be an array of arrays of field names, such as [['task', 'label']].`);
  return option.map((group: Group) =>
    group.map((field, at) => {
      const type = columns.get(field)?.type;
      if (type === undefined) throw invalidOption(`${subject} names ${field}, which is not one of its fields.`);
      if (type !== 'register') throw invalidOption(`The field ${field} is a ${type}, which cannot be unique.`);
      if (group.indexOf(field) < at) throw invalidOption(`${subject} names ${field} twice in one group.`);
      return field;
    }),
  );
}

/** Returns the fields in `unique()` and then the declared groups, each once. */
export function allGroups({ columns }: Shape, declared: readonly Group[]): Group[] {
  const singles = [...columns.values()].filter(({ isUnique }) => isUnique).map(({ name }) => [name]);
  const groups = [...singles, ...declared];
  return groups.filter((group, at) => groups.findIndex((other) => isSameGroup(group, other)) === at);
}

/** The order of the fields does not matter. */
export const isSameGroup = (a: Group, b: Group): boolean =>
  a.length === b.length && a.every((name) => b.includes(name));

/** True if the index begins with the fields, and has one entry per row. */
export function canLookUp({ columns }: Shape, index: Sorts, group: Group): boolean {
  const names = index.map(([name]) => name);
  return isSameGroup(group, names.slice(0, group.length)) && names.every((name) => columns.get(name)?.type !== 'set');
}
