/**
 * Given another replica's clock, lists what this replica has seen and the other has not. This is the data that sync
 * would send. It looks up the difference of the two clocks in the dot index, so the cost is independent of the store's
 * size.
 *
 * Deletes appear as tombstones: if a path has only tombstones here, the other replica may still hold its value. A
 * delete whose tombstone has been garbage-collected does not appear. The result sets `mayMissDeletes` if there may be
 * such deletes. The only way to find them is to compare the two replicas' contents (digests.ts).
 */
import { Clock, dotCountOf } from '../../../crdts/causality/clock.ts';
import { readStored } from '../../../crdts/errors/corruption.ts';
import type { Dot } from '../../../crdts/causality/dot.ts';
import { isMarkPath } from '../../../crdts/deletes/mark-path.ts';
import { type Path, parsePath, SYSTEM } from '../../../crdts/encoding/path.ts';
import type { Entry } from '../../../crdts/records/record.ts';
import { counterValue } from '../../../crdts/types/counter.ts';
import { plainNumber } from './reading.ts';
import type { Differences, DifferingDot, DifferingRecord, PageOptions } from './reports.ts';
import { uncovered } from './deleted-rows.ts';
import { type ReadRecord, readRecords } from './dot-records.ts';
import { reportedPayloadOf } from './explain.ts';
import { dotOfToken, dotToken, LIMIT_DEFAULT, pathToken, placeOf, ValueBudget, VALUES_BYTES } from './place.ts';
import { namedDot, type Subject } from './subject.ts';

/** The maximum number of index ranges per page. Each costs a seek. */
const RANGES_MAX = 2_000;

/**
 * Returns a page in actor order. A record with dots of several actors may appear several times. Throws `InvalidCursor`,
 * `RecordDamaged`.
 */
export function differences(
  subject: Subject,
  theirs: Clock,
  options: PageOptions = {},
  budget = new ValueBudget(VALUES_BYTES),
): Differences {
  return recordsWith(subject, subject.engine.clock.minus(theirs), options, budget);
}

/** Returns a page of the records that hold the dots of `ahead`, a subset of the local clock. */
export function recordsWith(subject: Subject, ahead: Clock, options: PageOptions, budget: ValueBudget): Differences {
  const { after, limit = LIMIT_DEFAULT } = options;
  const { engine } = subject;
  const { remaining, end } = rangesBehind(ahead, after === undefined ? null : dotOfToken(after));
  const held = engine.walk(remaining, limit);
  const { records, count } = readRecords(held, budget, (dot) => engine.recordOf(dot));
  const next = remaining.isEmpty && count === held.length ? end : (held[count - 1] ?? null);
  return {
    items: records.map((record) => differingRecord(subject, record, budget)),
    next: next === null ? null : dotToken(next),
    events: dotCountOf(ahead),
    mayMissDeletes: [...ahead.actors()].some(
      (actor) => (ahead.firstRun(actor, 0)?.from ?? Number.POSITIVE_INFINITY) <= engine.watermarks.max(actor),
    ),
  };
}

/** Returns the next ranges of `ahead` in actor order, and their last dot. `end` is null if no ranges remain. */
function rangesBehind(ahead: Clock, after: Dot | null): { remaining: Clock; end: Dot | null } {
  const remaining = new Clock();
  let end: Dot | null = null;
  let count = 0;
  for (const actor of [...ahead.actors()].sort()) {
    if (after !== null && actor < after.actor) continue;
    for (const { from, to } of ahead.intervalsOf(actor)) {
      if (after !== null && actor === after.actor && to <= after.n) continue;
      if (count++ === RANGES_MAX) return { remaining, end };
      remaining.add(actor, actor === after?.actor ? Math.max(from, after.n + 1) : from, to);
      end = { actor, n: to };
    }
  }
  return { remaining, end: null };
}

function differingRecord(subject: Subject, { path, row, entries }: ReadRecord, budget: ValueBudget): DifferingRecord {
  const place = placeOf(path);
  const shown = uncovered(subject.engine, path, row.entries);
  return {
    path: pathToken(path),
    ...place,
    ...(place.type === 'counter' && { total: plainNumber(readStored(path, () => counterValue(shown))) }),
    isDeleted: !shown.some(({ kind }) => kind === 'live'),
    dots: entries.map((entry) => differingDot(subject, path, entry, budget)),
  };
}

function differingDot(subject: Subject, path: Path, entry: Entry, budget: ValueBudget): DifferingDot {
  const { kind, body } = entry;
  const showsValue = kind === 'live' && !path.startsWith(SYSTEM) && !isMarkPath(path);
  return {
    ...namedDot(subject, entry),
    kind: kind === 'live' ? 'value' : body.length > 0 ? 'mark' : 'ghost',
    ...(showsValue && reportedPayloadOf(parsePath(path).type, entry, budget)),
  };
}
