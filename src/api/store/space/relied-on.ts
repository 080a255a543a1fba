/**
 * A write skips what is already stored, such as the delete of a deleted record. It then *relies on* the earlier events,
 * and its quorum must cover them. Otherwise the retry of a write that missed its quorum would succeed at once.
 */
import { Clock, clockOf } from '../../../../crdts/clock.ts';
import type { Dot } from '../../../../crdts/dot.ts';
import type { Edit, Engine } from '../../../../crdts/engine.ts';
import { endOfPrefix, type Path } from '../../../../crdts/path.ts';
import type { Entry } from '../../../../crdts/record.ts';

/** Call after `edits` have made `dots`. Returns the other events under `prefixes`, and those of the unchanged records. */
export function reliedOn(
  engine: Engine,
  edits: readonly Edit[],
  dots: readonly Dot[],
  prefixes: readonly Path[],
): Clock {
  const [own, earlier] = [clockOf(dots), new Clock()];
  const add = (entries: readonly Entry[]): void => {
    for (const { actor, n } of entries) if (!own.has(actor, n)) earlier.add(actor, n);
  };
  for (const prefix of prefixes) for (const [, { entries }] of engine.rows(prefix, endOfPrefix(prefix))) add(entries);
  for (const { path } of edits) {
    const { entries } = engine.read(path);
    if (!entries.some(({ actor, n }) => own.has(actor, n))) add(entries);
  }
  return earlier;
}

/** Returns these events and the later ones of their writers. It stands in for a prefix that is too large to scan. */
export function withLater({ clock }: Engine, dots: readonly Dot[]): Clock {
  const events = new Clock();
  for (const { actor, n } of dots) events.add(actor, n, Math.max(n, clock.max(actor)));
  return events.intersect(clock);
}
