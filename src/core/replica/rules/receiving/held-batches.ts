/**
 * Sorts the records that held-records.ts has collected into the batches that their leaf wrote.
 *
 * The events of a batch have one actor and one timestamp. Defaults and restored values are the exception: they have
 * reserved timestamps (crdts/records/origin.ts), and belong to the batch of the event before them.
 *
 * That is a guess, because later writes may have replaced that event. A wrong guess splits or merges batches, which allows nothing
 * new: the leaf could have written them so.
 */
import { isEntered } from '../../../../../crdts/causality/timestamp.ts';
import { addToGroup } from '../../../../../crdts/ordered/groups.ts';
import type { Entry, SentRecord } from '../../../../../crdts/records/record.ts';
import { byDot } from '../compensation/values.ts';

export interface RecordWithEvent {
  readonly record: SentRecord;
  /** The record's latest new event, which identifies its batch. Undefined if the record has no new event. */
  event: Entry | undefined;
}

type WithEvent = RecordWithEvent & { event: Entry };

/** Gives each default and restored value the timestamp of its batch. */
export function assignBatchTimes(held: readonly RecordWithEvent[]): void {
  const sorted = held.filter((each): each is WithEvent => each.event !== undefined);
  let previous: Entry | undefined;
  for (const each of sorted.sort((a, b) => byDot(a.event, b.event))) {
    if (isEntered(each.event)) previous = each.event;
    else if (previous?.actor === each.event.actor) each.event = { ...each.event, time: previous.time };
  }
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
