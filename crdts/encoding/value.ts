/**
 * The values that users can store, and their encoding. The encoding is canonical (equal values have equal bytes on
 * every replica) and order-preserving (within a type, the bytes compare like the values).
 *
 * It is used for payloads (so that fingerprints agree between replicas), for the identity of set elements, and for the
 * parts of a path. The layout follows FoundationDB's tuple layer.
 *
 *     null 01 · false 02 · true 03 · integers 0d–1b (14 ± number of bytes, big-endian, negatives complemented)
 *     other numbers 21 (IEEE 754, sign-adjusted) · bigint 22 (negative) 23 · Date 25
 *     text 30 … 00 · bytes 31 … 00 (inside, 00 is written 01 01, and 01 is 01 02) · array 40 … 00
 *     object 41 (text key, value)… 00, keys in the order of their UTF-16 units, as in RFC 8785
 *
 * No encoding is a prefix of another, so encodings can be concatenated into a path. (FoundationDB escapes 00 as 00 ff,
 * which would make "a" a prefix of "a\0".) The decoder rejects non-canonical input, because two encodings of one value
 * would be two elements of a set.
 *
 * Equality: 1 and 1n differ. −0 equals 0. NaN equals itself. The order of an object's keys does not matter. An
 * undefined field is omitted, as in JSON. `__proto__` is an ordinary key.
 *
 * Writes throw `InvalidValue` for undefined, functions, symbols, lone surrogates (which UTF-8 cannot encode), invalid
 * dates and class instances. They throw `ValueTooDeep` for more than 32 levels of nesting, which includes any cycle.
 *
 * Encoded values are stored and sent to peers as they are, so the encoding of a value cannot change.
 */
import {
  copyEscaped,
  decodeUtf8,
  encodeUtf8,
  ESCAPE,
  type Reader,
  refuseUnless,
  safeInteger,
  type Writer,
} from './bytes.ts';
import { HearsayError, overLimit } from '../errors/error.ts';

export type Value =
  | null
  | boolean
  | number
  | bigint
  | string
  | Uint8Array
  | Date
  | readonly Value[]
  | { readonly [key: string]: Value | undefined };

/**
 * The constraint on types that can be stored: a `Value`, or an interface whose fields can be stored. Interfaces need
 * this type because they have no index signature. It rejects functions, also as fields, and classes with methods, such
 * as `Map` and `Set`. A class with only data fields passes the type check, but writing an instance throws.
 *
 *     function keep<T extends Storable<T>>(store: Store, key: string, value: T) { store.register<T>(key).set(value); }
 */
export type Storable<T> = Value | Fields<T>;

/**
 * Applies the constraint to each field and element. Functions are excluded by `Symbol.hasInstance`, which they all have
 * and data does not.
 */
type Fields<T> = object & { readonly [Symbol.hasInstance]?: never } & {
  // An undefined field is omitted. An undefined element is rejected.
  readonly [K in keyof T]: Part<T[K]> | (T extends readonly unknown[] ? never : undefined);
};

type Part<T> = T extends Value ? T : T extends object ? Fields<T> : never;

/** Larger values are rejected. Split them, or keep them in a file and store its name. */
export const VALUE_BYTES_MAX = 1024 * 1024;

/** Maximum nesting of arrays and objects. A deeper value is a programming error or an attempt to overflow the stack. */
export const DEPTH_MAX = 32;

const NULL = 0x01;
const FALSE = 0x02;
const TRUE = 0x03;
const INTEGER = 0x14;
const DOUBLE = 0x21;
const BIGINT_NEGATIVE = 0x22;
const BIGINT = 0x23;
const DATE = 0x25;
export const TEXT = 0x30;
export const BYTES = 0x31;
const ARRAY = 0x40;
const OBJECT = 0x41;
export const END = 0x00;

const scratch = new DataView(new ArrayBuffer(8));
const scratchBytes = new Uint8Array(scratch.buffer);
const SIGN = -(2n ** 63n);
/** Names the input in `Malformed` errors. */
const VALUE = 'a value';

export const invalid = (what: string): HearsayError =>
  new HearsayError('InvalidValue', `Cannot store ${what}. Use JSON values, Uint8Array, Date or bigint.`);

/** Throws `ValueTooLarge` if the writer, with `moreBytes`, holds more than `VALUE_BYTES_MAX`. */
export function checkSize({ length }: Writer, moreBytes = 0): void {
  if (length + moreBytes > VALUE_BYTES_MAX)
    throw overLimit('ValueTooLarge', 'Value size in bytes', VALUE_BYTES_MAX, 'split it');
}

