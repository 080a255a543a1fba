/** Where the journal (journal.ts) is stored. A page without a journal needs only this, to erase an earlier one. */
import type { OrderedStore } from '../../../crdts/ordered/store.ts';
import { StoredMap } from '../../../crdts/ordered/stored-map.ts';
import { kindPrefix } from '../../../crdts/engine/key-layout.ts';

/** Entries removed per step when the journal is erased. */
const PAGE = 1_000;

export const KEYS_END = '\u0100';

const BYTES = { encode: (bytes: Uint8Array): Uint8Array => bytes, decode: (bytes: Uint8Array): Uint8Array => bytes };

export type JournalMaps = readonly [items: StoredMap<Uint8Array>, byPath: StoredMap<Uint8Array>];

export function journalMapsIn(store: OrderedStore): JournalMaps {
  const mapOf = (letter: string): StoredMap<Uint8Array> => new StoredMap(store, kindPrefix(letter), BYTES);
  return [mapOf('j'), mapOf('J')];
}

export function eraseJournal(maps: JournalMaps): void {
  for (const map of maps) {
    for (;;) {
      const page = Array.from(map.range('', KEYS_END, { limit: PAGE }), ([key]) => key);
      for (const key of page) map.delete(key);
      if (page.length < PAGE) break;
    }
  }
}
