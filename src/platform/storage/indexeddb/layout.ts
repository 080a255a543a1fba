/**
 * The two layouts of a browser's store. From frames of version 4 it is *packed* like a data file
 * (crdts/packed/packed-store.ts). Before that, it has one entry per record, and the long form of the dot index's groups.
 *
 * A tab of 0.6.0 reads only the older layout, and must be able to save its work. So a store keeps that layout until a
 * page that found no such tab when it loaded becomes the leader. That leader migrates it in one frame, which is stored whole or not at all.
 */
import { isSameBytes } from '../../../../crdts/encoding/bytes.ts';
import { longForm } from '../../../../crdts/engine/dot-group.ts';
import { isGroupKey, mapKeyOf, RECORD_KEYS } from '../../../../crdts/engine/key-layout.ts';
import type { Key, OrderedStore } from '../../../../crdts/ordered/store.ts';
import { endOfKeys } from '../../../../crdts/ordered/stored-map.ts';
import { PackedStore } from '../../../../crdts/packed/packed-store.ts';

/** Returns a store that reads `entries`, and passes its writes to `write`. Undefined deletes. */
export const writingThrough = (
  entries: Pick<OrderedStore, 'get' | 'range'>,
  write: (key: Key, value: Uint8Array | undefined) => void,
): OrderedStore => ({
  get: (key) => entries.get(key),
  range: (start, end, options) => entries.range(start, end, options),
  put: write,
  delete: (key) => write(key, undefined),
});

/** Returns a store that writes the older layout to `entries`. */
export const inOlderLayout = (entries: OrderedStore): OrderedStore =>
  writingThrough(entries, (key, value) =>
    value === undefined ? entries.delete(key) : entries.put(key, isGroupKey(key) ? longForm(value) : value),
  );

/** Packs all rows. Returns the previous value of each key that it has changed. */
export function packRows(entries: OrderedStore): Map<Key, Uint8Array | undefined> {
  const records = [...entries.range(RECORD_KEYS, endOfKeys(RECORD_KEYS))].filter(
    ([key]) => mapKeyOf(key) !== undefined,
  );
  const before = new Map<Key, Uint8Array | undefined>(records);
  for (const [key] of records) entries.delete(key);
  const packed = new PackedStore(
    writingThrough(entries, (key, value) => {
      const old = before.get(key);
      // A loose record stays where it was.
      if (old !== undefined && value !== undefined && isSameBytes(old, value)) before.delete(key);
      else before.set(key, old);
      if (value === undefined) entries.delete(key);
      else entries.put(key, value);
    }),
  );
  for (const [key, value] of records) packed.put(key, value);
  packed.closeBatch();
  return before;
}