/**
 * Appends the canonical encoding of `value`. Throws `InvalidValue` or `ValueTooDeep`, and `ValueTooLarge` before it encodes a
 * part that cannot fit. A few objects that reference each other many times can expand beyond any memory.
 */
export function writeValue(writer: Writer, value: Value, depth = 0): void {
  checkSize(writer, typeof value === 'string' || value instanceof Uint8Array ? value.length : 0);
  writeUnlimited(writer, value, depth);
}

/** Like `writeValue`, but limits only the size of arrays and objects. */
export function writeUnlimited(writer: Writer, value: Value, depth = 0): void {
  switch (typeof value) {
    case 'string':
      return writeText(writer, value);
    case 'number':
      return writeNumber(writer, value);
    case 'boolean':
      return writer.byte(value ? TRUE : FALSE);
    case 'bigint':
      return writeBigint(writer, value);
    case 'object':
      return writeObject(writer, value, depth);
    default:
      throw invalid(`a value of type ${typeof value}`);
  }
}

function writeObject(writer: Writer, value: object | null, depth: number): void {
  if (value === null) return writer.byte(NULL);
  if (value instanceof Uint8Array) {
    writer.byte(BYTES);
    return writeBytes(writer, value);
  }
  if (value instanceof Date) {
    if (Number.isNaN(value.getTime())) throw invalid('an invalid Date');
    writer.byte(DATE);
    return writeDouble(writer, value.getTime());
  }
  if (depth >= DEPTH_MAX) throw overLimit('ValueTooDeep', 'Value nesting depth', DEPTH_MAX, 'use a map');
  if (Array.isArray(value)) {
    writer.byte(ARRAY);
    for (let i = 0; i < value.length; i++) writeValue(writer, value[i] as Value, depth + 1);
    return writer.byte(END);
  }
  const prototype: unknown = Object.getPrototypeOf(value);
  // Objects of another realm (a worker, a vm context) have another Object.prototype, but its prototype is null as well.
  if (prototype !== null && Object.getPrototypeOf(prototype) !== null) throw invalid('a class instance');
  writer.byte(OBJECT);
  const fields = value as Readonly<Record<string, Value | undefined>>;
  for (const key of Object.keys(fields).sort()) {
    const field = fields[key];
    if (field === undefined) continue;
    writeValue(writer, key);
    writeValue(writer, field, depth + 1);
  }
  writer.byte(END);
}

/** Writes the text tag, the escaped UTF-8 and a terminator. */
export function writeText(writer: Writer, text: string): void {
  // Most text is ASCII, which needs no UTF-8 conversion. That path is ten times as fast.
  const isAscii = /^[\x02-\x7f]*$/.test(text);
  if (!isAscii && /\p{Surrogate}/u.test(text)) throw invalid('a lone surrogate');
  writer.byte(TEXT);
  if (!isAscii) return writeBytes(writer, encodeUtf8(text));
  writer.ascii(text);
  writer.byte(END);
}

function writeBytes(writer: Writer, bytes: Uint8Array): void {
  writer.escaped(bytes);
  writer.byte(END);
}

function writeNumber(writer: Writer, value: number): void {
  if (!Number.isSafeInteger(value)) {
    writer.byte(DOUBLE);
    return writeDouble(writer, value);
  }
  const magnitude = Math.abs(value);
  let count = 0;
  let scale = 1;
  for (; scale <= magnitude; scale *= 256) count++;
  writer.byte(value < 0 ? INTEGER - count : INTEGER + count);
  // `^` truncates to the low 32 bits, and the writer keeps 8 of them.
  for (scale /= 256; scale >= 1; scale /= 256) writer.byte((magnitude / scale) ^ (value < 0 ? 0xff : 0));
}

function writeBigint(writer: Writer, value: bigint): void {
  const digits = digitsOf(value);
  writer.byte(value < 0 ? BIGINT_NEGATIVE : BIGINT);
  writeDigits(writer, (digits.length / 2).toString(16).padStart(8, '0') + digits, value < 0);
}

/** Returns the magnitude as two hexadecimal digits per byte, or '' for 0. */
function digitsOf(value: bigint): string {
  const digits = value.toString(16).replace(/^-|^0$/, '');
  return digits.length % 2 === 0 ? digits : `0${digits}`;
}

/** Complements the digits of a negative number, so that greater magnitudes sort first. */
function writeDigits(writer: Writer, digits: string, isNegative: boolean): void {
  for (let i = 0; i < digits.length; i += 2)
    writer.byte(Number.parseInt(digits.slice(i, i + 2), 16) ^ (isNegative ? 0xff : 0));
}

function writeDouble(writer: Writer, value: number): void {
  scratch.setBigInt64(0, orderedBits(value));
  writer.bytes(scratchBytes);
}

