/**
 * Applies a leaf's removal of a row's tag or optional value to what another device's undo has restored meanwhile.
 *
 * 1. A row has the tag "urgent". Bob, offline, removes the tag.
 * 2. Ann deletes the row, and undoes that. The undo writes the tag again, under a new dot.
 * 3. Bob's removal arrives. It replaces only the dot that he had seen, so the tag would stay.
 *
 * The field `expires` of Bob's tombstone has the timestamp of the value that it deleted
 * (crdts/records/deleted-names.ts), and the timestamp of a restored value is derived from that of its original. So the
 * member that receives the tombstone recognises the restored tag, and *repeats* the removal with a tombstone of its
 * own.
 *
 * The delete of a whole row is not repeated: the undo brings that row back whole.
 */
import { isDotName } from '../../../../../crdts/records/deleted-names.ts';
import { endOfName, type Path, SYSTEM } from '../../../../../crdts/encoding/path.ts';
import { isCounterPath } from '../../../../../crdts/engine/large-counters.ts';
import {
  type Entry,
  NO_BYTES,
  ofKind,
  type SentRecord,
  TOMBSTONE,
  except,
} from '../../../../../crdts/records/record.ts';
import type { Edit } from '../../../../../crdts/records/records.ts';
import { EDITED_SUFFIX } from '../../../../../crdts/rows/row-layout.ts';
import { restoredTime } from '../../../../../crdts/causality/timestamp.ts';
import type { Core } from '../../../sync/core.ts';
import { isSameDot } from './compensation-notes.ts';
import type { Change } from '../validation/rule.ts';

/** Returns the edit that is due after this record of `leaf` was joined or refused, if there is one. */
export function repeatedRemoval(core: Core, leaf: string, record: SentRecord): Edit | null {
  const restored = restoredIn(core, leaf, record, (path) => core.engine.read(path).entries);
  if (restored.length === 0) return null;
  const { path } = record;
  return { path, decide: (seen) => ({ keep: except(seen, restored), kind: TOMBSTONE, body: NO_BYTES, expires: 0 }) };
}

/** Adds to the changes of a batch what `repeatedRemoval` will do if it is accepted. The rules must see that. */
export function addRepeatedRemovals(
  core: Core,
  leaf: string,
  records: readonly SentRecord[],
  changes: Map<Path, Change>,
): void {
  const read = (path: Path): readonly Entry[] => changes.get(path)?.after ?? core.engine.read(path).entries;
  for (const record of records) {
    const [change, restored] = [changes.get(record.path), restoredIn(core, leaf, record, read)];
    if (change && restored.length > 0) changes.set(record.path, { ...change, after: except(change.after, restored) });
  }
}

/** Returns the restored values that the record's removal applies to. `read` shows the records after the validation result is carried out. */
function restoredIn(
  { identity }: Core,
  leaf: string,
  { path, entries }: SentRecord,
  read: (path: Path) => readonly Entry[],
): Entry[] {
  if (entries.some(({ kind }) => kind !== TOMBSTONE) || path[0] === SYSTEM || isCounterPath(path)) return [];
  const isOwn = ({ actor }: Entry): boolean => identity.nodeOf(actor) === leaf;
  const removal = entries.findLast((entry) => entry.expires !== 0 && isOwn(entry));
  if (removal === undefined) return [];
  const held = read(path);
  // The removal of a conflict has one tombstone for each value.
  const tombstones = entries.filter(
    ({ actor, time, expires }) =>
      actor === removal.actor && time === removal.time && expires !== 0 && !isDotName(expires),
  );
  const times = new Set(tombstones.map(({ expires }) => restoredTime(expires)));
  const restored = ofKind(held, 'live').filter((entry) => times.has(entry.time) && !isOwn(entry));
  // A refused tombstone is not held.
  if (restored.length === 0 || !held.some((entry) => isSameDot(entry, removal))) return [];
  // An edit of a row turns on its flag `~edited`. Without that, the tombstone is part of a delete of the whole row.
  const edited = ofKind(read(path.slice(0, endOfName(path, 0) + 1) + EDITED_SUFFIX), 'live');
  return edited.some((entry) => isOwn(entry) && entry.time >= removal.time) ? restored : [];
}
