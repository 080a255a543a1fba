/**
 * Writes the edits that nobody has entered: defaults, and what an undo restores or takes back (restore.ts).
 *
 * Such an edit is an ordinary one with an `origin`, so drafts and other tabs treat it like any other. Its dot gets a
 * timestamp of a lower rank (timestamp.ts), which does not identify its batch. It belongs to the batch of the event
 * before it: a default follows its row's id, and an undo's dot follows a tombstone that is written for it here.
 *
 * crdts/types/counter-undo.ts explains the *spans* that the undo of a counter names.
 */
import { type Entry, NO_BYTES, TOMBSTONE } from './record.ts';
import type { Edit } from './records.ts';
import { defaultTime, isEntered, restoredTime, type Timestamp } from '../causality/timestamp.ts';
import { amountOf, isUndoTombstone, undoTombstoneOf, type Spans, spansOf, sumOf } from '../types/counter-undo.ts';

/** Each undo tombstone stays until the next reset, and slows reads. Beyond this many, taking back is a plain subtraction. */
export const UNDO_TOMBSTONES_MAX = 64;

/** How far to look back. No batch has more defaults in a row. After many missing events, the batch is probably gone. */
const LOOK_BACK = { eventsMax: 10_000, missingMax: 16 } as const;

/** Returns the timestamp of the batch that has an actor's event `n`. If `entryAt` lacks events, it may be an earlier one. */
export function batchTimeAt(n: number, entryAt: (n: number) => Entry | null | undefined): Timestamp | undefined {
  for (let at = n, missingCount = 0; at >= Math.max(1, n - LOOK_BACK.eventsMax); at--) {
    const entry = entryAt(at);
    if (entry && isEntered(entry)) return entry.time;
    if (!entry && ++missingCount > LOOK_BACK.missingMax) break;
  }
  return undefined;
}

/** Returns the events of an edit, with their timestamps. `read` returns the record, and `time` is that of the batch. */
export function eventsOf(edit: Edit, time: Timestamp, read: () => readonly Entry[]): [Edit, Timestamp][] {
  const { path, origin } = edit;
  if (origin === undefined) return [[edit, time]];
  if (origin === 'default') return [[edit, defaultTime(time)]];
  const isValue = 'time' in origin;
  if (!isValue && !mayNameSpans(origin, read())) return [[edit, time]];
  const tombstone: Edit['decide'] = (keep, dot) => {
    return { keep, kind: TOMBSTONE, body: isValue ? NO_BYTES : undoTombstoneOf(dot, origin), expires: 0 };
  };
  const live: Edit['decide'] = (seen, dot) => {
    const keep = isValue ? seen.filter(({ actor, n }) => actor === dot.actor && n === dot.n - 1) : seen;
    const decision = edit.decide(isValue ? seen.filter((entry) => entry !== keep[0]) : [], dot);
    return decision && { ...decision, keep: [...decision.keep, ...keep] };
  };
  return [
    [{ path, decide: tombstone }, time],
    [{ path, decide: live }, restoredTime(isValue ? origin.time : time)],
  ];
}

/** Cancelling has no effect if the addition now counts under another name, as in a member's compensating write. */
function mayNameSpans(undo: Spans, entries: readonly Entry[]): boolean {
  if (undo.counted.length > 0) return true;
  if (undo.cancelled.length === 0 || entries.filter(isUndoTombstone).length >= UNDO_TOMBSTONES_MAX) return false;
  const held = spansOf(entries);
  return sumOf({ ...held, cancelled: [...held.cancelled, ...undo.cancelled] }) - sumOf(held) === amountOf(undo);
}
