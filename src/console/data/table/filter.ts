/** A filter by value, and its form in the URL. It ignores case, and looks inside sets, arrays and objects. */
import { toJson, type Value } from '../../../api/client/index.ts';
import { fromAnswer } from '../../../api/http/json.ts';
import type { DescribedCollection } from '../../../core/schema/catalog.ts';
import type { Params } from '../../router.ts';
import { TYPE_LABELS } from '../place.ts';
import { kindOf } from '../text.ts';
import { plainText } from './drafts.ts';
import { type Column, columnOf, fieldOf, filledCellAt, nameOf, type Row, shownCells } from './rows.ts';

export const TESTS = {
  contains: 'contains',
  is: 'is',
  not: 'is not',
  above: 'is greater than',
  below: 'is less than',
  empty: 'is empty',
} as const;

export interface Filter {
  /** Undefined for the key and all columns. */
  readonly column: Column | undefined;
  readonly test: keyof typeof TESTS;
  readonly text: string;
}

/** Equal for equal filters. It leaves out the column's description, which may hold a bigint. */
export const keyOfFilter = (filter: Filter | undefined): string =>
  JSON.stringify([filter?.column && nameOf(filter.column), filter?.test, filter?.text]);

/** Returns undefined if the URL has no filter. Ignores a malformed `column` or `test`, because users edit URLs. */
export function filterOf(
  { column = '', test = '', value = '' }: Params,
  collection?: DescribedCollection,
): Filter | undefined {
  const filter: Filter = {
    column: columnNamed(column, collection),
    test: Object.hasOwn(TESTS, test) ? (test as Filter['test']) : 'contains',
    text: value,
  };
  return value === '' && filter.test !== 'empty' ? undefined : filter;
}

/** The inverse of `nameOf`. Returns undefined if `name` is malformed. */
export function columnNamed(name: string, collection?: DescribedCollection): Column | undefined {
  const [, type = '', field = ''] = /^([^:]*):(.*)$/s.exec(name) ?? [];
  const stored = Object.hasOwn(TYPE_LABELS, type) ? { field, type: type as Column['type'] } : undefined;
  const described = stored && fieldOf(collection, stored);
  return described ? columnOf(described) : stored;
}

/** Returns the number that a value is, or that its text spells. */
export function numberOf(value: Value): number | bigint | undefined {
  if (typeof value === 'string' && /^-?\d+$/.test(value.trim())) return BigInt(value);
  const number = typeof value === 'string' && value.trim() !== '' ? Number(value) : value;
  return typeof number === 'bigint' || (typeof number === 'number' && !Number.isNaN(number)) ? number : undefined;
}

export function matcherOf({ column, test, text }: Filter, prefix: string): (row: Row) => boolean {
  const wanted = text.toLowerCase();
  const number = numberOf(text);
  /** Negative if the value is less than the wanted one, and NaN if they cannot be compared. */
  const compare = (value: Value): number => {
    const own = plainText(value).toLowerCase();
    // A year is a bound for dates. The texts "007" and "7" are different codes.
    const isBound = (test === 'above' || test === 'below') && number !== undefined && !/^\d{4}-\d\d/.test(own);
    if (!isBound && typeof value !== 'number' && typeof value !== 'bigint')
      return own === wanted ? 0 : value === null ? Number.NaN : own < wanted ? -1 : 1;
    const [a, b] = [numberOf(value) ?? Number.NaN, number ?? Number.NaN];
    return a < b ? -1 : a > b ? 1 : a >= b ? 0 : Number.NaN;
  };
  const tests: Readonly<Record<Filter['test'], (values: readonly Value[]) => boolean>> = {
    contains: (values) => values.some((value) => plainText(value).toLowerCase().includes(wanted)),
    is: (values) => values.some((value) => compare(value) === 0),
    not: (values) => !tests.is(values),
    above: (values) => values.some((value) => compare(value) > 0),
    below: (values) => values.some((value) => compare(value) < 0),
    empty: (values) => values.every((value) => value === null || value === ''),
  };
  // Every key is greater or less than most texts, so it would make all rows match.
  const hasKey = column === undefined && ['contains', 'is', 'not'].includes(test);
  return (row) => {
    const leaves = leavesIn(row, column);
    return tests[test](hasKey ? [row.key.slice(prefix.length), ...leaves] : leaves);
  };
}

/** Returns the plain values in one cell, or in all cells. */
export function leavesIn(row: Row, column: Column | undefined): Value[] {
  const values = column === undefined ? shownCells(row).map(({ value }) => value) : [valueIn(row, column)];
  return values.flatMap((json) => (json === undefined ? [] : leavesOf(fromAnswer(json))));
}

/** A counter or stock that was never written is 0, and a flag is off. */
function valueIn(row: Row, column: Column): unknown {
  const cell = filledCellAt(row, column);
  if (cell !== undefined) return cell.value;
  const fallback = column.described?.description.defaultValue;
  if (fallback !== undefined) return toJson(fallback);
  return ['counter', 'stock'].includes(column.type) ? 0 : column.type.startsWith('flag') ? false : undefined;
}

const leavesOf = (value: Value): Value[] =>
  ['array', 'object'].includes(kindOf(value)) ? (Object.values(value as object) as Value[]).flatMap(leavesOf) : [value];
