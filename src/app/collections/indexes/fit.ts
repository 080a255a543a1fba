/**
 * Chooses the index for a query, and the range of its keys to read. The fields of an index serve a query in this order:
 *
 *     index     [ done,        rank,              id ]
 *     query       where done   range, orderBy     ties
 *                 └─ fixed ─┘  └──────── sorted ──────┘
 *
 * Entries are in the order of the query only as far as the sorted fields go. Text counts only with the locale 'binary',
 * because `Intl` has no sort keys to store. Entries that agree up to that point are a *group*, which is sorted in memory.
 */
import type { Key } from '../../../../crdts/store.ts';
import { endOfKeys } from '../../../../crdts/stored-map.ts';
import type { Condition, QueryPlan } from '../query-plan.ts';
import { type ValidRow, valueIn } from '../row-list.ts';
import { BINARY, isRaw, type Sorts } from '../sorting.ts';
import { extremesOf, partOf } from './keys.ts';
import { PARTS_BYTES_MAX } from './layout.ts';

export interface Fit {
  readonly index: number;
  readonly fields: Sorts;
  /** The number of leading fields that the query compares for equality, and their parts. */
  readonly fixedCount: number;
  readonly fixedParts: string;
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

/** Returns undefined if no index saves reading all rows. `wanted` is 'ids' for a count. */
export function bestFit(indexes: readonly Sorts[], plan: QueryPlan, wanted: 'rows' | 'ids'): Fit | undefined {
  const canStop = (fit: Fit): boolean => fit.coversOrder && Number.isFinite(plan.limit);
  const savesRows = (fit: Fit): boolean => (wanted === 'ids' ? fit.coversFilter : canStop(fit));
  const meritsOf = (fit: Fit): number[] => [
    +(savesRows(fit) && fit.coversFilter),
    fit.fixedCount,
    Math.sign(fit.bounds.length),
    +savesRows(fit),
    fit.sortedCount,
  ];
  return indexes
    .map((fields, index) => fitOf(index, fields, plan))
    .filter((fit) => fit.fixedCount > 0 || fit.bounds.length > 0 || (savesRows(fit) && isWorthwhile(fit, wanted)))
    .map((fit) => ({ fit, merits: meritsOf(fit) }))
    .sort((a, b) => b.merits.map((merit, i) => merit - a.merits[i]!).find((lead) => lead !== 0) ?? 0)[0]?.fit;
}

/** Sorting all entries only pays if it spares reading the rows. */
const isWorthwhile = (fit: Fit, wanted: 'rows' | 'ids'): boolean =>
  wanted === 'ids' || fit.sortedCount > 0 || fit.coversFilter;

function fitOf(index: number, fields: Sorts, plan: QueryPlan): Fit {
  let fixedCount = 0;
  let fixedParts = '';
  for (const [field, direction] of fields) {
    const equality = plan.conditions.find(({ name, operator }) => name === field && operator === 'eq');
    const part = equality && partOf(equality.value, direction);
    if (part === undefined) break;
    fixedCount++;
    fixedParts += part;
  }
  const has = (name: string, among = fields): boolean => among.some(([field]) => field === name);
  const free = fields.slice(fixedCount);
  const sorts = plan.sorts?.filter(([name]) => !has(name, fields.slice(0, fixedCount))) ?? [];
  const isReversed = free[0] !== undefined && free[0][0] === sorts[0]?.[0] && free[0][1] !== sorts[0][1];
  const firstOther = free.findIndex(
    ([name, direction], i) => sorts[i]?.[0] !== name || (sorts[i][1] !== direction) !== isReversed,
  );
  const conditions = plan.conditions.filter(({ name }) => has(name));
  return {
    index,
    fields,
    fixedCount,
    fixedParts,
    bounds: conditions.filter(({ name, operator }) => name === free[0]?.[0] && operator !== 'eq'),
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

/** Returns a range with the entries of all matching rows after `after`, and maybe others. `prefix` is that of the index. */
export function rangeOf(fit: Fit, prefix: Key, plan: QueryPlan, after: ValidRow | undefined): { start: Key; end: Key } {
  const { locale } = plan;
  // No stored key is longer, and a store may refuse a longer bound.
  const keyOf = (parts: string): Key => prefix + (fit.fixedParts + parts).slice(0, PARTS_BYTES_MAX);
  let [start, end] = [keyOf(''), endOfKeys(keyOf(''))];
  const narrow = (side: 'start' | 'end', parts: string): void => {
    if (side === 'start' && keyOf(parts) > start) start = keyOf(parts);
    if (side === 'end' && endOfKeys(keyOf(parts)) < end) end = endOfKeys(keyOf(parts));
  };
  for (const { name, operator, value } of fit.bounds) {
    const direction = fit.fields[fit.fixedCount]![1];
    const [low, high] = direction === 'asc' ? (['start', 'end'] as const) : (['end', 'start'] as const);
    const [least, greatest] = extremesOf(value, direction);
    narrow(low, least);
    narrow(high, greatest);
    const part = isCollated(name, value, locale) ? undefined : partOf(value, direction);
    if (part !== undefined) narrow(operator.startsWith('gt') ? low : high, part);
  }
  if (after !== undefined && hasFixedValues(fit, plan, after))
    narrow(fit.isReversed ? 'end' : 'start', groupOf(fit, after, locale));
  return { start, end };
}

/** False for a cursor from a query with another filter, if the order has a field in which the two differ. */
const hasFixedValues = ({ fields, fixedCount, conditions }: Fit, { sorts }: QueryPlan, row: ValidRow): boolean =>
  fields.slice(0, fixedCount).every(([field, direction]) => {
    const { value } = conditions.find(({ name, operator }) => name === field && operator === 'eq')!;
    return (
      !sorts?.some(([name]) => name === field) || partOf(valueIn(row, field), direction) === partOf(value, direction)
    );
  });

/** Returns the parts after the fixed ones that the group of a row has in common. */
function groupOf({ fields, fixedCount, sortedCount }: Fit, row: ValidRow, locale: string): string {
  let parts = '';
  for (const [name, direction] of fields.slice(fixedCount, fixedCount + sortedCount)) {
    const value = valueIn(row, name);
    const part = partOf(value, direction);
    if (part === undefined) break;
    if (isCollated(name, value, locale)) return parts + part.charAt(0);
    parts += part;
  }
  return parts;
}
