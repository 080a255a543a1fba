/**
 * A data directory that is looked into, where something is missing beside its records: each part of the store stands for itself there.
 *
 *     records, and their index     what is damaged is told to who reads it (src/inspect/readable.ts)
 *     clocks, members, the like    count as not there, and nobody has to do without the records for it
 *     who the node is              a node of no name, so that there is somebody to ask
 */
import { HearsayError } from '../../crdts/error.ts';
import type { Key, OrderedStore } from '../../crdts/store.ts';
import { endOfKeys } from '../../crdts/stored-map.ts';
import { endOfPrefix, SYSTEM } from '../../crdts/path.ts';
import { IDENTITY_KEY, saveIdentity } from '../cluster/identity.ts';
import type { Snapshot, Storage } from '../storage/contract.ts';
import { CorruptStorage } from '../storage/integrity/corrupt-storage.ts';
import { memoryStorage } from '../storage/memory.ts';
import { behindCorruption } from '../inspect/readable.ts';

/** Takes over `storage`. One that is whole is given back as it is. */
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
      isVital(start, end) ? store.range(start, end, options) : behindCorruption(store, start, end, options),
    put: () => store.put(),
    delete: () => store.delete(),
  };
}

/** Whether there may be users' records, or entries of the index, between these keys. */
const isVital = (start: Key, end: Key): boolean => isAnyOf(['d', 'i'], start, end) || (start < 's' && end > USERS);

/** Whether there may be keys between these two that begin with one of the letters. */
export const isAnyOf = (letters: readonly string[], start: Key, end: Key): boolean =>
  letters.some((letter) => start < endOfKeys(letter) && end > letter);

/** Before them are those in which nodes say who they are. */
const USERS: Key = `r\0\0${endOfPrefix(SYSTEM)}`;

/** With an identity, where there are records and none is there; else as it is. */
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
    // What cannot be read is there.
    if (error instanceof HearsayError && error.code === 'PageDamaged') return true;
    throw error;
  }
}
