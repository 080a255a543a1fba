/**
 * Encodes values as the parts of an index key, so that the order of the bytes is that of sorting.ts with the locale
 * 'binary'. Each part marks its own end. A descending part has every byte inverted.
 *
 *     absent      10
 *     number      20 negative, 21 zero, 22 positive; then the magnitude, inverted if negative
 *     date        30, then the number of its milliseconds
 *     text        40, one to three bytes per UTF-16 code unit, 00
 *
 * A magnitude is the 63 bits of its double, seven per byte, without trailing zeros. The low bit of a byte says that
 * another follows. So 1 takes two bytes, and 99,999 takes four.
 *
 * Values that are ties have the same bytes, such as `false` and 0. A letter for the *kind* tells them apart.
 *
 * This is a stored format, and members send it to HTTP clients (remote-finder.ts). To change it, raise `LAYOUT_VERSION`
 * in signature.ts.
 */
import { malformed } from '../../../../crdts/encoding/bytes.ts';
import { type Direction, rankOf, RANKS } from '../queries/sorting.ts';

const ABSENT = 0x10;
const ZERO = 0x21;
const DATE = 0x30;
const TEXT = 0x40;

const char = String.fromCharCode;
const double = new DataView(new ArrayBuffer(8));

/** Returns undefined for a value that an index cannot hold: an object, an array, bytes or a bigint. */
export function partOf(value: unknown, direction: Direction): string | undefined {
  const part = ascendingPartOf(value);
  return part === undefined ? undefined : directed(part, direction);
}

function ascendingPartOf(value: unknown): string | undefined {
  if (typeof value === 'string') return `${char(TEXT)}${bytesOfText(value)}\0`;
  if (value instanceof Date) return Number.isNaN(+value) ? undefined : char(DATE) + partOfNumber(+value);
  if (rankOf(value) === RANKS.absent) return char(ABSENT);
  return typeof value === 'number' || typeof value === 'boolean' ? partOfNumber(+value) : undefined;
}

/** Returns the least and the greatest start of a part with the rank of `value`, which is a number, a date or text. */
export function extremesOf(value: unknown, direction: Direction): readonly [least: string, greatest: string] {
  const rank = rankOf(value);
  const tag = rank === RANKS.text ? TEXT : DATE;
  const [least, greatest] = rank === RANKS.number ? [ZERO - 1, ZERO + 1] : [tag, tag];
  return [directed(char(least), direction), directed(char(greatest), direction)];
}

const directed = (part: string, direction: Direction): string => (direction === 'asc' ? part : inverted(part));

function inverted(bytes: string): string {
  let result = '';
  for (let i = 0; i < bytes.length; i++) result += char(bytes.charCodeAt(i) ^ 0xff);
  return result;
}

function partOfNumber(n: number): string {
  if (n === 0) return char(ZERO);
  double.setFloat64(0, Math.abs(n));
  let high = double.getUint32(0);
  let low = double.getUint32(4);
  let bytes = '';
  do {
    const group = high >>> 24;
    high = ((high << 7) | (low >>> 25)) & 0x7fffffff;
    low = (low << 7) >>> 0;
    bytes += char((group << 1) | (high === 0 && low === 0 ? 0 : 1));
  } while (high !== 0 || low !== 0);
  return n > 0 ? char(ZERO + 1) + bytes : char(ZERO - 1) + inverted(bytes);
}

const PLAIN = /^[\x02-\x7f]*$/;

function bytesOfText(text: string): string {
  if (PLAIN.test(text)) return text;
  let bytes = '';
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i);
    if (unit < 2) bytes += char(1, unit + 1);
    else if (unit < 0x80) bytes += char(unit);
    else if (unit < 0x4000) bytes += char(0x80 | (unit >> 8), unit & 0xff);
    else bytes += char(0xc0, unit >> 8, unit & 0xff);
  }
  return bytes;
}

/** Returns the letter that `PartReader` needs to restore the value. */
export function kindOf(value: unknown): string {
  if (typeof value === 'boolean') return 'b';
  return value === null ? 'n' : Number.isNaN(value) ? 'N' : '-';
}

/** Reads the parts of a key. Throws `Malformed`. */
export class PartReader {
  /** The offset of the next part. */
  at: number;
  readonly #key: string;
  #mask = 0;

  constructor(key: string, at: number) {
    this.#key = key;
    this.at = at;
  }

  value(direction: Direction, kind: string): unknown {
    this.#mask = direction === 'asc' ? 0 : 0xff;
    const tag = this.#byte();
    if (tag === TEXT) return this.#text();
    if (tag === DATE) return new Date(this.#number(this.#byte()));
    if (tag === ABSENT) return kind === 'n' ? null : kind === 'N' ? Number.NaN : undefined;
    const n = this.#number(tag);
    return kind === 'b' ? n !== 0 : n;
  }

  #byte(): number {
    if (this.at >= this.#key.length) throw malformed('an index key');
    return this.#key.charCodeAt(this.at++) ^ this.#mask;
  }

  #number(tag: number): number {
    if (tag === ZERO) return 0;
    let high = 0;
    let low = 0;
    for (let shift = 56, hasMore = true; hasMore; shift -= 7) {
      const byte = this.#byte() ^ (tag < ZERO ? 0xff : 0);
      const group = byte >> 1;
      hasMore = (byte & 1) === 1;
      if (shift >= 32) high |= group << (shift - 32);
      else low |= group << shift;
      if (shift === 28) high |= group >> 4;
    }
    double.setInt32(0, high);
    double.setInt32(4, low);
    return tag < ZERO ? -double.getFloat64(0) : double.getFloat64(0);
  }

  #text(): string {
    if (this.#mask === 0) {
      const plain = this.#key.slice(this.at, this.#key.indexOf('\0', this.at));
      if (PLAIN.test(plain)) {
        this.at += plain.length + 1;
        return plain;
      }
    }
    let text = '';
    for (let byte = this.#byte(); byte !== 0; byte = this.#byte()) {
      if (byte === 1) text += char(this.#byte() - 1);
      else if (byte < 0x80) text += char(byte);
      else text += char(((byte < 0xc0 ? byte & 0x3f : this.#byte()) << 8) | this.#byte());
    }
    return text;
  }
}
