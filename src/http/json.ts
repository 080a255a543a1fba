/**
 * Values in JSON, and back, exactly. JSON has no bytes, dates, bigints, NaN or infinities; so that a value read from one
 * node and written to another is the same value, these travel as an object with one *tag*, a key that begins with `$`:
 *
 *     12n                →  {"$bigint": "12"}                 NaN, ±Infinity  →  {"$number": "NaN"}, "Infinity", "-Infinity"
 *     new Date(0)        →  {"$date": "1970-01-01T00:00:00.000Z"}
 *     bytes de ad be ef  →  {"$bytes": "3q2+7w=="}            { $date: 5 }    →  {"$$date": 5}
 *
 * The last one is the escape: each key of a user's own object that begins with `$` gets one `$` more. So every value has
 * one form, and no form has two readings. Reading is strict: an unknown tag, a tag among other keys and base64 with
 * stray bits are refused rather than stored as something else.
 *
 * JSON numbers are doubles, here as in every browser. A fraction is rounded to the nearest one, as everywhere: 1.10 is 1.1. Of
 * whole numbers nobody expects that: 1541815603606036481 is the name of something, and 1541815603606036500 that of something
 * else. So text is read by `parseJson`, wherever it comes from, which refuses a number that would not come back with its digits.
 */
import { HearsayError, overLimit } from '../../crdts/error.ts';
import { DEPTH_MAX, type Value } from '../../crdts/value.ts';
import { fromBase64, toBase64 } from '../system/base64.ts';

export type Json = null | boolean | number | string | readonly Json[] | { readonly [key: string]: Json };

/** Longer ones are written, and have to be sent, in hexadecimal: decimal digits cost the square of their number, 6 ms here. */
const BIGINT_DECIMAL_DIGITS_MAX = 100_000;
const BIGINT_HEX_DIGITS_MAX = Math.floor(BIGINT_DECIMAL_DIGITS_MAX * 0.83);

const DATE = /^([+-]\d{6}|\d{4})-(\d\d)-(\d\d)T\d\d:\d\d:\d\d(\.\d{1,3})?(Z|[+-]\d\d:\d\d)$/;
const BIGINT = /^-?(0x[0-9a-f]+|[0-9]+)$/;

const invalid = (what: string): HearsayError => new HearsayError('InvalidValue', what);

/**
 * Levels of an answer, which may be made of many values: maps within each other, up to 340 of them by the length of a path, and then a value; or a
 * document of another library. The stack has room for some more.
 */
const ANSWER_DEPTH_MAX = 1_000;

/**
 * The tagged form of a value. Throws `InvalidValue` for what is none: types are not there for everybody; and `ValueTooDeep` for what contains
 * itself.
 */
export const toJson = (value: Value): Json => jsonOf(value, 0);

function jsonOf(value: Value, depth: number): Json {
  if (typeof value === 'bigint') return { $bigint: bigintText(value) };
  if (typeof value === 'number') return Number.isFinite(value) ? value : { $number: String(value) };
  if (typeof value === 'object' && value !== null) return objectToJson(value, depth);
  if (value === null || typeof value === 'boolean' || typeof value === 'string') return value;
  throw notStorable();
}

const notStorable = (): HearsayError => invalid('it cannot be stored');

const tooDeep = (): HearsayError =>
  overLimit('ValueTooDeep', 'the depth of a value', DEPTH_MAX, 'flatten it, or use a map');

function objectToJson(value: NonNullable<Value & object>, depth: number): Json {
  if (value instanceof Uint8Array) return { $bytes: toBase64(value) };
  if (value instanceof Date && !Number.isNaN(value.getTime())) return { $date: value.toISOString() };
  if (depth >= ANSWER_DEPTH_MAX) throw tooDeep();
  // Holes, too.
  if (Array.isArray(value)) return Array.from(value as readonly Value[], (item) => jsonOf(item, depth + 1));
  const prototype: unknown = Object.getPrototypeOf(value);
  if (prototype !== null && Object.getPrototypeOf(prototype) !== null) throw notStorable();
  const fields: [string, Json][] = [];
  for (const [key, field] of Object.entries(value as Readonly<Record<string, Value | undefined>>)) {
    if (field !== undefined) fields.push([key, jsonOf(field, depth + 1)]);
  }
  return jsonObject(fields);
}

/** An object of a user's own names, with the escape where one begins with `$`. */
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
 * The value of what `JSON.parse` gave. Throws `InvalidValue` for a number beyond the doubles or a tag that is none, and
 * `ValueTooDeep`; what else cannot be stored, such as lone surrogates, is refused by the store.
 */
