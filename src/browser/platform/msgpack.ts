/**
 * The subset of the msgpackr package that protocol messages need (protocol/codec.ts): tuples of numbers, text and byte
 * strings. The browser build uses this file instead of the package. It is a tenth of the size and produces the same
 * bytes.
 *
 * Invariant: all input has already passed `checkFlat` (protocol/codec.ts), so no length field points outside the
 * message.
 */
import { decodeUtf8 } from '../../../crdts/encoding/bytes.ts';

const utf8 = new TextEncoder();

export class Packr {
  pack(items: readonly unknown[]): Uint8Array {
    const parts = items.map(partsOf).flat();
    const bytes = new Uint8Array(parts.reduce((sum, { length }) => sum + length, 1));
    bytes[0] = 0x90 + items.length;
    let at = 1;
    for (const part of parts) {
      bytes.set(part, at);
      at += part.length;
    }
    return bytes;
  }
}

function partsOf(item: unknown): ArrayLike<number>[] {
  if (item === null) return [[0xc0]];
  if (typeof item === 'boolean') return [[item ? 0xc3 : 0xc2]];
  if (typeof item === 'number') return [numberBytes(item)];
  if (item instanceof Uint8Array) return [sized(item.length, 0xc4), item];
  const text = utf8.encode(item as string);
  return [text.length < 0x20 ? [0xa0 + text.length] : sized(text.length, 0xd9), text];
}

/** Numbers in messages are never negative. */
function numberBytes(value: number): ArrayLike<number> {
  if (value < 0x80) return [value];
  if (value < 2 ** 32) return sized(value, 0xcc);
  const bytes = new Uint8Array(9);
  bytes[0] = 0xcb;
  new DataView(bytes.buffer).setFloat64(1, value);
  return bytes;
}

/** Encodes `value` in 1, 2 or 4 bytes, after `tag`, `tag + 1` or `tag + 2` respectively. */
function sized(value: number, tag: number): number[] {
  if (value < 0x100) return [tag, value];
  if (value < 0x10000) return [tag + 1, value >> 8, value & 0xff];
  return [tag + 2, value >>> 24, (value >> 16) & 0xff, (value >> 8) & 0xff, value & 0xff];
}

export class Unpackr {
  unpack(bytes: Uint8Array): unknown[] {
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    let at = 1;
    const take = (length: number): Uint8Array => bytes.slice(at, (at += length));
    const uint = (length: number): number => {
      let value = 0;
      for (const byte of take(length)) value = value * 256 + byte;
      return value;
    };
    // Start from a signed first byte, so that no intermediate value is larger than the result.
    const signed = (length: number): number => {
      let value = view.getInt8(at++);
      for (const byte of take(length - 1)) value = value * 256 + byte;
      return value;
    };
    const float = (length: 4 | 8): number => {
      const value = length === 4 ? view.getFloat32(at) : view.getFloat64(at);
      at += length;
      return value;
    };
    const next = (): unknown => {
      const tag = uint(1);
      if (tag < 0x80) return tag;
      if (tag >= 0xe0) return tag - 0x100;
      if (tag < 0xc0) return decodeUtf8(take(tag & 0x1f));
      if (tag === 0xc0) return null;
      if (tag <= 0xc3) return tag === 0xc3;
      if (tag <= 0xc6) return take(uint(2 ** (tag - 0xc4)));
      if (tag <= 0xcb) return float(tag === 0xca ? 4 : 8);
      if (tag <= 0xcf) return uint(2 ** (tag - 0xcc));
      if (tag <= 0xd3) return signed(2 ** (tag - 0xd0));
      return decodeUtf8(take(uint(2 ** (tag - 0xd9))));
    };
    return Array.from({ length: (bytes[0] as number) & 0x0f }, next);
  }
}
