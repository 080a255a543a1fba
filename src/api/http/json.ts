/**
 * Converts values to and from JSON without loss. JSON has no bytes, dates, bigints, NaN or infinities. Each of these is
 * encoded as an object with one *tag*, a key that begins with `$`, so a value can be copied between nodes unchanged:
 *
 *     12n                →  {"$bigint": "12"}                 NaN, ±Infinity  →  {"$number": "NaN"}, "Infinity", "-Infinity"
 *     new Date(0)        →  {"$date": "1970-01-01T00:00:00.000Z"}
 *     bytes de ad be ef  →  {"$bytes": "3q2+7w=="}            { $date: 5 }    →  {"$$date": 5}
 *
 * The last example is the escape: a user's key that begins with `$` gets a second `$`. Every value therefore has one
 * unambiguous encoding. Decoding is strict. It rejects an unknown tag, a tag next to other keys, and base64 with stray
 * bits.
 *
 * JSON numbers are doubles. A fraction is rounded to the nearest double as usual: 1.10 becomes 1.1. Rounding an integer
 * is a surprise, because 1541815603606036481 and 1541815603606036500 may be two different ids. All input therefore goes
 * through `parseJson`, which rejects an integer that would lose digits.
 *
 * The tags and the escape are public. Clients of other releases send and read them, so they must not change.
 */
import { HearsayError, overLimit } from '../../../crdts/errors/error.ts';
import { DEPTH_MAX, type Value } from '../../../crdts/encoding/value.ts';
import { fromBase64, toBase64 } from '../../platform/system/base64.ts';

export type Json = null | boolean | number | string | readonly Json[] | { readonly [key: string]: Json };

/** The body size limit. It fits the largest value (1 MiB) even if each byte is escaped as 6 characters. */
export const BODY_BYTES_MAX = 8 * 2 ** 20;

/** Longer bigints use hexadecimal in both directions. Decimal conversion is quadratic and takes 6 ms at this length. */
const BIGINT_DECIMAL_DIGITS_MAX = 100_000;
const BIGINT_HEX_DIGITS_MAX = Math.floor(BIGINT_DECIMAL_DIGITS_MAX * 0.83);

const DATE = /^([+-]\d{6}|\d{4})-(\d\d)-(\d\d)T\d\d:\d\d:\d\d(\.\d{1,3})?(Z|[+-]\d\d:\d\d)$/;
const BIGINT = /^-?(0x[0-9a-f]+|[0-9]+)$/;

const invalid = (what: string): HearsayError => new HearsayError('InvalidValue', what);

/**
 * The nesting limit of a response, which can combine many values. The path length allows up to 340 nested maps, and a
 * value or a Yjs or Automerge document can follow. The stack has room for somewhat more.
 */
const ANSWER_DEPTH_MAX = 1_000;

/**
 * Returns the tagged JSON form of a value. Throws `InvalidValue` for an unsupported value, which JavaScript callers can
 * pass, and `ValueTooDeep` for a cyclic one.
 */
export const toJson = (value: Value): Json => jsonOf(value, 0, () => {});

/** Gets a lower bound of the JSON bytes of each part of a value, before that is encoded. It may throw. */
type Count = (byteCount: number) => void;

/** Like `toJson`, and reports the size as it goes. */
export const toCountedJson = (value: Value, count: Count): Json => jsonOf(value, 0, count);

function jsonOf(value: Value, depth: number, count: Count): Json {
  count(typeof value === 'string' || value instanceof Uint8Array ? value.length + 1 : 1);
  if (typeof value === 'bigint') return { $bigint: bigintText(value) };
  if (typeof value === 'number') return Number.isFinite(value) ? value : { $number: String(value) };
  if (typeof value === 'object' && value !== null) return objectToJson(value, depth, count);
  if (value === null || typeof value === 'boolean' || typeof value === 'string') return value;
  throw notStorable();
}

const notStorable = (): HearsayError => invalid('Unsupported value.');

const tooDeep = (): HearsayError =>
  overLimit('ValueTooDeep', 'Value nesting depth', DEPTH_MAX, 'flatten it, or use a map');

