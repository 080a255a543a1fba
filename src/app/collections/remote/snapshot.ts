/** Copies the argument of a call that reads it only after a request, when the caller may have changed it. */
import { isPlain } from '../schema/equality.ts';
import { AsInput } from '../schema/fields.ts';

/** Deeper than any value that can be stored. */
const DEPTH_MAX = 256;

/** Instances of other classes than `Date` and `Uint8Array` are not copied, because only their class knows how. */
export const snapshotOf = <T>(value: T): T => copyOf(value, new Set()) as T;

function copyOf(value: unknown, parents: Set<object>): unknown {
  // The write refuses a cycle and too deep a value later, with its own error.
  if (typeof value !== 'object' || value === null || parents.has(value) || parents.size >= DEPTH_MAX) return value;
  if (value instanceof AsInput) return new AsInput(copyOf(value.input, parents));
  if (value instanceof Uint8Array) return Uint8Array.prototype.slice.call(value);
  if (value instanceof Date) return value.constructor === Date ? new Date(value) : value;
  if (!Array.isArray(value) && !isPlain(value)) return value;
  parents.add(value);
  const copy = Array.isArray(value)
    ? value.map((item) => copyOf(item, parents))
    : Object.fromEntries(Object.entries(value).map(([name, part]) => [name, copyOf(part, parents)]));
  parents.delete(value);
  return copy;
}
