/** Copies the arguments of a call that reads them only after a request, when the caller may have changed them. */
import { VALUE_BYTES_MAX } from '../../../../crdts/encoding/value.ts';
import { checkRequestOptions } from '../../../../crdts/handles/misplaced-options.ts';
import { ID } from '../../../../crdts/rows/row-layout.ts';
import { isPlain } from '../schema/equality.ts';
import { AsInput } from '../schema/fields.ts';
import type { WriteOptions } from '../../../api/client/index.ts';

/** Deeper than any value that can be stored. */
const DEPTH_MAX = 256;

/** Reads each option by name, because it may be a getter, as the `signal` of a `Request` is. */
export function snapshotOfOptions(options: WriteOptions): WriteOptions {
  checkRequestOptions(options, ['after', 'before', 'force']);
  const { w, sloppy, timeoutMs, idempotencyKey, signal } = options;
  return { w, sloppy, timeoutMs, idempotencyKey, signal };
}

/**
 * Copies the fields of a row. A field's value is not copied if it is an instance of a class other than `Date` or
 * `Uint8Array`, because only its class knows how. The write refuses a cycle or too deep or large a value later, with its own error.
 */
export function snapshotOfRow<Values>(values: Values): Values {
  const isInstance = typeof values === 'object' && values !== null && !isPlain(values) && !Array.isArray(values);
  const copy = copyOf(isInstance ? { ...values } : values, new Map(), 0) as Values;
  // An update also checks an id that is a getter of the class.
  if (isInstance && ID in values) Object.defineProperty(copy, ID, { value: values[ID] });
  return copy;
}

/** `copies` has each array and object that was met, so that none is copied twice. */
function copyOf(value: unknown, copies: Map<object, object>, depth: number): unknown {
  if (typeof value !== 'object' || value === null || depth >= DEPTH_MAX) return value;
  if (value instanceof AsInput) return new AsInput(copyOf(value.input, copies, depth + 1));
  if (value instanceof Uint8Array)
    return value.length > VALUE_BYTES_MAX ? value : Uint8Array.prototype.slice.call(value);
  if (value instanceof Date) return value.constructor === Date ? new Date(value) : value;
  if (!Array.isArray(value) && !isPlain(value)) return value;
  if (copies.has(value)) return copies.get(value);
  // A spread makes a key named `__proto__` an own property, so the assignment below cannot change the prototype.
  const copy = Array.isArray(value) ? value.slice() : Object.setPrototypeOf({ ...value }, Object.getPrototypeOf(value));
  copies.set(value, copy);
  for (const name of Object.keys(copy)) copy[name] = copyOf(copy[name], copies, depth + 1);
  return copy;
}
