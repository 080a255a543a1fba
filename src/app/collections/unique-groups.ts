/**
 * A unique *group* is a list of fields in which no two rows have the same values. The option `unique` declares groups,
 * and a field in `unique()` is a group of one. This file has what stores, members and clients share.
 */
import type { Shape } from './column.ts';
import { invalidOption, type Sorts } from './sorting.ts';

/** The names of the fields. */
export type Group = readonly string[];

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
