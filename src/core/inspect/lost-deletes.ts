/**
 * Remembers the deletes that a value has survived, for `explain`.
 *
 * If one node deletes a key while another edits it, the edit stays. The delete's tombstone is dropped seconds later, and
 * the user who asks why the key is back would see only the edit. So a member keeps a copy of such a tombstone for as long
 * as the surviving value lasts. The copies are local, have no part in syncing, and are in no backup.
 *
 * Limitations: only the latest `RECORDS_MAX` records have a copy. Counters have none. A member that receives the value
 * only after the tombstone was dropped never learns of the delete.
 */
import { Writer } from '../../../crdts/encoding/bytes.ts';
import { type Path, SYSTEM } from '../../../crdts/encoding/path.ts';
import { isCounterPath } from '../../../crdts/engine/large-counters.ts';
import type { Key, OrderedStore } from '../../../crdts/ordered/store.ts';
import { endOfKeys } from '../../../crdts/ordered/stored-map.ts';
import {
  type Entry,
  namesOf,
  ofKind,
  readStoredRecord,
  writeStoredRecord,
  TOMBSTONE,
} from '../../../crdts/records/record.ts';
import { readChecksummed, withChecksum } from '../sync/checksummed.ts';

/** In the key space of a replica's own state (sync/key-spaces.ts), followed by the path. */
const LOST_DELETES: Key = 'h\0\0X';

/** Their paths stay in memory. */
const RECORDS_MAX = 1_000;

const nameOf = ({ actor, n }: Entry): string => actor + n;

export class LostDeletes {
  readonly #store: OrderedStore;
  /** The paths that have a copy, the oldest of this run first. Read on first use. */
  #paths: Set<Path> | undefined;

  constructor(store: OrderedStore) {
    this.#store = store;
  }

  /** Call for each change of a record, in the batch that makes it. */
  changed(path: Path, before: readonly Entry[], after: readonly Entry[]): void {
    if (before.length === 0 || (before.length === 1 && !this.#known().has(path))) return;
    if (path.startsWith(SYSTEM) || isCounterPath(path)) return;
    const kept = namesOf(after);
    const survivors = ofKind(before, 'live').filter((entry) => kept.has(nameOf(entry)));
    if (survivors.length === 0) return this.#forget(path);
    // A writer knows its own deletes, so its later value has not met them.
    const hasMet = (tombstone: Entry): boolean => survivors.some(({ actor }) => actor !== tombstone.actor);
    const dropped = ofKind(before, TOMBSTONE).findLast((entry) => !kept.has(nameOf(entry)) && hasMet(entry));
    if (dropped !== undefined) this.#keep(path, [dropped, ...survivors.slice(0, 1).map(withoutValue)]);
  }

  /** Returns the dropped tombstone that a value in `entries` has survived, or nothing. */
  of(path: Path, entries: readonly Entry[]): Entry[] {
    const copy = readChecksummed(this.#store.get(LOST_DELETES + path), readStoredRecord)?.entries ?? [];
    const held = namesOf(entries);
    // An earlier release may have replaced the value meanwhile.
    if (!ofKind(copy, 'live').some((survivor) => held.has(nameOf(survivor)))) return [];
    return ofKind(copy, TOMBSTONE).filter((tombstone) => !held.has(nameOf(tombstone)));
  }

  #keep(path: Path, entries: readonly Entry[]): void {
    const writer = new Writer();
    writeStoredRecord(writer, { entries, causalContext: null });
    this.#store.put(LOST_DELETES + path, withChecksum(writer.finish()));
    const paths = this.#known().add(path);
    const [oldest] = paths;
    if (paths.size > RECORDS_MAX && oldest !== undefined) this.#forget(oldest);
  }

  #forget(path: Path): void {
    if (this.#known().delete(path)) this.#store.delete(LOST_DELETES + path);
  }

  #known(): Set<Path> {
    return (this.#paths ??= new Set(
      Array.from(this.#store.range(LOST_DELETES, endOfKeys(LOST_DELETES)), ([key]) => key.slice(LOST_DELETES.length)),
    ));
  }
}

const withoutValue = (entry: Entry): Entry => ({ ...entry, body: new Uint8Array(0) });
