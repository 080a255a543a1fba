/**
 * Sorts the records that held-records.ts has collected into the batches that their leaf wrote.
 *
 * The events of a batch have one actor and one timestamp. Defaults and restored values are the exception: they have
 * reserved timestamps (crdts/records/origin.ts), and belong to the batch of the event before them. That event can be
 * missing:
 *
 * 1. Ann edits something, and then undoes the delete of a row. The undo writes a tombstone before each restored value.
 * 2. Her leaf drops those tombstones once the members have them.
 * 3. A member is restored from a backup, and the leaf sends it what is left:
 *
 *     written: … edit │ tombstone, id, tombstone, title, ~edited        sent: … edit │ id, title, ~edited
 *
 * 4. The event before the id is now the edit, of another batch. So the values are placed by the event after them.
 *
 * That is a guess, because later writes may have replaced any of these events. A wrong guess splits or merges batches,
 * which allows nothing new: the leaf could have written them so. But a batch that is merged with a refused one is
 * reverted with it. So this guesses only beside a restored row, whose undo the rules would refuse in parts
 * (undo-steps.ts).
 *
 * test/quick/core/replica/rules/held-batches.test.ts has the model.
 */
import { isEntered, type Timestamp } from '../../../../../crdts/causality/timestamp.ts';
import type { Path } from '../../../../../crdts/encoding/path.ts';
import { addToGroup } from '../../../../../crdts/ordered/groups.ts';
import type { Entry, SentRecord } from '../../../../../crdts/records/record.ts';
import { ID_SUFFIX } from '../../../../../crdts/rows/row-layout.ts';
import { unitOf } from '../validation/delete-notes.ts';
import { isCounter } from '../validation/rule.ts';
import { isEditedMark, isRestored } from '../validation/undo-steps.ts';
import { byDot } from '../compensation/values.ts';

export interface RecordWithEvent {
  readonly record: SentRecord;
  /** The record's latest new event, which identifies its batch. Undefined if the record has no new event. */
  event: Entry | undefined;
}

type WithEvent = RecordWithEvent & { event: Entry };

/**
 * Successive defaults and restored values of one actor. `previous` and `next` are the actor's events before and after
 * them, which have the timestamps of their batches.
 */
interface ValueGroup {
  readonly previous: WithEvent | undefined;
  readonly values: WithEvent[];
  next: WithEvent | undefined;
}

const unitOfHeld = ({ record }: WithEvent): Path => unitOf(record.path);

/** Gives each default and restored value the timestamp of its batch. */
export function assignBatchTimes(held: readonly RecordWithEvent[]): void {
  const sorted = held.filter((each): each is WithEvent => each.event !== undefined);
  sorted.sort((a, b) => byDot(a.event, b.event));
  const restoredIds = sorted.filter(({ record, event }) => record.path.endsWith(ID_SUFFIX) && isRestored(event));
  const restoredRows = new Set(restoredIds.map(unitOfHeld));
  for (const group of groupsOf(sorted)) {
    const undoTime = undoTimeOf(group, restoredRows);
    for (const each of group.values) {
      // A default keeps its rank when it is restored. Outside a restored row, it belongs to the insert before the
      // group.
      const isOfUndo = isRestored(each.event) || restoredRows.has(unitOfHeld(each));
      const time = (isOfUndo ? undoTime : undefined) ?? group.previous?.event.time ?? each.event.time;
      each.event = { ...each.event, time };
    }
  }
}

function groupsOf(sorted: readonly WithEvent[]): ValueGroup[] {
  const groups: ValueGroup[] = [];
  let group: ValueGroup | undefined;
  let last: WithEvent | undefined;
  for (const each of sorted) {
    if (last?.event.actor !== each.event.actor) [group, last] = [undefined, undefined];
    if (isEntered(each.event)) {
      if (group !== undefined) group.next = each;
      group = undefined;
    } else {
      if (group === undefined) groups.push((group = { previous: last, values: [], next: undefined }));
      group.values.push(each);
    }
    last = each;
  }
  return groups;
}

/**
 * Returns the timestamp of the undo that has written the group, or undefined unless the group is beside a restored row.
 */
function undoTimeOf({ previous, values, next }: ValueGroup, restoredRows: ReadonlySet<Path>): Timestamp | undefined {
  const isInRestoredRow = (each: WithEvent | undefined): boolean =>
    each !== undefined && restoredRows.has(unitOfHeld(each));
  if (!values.some(isInRestoredRow) && !isInRestoredRow(next)) return undefined;
  const first = values[0] as WithEvent;
  // The delete has removed the row's older events. So `previous` is of the same undo, unless the values undo a later edit.
  if (previous !== undefined && isInRestoredRow(first) && unitOfHeld(previous) === unitOfHeld(first))
    return previous.event.time;
  // In the undo of a delete, the events of counters and the final `~edited` have the timestamp of the batch.
  if (next !== undefined && (isEditedMark(next.record) || (isCounter(next.record.path) && isInRestoredRow(next))))
    return next.event.time;
  return (previous ?? first).event.time;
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
