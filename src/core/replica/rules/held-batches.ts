/**
 * Sorts the records that held-records.ts has collected into the batches that their leaf wrote.
 *
 * The events of a batch have one actor and one timestamp, except defaults and restored values (crdts/records/origin.ts).
 * Those belong to the batch of the event before them. For a value that an undo wrote, that event is a tombstone, which the
 * leaf drops once members have it. After a restore of the member, such a value must be placed by the events after it:
 *
 *     written: … edit │ tombstone, id, tombstone, title, ~edited        sent: … edit │ id, title, ~edited
 *
 * A wrong guess splits or merges batches. That allows nothing new, because the leaf could have written them so. But a batch
 * that is merged with a refused one is reverted with it. So only the values of rows are placed by later events.
 */
import { isEntered, type Timestamp } from '../../../../crdts/causality/timestamp.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import { addToGroup } from '../../../../crdts/ordered/groups.ts';
import type { Entry, SentRecord } from '../../../../crdts/records/record.ts';
import { ID_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { unitOf } from './delete-notes.ts';
import { isEditedMark, isRestored } from './undo-steps.ts';
import { byDot } from './values.ts';

export interface RecordWithEvent {
  readonly record: SentRecord;
  /** The record's latest new event, which identifies its batch. Undefined if the record has no new event. */
  event: Entry | undefined;
}

type WithEvent = RecordWithEvent & { event: Entry };

/** Gives each default and restored value the timestamp of its batch. */
export function assignBatchTimes(held: readonly RecordWithEvent[]): void {
  const sorted = held.filter((each): each is WithEvent => each.event !== undefined);
  sorted.sort((a, b) => byDot(a.event, b.event));
  const restoredIds = sorted.filter(({ record, event }) => record.path.endsWith(ID_SUFFIX) && isRestored(event));
  const restoredRows = new Set(restoredIds.map(({ record }) => unitOf(record.path)));
  const undoTimes = undoTimesOf(sorted, restoredRows);
  // The latest event that the following ones may belong to. It has the timestamp of its batch.
  let anchor: Entry | undefined;
  for (const each of sorted) {
    const { record, event } = each;
    if (!isEntered(event)) {
      const anchorTime = anchor?.actor === event.actor ? anchor.time : undefined;
      each.event = { ...event, time: undoTimes.get(each) ?? anchorTime ?? event.time };
    }
    if (isEntered(event) || restoredRows.has(unitOf(record.path))) anchor = each.event;
  }
}

/** Returns the timestamps of the values that belong to the same undo as the next entered event of their actor. */
function undoTimesOf(sorted: readonly WithEvent[], restoredRows: ReadonlySet<Path>): Map<WithEvent, Timestamp> {
  const marks = sorted.filter(({ record }) => isEditedMark(record));
  const markTimes = new Map(marks.map(({ record, event }) => [unitOf(record.path), event.time]));
  const times = new Map<WithEvent, Timestamp>();
  let next: WithEvent | undefined;
  for (const each of sorted.toReversed()) {
    const { record, event } = each;
    if (isEntered(event)) next = each;
    if (isEntered(event) || next?.event.actor !== event.actor || !mayBeOfUndo(next)) continue;
    const row = unitOf(record.path);
    // A restored default keeps the rank of a default, so it counts if its row's id is restored. A row that was not deleted
    // counts if the same batch has marked it. An undo writes such a row to refill a reference that the delete had cleared.
    const isOfUndo = restoredRows.has(row) || (isRestored(event) && markTimes.get(row) === next.event.time);
    if (isOfUndo) times.set(each, next.event.time);
  }
  return times;
}

/** Whether an entered event is a row's `~edited`, which an undo writes after the values, or the tombstone before such a value. */
function mayBeOfUndo({ record, event }: WithEvent): boolean {
  const followsEvent = (entry: Entry): boolean => entry.actor === event.actor && entry.n === event.n + 1;
  return isEditedMark(record) || record.entries.some((entry) => followsEvent(entry) && isRestored(entry));
}

/** Groups records by the actor and timestamp of their event, oldest first. Records without an event go by path. */
export function batchesOf<Held extends RecordWithEvent>(held: readonly Held[]): Held[][] {
  const batches = new Map<string, Held[]>();
  for (const arrival of held.toSorted((a, b) => (a.event?.time ?? 0) - (b.event?.time ?? 0))) {
    const { event, record } = arrival;
    const name = event === undefined ? record.path : event.actor + event.time;
    addToGroup(batches, name, arrival);
  }
  return [...batches.values()];
}
