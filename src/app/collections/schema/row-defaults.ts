/**
 * Makes a varying default the same on every device. An insert stores its defaults, but a row that is older than a field
 * has no value there, and each reader would compute its own. So such a row shows a value that follows from its id:
 *
 *     the current time     the time at which the id was generated, or 1970 if the app chose the id
 *     a random UUID        a UUID that is a hash of the id and the field
 *     `Math.random()`      a fraction that is such a hash
 *
 * Standard Schema does not reveal a default's function, so these are recognised by their results. Others are left alone.
 */
import { hashOf } from '../../../../crdts/encoding/text-hashes.ts';
import { timeOfId } from '../../../platform/system/row-ids.ts';
import type { Column } from './column.ts';
import { isPlain, own } from './equality.ts';
import { type Issue, type Reading, validate } from './validation.ts';

const UUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;
const ISO_TIME = /^\d{4}-\d\d-\d\dT[\d:]{8}\.\d{3}Z$/;

/** Like `validate`, for the value that the row `id` has stored, or undefined for none. */
export function outputIn(id: string, column: Column, input: unknown, issues: Issue[]): unknown {
  const isDefault = input === undefined || (input === null && column.isClearable);
  if (!isDefault || column.schema['~standard'].vendor === 'hearsay') return validate(column, input, issues);
  const startMs = Date.now();
  const output = validate(column, input, issues);
  const endMs = Date.now();
  const isNow = (ms: number, marginMs = 0): boolean => ms >= startMs - marginMs && ms <= endMs + marginMs;
  const createdMs = timeOfId(id) ?? 0;
  const settled = (value: unknown, place: readonly (string | number)[]): unknown => {
    const isRandom = (): boolean => value !== place.reduce(own, validate(column, input, []));
    const hash = (seed: number): number => hashOf(JSON.stringify([id, column.storedName, place]), seed);
    if (value instanceof Date) return isNow(+value) ? new Date(createdMs) : value;
    if (typeof value === 'number') {
      if (isNow(value)) return createdMs;
      if (isNow(value * 1_000, 1_000)) return Math.floor(createdMs / 1_000);
      return value > 0 && value < 1 && isRandom() ? hash(1) / 2 ** 32 : value;
    }
    if (typeof value === 'string') {
      if (ISO_TIME.test(value) && isNow(Date.parse(value))) return new Date(createdMs).toISOString();
      return UUID.test(value) && isRandom() ? uuidOf([1, 2, 3, 4].map(hash)) : value;
    }
    if (Array.isArray(value)) return value.map((part, index) => settled(part, [...place, index]));
    if (!isPlain(value)) return value;
    return Object.fromEntries(Object.entries(value).map(([key, part]) => [key, settled(part, [...place, key])]));
  };
  return settled(output, []);
}

/** Like `readingOf`, for the row `id`. */
export function readingIn(id: string, column: Column, input: unknown): Reading | undefined {
  const issues: Issue[] = [];
  const output = outputIn(id, column, input, issues);
  return issues.length === 0 ? { input, output } : undefined;
}

/** Returns a UUID of version 4. */
const uuidOf = (words: readonly number[]): string =>
  words
    .map((word) => word.toString(16).padStart(8, '0'))
    .join('')
    .replace(/(.{8})(.{4}).(.{3}).(.{3})/, '$1-$2-4$3-8$4-');
