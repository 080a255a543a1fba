/**
 * Converts values to the text from which Postgres reads a column's type.
 *
 * Neither `text` nor `jsonb` can hold NUL. It is written as `␀0`, and `␀` (U+2400) itself as `␀␀`, so that different keys
 * stay different and a reader can restore the value. A key has at most 1 KiB, in which NUL takes two bytes. Escaping at most
 * doubles that, so a space and a key always fit the 2,704 bytes of an index entry.
 *
 * Users query these texts, and they are in the primary keys of existing tables. So the escaping must not change.
 */
import type { Value } from '../../../crdts/encoding/value.ts';
import { toJson } from '../../api/http/json.ts';

export const COLUMN_TYPES = [
  'text',
  'boolean',
  'bigint',
  'float8',
  'numeric',
  'timestamptz',
  'bytea',
  'jsonb',
] as const;
export type ColumnType = (typeof COLUMN_TYPES)[number];

/** Null is SQL's NULL. */
export type Cell = string | null;

/** `numeric` has up to 131,072 digits before the point. */
const NUMERIC_BITS_MAX = 435_000;
/** Postgres has no dates before 4713 BC. */
const YEAR_MIN = -4712;
const ISO_TIME = /^\d{4}-\d\d-\d\d(T\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:\d\d))?$/;
const LONE_SURROGATE = /\p{Cs}/u;

export const escaped = (text: string): string =>
  text.includes('\0') || text.includes('␀') ? text.replaceAll('␀', '␀␀').replaceAll('\0', '␀0') : text;

/** Returns the type of a column for values like this one, or undefined for null. */
export function typeOfValue(value: unknown): ColumnType | undefined {
  if (value === null || value === undefined) return undefined;
  if (typeof value === 'string' || value instanceof URL) return 'text';
  if (typeof value === 'boolean') return 'boolean';
  if (typeof value === 'number') return 'float8';
  if (typeof value === 'bigint') return 'numeric';
  if (value instanceof Date) return 'timestamptz';
  return value instanceof Uint8Array ? 'bytea' : 'jsonb';
}

/** Returns undefined if the value does not fit the type. */
export function cellOf(type: ColumnType, value: unknown): Cell | undefined {
  if (value === null || value === undefined) return null;
  switch (type) {
    case 'text':
      if (value instanceof URL) return value.href;
      return typeof value === 'string' && !LONE_SURROGATE.test(value) ? escaped(value) : undefined;
    case 'boolean':
      return typeof value === 'boolean' ? String(value) : undefined;
    case 'bigint':
      return Number.isSafeInteger(value) ? `${value as number}` : integerText(value, 64);
    case 'float8':
      return typeof value === 'number' ? String(value) : undefined;
    case 'numeric':
      return typeof value === 'number' ? String(value) : integerText(value, NUMERIC_BITS_MAX);
    case 'timestamptz':
      return typeof value === 'string' ? isoTimeText(value) : timeText(value);
    case 'bytea':
      return value instanceof Uint8Array ? `\\x${Buffer.from(value).toString('hex')}` : undefined;
    case 'jsonb':
      return jsonText(value);
  }
}

const integerText = (value: unknown, bits: number): string | undefined =>
  typeof value === 'bigint' && BigInt.asIntN(bits, value) === value ? String(value) : undefined;

/** Keeps microseconds, which Postgres has and a `Date` lacks. Python writes them, for example. */
function isoTimeText(text: string): string | undefined {
  const microseconds = /\.\d{3}(\d{1,3})/.exec(text)?.[1] ?? '';
  return timeText(dateOf(text))?.replace('Z', `${microseconds}Z`);
}

function dateOf(text: string): Date | undefined {
  if (!ISO_TIME.test(text)) return undefined;
  // `Date` reads February 31 as a day in March.
  const day = text.slice(0, 10);
  return new Date(day).getUTCDate() === Number(day.slice(8)) ? new Date(text) : undefined;
}

function timeText(value: unknown): string | undefined {
  if (!(value instanceof Date)) return undefined;
  const year = value.getUTCFullYear();
  if (Number.isNaN(year) || year < YEAR_MIN) return undefined;
  const afterYear = value.toISOString().slice(-20);
  // Postgres has no year 0 and no signed years.
  return `${String(year > 0 ? year : 1 - year).padStart(4, '0')}${afterYear}${year > 0 ? '' : ' BC'}`;
}

/**
 * Uses the tags of the HTTP API, such as `{"$date": "…"}`, for what JSON lacks. Returns undefined if the value cannot be
 * converted, or has a lone surrogate.
 */
export function jsonText(value: unknown): string | undefined {
  const text = taggedText(() => value) ?? taggedText(() => plain(value));
  if (text === undefined || (!text.includes('\\u') && !text.includes('␀'))) return text;
  let fits = true;
  const result = text.replaceAll(/\\\\|\\u0000|\\ud|␀/g, (match) => {
    // `JSON.stringify` escapes a surrogate only if it is alone.
    if (match === '\\ud') fits = false;
    return match === '␀' ? '␀␀' : match === '\\u0000' ? '␀0' : match;
  });
  return fits ? result : undefined;
}

function taggedText(value: () => unknown): string | undefined {
  try {
    return JSON.stringify(toJson(value() as Value));
  } catch {
    return undefined;
  }
}

/** Converts what a validator may return and a store cannot hold, such as a `Set` or a `URL`. */
function plain(value: unknown): unknown {
  if (value === undefined) return null;
  if (typeof value !== 'object' || value === null || value instanceof Date || value instanceof Uint8Array) return value;
  if ('toJSON' in value && typeof value.toJSON === 'function') return value.toJSON() as unknown;
  if (Symbol.iterator in value) return Array.from(value as Iterable<unknown>, plain);
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, plain(field)]));
}
