/**
 * Entries one behind the other in one piece of memory, as a frame of the log has them (log-frames.ts):
 *
 *     bytes of the key  bytes of the value + 1; 0: a deletion  key  value
 *     2                 4
 *
 * An entry is known by where it begins. As a string, an array and a place in a Map it takes several times the memory, and the garbage collector
 * copies each of them twice.
 */
import type { Key } from '../../../crdts/store.ts';
import { hashOfKeyIn } from './key-hash.ts';
import { TOMBSTONE } from './overlay.ts';

const HEAD_BYTES = 6;
const ROOM_BYTES_MIN = 4_096;
/** Up to here the memory grows fourfold, since what is not written yet costs nothing; then by half. */
const FOURFOLD_BYTES_MAX = 8 * 2 ** 20;

/** Two methods that every Buffer has had since Node 0.x, and the types do not know. */
export interface NodeBuffer extends Uint8Array {
  latin1Write(text: string, offset: number, length: number): number;
  latin1Slice(start: number, end: number): string;
}

/** Of a shorter key, a loop is done before a call into Node has begun. */
const LONG_KEY_BYTES_MIN = 48;

/** `target` has room for it. Returns where it ends. */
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

  /** Bytes of all entries. */
  get length(): number {
    return this.#length;
  }

  /** Returns where so many bytes more begin. */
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

  /** Copies both. Returns where the entry begins. */
  add(key: Key, value: Uint8Array): number {
    const at = this.#extend(HEAD_BYTES + key.length + value.length);
    this.#view.setUint16(at, key.length, true);
    this.#view.setUint32(at + 2, value === TOMBSTONE ? 0 : value.length + 1, true);
    this.#bytes.set(value, writeKey(key, this.#bytes, at + HEAD_BYTES));
    return at;
  }

  /** Copies whole entries. Returns where the first one begins. */
  addPacked(bytes: Uint8Array): number {
    const at = this.#extend(bytes.length);
    this.#bytes.set(bytes, at);
    return at;
  }

  /** Moves an entry towards the beginning, over what is not needed any more. Returns where it ends. */
  move(at: number, to: number): number {
    const size = this.sizeAt(at);
    if (to < at) this.#bytes.copyWithin(to, at, at + size);
    return to + size;
  }

  /** Drops what lies behind: views of it will show anything. */
  cut(length: number): void {
    this.#length = length;
  }

  /** A view of all of them. */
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

  /** A view, or `TOMBSTONE`. */
  valueAt(at: number): Uint8Array {
    const length = this.#view.getUint32(at + 2, true) - 1;
    return length < 0 ? TOMBSTONE : new Uint8Array(this.#memory, at + HEAD_BYTES + this.#keyBytesAt(at), length);
  }

  /** Below 0: the key at `at` comes before `key`, which may be any bound of a range; 0: they are equal. */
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

  /** The same of the keys of two entries. */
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
