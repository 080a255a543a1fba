/**
 * Keeps a corrupt data directory readable for inspection, so that losing one part of the store does not block the rest.
 *
 *     records, the dot index, spaces     corruption is reported to the reader (src/core/inspect/readable.ts)
 *     clocks, members, other metadata    unreadable entries count as absent, so the records stay accessible
 *     the node's identity                if it is lost, a placeholder is used
 *
 * A single letter in the code is the first letter of a kind of stored key, which src/core/sync/key-spaces.ts lists.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Key, OrderedStore } from '../../../crdts/ordered/store.ts';
import { endOfKeys } from '../../../crdts/ordered/stored-map.ts';
import { endOfPrefix, SYSTEM } from '../../../crdts/encoding/path.ts';
import { IDENTITY_KEY, saveIdentity } from '../../core/cluster/identity.ts';
import type { Snapshot, Storage } from '../../platform/storage/contract.ts';
import { CorruptStorage } from '../../platform/storage/integrity/corrupt-storage.ts';
import { memoryStorage } from '../../platform/storage/memory.ts';
import { SPACES_KINDS } from '../../core/sync/key-spaces.ts';
import { behindCorruption } from '../../core/inspect/readable.ts';
import { RECORD_KEYS } from '../../../crdts/engine/key-layout.ts';

/** Takes ownership of `storage`. An intact storage is returned unchanged. */
export function legible(storage: Storage): Storage {
  if (!(storage instanceof CorruptStorage)) return storage;
  const { kind, pendingBytes, refuseDamaged } = storage;
  return {
    ...{ kind, pendingBytes, refuseDamaged },
    ...readingOf(storage),
    commit: () => storage.commit(),
    abandon: () => storage.abandon(),
    snapshot: () => ({ ...readingOf(storage), refuseDamaged, close: () => {} }),
    close: () => storage.close(),
  };
}

function readingOf(store: CorruptStorage): OrderedStore {
  return {
    get(key) {
      for (const [, value] of this.range(key, `${key}\0`)) return value;
      return undefined;
    },
    range: (start, end, options) =>
      mayHoldData(start, end) ? store.range(start, end, options) : behindCorruption(store, start, end, options),
    put: () => store.put(),
    delete: () => store.delete(),
  };
}

/** Whether the range may contain user records, dot-index entries or spaces. */
const mayHoldData = (start: Key, end: Key): boolean =>
  isAnyOf(['d', 'i', ...SPACES_KINDS], start, end) || (start < 's' && end > USERS);

/** Whether the range may contain keys that start with one of the letters. */
export const isAnyOf = (letters: readonly string[], start: Key, end: Key): boolean =>
  letters.some((letter) => start < endOfKeys(letter) && end > letter);

/** The start of user records. System records, such as those that describe nodes, sort before it. */
const USERS: Key = RECORD_KEYS + endOfPrefix(SYSTEM);

/** Adds a placeholder identity to a snapshot that has records but no identity. Returns other snapshots unchanged. */
export function named(snapshot: Snapshot): Snapshot {
  if (snapshot.get(IDENTITY_KEY) !== undefined || !hasRecords(snapshot)) return snapshot;
  const own = memoryStorage();
  saveIdentity(own, { node: '0'.repeat(32), cluster: null, interests: null, role: 'member' }, false);
  return {
    get: (key) => (key === IDENTITY_KEY ? own.get(key) : snapshot.get(key)),
    range: (start, end, options) => snapshot.range(start, end, options),
    put: (key, value) => snapshot.put(key, value),
    delete: (key) => snapshot.delete(key),
    close: () => snapshot.close(),
  };
}

function hasRecords(snapshot: Snapshot): boolean {
  try {
    for (const _ of snapshot.range('r', 's', { limit: 1 })) return true;
    return false;
  } catch (error) {
    // Unreadable records still count.
    if (error instanceof HearsayError && error.code === 'PageDamaged') return true;
    throw error;
  }
}
