/**
 * Converts the trash of 0.6.0, which stores and devices of that release still have, into the marks of a delete
 * (crdts/deletes/mark.ts). The purger then erases it. This works from descriptions, so a member needs no code of the app.
 *
 *     the row has                                            it gets
 *     a time in `~trashed`, whose retention is over          a closed delete, which covers it and all that cascades from it
 *     the flag `~purged`                                     a final delete of all that cascades from it
 *
 * Until then the old mark hides the row and reserves its id (src/core/schema/row-records.ts). The row's *note* has the time
 * at which this member got that mark (src/core/replica/trash/trash-notes.ts).
 */
import { Clock } from '../../../../crdts/causality/clock.ts';
import { addMark } from '../../../../crdts/deletes/mark.ts';
import { keyPrefixOf, nameAt, type Path } from '../../../../crdts/encoding/path.ts';
import { hasCode } from '../../../../crdts/errors/error.ts';
import { isTrashMark, PURGED_SUFFIX, TRASHED, TRASHED_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { removeRecord } from '../../../../crdts/types/register.ts';
import { planCascade, stepsOf } from '../../../core/schema/cascade.ts';
import type { Catalog, DescribedCollection, DescribedReference } from '../../../core/schema/catalog.ts';
import { editsOfDelete, slicesOf } from '../../../core/schema/deleting.ts';
import { existsAt, isPurgedAt, registerAt } from '../../../core/schema/row-records.ts';
import { newId } from '../../../platform/system/row-ids.ts';
import { soon } from '../../../platform/system/timers.ts';
import { storedChildren, deleteSourceOf } from '../../rows/cascade.ts';
import type { LocalSpace } from '../space/local-space.ts';

/** The notes that are read in one turn of the event loop. */
const PAGE_NOTES = 200;

/** How much later than the previous holder each one acts. The first may lack the schema. */
const TURN_MS = 60_000;

/** Converts the rows that are due. Returns whether any note is left. Throws the errors of any write. */
export async function convertOldTrash(space: LocalSpace, catalog: Catalog): Promise<boolean> {
  const notes = space.replica.trashNotes!;
  let isLeft = false;
  for (let maps = notes.page('', PAGE_NOTES); maps.length > 0; maps = notes.page(maps.at(-1)!, PAGE_NOTES)) {
    for (const map of maps) {
      try {
        if (visit(space, catalog, map)) space.node.keepAll(() => notes.delete(map));
        else isLeft = true;
      } catch (error) {
        // One row must not keep all others in the trash.
        if (!hasCode(error, ['RecordDamaged', 'BatchTooLarge', 'NotReady'])) throw error;
        isLeft = true;
      }
    }
    await space.node.flush();
    await new Promise<void>(soon);
    space.checkOpen();
  }
  return isLeft;
}

/** Returns true if the row has no old mark any more. */
function visit(space: LocalSpace, catalog: Catalog, map: Path): boolean {
  const { host, replica } = space;
  const [key, notes, nowMs] = [nameAt(map, 0), replica.trashNotes!, Date.now()];
  const mark = registerAt(host, key, TRASHED);
  const isPurged = isPurgedAt(host, key);
  if (!isPurged && !isTrashMark(mark)) return true;
  const collection = catalog.collectionAt(key);
  const { rank } = notes;
  if (collection === undefined || rank === undefined) return false;
  const noted = notes.get(map)?.seenMs ?? null;
  // Without a trash, the row shows and may be in use. If the trash returns, the row gets the whole retention.
  const seenMs = isPurged || collection.trash !== undefined ? (noted ?? nowMs) : null;
  if (seenMs !== noted) space.node.keepAll(() => notes.put(map, seenMs));
  if (seenMs === null) return false;
  const dueMs = isPurged ? seenMs : seenMs + collection.trash!.retentionMs;
  if (dueMs + rank * TURN_MS > nowMs) return false;
  // A holder that is off, or a device after a restore, may have restored the row.
  if (!isPurged && (replica.horizon!.heardMs < dueMs || replica.recovery!.mayBeOutdated(Number(mark), nowMs)))
    return false;
  // A purge has met a new row with the same id, or a mark has met an erasing delete.
  const isStray = isPurged === existsAt(host, key);
  if (!isStray) convert(space, catalog, collection, map, isPurged);
  if (isStray || isPurged) void space.node.write([removeRecord(map + (isPurged ? PURGED_SUFFIX : TRASHED_SUFFIX))]);
  return !isPurged || !isTrashMark(mark);
}

function convert(
  space: LocalSpace,
  catalog: Catalog,
  collection: DescribedCollection,
  map: Path,
  isPurged: boolean,
): void {
  const { host } = space;
  const root = { collection, id: nameAt(map, 0).slice(collection.name.length + 1) };
  const cascade = planCascade<DescribedReference>(root, (each) => catalog.referrersOf(each), 'rows');
  for (const _ of stepsOf(cascade, (referrer, id) => storedChildren(host, referrer, id)));
  const stamp = { kind: 'open', id: newId(), atMs: Date.now(), retentionMs: 0 } as const;
  const key = keyPrefixOf(map);
  const nothing = { seen: new Clock(), totals: [] };
  const all = editsOfDelete(deleteSourceOf(host), cascade, stamp);
  // The fields that a purge has left are listed as unsaved by their devices.
  const edits = isPurged
    ? [...addMark(key, { ...stamp, ...nothing, kind: 'final' }), ...all.filter(({ path }) => keyPrefixOf(path) !== key)]
    : [...all, ...addMark(key, { ...stamp, ...nothing, kind: 'closure' })];
  // This bypasses the host, so that no undo history of the member's program records it.
  for (const slice of slicesOf(edits)) void space.node.write(slice);
}