/**
 * Returns the bits of a double in a form that sorts like the number: negatives are complemented, and others get the
 * sign bit set.
 */
function orderedBits(value: number): bigint {
  // Normalise all NaNs to one, and −0 to 0.
  scratch.setFloat64(0, Number.isNaN(value) ? Number.NaN : value + 0);
  const bits = scratch.getBigInt64(0);
  return bits < 0n ? ~bits : bits ^ SIGN;
}

/** Reads one value. Throws `Malformed` on any input that `writeValue` would not write. */
export function readValue(reader: Reader, depth = 0): Value {
  const tag = reader.byte();
  switch (tag) {
    case NULL:
      return null;
    case FALSE:
      return false;
    case TRUE:
      return true;
    case DOUBLE: {
      const value = readDouble(reader);
      refuseUnless(!Number.isSafeInteger(value), VALUE);
      return value;
    }
    case BIGINT:
    case BIGINT_NEGATIVE: {
      const isNegative = tag === BIGINT_NEGATIVE;
      const count = Number(`0x${readDigits(reader, 4, isNegative)}`);
      const digits = readCanonicalDigits(reader, count, isNegative);
      refuseUnless(!isNegative || count > 0, VALUE);
      return isNegative ? -BigInt(digits) : BigInt(digits);
    }
    case DATE: {
      const time = readDouble(reader);
      const date = new Date(time);
      refuseUnless(date.getTime() === time, VALUE);
      return date;
    }
    case TEXT:
      return readUntaggedText(reader);
    case BYTES:
      return new Uint8Array(readEscaped(reader));
    case ARRAY:
    case OBJECT:
      refuseUnless(depth < DEPTH_MAX, VALUE);
      return tag === ARRAY ? readArray(reader, depth + 1) : readObject(reader, depth + 1);
    default:
      return readInteger(reader, tag - INTEGER);
  }
}

/** `size` is the number of bytes, with the sign of the integer. */
function readInteger(reader: Reader, size: number): number {
  refuseUnless(Math.abs(size) <= 7, VALUE);
  let magnitude = 0;
  for (let left = Math.abs(size); left > 0; left--) {
    magnitude = 256 * magnitude + (reader.byte() ^ (size < 0 ? 0xff : 0));
    // A leading zero is not canonical.
    refuseUnless(magnitude > 0, VALUE);
  }
  return safeInteger(size < 0 ? -magnitude : magnitude);
}

function readArray(reader: Reader, depth: number): Value[] {
  const items: Value[] = [];
  while (reader.peek() !== END) items.push(readValue(reader, depth));
  reader.byte();
  return items;
}

function readObject(reader: Reader, depth: number): Value {
  const fields: [string, Value][] = [];
  while (reader.peek() !== END) {
    const key = readText(reader);
    const last = fields.at(-1);
    refuseUnless(last === undefined || key > last[0], VALUE);
    fields.push([key, readValue(reader, depth)]);
  }
  reader.byte();
  // Assigning to `__proto__` would set the prototype instead of a field.
  return Object.fromEntries(fields);
}

/** Reads a value that must be text. */
export function readText(reader: Reader): string {
  refuseUnless(reader.byte() === TEXT, 'text');
  return readUntaggedText(reader);
}

const readUntaggedText = (reader: Reader): string => reader.plainText() ?? decodeUtf8(readEscaped(reader));

/** Reads and unescapes the bytes up to the terminator. Returns a view if nothing was escaped. */
function readEscaped(reader: Reader): Uint8Array {
  const raw = reader.bytes(reader.find(END, reader.at) - reader.at);
  reader.byte();
  if (!raw.includes(ESCAPE)) return raw;
  const bytes = new Uint8Array(raw.length);
  return bytes.subarray(0, copyEscaped(raw, bytes, 0, false));
}

function readDigits(reader: Reader, count: number, isNegative: boolean): string {
  let digits = '';
  for (const byte of reader.bytes(count)) digits += (byte ^ (isNegative ? 0xff : 0)).toString(16).padStart(2, '0');
  return digits;
}

function readCanonicalDigits(reader: Reader, count: number, isNegative: boolean): string {
  const digits = readDigits(reader, count, isNegative);
  refuseUnless(!digits.startsWith('00'), VALUE);
  return `0x0${digits}`;
}

function readDouble(reader: Reader): number {
  scratchBytes.set(reader.bytes(8));
  const bits = scratch.getBigInt64(0);
  scratch.setBigInt64(0, bits < 0n ? bits ^ SIGN : ~bits);
  const value = scratch.getFloat64(0);
  refuseUnless(orderedBits(value) === bits, VALUE);
  return value;
}