function objectToJson(value: NonNullable<Value & object>, depth: number, count: Count): Json {
  if (value instanceof Uint8Array) return { $bytes: toBase64(value) };
  if (value instanceof Date && !Number.isNaN(value.getTime())) return { $date: value.toISOString() };
  if (depth >= ANSWER_DEPTH_MAX) throw tooDeep();
  // Unlike `map`, `Array.from` also visits holes.
  if (Array.isArray(value)) return Array.from(value as readonly Value[], (item) => jsonOf(item, depth + 1, count));
  const prototype: unknown = Object.getPrototypeOf(value);
  if (prototype !== null && Object.getPrototypeOf(prototype) !== null) throw notStorable();
  const fields: [string, Json][] = [];
  for (const [key, field] of Object.entries(value as Readonly<Record<string, Value | undefined>>)) {
    if (field !== undefined) fields.push([key, jsonOf(field, depth + 1, count)]);
  }
  return jsonObject(fields);
}

/** Builds an object from user-defined names, escaping those that begin with `$`. */
export function jsonObject(fields: Iterable<readonly [string, Json]>): Json {
  const object: Record<string, Json> = {};
  for (const [key, field] of fields) define(object, key.startsWith('$') ? `$${key}` : key, field);
  return object;
}

function bigintText(value: bigint): string {
  const magnitude = value < 0n ? -value : value;
  const hex = magnitude.toString(16);
  if (hex.length <= BIGINT_HEX_DIGITS_MAX) return value.toString();
  return `${value < 0n ? '-' : ''}0x${hex}`;
}

/**
 * Decodes the result of `JSON.parse`. Throws `InvalidValue` for an out-of-range number or an invalid tag, and
 * `ValueTooDeep`. The store rejects other invalid values, such as lone surrogates.
 */
export function fromJson(json: unknown, depth = 0): Value {
  if (typeof json === 'number') {
    if (Number.isFinite(json)) return json;
    throw invalid('Number out of range. Send {"$bigint": "…"} or {"$number": "Infinity"}.');
  }
  if (typeof json !== 'object' || json === null) return json as null | boolean | string;
  if (depth >= DEPTH_MAX) throw tooDeep();
  if (Array.isArray(json)) return json.map((item) => fromJson(item, depth + 1));
  const tag = Object.keys(json).find((key) => key.startsWith('$') && !key.startsWith('$$'));
  return tag === undefined ? plainObject(json, depth) : tagged(tag, json as Readonly<Record<string, unknown>>);
}

/** Like `fromJson`, with the higher nesting limit of a node's response. */
export const fromAnswer = (json: unknown): Value => fromJson(json, DEPTH_MAX - ANSWER_DEPTH_MAX);

function plainObject(json: object, depth: number): Value {
  const object: Record<string, Value> = {};
  for (const [key, field] of Object.entries(json)) {
    define(object, key.startsWith('$') ? key.slice(1) : key, fromJson(field, depth + 1));
  }
  return object;
}

function tagged(tag: string, json: Readonly<Record<string, unknown>>): Value {
  const content = json[tag];
  const what = `{${JSON.stringify(tag)}: …}`;
  if (Object.keys(json).length > 1) throw invalid(`Tag ${what} must be the only key. Write "$${tag}" for a plain key.`);
  const value = typeof content === 'string' ? untagged(tag, content) : undefined;
  if (value !== undefined) return value;
  const form = FORMS[tag] ?? `one of the tags ${Object.keys(FORMS).join(', ')}`;
  throw invalid(`Invalid ${what}. Expected ${form}. Write "$${tag}" for a plain key.`);
}

/** The expected content of each tag, for error messages. */
const FORMS: Readonly<Record<string, string>> = {
  $bigint: 'an integer as a string, such as {"$bigint": "12"}',
  $date: 'a date, time and zone, such as {"$date": "2026-12-17T00:00:00Z"}',
  $bytes: 'padded base64, such as {"$bytes": "aGk="}',
  $number: '{"$number": "NaN"}, "Infinity" or "-Infinity"',
};

function untagged(tag: string, content: string): Value | undefined {
  switch (tag) {
    case '$bigint':
      return bigintOf(content);
    case '$date':
      return dateOf(content);
    case '$bytes':
      return fromBase64(content);
    case '$number':
      return ['NaN', 'Infinity', '-Infinity'].includes(content) ? Number(content) : undefined;
    default:
      return undefined;
  }
}

function dateOf(content: string): Date | undefined {
  const [, year, month, day] = (DATE.exec(content) ?? []).map(Number);
  const date = new Date(content);
  if (year === undefined || month === undefined || day === undefined || Number.isNaN(date.getTime())) return undefined;
  // `Date` reads 30 February as 2 March. The calendar repeats every 400 years, and `Date.UTC` remaps years below 100.
  const lastDay = new Date(Date.UTC(2000 + (year % 400), month, 0)).getUTCDate();
  return day <= lastDay ? date : undefined;
}

