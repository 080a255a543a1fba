/**
 * Reading and writing bytes: variable-length integers, byte strings, UTF-8. What every encoding here is made of.
 *
 * Why our own: the data model has no dependencies, stored records and paths must sort and compare as bytes, and what a peer or
 * a disk hands us is checked at every step: a `Reader` never reads past its end, never allocates by a length it has not
 * checked, and says `Malformed` instead of returning nonsense.
 */
import { HearsayError } from './error.ts';

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const encoder = new TextEncoder();

export const encodeUtf8 = (text: string): Uint8Array => encoder.encode(text);

/** Stands before a byte that is 00 or 01 itself, written as one more. */
export const ESCAPE = 1;

const SLAB_BYTES = 8192;
const SMALL_BYTES_MAX = SLAB_BYTES / 8;
/** Of the buffer for large pieces. */
const KEPT_BYTES_MAX = 2 ** 18;

/** From here on bytes are escaped eight at a time: large values are mostly what needs no escape. */
const LONG_BYTES_MIN = 256;

/**
 * Appends to a buffer that grows by doubling, and gives out what was written. Reusable.
 *
 * Small pieces are not copied: they stay where they were written, and the next one begins behind them. An array with
 * memory of its own costs a microsecond to make and to collect, and every write makes three. A small value that is kept
 * alone keeps its slab, as with Node's Buffers.
 */
export class Writer {
  #bytes: Uint8Array = new Uint8Array(0);
  /** That of `#bytes`: to ask them for it, as `subarray` does, takes longer than to make a view. */
  #memory = this.#bytes.buffer;
  /** Where the piece that is being written begins; before it lies what was given out. */
  #start = 0;
  #at = 0;

  get length(): number {
    return this.#at - this.#start;
  }

  reset(): this {
    this.#at = this.#start;
    return this;
  }

  /** What was written, the caller's to keep; the writer is as after `reset`. */
  finish(): Uint8Array {
    const piece = this.view();
    const { length } = this.#bytes;
    const isSmall = piece.length <= SMALL_BYTES_MAX;
    if (isSmall && length === SLAB_BYTES) {
      this.#start = this.#at;
      return piece;
    }
    this.reset();
    // A buffer that has grown is for the next large piece. Small ones would keep all of it.
    if (isSmall || length > KEPT_BYTES_MAX) this.#grow(0);
    return new Uint8Array(piece);
  }

  /** What was written, in the writer's own memory: valid until it is used again. */
  view(): Uint8Array {
    return new Uint8Array(this.#memory, this.#start, this.length);
  }

  /** What was written, as a byte string. */
  finishString(): string {
    return toByteString(this.view());
  }

  #reserve(count: number): void {
    if (this.#at + count > this.#bytes.length) this.#grow(count);
  }

  #grow(count: number): void {
    const written = this.view();
    // A large value comes at once, and little after it: twice its size would mostly be for the garbage collector.
    this.#bytes = new Uint8Array(Math.max(SLAB_BYTES, 2 * written.length + count + 99));
    this.#memory = this.#bytes.buffer;
    this.#bytes.set(written);
    this.#start = 0;
    this.#at = written.length;
  }

  byte(value: number): void {
    this.#reserve(1);
    this.#bytes[this.#at++] = value;
  }

  /** An integer of 0 … 2^53 − 1, 7 bits a byte, least first. */
  varint(value: number): void {
    this.#reserve(8);
    const target = this.#bytes;
    let at = this.#at;
    // `|` sees the low 32 bits of any integer, and the array keeps 8 of them; `%` of a timestamp is a call into the C library.
    for (; value > 0x7f; value = Math.floor(value / 128)) target[at++] = value | 0x80;
    target[at] = value;
    this.#at = at + 1;
  }

  /** An integer of ±(2^52 − 1): small magnitudes of either sign are short. */
  zigzag(value: number): void {
    this.varint(value < 0 ? -2 * value - 1 : 2 * value);
  }

  bytes(value: Uint8Array): void {
    this.#reserve(value.length);
    this.#bytes.set(value, this.#at);
    this.#at += value.length;
  }

  /** The bytes with every 00 and 01 written as two, so that a 00 can end them. */
  escaped(value: Uint8Array): void {
    this.#reserve(2 * value.length);
    this.#at = copyEscaped(value, this.#bytes, this.#at, true);
  }

  /** Its length, then the bytes. */
  blob(value: Uint8Array): void {
    this.varint(value.length);
    this.bytes(value);
  }

  byteString(value: string): void {
    this.#reserve(value.length);
    const target = this.#bytes;
    let at = this.#at;
    for (let i = 0; i < value.length; i++) target[at++] = value.charCodeAt(i);
    this.#at = at;
  }

  /** As `byteString`, of ASCII. */
  ascii(value: string): void {
    if (value.length < LONG_BYTES_MIN) return this.byteString(value);
    this.#reserve(value.length);
    this.#at += encoder.encodeInto(value, this.#bytes.subarray(this.#at)).written;
  }

  byteStringBlob(value: string): void {
    this.varint(value.length);
    this.byteString(value);
  }
}

/**
 * Copies `from` to `start` in `to`, with each 00 and 01 as two bytes; or takes that back, and throws `Malformed` for what was not written so.
 * Returns where it ends.
 */
