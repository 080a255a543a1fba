/**
 * Notices that an app has changed a part of a row in place, as with `row.due.setDate(1)`. Rows are frozen, but that does not
 * protect dates, bytes and instances of classes. Such a change alters the row and its copies alike, so comparing them misses it.
 */
import { isPlain, keyOf, textOf } from '../schema/equality.ts';

/** As of the last time that each part was known to show what is stored. */
const fingerprints = new WeakMap<object, unknown>();

function fingerprintOf(part: object): unknown {
  if (part instanceof Date) return part.getTime();
  // The properties of an instance may include a cache that fills as it is read.
  if (!(part instanceof Uint8Array)) return keyOf(textOf(part) ?? part);
  let hash = 0;
  for (let i = 0; i < part.length; i++) hash = (Math.imul(hash, 31) + part[i]!) | 0;
  return hash;
}

function hasMutablePart(value: unknown, test: (part: object) => boolean): boolean {
  if (typeof value !== 'object' || value === null) return false;
  if (!Array.isArray(value) && !isPlain(value)) return test(value);
  return Object.values(value).some((each) => hasMutablePart(each, test));
}

function remember(part: object): boolean {
  fingerprints.set(part, fingerprintOf(part));
  return false;
}

/** Call with a row that shows what is stored. */
export const noteMutableParts = (row: unknown): void => void hasMutablePart(row, remember);

export const isChangedInPlace = (value: unknown): boolean =>
  hasMutablePart(value, (part) => fingerprints.has(part) && !Object.is(fingerprints.get(part), fingerprintOf(part)));
