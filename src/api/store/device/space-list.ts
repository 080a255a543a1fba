/**
 * The durable list of a device's spaces. It is kept in the storage of the default space, under keys that are not records.
 *
 * Invariant: a tally in the list is never too low. An entry loses its tally, durably, before its space is loaded, and gets
 * a new one when the space has closed. After a crash, the spaces without a tally are loaded and counted.
 */
import { decodeUtf8, encodeUtf8, fromByteString, toByteString } from '../../../../crdts/bytes.ts';
import type { OrderedStore } from '../../../../crdts/store.ts';
import { isCount } from '../../../platform/system/checks.ts';
import type { Tally } from '../../types/device.ts';
import type { LocalSpace } from '../space/local-space.ts';

/** Followed by a space's name in UTF-8. The value is an `Entry` in JSON. */
export const SPACE_LIST = 'h\0\0e';
export const SPACE_LIST_END = 'h\0\0f';

export interface Entry {
  readonly tally?: Tally | undefined;
  /** What the token said about the space when it was last loaded. Another token may have to evict data. */
  readonly rights?: string | undefined;
  /** The space is being removed, and its storage may be incomplete. */
  readonly isErasing?: true;
}

export function* entriesIn(store: OrderedStore): Generator<[name: string, entry: Entry]> {
  for (const [key, bytes] of store.range(SPACE_LIST, SPACE_LIST_END))
    yield [decodeUtf8(fromByteString(key.slice(SPACE_LIST.length))), entryOf(bytes)];
}

/** A corrupt entry is one without a tally. */
function entryOf(bytes: Uint8Array): Entry {
  try {
    const entry = JSON.parse(decodeUtf8(bytes)) as Entry;
    const { unsent, withheld, refused } = entry.tally ?? {};
    const isWhole = [unsent, withheld, refused].every((count) => isCount(count, 0, Number.MAX_SAFE_INTEGER));
    return isWhole || entry.isErasing === true ? entry : {};
  } catch {
    return {};
  }
}

/** Stores or deletes an entry. Resolves when that is durable. It also works while the store is closing. */
export function saveEntry({ node, storage }: LocalSpace, name: string, entry: Entry | undefined): Promise<void> {
  const key = SPACE_LIST + toByteString(encodeUtf8(name));
  node.keepAll(() => (entry === undefined ? storage.delete(key) : storage.put(key, encodeUtf8(JSON.stringify(entry)))));
  return node.flush();
}
