/** Copies the options of a query out of a framework's reactive objects. A query keeps its options, so they must not change later. */
import { Filter } from '../collections/queries/filter.ts';

/** Copies arrays, plain objects and filters, and wraps each function in a new one. */
export function snapshotOf<Options>(options: Options): { readonly copy: Options; readonly hasFunction: boolean } {
  let hasFunction = false;
  const copyOf = (value: unknown): unknown => {
    if (typeof value === 'function') {
      hasFunction = true;
      return (...values: unknown[]): unknown => value(...values);
    }
    if (Array.isArray(value)) return value.map(copyOf);
    if (value instanceof Filter) return new Filter((value as Filter).operator, copyOf(value.operand));
    if (typeof value !== 'object' || value === null || Object.getPrototypeOf(value) !== Object.prototype) return value;
    return Object.fromEntries(Object.entries(value).map(([name, part]) => [name, copyOf(part)]));
  };
  return { copy: copyOf(options) as Options, hasFunction };
}
