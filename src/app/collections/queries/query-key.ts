/** Names the options of a query, so that equal options can share one query. */
import { Filter } from './filter.ts';

const numbers = new WeakMap<object, number>();
let lastNumber = 0;

/** Functions and instances of classes other than `Date` and `Filter` are named by identity. */
export function keyOfQuery(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(value);
  if (value instanceof Date) return `date ${+value}`;
  if (value instanceof Filter) return `${(value as Filter).operator}(${keyOfQuery(value.operand)})`;
  if (Array.isArray(value) || value instanceof Uint8Array)
    return `${value.constructor.name}[${Array.from(value, keyOfQuery).join()}]`;
  if (value === null || (typeof value !== 'object' && typeof value !== 'function'))
    return `${typeof value} ${String(value as number)}`;
  if (Object.getPrototypeOf(value) === Object.prototype)
    return `{${keyOfQuery(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)))}}`;
  if (!numbers.has(value)) numbers.set(value, ++lastNumber);
  return `#${numbers.get(value)}`;
}
