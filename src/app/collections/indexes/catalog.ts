/**
 * The index sets of a space as a whole: numbering them, dropping those that no app uses, and deleting their keys.
 *
 * src/core/schema/index-keys.ts defines *index set*, *head*, *stamp* and *index manager*, and lists the stored
 * keys. `IndexSet.keeper` is present while a set has an index manager.
 */
import type { Path } from '../../../../crdts/encoding/path.ts';
import type { Key } from '../../../../crdts/ordered/store.ts';
import { endOfKeys } from '../../../../crdts/ordered/stored-map.ts';
import { readHead } from './stored-set.ts';
import { HEADS, keysOfSet, PREFIX_AT, STAMP_KEY } from '../../../core/schema/index-keys.ts';
import type { IndexKeys, IndexStorage } from '../../../api/access/replica.ts';

/** Per space. Each batch and each open look at every set. Collections beyond this number are scanned. */
export const SETS_MAX = 256;

/** Per collection, when it gets a new set. Another program, or an older version of the app in another tab, may use them. */
const IDLE_SETS_MAX = 2;

/** A set that no index manager has had for longer is dropped. */
const UNUSED_DAYS_MAX = 30;

/** The keys that one step deletes. */
const STEP_KEYS = 2_000;

/** The first byte of a set's number is not 0, which is that of the heads. */
const FIRST_NUMBER = 0x100;
const NUMBERS_END = 0xff00;

export const today = (): number => Math.floor(Date.now() / 86_400_000);

const isEmpty = (store: IndexKeys, prefix: Key): boolean =>
  [...store.range(prefix, endOfKeys(prefix), { limit: 1 })].length === 0;

/** The sets without an index manager, the least recently used first. A corrupt head counts as never used. */
const idleSets = ({ keys: store, sets }: IndexStorage): { key: Key; usedDay: number }[] =>
  [...sets]
    .filter(([, { keeper }]) => keeper === undefined)
    .map(([key]) => ({ key, usedDay: readHead(store, key)?.usedDay ?? 0 }))
    .sort((a, b) => a.usedDay - b.usedDay);

/** Returns the key for the head of a new set, or undefined if there is no room. It may drop idle sets. */
export function newHeadKey(sets: IndexStorage, prefix: Path): Key | undefined {
  const store = sets.keys;
  const idle = idleSets(sets);
  const others = idle.map(({ key }) => key).filter((key) => key.slice(PREFIX_AT) === prefix);
  sets.drop(others.slice(0, -IDLE_SETS_MAX));
  if (sets.sets.size >= SETS_MAX) {
    const [oldest] = idle;
    if (oldest === undefined) return undefined;
    sets.drop([oldest.key]);
  }
  const used = new Set(Array.from(store.range(HEADS, endOfKeys(HEADS)), ([key]) => keysOfSet(key)));
  for (let number = FIRST_NUMBER; number < NUMBERS_END; number++) {
    const head = HEADS + String.fromCharCode(number >> 8, number & 0xff);
    if (!used.has(keysOfSet(head)) && isEmpty(store, keysOfSet(head))) return head + prefix;
  }
  return undefined;
}

/** Drops the unused sets, and deletes some keys of dropped ones. Returns false if there was nothing to do. */
export function sweep(sets: IndexStorage): boolean {
  const store = sets.keys;
  const unused = idleSets(sets).filter(({ usedDay }) => today() - usedDay > UNUSED_DAYS_MAX);
  sets.drop(unused.map(({ key }) => key));
  // The heads go first. A set that has a head must have all its keys.
  let keys = Array.from(store.range(HEADS, endOfKeys(HEADS)), ([key]) => key).filter((key) => !sets.sets.has(key));
  let from = endOfKeys(HEADS);
  for (const kept of [...Array.from(sets.sets.keys(), keysOfSet).sort(), endOfKeys(STAMP_KEY)]) {
    if (keys.length === 0 && from < kept)
      keys = Array.from(store.range(from, kept, { limit: STEP_KEYS }), ([key]) => key);
    from = endOfKeys(kept);
  }
  for (const key of keys) store.delete(key);
  return keys.length > 0;
}
