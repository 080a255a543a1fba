/**
 * The contract of the ordered key-value store that an engine runs on.
 *
 * The engine is synchronous, so reads are too. They see every earlier write, durable or not. Durability is outside this
 * contract: src/platform/storage adds `commit`.
 *
 * Keys are *byte strings*: JavaScript strings with one char (code 0–255) per byte. They compare in byte order with `<`,
 * work as Map keys, are immutable, and need no conversion for ASCII.
 */

import { HearsayError, overLimit } from '../errors/error.ts';
import type { RowAccess } from '../rows/row-access.ts';

/** A string of 1 to `KEY_BYTES_MAX` char codes in 0–255. Keys sort in byte order. */
export type Key = string;

/**
 * LMDB accepts keys of 1,978 bytes with 4 KiB pages. A slightly lower limit leaves room for a storage backend's own
 * prefix.
 */
export const KEY_BYTES_MAX = 1_900;

/**
 * Throws `KeyTooLong` or `KeyEmpty` for a key that no store can hold. Every `put` of bytes calls this first. Char codes
 * above 255 are a bug in the caller. They are not checked, because that would cost a pass over every key.
 */
export function checkKey(key: Key): void {
  if (key.length > KEY_BYTES_MAX) throw overLimit('KeyTooLong', 'Key size in bytes', KEY_BYTES_MAX, 'shorten it');
  if (key.length === 0) throw new HearsayError('KeyEmpty', 'A key needs at least one byte.');
}

/** `V` is the value type: bytes for a store that may be on disk, any type for an in-memory store. */
export interface OrderedStore<V = Uint8Array> {
  /** True if `put` copies the value, so that the caller may reuse its memory. */
  readonly isCopying?: boolean;
  /** Internal. Set by a store that keeps the records of a map together. A wrapper that changes keys or values must omit it. */
  readonly rowAccess?: RowAccess | undefined;
  /**
   * Returns the value under `key`, or undefined if the key is absent or invalid. The caller may keep the bytes, but
   * must not modify them.
   */
  get(key: Key): V | undefined;
  /**
   * Sets `key`. The store takes ownership of `value`, which must not be modified afterwards. A store of bytes throws
   * `KeyTooLong` or `KeyEmpty`.
   */
  put(key: Key, value: V): void;
  /** Removes `key`. Does nothing if it is absent. */
  delete(key: Key): void;
  /**
   * Yields the entries with `start` <= key < `end`, in key order, or in descending order with `reverse`. The bounds
   * need not be valid keys: '' sorts before every key, and '\u0100' after every key. Do not write to the store while
   * iterating: collect first, then write. Leaving the loop early releases the iteration's resources.
   */
  range(start: Key, end: Key, options?: RangeOptions): Iterable<readonly [Key, V]>;
}

export interface RangeOptions {
  /** From `end` (exclusive) down to `start` (inclusive). Default false. */
  readonly reverse?: boolean;
  /** At most this many entries; default no limit. */
  readonly limit?: number;
}
