/**
 * Key-value entries stored consecutively in one buffer, in the format of a write-ahead log frame (log-frames.ts):
 *
 *     key length  value length + 1 (0 for a deletion)  key  value
 *     2 bytes     4 bytes
 *
 * An entry is identified by its offset, so it needs no objects of its own. Keeping a string, an array and a Map entry
 * for each entry would take several times the memory, and the garbage collector would copy each of them twice.
 *
 * These bytes are written to the log as they are, so this layout is a stored format. The lengths are little-endian.
 */
import type { Key } from '../../../../crdts/ordered/store.ts';
import { hashOfKeyIn } from './key-hash.ts';
import { TOMBSTONE } from '../../../../crdts/ordered/overlay.ts';

const HEAD_BYTES = 6;
const ROOM_BYTES_MIN = 4_096;
/** Up to this size the buffer grows fourfold, because untouched memory costs nothing. Beyond it, it grows by half. */
const FOURFOLD_BYTES_MAX = 8 * 2 ** 20;

/** Two methods that Buffer has had since Node 0.x but that its type declarations omit. */
export interface NodeBuffer extends Uint8Array {
  latin1Write(text: string, offset: number, length: number): number;
  latin1Slice(start: number, end: number): string;
}

/** For shorter keys, a loop is faster than a native call. */
const LONG_KEY_BYTES_MIN = 48;

/** Writes the key and returns its end offset. `target` must have room for it. */
export function writeKey(key: Key, target: NodeBuffer, start: number): number {
  const { length } = key;
  if (length >= LONG_KEY_BYTES_MIN) target.latin1Write(key, start, length);
  else for (let i = 0; i < length; i++) target[start + i] = key.charCodeAt(i);
  return start + length;
}

const roomOf = (bytes: number): NodeBuffer => Buffer.allocUnsafeSlow(bytes) as Uint8Array as NodeBuffer;

export class PackedEntries {
  #bytes = roomOf(ROOM_BYTES_MIN);
  #memory = this.#bytes.buffer;
  #view = new DataView(this.#memory);
  #length = 0;

  /** The total size of all entries, in bytes. */
  get length(): number {
    return this.#length;
  }

  /** Reserves `count` more bytes and returns their offset. */
  #extend(count: number): number {
    const at = this.#length;
    const room = this.#bytes.length;
    if (at + count > room) {
      const grown = roomOf(Math.max(at + count, Math.ceil(room * (room <= FOURFOLD_BYTES_MAX ? 4 : 1.5))));
      grown.set(this.bytes());
      this.#bytes = grown;
      this.#memory = grown.buffer;
      this.#view = new DataView(this.#memory);
    }
    this.#length += count;
    return at;
  }

  /** Copies the key and the value. Returns the entry's offset. */
  add(key: Key, value: Uint8Array): number {
    const at = this.#extend(HEAD_BYTES + key.length + value.length);
    this.#view.setUint16(at, key.length, true);
    this.#view.setUint32(at + 2, value === TOMBSTONE ? 0 : value.length + 1, true);
    this.#bytes.set(value, writeKey(key, this.#bytes, at + HEAD_BYTES));
    return at;
  }

  /** Copies packed entries. Returns the offset of the first. */
  addPacked(bytes: Uint8Array): number {
    const at = this.#extend(bytes.length);
    this.#bytes.set(bytes, at);
    return at;
  }

  /** Moves an entry to a lower offset, overwriting waste. Returns its new end offset. */
  move(at: number, to: number): number {
    const size = this.sizeAt(at);
    if (to < at) this.#bytes.copyWithin(to, at, at + size);
    return to + size;
  }

  /** Truncates to `length`. Views of the dropped bytes become invalid. */
  cut(length: number): void {
    this.#length = length;
  }

  /** Returns a view of all entries. */
  bytes(): Uint8Array {
    return new Uint8Array(this.#memory, 0, this.#length);
  }

  #keyBytesAt(at: number): number {
    return this.#view.getUint16(at, true);
  }

  sizeAt(at: number): number {
    return HEAD_BYTES + this.#keyBytesAt(at) + Math.max(0, this.#view.getUint32(at + 2, true) - 1);
  }

  keyAt(at: number): Key {
    return this.#bytes.latin1Slice(at + HEAD_BYTES, at + HEAD_BYTES + this.#keyBytesAt(at));
  }

  hashAt(at: number): number {
    return hashOfKeyIn(this.#bytes, at + HEAD_BYTES, at + HEAD_BYTES + this.#keyBytesAt(at));
  }

  /** Returns a view of the value, or `TOMBSTONE`. */
  valueAt(at: number): Uint8Array {
    const length = this.#view.getUint32(at + 2, true) - 1;
    return length < 0 ? TOMBSTONE : new Uint8Array(this.#memory, at + HEAD_BYTES + this.#keyBytesAt(at), length);
  }

  /** Negative if the key at `at` sorts before `key`, 0 if they are equal. `key` may be any range bound. */
  compareWith(at: number, key: Key): number {
    const bytes = this.#bytes;
    const length = this.#keyBytesAt(at);
    const common = Math.min(length, key.length);
    for (let i = 0; i < common; i++) {
      const difference = (bytes[at + HEAD_BYTES + i] as number) - key.charCodeAt(i);
      if (difference !== 0) return difference;
    }
    return length - key.length;
  }

  /** Compares the keys of two entries in the same way. */
  compare(left: number, right: number): number {
    const view = this.#view;
    const leftLength = view.getUint16(left, true);
    const rightLength = view.getUint16(right, true);
    const end = HEAD_BYTES + Math.min(leftLength, rightLength);
    let i = HEAD_BYTES;
    for (; i + 4 <= end; i += 4) {
      const one = view.getUint32(left + i);
      const other = view.getUint32(right + i);
      if (one !== other) return one < other ? -1 : 1;
    }
    for (; i < end; i++) {
      const difference = view.getUint8(left + i) - view.getUint8(right + i);
      if (difference !== 0) return difference;
    }
    return leftLength - rightLength;
  }
}
