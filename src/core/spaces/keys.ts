/**
 * The stored keys of spaces. Numbers are big-endian, and names are UTF-8. The values of `D` and `P` keys end with a
 * checksum (checked.ts), except for `Pu` and `Pb`.
 *
 *     S copy key      a key of the copy with this number (6 bytes), as the default space would store it
 *     S copy 'mname'  the name of the copy's space, in case its row is lost
 *     D name          the copy's directory row
 *     Pi slot name    the row's copy number and digest
 *     Ps slot         the XOR of the slot's digests, and the number of its rows
 *     Pd time name    the space has work at this time
 *     Pe copy         the keys of this copy are being deleted
 *     Pn              the next copy number
 *     Pl slot         the slot's holder list
 *     Pc              the number of copies, and the participants
 *     Pv              present once the number of copies has changed; it raises the store's format
 *     Pt              the number of slots, if a test has lowered it
 *     Pr              present if the store was restored from a backup with spaces, even if its part has none
 *     Pu user 0 name  this member has created the space for the user
 *     Pb              the name of a leaf's space; a leaf has none of the other keys
 *
 * directory.ts explains rows and copy numbers, holder-list.ts the holder lists, and owners.ts the participants.
 */
import { decodeUtf8, encodeUtf8, fromByteString, toByteString } from '../../../crdts/encoding/bytes.ts';
import type { Key, OrderedStore } from '../../../crdts/ordered/store.ts';
import { LEAF_SPACE_KEY } from '../cluster/identity.ts';

export const COPIES = 'S';
export const ROWS = 'D';
export const SLOT_ROWS = 'Pi';
export const SLOT_SUMS = 'Ps';
export const DUE = 'Pd';
export const ERASING = 'Pe';
export const NEXT_COPY = 'Pn';
export const LISTS = 'Pl';
export const SETTINGS = 'Pc';
export const CHANGED = 'Pv';
export const SLOT_COUNT = 'Pt';
export const WAS_RESTORED = 'Pr';
export const CREATED = 'Pu';

/** The width of a copy number or a time. */
export const NUMBER_BYTES = 6;
export const SLOT_BYTES = 2;
/** The latest time that fits a key. */
export const TIME_MS_MAX = 2 ** 48 - 1;

export function keyOfNumber(value: number, width = NUMBER_BYTES): Key {
  let key = '';
  for (let left = value; key.length < width; left = Math.floor(left / 256)) key = String.fromCharCode(left % 256) + key;
  return key;
}

export const numberOfKey = (key: Key): number => fromByteString(key).reduce((sum, byte) => 256 * sum + byte, 0);

export const keyOfSlot = (slot: number): Key => keyOfNumber(slot, SLOT_BYTES);
export const keyOfName = (name: string): Key => toByteString(encodeUtf8(name));
export const nameOfKey = (key: Key): string => decodeUtf8(fromByteString(key));
export const prefixOfCopy = (copy: number): Key => COPIES + keyOfNumber(copy);

/** Sorts after every key that starts with `prefix`, and before all other later keys. */
export function endOf(prefix: Key): Key {
  const kept = prefix.replace(/\xff+$/, '');
  return kept.slice(0, -1) + String.fromCharCode(kept.charCodeAt(kept.length - 1) + 1);
}

/** Converts a bound of a range in the shared store to a bound among the keys under `prefix`. */
export const keyInside = (prefix: Key, key: Key): Key =>
  key < prefix ? '' : key < endOf(prefix) ? key.slice(prefix.length) : '\u0100';

/** Whether spaces are enabled in the store, or were restored into it. */
export const hasSpaces = (store: Pick<OrderedStore, 'get' | 'range'>): boolean =>
  store.get(LEAF_SPACE_KEY) === undefined &&
  ['P', ROWS, COPIES].some((letter) => [...store.range(letter, endOf(letter), { limit: 1 })].length > 0);
