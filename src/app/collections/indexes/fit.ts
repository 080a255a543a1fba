/**
 * Chooses the index for a query, and the range of its keys to read. The fields of an index serve a query in this order:
 *
 *     index     [ done,        rank,              id ]
 *     query       where done   range, orderBy     ties
 *                 └─ fixed ─┘  └──────── sorted ──────┘
 *
 * A fixed field may have several values, as with `oneOf`. Each *combination* of values selects one range of entries,
 * and the ranges are merged. A set must be among the fixed fields, because its rows have several entries.
 *
 * Entries are in the order of the query only as far as the sorted fields go. Text counts only with the locale 'binary',
 * because `Intl` has no sort keys to store. Entries that agree up to that point are a *group*, which is sorted in
 * memory.
 *
 * A *part* is the encoding of one value in a key (keys.ts). layout.ts says which entries a row has, and which rows are
 * *irregular* and have none.
 */
import type { Key } from '../../../../crdts/ordered/store.ts';
import { endOfKeys } from '../../../../crdts/ordered/stored-map.ts';
import type { Condition } from '../queries/conditions.ts';
import type { QueryPlan } from '../queries/query-plan.ts';
import { type ValidRow, valueIn } from '../queries/row-list.ts';
import { BINARY, isRaw } from '../queries/sorting.ts';
import { extremesOf, partOf } from './keys.ts';
import { type Index, PARTS_BYTES_MAX } from './layout.ts';

/** Each combination costs a lookup. A field that would multiply them beyond this number is not fixed. */
const COMBINATIONS_MAX = 1_000;

/** One value of each fixed field, and its part. */
export type Combination = readonly (readonly [part: string, value: unknown])[];

export interface Fit extends Index {
  /** The number of leading fields whose values the query lists. */
  readonly fixedCount: number;
  readonly combinations: readonly Combination[];
  /** The bounds of the next field. */
  readonly bounds: readonly Condition[];
  /** The number of further fields that the query sorts by. */
  readonly sortedCount: number;
  readonly isReversed: boolean;
  /** The conditions that an entry can decide. */
  readonly conditions: readonly Condition[];
  /** True if entries alone decide which rows match. */
  readonly coversFilter: boolean;
  /** True if entries alone decide the order. */
  readonly coversOrder: boolean;
}

/** Returns undefined if no index saves reading all rows. `wanted` is 'ids' for a count or a sum. */
export function bestFit(indexes: readonly Index[], plan: QueryPlan, wanted: 'rows' | 'ids'): Fit | undefined {
  const canStop = (fit: Fit): boolean => fit.coversOrder && Number.isFinite(plan.limit);
  const savesRows = (fit: Fit): boolean => (wanted === 'ids' ? fit.coversFilter : canStop(fit));
  // The first merit in which two indexes differ decides, and the greater number wins.
  const meritsOf = (fit: Fit): number[] =>
    Object.values({
      readsFewRows: +isSelective(fit),
      readsOnlyMatches: +(savesRows(fit) && fit.coversFilter),
      fixedFields: fit.fixedCount,
      hasRange: Math.sign(fit.bounds.length),
      skipsRows: +savesRows(fit),
      sortedFields: fit.sortedCount,
    });
  return indexes
    .flatMap((index) => fitOf(index, plan) ?? [])
    .filter((fit) => fit.fixedCount > 0 || fit.bounds.length > 0 || (savesRows(fit) && isWorthwhile(fit, wanted)))
    .map((fit) => ({ fit, merits: meritsOf(fit) }))
    .sort((a, b) => b.merits.map((merit, i) => merit - a.merits[i]!).find((lead) => lead !== 0) ?? 0)[0]?.fit;
}

/** True if the fit reads only the rows with certain values of a reference or a unique group. */
const isSelective = ({ fields, fixedCount, selective, combinations }: Fit): boolean =>
  fields
    .slice(0, fixedCount)
    .some(
      ([name], at) =>
        selective.includes(name) && combinations.every((combination) => combination[at]![1] !== undefined),
    );

/** Sorting all entries only pays if it spares reading the rows. */
const isWorthwhile = (fit: Fit, wanted: 'rows' | 'ids'): boolean =>
  wanted === 'ids' || fit.sortedCount > 0 || fit.coversFilter;