export function copyEscaped(from: Uint8Array, to: Uint8Array, start: number, isEscaping: boolean): number {
  const { length } = from;
  const words = length < LONG_BYTES_MIN ? null : new DataView(from.buffer, from.byteOffset);
  const target = words && new DataView(to.buffer, to.byteOffset);
  let at = start;
  for (let i = 0; i < length; i++) {
    for (; target !== null && i + 8 < length; i += 8, at += 8) {
      const left = words!.getInt32(i, true);
      const right = words!.getInt32(i + 4, true);
      target.setInt32(at, left, true);
      target.setInt32(at + 4, right, true);
      // The lowest bit that is set is in the first byte below 2.
      const inLeft = (left - 0x02020202) & ~left & 0x80808080;
      const found = inLeft || (right - 0x02020202) & ~right & 0x80808080;
      if (found === 0) continue;
      const plainCount = (inLeft === 0 ? 7 : 3) - (Math.clz32(found & -found) >> 3);
      i += plainCount;
      at += plainCount;
      break;
    }
    let byte = from[i] as number;
    if (byte <= ESCAPE) {
      if (isEscaping) {
        to[at++] = ESCAPE;
        byte++;
      } else {
        byte = (from[++i] ?? 0) - 1;
        refuseUnless(byte === 0 || byte === ESCAPE, 'a value');
      }
    }
    to[at++] = byte;
  }
  return at;
}

const pieces = new Writer();

/** A copy that keeps nothing large in memory. */
export function copyOf(bytes: Uint8Array): Uint8Array {
  if (bytes.length > SMALL_BYTES_MAX) return new Uint8Array(bytes);
  pieces.reset().bytes(bytes);
  return pieces.finish();
}

/** Reads what a `Writer` wrote; throws `Malformed` on anything else. */
export class Reader {
  readonly #bytes: Uint8Array;
  at: number;

  constructor(bytes: Uint8Array, at = 0) {
    this.#bytes = bytes;
    this.at = at;
  }

  get done(): boolean {
    return this.at >= this.#bytes.length;
  }

  get left(): number {
    return this.#bytes.length - this.at;
  }

  peek(): number {
    refuseUnless(!this.done, 'too short');
    return this.#bytes[this.at] as number;
  }

  byte(): number {
    const value = this.peek();
    this.at++;
    return value;
  }

  varint(): number {
    let value = 0;
    let scale = 1;
    for (let i = 0; i < 8; i++) {
      const byte = this.byte();
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) return safeInteger(value);
      scale *= 128;
    }
    throw malformed('an integer');
  }

  zigzag(): number {
    const value = this.varint();
    return value % 2 === 0 ? value / 2 : -(value + 1) / 2;
  }

  /** A view of the next `count` bytes: the reader's own memory, not a copy. */
  bytes(count: number): Uint8Array {
    refuseUnless(count <= this.left, 'too short');
    this.at += count;
    return this.#bytes.subarray(this.at - count, this.at);
  }

  blob(): Uint8Array {
    return this.bytes(this.varint());
  }

  /** As `blob`, but a copy, which keeps nothing else in memory. */
  blobCopy(): Uint8Array {
    return copyOf(this.blob());
  }

  byteString(count: number): string {
    refuseUnless(count <= this.left, 'too short');
    return byteStringAt(this.#bytes, this.at, (this.at += count));
  }

  byteStringBlob(): string {
    return this.byteString(this.varint());
  }

  /** Where `byte` stands next, from the current position on; throws when it does not. */
  find(byte: number, from: number): number {
    const at = this.#bytes.indexOf(byte, from);
    refuseUnless(at >= 0, 'too short');
    return at;
  }
}

/** The code every unreadable byte ends in: from a peer it is refused and counted, from a disk it is reported. */
export const malformed = (what: string): HearsayError => new HearsayError('Malformed', `malformed bytes: ${what}`);

/** Throws `Malformed`, naming what was being read, unless all is as a `Writer` would have written it. */
export function refuseUnless(isGood: boolean, what: string): asserts isGood {
  if (!isGood) throw malformed(what);
}

/** The integer itself; throws `Malformed` beyond ±(2^53 − 1). */
export function safeInteger(value: number): number {
  refuseUnless(Number.isSafeInteger(value), 'an integer');
  return value;
}

/** All parts, one after the other. */
export function concat(parts: readonly Uint8Array[]): Uint8Array {
  const whole = new Uint8Array(parts.reduce((sum, part) => sum + part.length, 0));
  let at = 0;
  for (const part of parts) {
    whole.set(part, at);
    at += part.length;
  }
  return whole;
}

/** A call takes only so many arguments. */
const CHARS_AT_ONCE = 4096;
/** For short strings, by their length: a call takes a plain array in less than half the time of a view. */
const codesByCount = Array.from({ length: 64 }, (_, count) => [...new Uint8Array(count)]);

/** Bytes as a string of char codes 0–255. */
export const toByteString = (bytes: Uint8Array): string => byteStringAt(bytes, 0, bytes.length);

/** The same of a part: `from` and `to` lie within them. */
export function byteStringAt(bytes: Uint8Array, from: number, to: number): string {
  const half = (from + to) >>> 1;
  if (to - from > CHARS_AT_ONCE) return byteStringAt(bytes, from, half) + byteStringAt(bytes, half, to);
  const codes = codesByCount[to - from];
  if (codes !== undefined) for (let i = from; i < to; i++) codes[i - from] = bytes[i] as number;
  // `apply`, not `...`: nine times as fast, and every path that is read goes through here.
  return String.fromCharCode.apply(null, codes ?? (bytes.subarray(from, to) as unknown as number[]));
}

/** A string of char codes 0–255 as bytes. */
export function fromByteString(text: string): Uint8Array {
  pieces.reset().byteString(text);
  return pieces.finish();
}

/** UTF-8 bytes as text; throws `Malformed` for bytes that are not UTF-8. */
export function decodeUtf8(bytes: Uint8Array): string {
  if (bytes.length < 64 && bytes.every((byte) => byte < 0x80)) return toByteString(bytes);
  try {
    return decoder.decode(bytes);
  } catch {
    throw malformed('text');
  }
}
