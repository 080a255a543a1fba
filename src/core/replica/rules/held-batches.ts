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
 * that is merged with a refused one is reverted with it. So only the undo of a row's delete is placed by later events.
 */
import type { Actor } from '../../../../crdts/causality/dot.ts';
import { isEntered, type Timestamp } from '../../../../crdts/causality/timestamp.ts';
import { type Path, TYPE_BYTES } from '../../../../crdts/encoding/path.ts';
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
  const undone = valuesOfUndoneDeletes(sorted);
  const undoTimes = undoTimesOf(sorted, undone);
  // By actor: the timestamp of the first such value that no entered event can place. The others share it.
  const firstTimes = new Map<Actor, Timestamp>();
  let lastEntered: Entry | undefined;
  for (const each of sorted) {
    const { event } = each;
    if (isEntered(event)) {
      lastEntered = event;
      continue;
    }
    let time = undoTimes.get(each) ?? (lastEntered?.actor === event.actor ? lastEntered.time : undefined);
    if (time === undefined && undone.has(each)) {
      time = firstTimes.get(event.actor) ?? event.time;
      firstTimes.set(event.actor, time);
    }
    each.event = { ...event, time: time ?? event.time };
  }
}

/** Returns the records that were written by the undo of a row's delete, as far as they show it. */
function valuesOfUndoneDeletes(sorted: readonly WithEvent[]): Set<WithEvent> {
  const restoredIds = sorted.filter(({ record, event }) => record.path.endsWith(ID_SUFFIX) && isRestored(event));
  const restoredRows = new Set(restoredIds.map(({ record }) => unitOf(record.path)));
  const values = new Set<WithEvent>();
  let following: WithEvent | undefined;
  for (const each of sorted.toReversed()) {
    const { record, event } = each;
    // This includes defaults, which keep their rank when they are restored.
    const isInRestoredRow = restoredRows.has(unitOf(record.path)) && (!isEntered(event) || isTombstoneOfValue(each));
    // The undo also refills the references of other rows. The undo of an edit would have a `~edited` after its values.
    const isRefill =
      isRestored(event) &&
      isMapField(record.path) &&
      following !== undefined &&
      values.has(following) &&
      directlyPrecedes(event, following.event);
    if (isInRestoredRow || isRefill) values.add(each);
    following = each;
  }
  return values;
}

const isMapField = (path: Path): boolean => unitOf(path).endsWith(TYPE_BYTES.map);

/** Whether nothing was written between two events, except the tombstone of `next` if that is a value of an undo. */
const directlyPrecedes = (event: Entry, next: Entry): boolean =>
  event.actor === next.actor && next.n === event.n + (isEntered(next) ? 1 : 2);

/** Gives each of the `undone` values the timestamp of its actor's next entered event, if an undo may have written that. */
function undoTimesOf(sorted: readonly WithEvent[], undone: ReadonlySet<WithEvent>): Map<WithEvent, Timestamp> {
  const times = new Map<WithEvent, Timestamp>();
  let next: WithEvent | undefined;
  for (const each of sorted.toReversed()) {
    if (isEntered(each.event)) next = each;
    else if (undone.has(each) && next?.event.actor === each.event.actor && mayBeOfUndo(next))
      times.set(each, next.event.time);
  }
  return times;
}

/** An undo writes a tombstone before each value, and the `~edited` of its rows after all of them. */
const mayBeOfUndo = (held: WithEvent): boolean => isEditedMark(held.record) || isTombstoneOfValue(held);

/** Whether the record has a restored value directly after its event. A counter keeps that tombstone. */
const isTombstoneOfValue = ({ record, event }: WithEvent): boolean =>
  record.entries.some((entry) => entry.actor === event.actor && entry.n === event.n + 1 && isRestored(entry));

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
