/**
 * What has this replica seen that another, of which the clock is given, has not? A walk over the dot index for the dots of
 * one clock less the other: the work is that of the difference, however large the store. It is what sync would send.
 *
 * Deletes are among it, as the ghosts they leave: a path here whose dots are all ghosts is one that the other may still hold.
 * A ghost that was dropped is not; `mayMissDeletes` says when one might be, and then only the contents tell (digests.ts).
 */
import { Clock, dotCountOf } from '../../crdts/clock.ts';
import type { Dot } from '../../crdts/dot.ts';
import type { HeldDot } from '../../crdts/engine.ts';
import { type Path, parsePath, SYSTEM } from '../../crdts/path.ts';
import type { Entry } from '../../crdts/record.ts';
import type { Differences, DifferingDot, DifferingRecord, PageOptions } from './reports.ts';
import { toldOf } from './explain.ts';
import { dotOfToken, dotToken, LIMIT_DEFAULT, pathToken, placeOf, ValueBudget, VALUES_BYTES } from './place.ts';
import { namedDot, type Subject } from './subject.ts';

/** Ranges of the index that a page reads at most: each costs a search. */
const RANGES_MAX = 2_000;

/** In the order of actors; a record whose dots are of several actors may come several times. Throws `InvalidCursor`, `RecordDamaged`. */
export function differences(
  subject: Subject,
  theirs: Clock,
  options: PageOptions = {},
  budget = new ValueBudget(VALUES_BYTES),
): Differences {
  const { after, limit = LIMIT_DEFAULT } = options;
  const { engine } = subject;
  const ahead = engine.clock.minus(theirs);
  const { remaining, end } = rangesBehind(ahead, after === undefined ? null : dotOfToken(after));
  const held = engine.walk(remaining, limit);
  const next = remaining.isEmpty ? end : (held.at(-1) ?? null);
  return {
    items: Array.from(byPath(held), ([path, dots]) => differingRecord(subject, path, dots, budget)),
    next: next === null ? null : dotToken(next),
    events: dotCountOf(ahead),
    mayMissDeletes: [...ahead.actors()].some(
      (actor) => (ahead.firstRun(actor, 0)?.from ?? Number.POSITIVE_INFINITY) <= engine.watermarks.max(actor),
    ),
  };
}

/** The next ranges of `ahead`, in the order of actors, and where they end; null: that is all of it. */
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

function byPath(held: readonly HeldDot[]): Map<Path, HeldDot[]> {
  const paths = new Map<Path, HeldDot[]>();
  for (const dot of held) {
    const dots = paths.get(dot.path);
    if (dots === undefined) paths.set(dot.path, [dot]);
    else dots.push(dot);
  }
  return paths;
}

function differingRecord(subject: Subject, path: Path, dots: readonly HeldDot[], budget: ValueBudget): DifferingRecord {
  const { entries } = subject.engine.rowOf(dots[0] as HeldDot);
  const lacking = entries.filter((entry) => dots.some(({ actor, n }) => actor === entry.actor && n === entry.n));
  return {
    path: pathToken(path),
    ...placeOf(path),
    isDeleted: !entries.some(({ kind }) => kind === 'live'),
    dots: lacking.map((entry) => differingDot(subject, path, entry, budget)),
  };
}

function differingDot(subject: Subject, path: Path, entry: Entry, budget: ValueBudget): DifferingDot {
  const { kind, body } = entry;
  const isTold = kind === 'live' && !path.startsWith(SYSTEM);
  return {
    ...namedDot(subject, entry),
    kind: kind === 'live' ? 'value' : body.length > 0 ? 'mark' : 'ghost',
    ...(isTold && toldOf(parsePath(path).type, entry, budget)),
  };
}
