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
  const [, type = '', field = ''] = /^([^:]*):(.*)$/s.exec(column) ?? [];
  const stored = Object.hasOwn(TYPE_LABELS, type) ? { field, type: type as Column['type'] } : undefined;
  const described = stored && fieldOf(collection, stored);
  const filter: Filter = {
    column: described ? columnOf(described) : stored,
    test: Object.hasOwn(TESTS, test) ? (test as Filter['test']) : 'contains',
    text: value,
  };
  return value === '' && filter.test !== 'empty' ? undefined : filter;
}

export function matcherOf({ column, test, text }: Filter, prefix: string): (row: Row) => boolean {
  const wanted = text.toLowerCase();
  const number = /^-?\d+$/.test(text.trim()) ? BigInt(text) : text.trim() === '' ? Number.NaN : Number(text);
  /** Negative if the value is less than the wanted one, and NaN if they cannot be compared. */
  const compare = (value: Value): number => {
    if (typeof value === 'number' || typeof value === 'bigint')
      return value < number ? -1 : value > number ? 1 : value >= number ? 0 : Number.NaN;
    const own = plainText(value).toLowerCase();
    return own === wanted ? 0 : value === null ? Number.NaN : own < wanted ? -1 : 1;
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
    const values = column === undefined ? shownCells(row).map(({ value }) => value) : [valueIn(row, column)];
    const leaves = values.flatMap((json) => (json === undefined ? [] : leavesOf(fromAnswer(json))));
    return tests[test](hasKey ? [row.key.slice(prefix.length), ...leaves] : leaves);
  };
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
