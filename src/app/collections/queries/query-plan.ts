/** Checks the options of a query, and turns them into a filter and an order. Stores and clients share it. */
import {
  boundsOf,
  columnIn,
  type Condition,
  conditionsOf,
  meetsAll,
  type Range,
  undefinedFilter,
} from './conditions.ts';
import type { Definition } from '../schema/definition.ts';
import type { Fields, Row } from '../schema/fields.ts';
import { Filter, type Match } from './filter.ts';
import { rowOfCursor } from './page-cursor.ts';
import { type ValidRow, valueIn } from './row-list.ts';
import type { AnyRow } from '../reading/rows.ts';
import { type Search, searchOf } from '../search/typed-text.ts';
import {
  type Compare,
  compareRaw,
  type Direction,
  invalidOption,
  isRaw,
  type OrderBy,
  orderOfValues,
  RELEVANCE,
  type Sorts,
  sortsOf,
  withTies,
} from './sorting.ts';
import { cannotHold, checkMatch } from '../schema/value-kinds.ts';

export interface CountOptions<F extends Fields> {
  /**
   * For each field, the value that it must equal or a filter such as `oneOf`. Undefined throws `InvalidOption`: to skip a field, pass
   * `anything()`. Or a function, whose result must depend only on the row.
   */
  readonly where?: { readonly [N in keyof Row<F>]?: Match<Row<F>[N]> } | ((row: Row<F>) => boolean) | undefined;
  /** The bounds of fields, as in `{ due: { gte: monday, lt: friday } }`. A value of another kind, or none, is outside them. */
  readonly range?: { readonly [N in keyof Row<F>]?: Range<NonNullable<Row<F>[N]>> | Filter<'anything'> } | undefined;
  /**
   * What a user has typed. Each of its words must begin a word in one of the definition's `search` fields, ignoring case
   * and accents. Blank text matches every row.
   */
  readonly search?: string | undefined;
  /** How `orderBy` and `range` compare text: a language tag, or 'binary' for UTF-16 code units. Default: 'en'. */
  readonly locale?: string | undefined;
}

export interface QueryOptions<F extends Fields> extends CountOptions<F> {
  /**
   * A field, a field with a direction, a list of those, or a comparison function. Ties, and the default, follow the
   * manual order if there is one, and otherwise the ids.
   */
  readonly orderBy?: OrderBy<F> | ((a: Row<F>, b: Row<F>) => number) | undefined;
  /** Puts the best matches of `search` first, and `orderBy` decides ties. It reads all matching rows. Without text to search, it has no effect. */
  readonly isRanked?: boolean | undefined;
  readonly limit?: number | undefined;
  /** The `next` of a page with the same order. The result starts after that page. */
  readonly after?: string | undefined;
}

export interface PageOptions<F extends Fields> extends QueryOptions<F> {
  readonly orderBy?: OrderBy<F> | undefined;
  /** The rows per page, 1 or more. */
  readonly limit: number;
}

export interface QueryPlan {
  readonly matches: (row: AnyRow) => boolean;
  readonly compare: Compare<ValidRow>;
  readonly limit: number;
  /** Only later rows are in the result. It has only the values that `compare` reads. */
  readonly after: ValidRow | undefined;
  /** The direction, if the ids alone decide the order. */
  readonly byId: Direction | undefined;
  /** The parts of `matches` that each read one field. */
  readonly conditions: readonly Condition[];
  /** True if `matches` tests more than `conditions`: it calls a function of the app, or searches. */
  readonly hasFunction: boolean;
  readonly search: Search | undefined;
  /** What `compare` reads, up to the id. Undefined if it calls a function of the app. */
  readonly sorts: Sorts | undefined;
  readonly locale: string;
}

/** Throws `InvalidOption` for a function in place of the options, which would match every row. */
export function checkIsOptions(options: object): void {
  if (typeof options === 'function') throw invalidOption('Pass a function as the option where: { where: (row) => … }.');
}