function bigintOf(content: string): bigint | undefined {
  if (!BIGINT.test(content)) return undefined;
  const negative = content.startsWith('-');
  const digits = negative ? content.slice(1) : content;
  if (!digits.startsWith('0x') && digits.length > BIGINT_DECIMAL_DIGITS_MAX) {
    throw invalid(`Bigint has over ${BIGINT_DECIMAL_DIGITS_MAX} decimal digits. Send it in hexadecimal, as "0x…".`);
  }
  return negative ? -BigInt(digits) : BigInt(digits);
}

/** Plain assignment to `__proto__` would set the prototype instead of a field. */
function define<T>(object: Record<string, T>, key: string, value: T): void {
  if (key === '__proto__')
    Object.defineProperty(object, key, { value, writable: true, enumerable: true, configurable: true });
  else object[key] = value;
}

// ---------------------------------------------------------------- text

/** An integer with fewer digits is always exact. */
const LONG = 16;
const LARGE = /\d[eE]\+?\d{3}/;
/** Matches where a number might be rounded or infinite. */
const SUSPECT = /(?:^|[\s:,[])-?(?:\d{16}|\d[\d.]*[eE]\+?\d{3})/;

const NUMBER = /-?\d[\d.eE+-]*/g;
const WHOLE = /^-?\d+$/;

/** The most characters of a number that an error quotes. */
const NUMBER_CHARS_MAX = 60;

/** Like `JSON.parse`, but throws `InvalidValue` if a number would change. `facts.number` is that number. */
export function parseJson(text: string): unknown {
  const json: unknown = JSON.parse(text);
  checkNumbers(text);
  return json;
}

/** Checks the numbers in JSON text. Throws `InvalidValue` like `parseJson`. */
export function checkNumbers(text: string): void {
  // Fast path: few texts contain such a number.
  if ((!hasLongDigits(text) && !LARGE.test(text)) || !SUSPECT.test(text)) return;
  for (const part of outsideStrings(text)) for (const [number] of part.matchAll(NUMBER)) checkNumber(number);
}

/** Looks for a run of `LONG` digits. Such a run covers a multiple of `LONG`, so other positions are skipped. */
function hasLongDigits(text: string): boolean {
  for (let at = LONG - 1; at < text.length; at += LONG) {
    let [first, end] = [at, at];
    while (isDigit(text.charCodeAt(end))) end++;
    if (end === at) continue;
    while (isDigit(text.charCodeAt(first - 1))) first--;
    if (end - first >= LONG) return true;
  }
  return false;
}

const isDigit = (code: number): boolean => code >= 0x30 && code <= 0x39;

function checkNumber(text: string): void {
  const isWhole = WHOLE.test(text);
  if (isWhole ? roundTrips(text) : Number.isFinite(Number(text))) return;
  const number = text.length > NUMBER_CHARS_MAX ? `${text.slice(0, NUMBER_CHARS_MAX)}…` : text;
  const what = isWhole
    ? `${number} has too many digits for a JSON number. Write {"$bigint": "${number}"} or a string.`
    : `${number} is too large for a JSON number. Write it as a string.`;
  throw new HearsayError('InvalidValue', what, { number, isWhole });
}

/** The largest double has 309 digits and a sign. Converting longer text would be slow and pointless. */
const WHOLE_CHARS_MAX = 310;

/** Returns true if the nearest double prints with the same digits. */
function roundTrips(text: string): boolean {
  if (text.length < LONG) return true;
  if (text.length > WHOLE_CHARS_MAX) return false;
  const [digits = ''] = Number(text).toExponential().split('e');
  return digits.replace('.', '') === text.replace(/0+$/, '');
}

function* outsideStrings(text: string): Generator<string> {
  for (let at = 0; at < text.length; ) {
    const quote = text.indexOf('"', at);
    const end = quote < 0 ? text.length : quote;
    // `1e400` has five characters.
    if (end - at >= 5) yield text.slice(at, end);
    if (quote < 0) return;
    at = endOfString(text, quote + 1);
  }
}

/** Returns the index after the closing quote, which is the first quote preceded by an even number of backslashes. */
function endOfString(text: string, from: number): number {
  for (let quote = text.indexOf('"', from); quote >= 0; quote = text.indexOf('"', quote + 1)) {
    let slashes = 0;
    while (text[quote - 1 - slashes] === '\\') slashes++;
    if (slashes % 2 === 0) return quote + 1;
  }
  return text.length;
}
