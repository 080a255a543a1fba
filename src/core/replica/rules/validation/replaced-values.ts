/**
 * Remembers the digests of the values that edits have replaced in rows, so that restores.ts can recognise this undo:
 *
 * 1. A row's title is "a". Bob changes it to "b", and the members drop "a".
 * 2. Ann, offline, deletes the row and undoes that. Her undo writes "a".
 * 3. Her delete arrives. The member notes what it holds, which is "b". So her "a" would look like a new value.
 *
 * Ann's tombstone names the timestamp of the value that she saw (crdts/records/deleted-names.ts). The table `BY_TIME`
 * leads from that timestamp to the digest of "a".
 *
 * Her tombstone may instead name a refused edit, which no member has stored. The undo then writes some earlier value of
 * the field. So the table `BY_VALUE` leads from each replaced value to its *origin*: the record that it was in.
 *
 * Timestamps and origins are hashed with the row's *incarnation*, the dots of its id. So a value never passes for one
 * of a later row with the same id.
 *
 * Each member sees the edits itself, so the tables are local. They have fixed buckets and need no sweep: a new value
 * takes the place of an arbitrary old one. A bucket that is lost or corrupt matches nothing.
 */
import { fromByteString, toByteString } from '../../../../../crdts/encoding/bytes.ts';
import { documentsAt } from '../../../../../crdts/documents/chunk-path.ts';
import type { Engine } from '../../../../../crdts/engine/engine.ts';
import type { Path } from '../../../../../crdts/encoding/path.ts';
import { type Entry, namesOf, ofKind, except } from '../../../../../crdts/records/record.ts';
import { EDITED_SUFFIX, ID_SUFFIX } from '../../../../../crdts/rows/row-layout.ts';
import type { Key } from '../../../../../crdts/ordered/store.ts';
import { unitOf } from './delete-notes.ts';
import { type Digest, DIGEST_BYTES, type Digests } from './digests.ts';
import { isCounter } from './rule.ts';

/** A stored key prefix. Two bytes and the table's suffix follow it, so each table has 65,536 buckets of 32 bytes. */
const BUCKETS: Key = 'h\0\0y';

const [BY_TIME, BY_VALUE] = ['', 'v'];

const bucketOf = (table: string, name: Digest): Key => BUCKETS + name.slice(0, 2) + table;

/** Tells a row from earlier ones with its id. `id` is the record of that field. Empty if the row does not exist. */
export const incarnationOf = (id: readonly Entry[]): string => [...namesOf(ofKind(id, 'live'))].sort().join();

export class ReplacedValues {
  readonly #engine: Engine;
  readonly #digests: Digests;

  constructor(engine: Engine, digests: Digests) {
    this.#engine = engine;
    this.#digests = digests;
  }

  /** Call for every change to a user's record. */
  changed(path: Path, before: readonly Entry[], after: readonly Entry[]): void {
    const unit = unitOf(path);
    // A unit that ends with 'm' is a map, which a row is.
    if (before.length === 0 || !unit.endsWith('m') || path === unit + EDITED_SUFFIX) return;
    if (isCounter(path) || documentsAt(path) !== null) return;
    const incarnation = incarnationOf(this.#engine.storedRecord(unit + ID_SUFFIX)?.entries ?? []);
    if (incarnation === '') return;
    for (const entry of except(ofKind(before, 'live'), after)) {
      const value = this.#digests.ofValue(path, entry);
      this.#put(BY_TIME, this.#digests.of(path, incarnation, String(entry.time)), value);
      this.#put(BY_VALUE, value, this.#digests.ofOrigin(path, incarnation));
    }
  }

  /** Returns the digest of the replaced value that had this timestamp. */
  find(path: Path, incarnation: string, time: number): Digest | undefined {
    return this.#get(BY_TIME, this.#digests.of(path, incarnation, String(time)));
  }

  /** Returns undefined if no edit is known to have replaced the value. */
  originOf(value: Digest): Digest | undefined {
    return this.#get(BY_VALUE, value);
  }

  #put(table: string, name: Digest, digest: Digest): void {
    this.#engine.store.put(bucketOf(table, name), fromByteString(name + digest));
  }

  #get(table: string, name: Digest): Digest | undefined {
    const stored = this.#engine.store.get(bucketOf(table, name));
    const bucket = stored?.length === 2 * DIGEST_BYTES ? toByteString(stored) : '';
    return bucket.startsWith(name) ? bucket.slice(DIGEST_BYTES) : undefined;
  }
}
