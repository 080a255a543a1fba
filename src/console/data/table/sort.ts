/** The order of the table's rows, and its form in the URL. Text that is a number sorts as one, as after the import of a CSV file. */
import type { Value } from '../../../api/client/index.ts';
import type { DescribedCollection } from '../../../core/schema/catalog.ts';
import type { Params } from '../../router.ts';
import { plainText } from './drafts.ts';
import { columnNamed, leavesIn, numberOf } from './filter.ts';
import type { Column, Row } from './rows.ts';

export interface Sort {
  readonly column: Column;
  readonly isDescending: boolean;
}

/** Undefined for an empty cell. */
export type SortKey = number | bigint | string | undefined;

/** The page keeps a sort key for every row, so a long text is cut. */
const TEXT_MAX = 100;

export function sortOf({ sort = '', order }: Params, collection?: DescribedCollection): Sort | undefined {
  const column = columnNamed(sort, collection);
  return column && { column, isDescending: order === 'desc' };
}

/** A set, an array or an object sorts by its first value. */
export function sortKeyOf(row: Row, column: Column): SortKey {
  const value: Value = leavesIn(row, column)[0] ?? '';
  return value === '' ? undefined : (numberOf(value) ?? plainText(value).slice(0, TEXT_MAX));
}

const { compare: compareTexts } = new Intl.Collator(undefined, { numeric: true });

/** In both directions, numbers come first, then other values, and then empty cells. */
export function compareSortKeys(a: SortKey, b: SortKey, isDescending: boolean): number {
  const rankOf = (key: SortKey): number => (key === undefined ? 2 : typeof key === 'string' ? 1 : 0);
  if (a === undefined || b === undefined || rankOf(a) !== rankOf(b)) return rankOf(a) - rankOf(b);
  const order =
    typeof a === 'string' ? compareTexts(a, b as string) : a < (b as number) ? -1 : Number(a > (b as number));
  return isDescending ? -order : order;
}