export function fromJson(json: unknown, depth = 0): Value {
  if (typeof json === 'number') {
    if (Number.isFinite(json)) return json;
    throw invalid('a number is beyond the range of doubles: send {"$bigint": "…"} or {"$number": "Infinity"}');
  }
  if (typeof json !== 'object' || json === null) return json as null | boolean | string;
  if (depth >= DEPTH_MAX) throw tooDeep();
  if (Array.isArray(json)) return json.map((item) => fromJson(item, depth + 1));
  const tag = Object.keys(json).find((key) => key.startsWith('$') && !key.startsWith('$$'));
  return tag === undefined ? plainObject(json, depth) : tagged(tag, json as Readonly<Record<string, unknown>>);
}

/** As `fromJson`, of what a node answers. */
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
  if (Object.keys(json).length > 1) throw invalid(`${what} has other keys beside its tag: write "$${tag}" for a key`);
  const value = typeof content === 'string' ? untagged(tag, content) : undefined;
  if (value !== undefined) return value;
  const form = FORMS[tag] ?? `there are the tags ${Object.keys(FORMS).join(', ')}`;
  throw invalid(`${what} is not a value: ${form}; write "$${tag}" for a key of that name`);
}

/** What each tag takes. */
const FORMS: Readonly<Record<string, string>> = {
  $bigint: 'it must be a whole number as text, such as {"$bigint": "12"}',
  $date: 'it must be a day and a time with their zone, such as {"$date": "2026-12-17T00:00:00Z"}',
  $bytes: 'it must be base64 with its padding, such as {"$bytes": "aGk="}',
  $number: 'it must be {"$number": "NaN"}, "Infinity" or "-Infinity"',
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
  // `Date` takes the 30th of February for the 2nd of March. Years are alike after 400, and those below 100 mean others.
  const lastDay = new Date(Date.UTC(2000 + (year % 400), month, 0)).getUTCDate();
  return day <= lastDay ? date : undefined;
}

function bigintOf(content: string): bigint | undefined {
  if (!BIGINT.test(content)) return undefined;
  const negative = content.startsWith('-');
  const digits = negative ? content.slice(1) : content;
  if (!digits.startsWith('0x') && digits.length > BIGINT_DECIMAL_DIGITS_MAX) {
    throw invalid(`a bigint of over ${BIGINT_DECIMAL_DIGITS_MAX} decimal digits: send it in hexadecimal, as "0x…"`);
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

/** Fewer digits are always kept. */
const LONG = 16;
const LARGE = /\d[eE]\+?\d{3}/;
/** Where a number may stand that is rounded or infinite. */
const SUSPECT = /(?:^|[\s:,[])-?(?:\d{16}|\d[\d.]*[eE]\+?\d{3})/;

const NUMBER = /-?\d[\d.eE+-]*/g;
const WHOLE = /^-?\d+$/;

/** Of a number, in an error. */
const NUMBER_CHARS_MAX = 60;

/** As `JSON.parse`, and throws `InvalidValue` where a number would become another one; `facts.number`: which. */
export function parseJson(text: string): unknown {
  const json: unknown = JSON.parse(text);
  checkNumbers(text);
  return json;
}

/** `text`: JSON. Throws `InvalidValue` as `parseJson`. */
export function checkNumbers(text: string): void {
  // Few texts have such a number, and all others are to cost next to nothing.
  if ((!hasLongDigits(text) && !LARGE.test(text)) || !SUSPECT.test(text)) return;
  for (const part of outsideStrings(text)) for (const [number] of part.matchAll(NUMBER)) checkNumber(number);
}

/** Whether so many digits follow each other. One of them stands at a multiple of their number, so that the rest is skipped. */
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
  if (isWhole ? comesBack(text) : Number.isFinite(Number(text))) return;
  const number = text.length > NUMBER_CHARS_MAX ? `${text.slice(0, NUMBER_CHARS_MAX)}…` : text;
  const what = isWhole
    ? `${number} has more digits than a JSON number keeps: write {"$bigint": "${number}"}, or text in quotes`
    : `${number} is larger than any JSON number: write it as text, in quotes`;
  throw new HearsayError('InvalidValue', what, { number, isWhole });
}

/** The largest double has 309 digits, and a sign. Beyond that the work would be for nothing, and a lot. */
const WHOLE_CHARS_MAX = 310;

/** Whether the double is written with the same digits. */
function comesBack(text: string): boolean {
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

/** Behind its closing quote: the first one with an even number of backslashes before it. */
function endOfString(text: string, from: number): number {
  for (let quote = text.indexOf('"', from); quote >= 0; quote = text.indexOf('"', quote + 1)) {
    let slashes = 0;
    while (text[quote - 1 - slashes] === '\\') slashes++;
    if (slashes % 2 === 0) return quote + 1;
  }
  return text.length;
}
