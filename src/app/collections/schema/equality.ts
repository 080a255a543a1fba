/**
 * Compares the values that validators take and return. Unlike `share` of live values, it compares class instances by
 * content: a transform returns a new `URL` each time, and a form library copies the values that it is given.
 */
import { VALUE_BYTES_MAX } from '../../../../crdts/encoding/value.ts';
import { isPlain, isSameArray } from '../../live/sharing.ts';
import { keyOfQuery } from '../queries/query-key.ts';

export { isPlain };

export type Parts = { readonly [name: string]: unknown };

const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null;

/** Like comparing the keys, but faster. */
export function isSame(a: unknown, b: unknown): boolean {
  if (a === b || Object.is(a, b)) return true;
  if (!isObject(a) || !isObject(b)) return false;
  if (a instanceof Uint8Array || b instanceof Uint8Array)
    return a instanceof Uint8Array && b instanceof Uint8Array && isSameArray(a, b);
  if (Array.isArray(a) && Array.isArray(b)) return a.length === b.length && a.every((item, i) => isSame(item, b[i]));
  if (Array.isArray(a) || Array.isArray(b) || isPlain(a) !== isPlain(b)) return false;
  if (!isPlain(a) || !isPlain(b)) return keyOf(a) === keyOf(b);
  return (
    Object.keys(a).every((key) => isSame(a[key], own(b, key))) &&
    Object.keys(b).every((key) => Object.hasOwn(a, key) || b[key] === undefined)
  );
}

/** Returns an own property, or undefined if there is none or `value` is not an object. */
export const own = (value: unknown, key: string | number): unknown =>
  isObject(value) && Object.hasOwn(value, key) ? (value as Parts)[key] : undefined;

/** Returns a text that is equal for equal values. As in the store, an undefined property counts as absent. */
export function keyOf(value: unknown, parents: readonly object[] = []): string {
  // Escaping a huge text would take seconds.
  if (typeof value === 'string') return `text ${value.length} ${value}`;
  if (!isObject(value) || value instanceof Date) return keyOfQuery(value);
  if (parents.includes(value)) return `parent ${parents.indexOf(value)}`;
  // Bytes that are too large to store equal only themselves. Their text may exceed the length of a string.
  if (value instanceof Uint8Array)
    return value.length > VALUE_BYTES_MAX ? keyOfQuery(value.buffer) : `bytes[${value.join()}]`;
  const path = [...parents, value];
  const keysOf = (items: Iterable<unknown>): string => `[${Array.from(items, (item) => keyOf(item, path)).join()}]`;
  if (Array.isArray(value)) return keysOf(value);
  if (value instanceof Map || value instanceof Set) return keyOfQuery(value.constructor) + keysOf(value);
  const properties = Object.entries(value)
    .filter(([, part]) => part !== undefined)
    .sort(([a], [b]) => (a < b ? -1 : 1));
  if (isPlain(value)) return `object${keysOf(properties)}`;
  const text = textOf(value);
  // An instance that reveals nothing equals only itself.
  if (text === undefined && properties.length === 0) return keyOfQuery(value);
  return keyOfQuery(value.constructor) + keysOf([text, properties]);
}

/** Returns what an instance gives for `toJSON` or its own `toString`, or undefined if it has neither. */
export function textOf(value: { toJSON?: () => unknown; toString?: () => string }): unknown {
  if (typeof value.toJSON === 'function') return value.toJSON();
  return value.toString === Object.prototype.toString ? undefined : value.toString?.();
}