function fitOf(index: Index, plan: QueryPlan): Fit | undefined {
  const { fields, set } = index;
  const fixing: Condition[] = [];
  let combinations: Combination[] = [[]];
  for (const [field, direction] of fields) {
    const condition = plan.conditions.find(({ name, values }) => name === field && values !== undefined);
    if (condition === undefined) break;
    const byPart = new Map(condition.values!.map((value) => [partOf(value, direction), value]));
    // A row with a value that has no part is irregular, so the query reads it anyway.
    byPart.delete(undefined);
    if (combinations.length > 1 && byPart.size > 1 && combinations.length * byPart.size > COMBINATIONS_MAX) break;
    combinations = combinations.flatMap((combination) =>
      Array.from(byPart, ([part, value]): Combination => [...combination, [part!, value]]),
    );
    fixing.push(condition);
  }
  if (set !== undefined && !fixing.some(({ name }) => name === set)) return undefined;
  const fixedCount = fixing.length;
  const has = (name: string, among = fields): boolean => among.some(([field]) => field === name);
  const free = fields.slice(fixedCount);
  const sorts = plan.sorts?.filter(([name]) => !has(name, fields.slice(0, fixedCount))) ?? [];
  const isReversed = free[0] !== undefined && free[0][0] === sorts[0]?.[0] && free[0][1] !== sorts[0][1];
  const firstOther = free.findIndex(
    ([name, direction], i) => sorts[i]?.[0] !== name || (sorts[i][1] !== direction) !== isReversed,
  );
  const conditions = plan.conditions.filter((each) => (each.name === set ? fixing.includes(each) : has(each.name)));
  return {
    ...index,
    fixedCount,
    combinations,
    bounds: conditions.filter(({ name, bound }) => name === free[0]?.[0] && bound !== undefined),
    sortedCount: firstOther < 0 ? free.length : firstOther,
    isReversed,
    conditions,
    coversFilter: !plan.hasFunction && conditions.length === plan.conditions.length,
    coversOrder: plan.sorts?.every(([name]) => has(name)) === true,
  };
}

/** True if the bytes of this value do not give its place in the order of `locale`. */
export const isCollated = (name: string, value: unknown, locale: string): boolean =>
  typeof value === 'string' && locale !== BINARY && !isRaw(name);

/**
 * Returns a range with the combination's entries of all matching rows after `after`, and maybe others. `prefix` is that
 * of the index.
 */
export function rangeOf(
  fit: Fit,
  combination: Combination,
  prefix: Key,
  plan: QueryPlan,
  after: ValidRow | undefined,
): { start: Key; end: Key } {
  const { locale } = plan;
  const fixedParts = combination.map(([part]) => part).join('');
  // No stored key is longer, and a store may refuse a longer bound.
  const keyOf = (parts: string): Key => prefix + (fixedParts + parts).slice(0, PARTS_BYTES_MAX);
  let [start, end] = [keyOf(''), endOfKeys(keyOf(''))];
  const narrow = (side: 'start' | 'end', parts: string): void => {
    if (side === 'start' && keyOf(parts) > start) start = keyOf(parts);
    if (side === 'end' && endOfKeys(keyOf(parts)) < end) end = endOfKeys(keyOf(parts));
  };
  for (const { name, bound } of fit.bounds) {
    const { operator, value } = bound!;
    const direction = fit.fields[fit.fixedCount]![1];
    if (operator === 'startsWith') {
      // Without the byte that ends it, the part of a text is a prefix of the parts of all longer ones.
      for (const side of ['start', 'end'] as const) narrow(side, partOf(value, direction)!.slice(0, -1));
      continue;
    }
    const [low, high] = direction === 'asc' ? (['start', 'end'] as const) : (['end', 'start'] as const);
    const [least, greatest] = extremesOf(value, direction);
    narrow(low, least);
    narrow(high, greatest);
    const part = isCollated(name, value, locale) ? undefined : partOf(value, direction);
    if (part !== undefined) narrow(operator.startsWith('gt') ? low : high, part);
  }
  if (after === undefined) return { start, end };
  const count = comparableCount(fit, combination, plan, after);
  if (count !== undefined) narrow(fit.isReversed ? 'end' : 'start', groupOf(fit, count, after, locale));
  return { start, end: count === undefined ? start : end };
}

/**
 * Returns how many sorted fields precede the first fixed one in which the combination differs from `row`. Only those
 * tell where the combination passes the row. Returns undefined if the whole combination sorts before it.
 */
function comparableCount(
  fit: Fit,
  combination: Combination,
  { sorts = [], compare }: QueryPlan,
  row: ValidRow,
): number | undefined {
  let count = 0;
  for (const [name] of sorts) {
    const at = fit.fields.findIndex(([field]) => field === name);
    const [part, value] = combination[at] ?? [];
    if (part === undefined) count++;
    // All sets are ties.
    else if (name !== fit.set && part !== partOf(valueIn(row, name), fit.fields[at]![1])) {
      if (count === 0 && compare({ ...row, row: { ...row.row, [name]: value } }, row) < 0) return undefined;
      break;
    }
  }
  return Math.min(count, fit.sortedCount);
}

/** Returns the parts of `count` sorted fields, as far as the group of a row has them in common. */
function groupOf({ fields, fixedCount }: Fit, count: number, row: ValidRow, locale: string): string {
  let parts = '';
  for (const [name, direction] of fields.slice(fixedCount, fixedCount + count)) {
    const value = valueIn(row, name);
    const part = partOf(value, direction);
    if (part === undefined) break;
    if (isCollated(name, value, locale)) return parts + part.charAt(0);
    parts += part;
  }
  return parts;
}
