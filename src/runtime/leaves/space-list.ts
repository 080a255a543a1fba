/** Where the default space of a leaf lists the named spaces of its device. src/api/store/device/entries.ts has the values. */
import { decodeUtf8, encodeUtf8, fromByteString, toByteString } from '../../../crdts/encoding/bytes.ts';
import type { Key, OrderedStore } from '../../../crdts/ordered/store.ts';

/** Followed by a space's name in UTF-8. Versions that do not know these keys ignore them. */
export const SPACE_LIST = 'h\0\0e';
export const SPACE_LIST_END = 'h\0\0f';

export const listKeyOf = (name: string): Key => SPACE_LIST + toByteString(encodeUtf8(name));

export function* listedIn(store: OrderedStore): Generator<[name: string, entry: Uint8Array]> {
  for (const [key, bytes] of store.range(SPACE_LIST, SPACE_LIST_END))
    yield [decodeUtf8(fromByteString(key.slice(SPACE_LIST.length))), bytes];
}
