/** Where the default space of a leaf lists the named spaces of its device. src/api/store/device/entries.ts has the values. */
import { decodeUtf8, encodeUtf8, fromByteString, toByteString } from '../../../crdts/encoding/bytes.ts';
import type { Key, OrderedStore } from '../../../crdts/ordered/store.ts';

/** Followed by a space's name in UTF-8. */
export const SPACE_LIST = 'h\0\0e';
export const SPACE_LIST_END = 'h\0\0f';

/** Followed by the name of a space that is *unchecked* (src/api/store/device/lost-history.ts). */
const UNCHECKED = 'h\0\0S';
const UNCHECKED_END = 'h\0\0T';

export const uncheckedKeyOf = (name: string): Key => UNCHECKED + toByteString(encodeUtf8(name));

export const uncheckedIn = (store: OrderedStore): string[] =>
  Array.from(store.range(UNCHECKED, UNCHECKED_END), ([key]) => decodeUtf8(fromByteString(key.slice(UNCHECKED.length))));

export const listKeyOf = (name: string): Key => SPACE_LIST + toByteString(encodeUtf8(name));

export function* listedIn(store: OrderedStore): Generator<[name: string, entry: Uint8Array]> {
  for (const [key, bytes] of store.range(SPACE_LIST, SPACE_LIST_END))
    yield [decodeUtf8(fromByteString(key.slice(SPACE_LIST.length))), bytes];
}