/** Throws `InvalidOption`. */
export function planOf(definition: Definition, options: QueryOptions<Fields>): QueryPlan {
  // A fixed default locale, so that every device and a rendering server agree.
  const {
    where,
    range,
    search: text,
    orderBy,
    isRanked = false,
    locale = 'en',
    limit = Number.POSITIVE_INFINITY,
    after,
    ...rest
  } = options;
  const [unknown] = Object.keys(rest);
  if (unknown !== undefined)
    throw invalidOption(
      `Unknown query option ${unknown}. Use where, range, search, isRanked, orderBy, locale, limit, after or include.`,
    );
  if (!(limit >= 0) || Math.floor(limit) !== limit) throw invalidOption('limit must be an integer, 0 or more.');
  if (typeof isRanked !== 'boolean') throw invalidOption('isRanked must be true or false.');
  const compareValues = orderOfValues(locale);
  const hasFunction = typeof where === 'function';
  if (hasFunction && where.constructor.name === 'AsyncFunction') throw invalidOption('where must not be async.');
  const conditions = [
    ...filtersOf(definition, hasFunction ? {} : where || {}),
    ...boundsOf(definition, range ?? {}, compareValues),
  ];
  const search = searchOf(definition, text);
  const isByFunction = typeof orderBy === 'function';
  const all = withTies(isByFunction ? [] : sortsOf(definition, 'orderBy', orderBy ?? []), definition.isOrdered);
  const bySorts = comparerOf(all, compareValues);
  const byOrder: Compare<ValidRow> = isByFunction ? (a, b) => orderBy(a.row, b.row) || bySorts(a, b) : bySorts;
  const ranked = isRanked ? search : undefined;
  const first: Sorts = ranked ? [[RELEVANCE, 'asc']] : [];
  const sorts = isByFunction ? undefined : [...first, ...all];
  if (after !== undefined && sorts === undefined) throw noCursor();
  return {
    matches: (row) => meetsAll(conditions, row) && (search?.matches(row) ?? true) && (!hasFunction || where(row)),
    compare: ranked ? (a, b) => ranked.rankOf(a.row) - ranked.rankOf(b.row) || byOrder(a, b) : byOrder,
    limit,
    after: after === undefined ? undefined : rowOfCursor(after, { sorts, locale, search }),
    byId: sorts?.[0]?.[0] === 'id' ? sorts[0][1] : undefined,
    conditions,
    hasFunction: hasFunction || search !== undefined,
    search,
    sorts,
    locale,
  };
}

/** The plan finds one row more than the page has, which tells whether another page follows. Throws `InvalidOption`. */
export function planOfPage(definition: Definition, options: PageOptions<Fields>): QueryPlan {
  if (!(Number.isSafeInteger(options?.limit) && options.limit > 0))
    throw invalidOption('A page needs a limit that is an integer, 1 or more.');
  const plan = planOf(definition, { ...options, limit: options.limit + 1 });
  if (plan.sorts === undefined) throw noCursor();
  return plan;
}

/** Throws `InvalidOption`. */
export function planOfCount(definition: Definition, options: CountOptions<Fields>): QueryPlan {
  const { where, range, search, locale, ...rest } = options;
  const [unknown] = Object.keys(rest);
  if (unknown !== undefined)
    throw invalidOption(`Unknown option ${unknown} of a count or sum. Use where, range, search or locale.`);
  return planOf(definition, { where, range, search, locale });
}

/** Throws `InvalidOption`. */
export function planOfSum(definition: Definition, name: string, options: CountOptions<Fields>): QueryPlan {
  const column = columnIn(definition, 'sum', name);
  if (cannotHold(column, 0) && cannotHold(column, 0n))
    throw invalidOption(`Cannot sum ${name}, which is not a number.`);
  const plan = planOfCount(definition, options);
  // With this condition, an index decides alone only if it has the field.
  return { ...plan, conditions: [...plan.conditions, { name, test: () => true }] };
}

/** Returns the plan with one more condition. */
export const withCondition = (plan: QueryPlan, condition: Condition): QueryPlan => ({
  ...plan,
  conditions: [condition, ...plan.conditions],
  matches: (row) => condition.test(row[condition.name]) && plan.matches(row),
});

/** Returns the ids that the plan's filter allows, if it lists them. */
export const listedIds = ({ conditions }: QueryPlan): readonly unknown[] | undefined =>
  conditions.find(({ name, values }) => name === 'id' && values !== undefined)?.values;

/** True if the plan's filter accepts an empty value of this field, or if it has none for the field and sorts by it. */
export function dependsOnEmpty({ conditions, sorts }: QueryPlan, name: string): boolean {
  const own = conditions.filter((each) => each.name === name);
  return own.length === 0 ? (sorts ?? []).some(([each]) => each === name) : own.every(({ test }) => test(undefined));
}

const noCursor = (): Error => invalidOption('Paging by cursor needs an orderBy of fields, not a function.');

function filtersOf(definition: Definition, where: object): Condition[] {
  if (typeof where !== 'object' || Array.isArray(where) || where instanceof Filter)
    throw invalidOption('where must be an object with one entry per field, or a function.');
  return Object.entries(where).flatMap(([name, match]: [string, unknown]) => {
    const column = columnIn(definition, 'where', name);
    if (match === undefined)
      throw undefinedFilter(`where.${name}`, ' To find the rows without a value, pass isEmpty().');
    const conditions = conditionsOf(column, match);
    checkMatch(column, match);
    return conditions;
  });
}

function comparerOf(orderBy: Sorts, compareValues: Compare<unknown>): Compare<ValidRow> {
  const sorts = orderBy.map(([name, direction]) => ({
    name,
    sign: direction === 'asc' ? 1 : -1,
    compare: isRaw(name) ? compareRaw : compareValues,
  }));
  return (a, b) => {
    for (const { name, sign, compare } of sorts) {
      const order = compare(valueIn(a, name), valueIn(b, name));
      if (order !== 0) return sign * order;
    }
    return 0;
  };
}
