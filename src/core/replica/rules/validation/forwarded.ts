/**
 * Separates a leaf's batch from the events of others that its records carry, which the leaf only *forwards*. The rules
 * are asked about each *part* in turn: the leaf's own events, and each forwarded batch.
 *
 * 1. A rule lets a write change a score by at most 5. The score is 10.
 * 2. Ann subtracts 4 through member A, and Cat's leaf receives that.
 * 3. Cat adds 8, and sends the record to member B, which lacks Ann's event. The record carries both.
 * 4. Validated together they are 10 → 14, which is allowed. In parts they are 10 → 6 and 6 → 14, which is refused.
 *
 * In the same way, two valid writes could add up to a forbidden one.
 *
 * The records are still joined or reverted whole. All parts are validated with the sender's token, each after the earlier
 * ones, so forged events achieve no more than several batches would. The lost events of members are an exception
 * (`#mayCarryLostCompensation` in batch-validator.ts).
 *
 * crdts/types/counter.ts defines a counter's *chains*. crdts/causality/timestamp.ts describes the reserved timestamps
 * of default and restored values.
 */
import type { Actor } from '../../../../../crdts/causality/dot.ts';
import { type Entry, ofKind, TOMBSTONE, except } from '../../../../../crdts/records/record.ts';
import { isEntered } from '../../../../../crdts/causality/timestamp.ts';
import { chainBegin, readMark } from '../../../../../crdts/types/counter.ts';
import { isUndoTombstone } from '../../../../../crdts/types/counter-undo.ts';
import { type Change, isCounter } from './rule.ts';
import { byDot, COMPENSATION_TIME } from '../compensation/values.ts';

/** Each part reads its records again. Beyond this many forwarded batches, the oldest are one part. */
const FORWARDED_MAX = 16;

interface Part {
  readonly time: number;
  readonly events: Entry[];
}

/** Returns the parts in the order of writing. Together they have the effect of `changes`. */
export function partsOf(changes: readonly Change[], isOwn: (actor: Actor) => boolean): (readonly Change[])[] {
  if (changes.every(({ added }) => added.every(({ actor }) => isOwn(actor)))) return [changes];
  const events = changes.flatMap(({ added }) => added);
  const own = events.filter(({ actor }) => isOwn(actor));
  const parts = batchesOf(except(events, own));
  if (own.length > 0) parts.push({ time: timeOf(own), events: own });
  if (parts.length < 2) return [changes];
  const partIndexes = new Map(
    parts.sort(byTime).flatMap((part, index) => part.events.map((each) => [each, index] as const)),
  );
  const result = parts.map((): Change[] => []);
  const partIndexOf = (event: Entry | undefined): number => (event && partIndexes.get(event)) ?? parts.length - 1;
  for (const change of changes)
    for (const [index, step] of splitChange(change, partIndexOf, isOwn)) result[index]?.push(step);
  return result;
}

const LAST = Number.MAX_SAFE_INTEGER;

const byTime = (a: Part, b: Part): number => a.time - b.time;

/**
 * Returns the time by which the leaf's own part is ordered. A part that only deletes comes last, because a concurrent
 * edit of the row would be refused once the row is gone.
 */
const timeOf = (events: readonly Entry[]): number =>
  (ofKind(events, 'live').length > 0 ? events.find(isEntered)?.time : undefined) ?? LAST;

/**
 * Groups forwarded events into batches, by actor and timestamp. Two kinds of event lack the timestamp of a batch. A
 * default or restored value joins its actor's previous event. The compensating write of a counter joins the addition that it
 * cancels, so that the rules do not see the refused amount.
 */
function batchesOf(events: Entry[]): Part[] {
  const isCompensation = ({ kind, time }: Entry): boolean => kind === TOMBSTONE && time === COMPENSATION_TIME;
  const parts: Part[] = [];
  const latest = new Map<Actor | undefined, Part>();
  for (const event of events.sort((a, b) => Number(isCompensation(a)) - Number(isCompensation(b)) || byDot(a, b))) {
    const hasTime = isEntered(event) && !isCompensation(event);
    let part = latest.get(isCompensation(event) ? readMark(event.body)[0]?.actor : event.actor);
    if (part === undefined || (hasTime && part.time !== event.time)) {
      parts.push((part = { time: hasTime ? event.time : LAST, events: [] }));
      latest.set(event.actor, part);
    }
    part.events.push(event);
  }
  if (parts.length <= FORWARDED_MAX) return parts;
  const oldest = parts.sort(byTime).splice(0, parts.length - FORWARDED_MAX + 1);
  return [{ time: (oldest[0] as Part).time, events: oldest.flatMap((part) => part.events) }, ...parts];
}

/**
 * Splits the change of one record among the parts. Yields the index of each part that touches the record, with its
 * change. Each change begins where the previous one has ended.
 *
 * A record does not say which event has removed a dot. So a counter's dot is attributed to the next addition in its
 * chain, or else to a reset. Any other dot is attributed to the sender's own event, or else to the last event.
 */
function* splitChange(
  change: Change,
  partIndexOf: (event: Entry | undefined) => number,
  isOwn: (actor: Actor) => boolean,
): Generator<[number, Change]> {
  const { path, added } = change;
  const counterEvents = isCounter(path) ? added : [];
  const additions = new Map(ofKind(counterEvents, 'live').map((entry) => [chainNameOf(entry), entry]));
  const remover = counterEvents.find(isReset) ?? added.find(({ actor }) => isOwn(actor)) ?? added.at(-1);
  const removed = except(change.before, change.after);
  const removalIndexes = removed.map((entry) =>
    partIndexOf((additions.size > 0 && additions.get(chainNameOf(entry))) || remover),
  );
  const partIndexes = [...new Set([...added, remover].map(partIndexOf))].sort((a, b) => a - b);
  let { before } = change;
  for (const index of partIndexes) {
    const own = added.filter((event) => partIndexOf(event) === index);
    const gone = removed.filter((_, at) => removalIndexes[at] === index);
    const after = index === partIndexes.at(-1) ? change.after : [...except(before, gone), ...own];
    yield [index, { path, before, after, added: own }];
    before = after;
  }
}

export const chainNameOf = (entry: Entry): string => entry.actor + chainBegin(entry);

const isReset = (entry: Entry): boolean => entry.kind === TOMBSTONE && !isUndoTombstone(entry);

/** Whether the change removes a chain of a counter. Its compensating write would include a compensating value of that chain. */
export function endsChain({ path, before, after }: Change): boolean {
  if (!isCounter(path)) return false;
  const kept = new Set(ofKind(after, 'live').map(chainNameOf));
  return ofKind(before, 'live').some((entry) => !kept.has(chainNameOf(entry)));
}

/**
 * Whether a counter loses a chain although the change brings no reset. An addition cannot do that, so the record shows
 * the effect of a reset that was not sent with it (src/core/sync/upload/batch-reader.ts).
 */
export const lacksCause = (change: Change): boolean =>
  isCounter(change.path) && change.added.length > 0 && !change.added.some(isReset) && endsChain(change);
