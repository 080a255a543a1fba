/** Checks the options of a query, and turns them into a filter and an order. Stores and clients share it. */
import { HearsayError } from '../../../crdts/error.ts';
import { isEqual } from '../live/sharing.ts';
import type { Definition } from './definition.ts';
import type { Fields, Row } from './fields.ts';
import type { ValidRow } from './row-list.ts';
import type { AnyRow } from './rows.ts';

type Name<F extends Fields> = (keyof F & string) | 'id';
type Sort<F extends Fields> = Name<F> | readonly [name: Name<F>, direction: 'asc' | 'desc'];

export interface QueryOptions<F extends Fields> {
  /**
   * The values that fields must equal, where undefined matches anything and is warned of in development. Or a function, whose result must depend only
   * on the row.
   */
  readonly where?: { readonly [N in keyof Row<F>]?: Row<F>[N] | undefined } | ((row: Row<F>) => boolean) | undefined;
  /**
   * A field, a field with a direction, a list of those, or a comparison function. Ties, and the default, follow the
   * manual order if there is one, and otherwise the ids.
   */
  readonly orderBy?: Sort<F> | readonly Sort<F>[] | ((a: Row<F>, b: Row<F>) => number) | undefined;
  readonly limit?: number | undefined;
}

export type Compare<T> = (a: T, b: T) => number;

export interface QueryPlan {
  readonly matches: (row: AnyRow) => boolean;
  readonly compare: Compare<ValidRow>;
  readonly limit: number;
  /** The direction, if the ids alone decide the order. */
  readonly byId: 'asc' | 'desc' | undefined;
}

/** Throws `InvalidOption`. */
export function planOf(definition: Definition, options: QueryOptions<Fields>): QueryPlan {
  const { where, orderBy, limit = Number.POSITIVE_INFINITY, ...rest } = options;
  const [unknown] = Object.keys(rest);
  if (unknown !== undefined) throw invalid(`Unknown query option ${unknown}. Use where, orderBy or limit.`);
  if (!(limit >= 0) || Math.floor(limit) !== limit) throw invalid('limit must be an integer, 0 or more.');
  const { isOrdered } = definition;
  const matches = typeof where === 'function' ? where : matcherOf(definition, where ?? {});
  const sorts = typeof orderBy === 'function' ? undefined : sortsOf(definition, orderBy ?? []);
  const byFields = sorts === undefined ? (orderBy as Compare<AnyRow>) : comparerOf(sorts);
  const [name, direction] = sorts?.[0] ?? (sorts === undefined || isOrdered ? [] : (['id', 'asc'] as const));
  return {
    matches,
    compare: (a, b) =>
      byFields(a.row, b.row) || (isOrdered ? compareRaw(a.position, b.position) : 0) || compareRaw(a.id, b.id),
    limit,
    byId: name === 'id' ? direction : undefined,
  };
}

const invalid = (text: string): HearsayError => new HearsayError('InvalidOption', text);

function checkName(definition: Definition, option: string, name: unknown): void {
  if (name !== 'id' && !definition.columns.has(name as string))
    throw invalid(`${option} names ${String(name)}, which is not a field of ${definition.name}.`);
}

function matcherOf(definition: Definition, where: object): (row: AnyRow) => boolean {
  for (const name of Object.keys(where)) checkName(definition, 'where', name);
  const wanted = Object.entries(where).filter(([, value]) => value !== undefined);
  return (row) => wanted.every(([name, value]) => row[name] === value || isEqual(row[name], value));
}

type Sorts = readonly (readonly [name: string, direction: 'asc' | 'desc'])[];

function sortsOf(definition: Definition, orderBy: Sort<Fields> | readonly Sort<Fields>[]): Sorts {
  const isOne = typeof orderBy === 'string' || orderBy[1] === 'asc' || orderBy[1] === 'desc';
  return ((isOne ? [orderBy] : orderBy) as readonly Sort<Fields>[]).map((sort) => {
    const [name, direction] = typeof sort === 'string' ? [sort, 'asc'] : sort;
    checkName(definition, 'orderBy', name);
    if (direction !== 'asc' && direction !== 'desc') throw invalid("The direction of orderBy must be 'asc' or 'desc'.");
    return [name, direction];
  });
}

function comparerOf(orderBy: Sorts): Compare<AnyRow> {
  const sorts = orderBy.map(([name, direction]) => ({
    name,
    sign: direction === 'asc' ? 1 : -1,
    compare: name === 'id' ? compareRaw : compareValues,
  }));
  return (a, b) => {
    for (const { name, sign, compare } of sorts) {
      const order = compare(a[name], b[name]);
      if (order !== 0) return sign * order;
    }
    return 0;
  };
}

export const compareRaw = (a: unknown, b: unknown): number =>
  (a as string) < (b as string) ? -1 : (a as string) > (b as string) ? 1 : 0;

/** A fixed locale, so that every device and a rendering server agree. */
const collator = new Intl.Collator('en');

/** Absent values sort first, then booleans and numbers, dates, and text. Anything else is a tie. */
function rankOf(value: unknown): number {
  if (value === undefined || value === null || Number.isNaN(value)) return 0;
  if (typeof value === 'object') return value instanceof Date ? 2 : 4;
  return typeof value === 'string' ? 3 : 1;
}

function compareValues(a: unknown, b: unknown): number {
  if (a === b) return 0;
  const rank = rankOf(a);
  if (rank !== rankOf(b)) return rank - rankOf(b);
  if (rank === 3) return collator.compare(a as string, b as string);
  return rank === 1 || rank === 2 ? compareRaw(a, b) : 0;
}
