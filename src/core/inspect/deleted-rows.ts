/**
 * What inspection says about deleted rows. A delete adds a *mark* to each key, and erases nothing (crdts/deletes/mark.ts). So the
 * values are still stored, but they are neither data nor conflicts.
 */
import type { Deletion } from '../../../crdts/deletes/mark.ts';
import { nameAt, type Path } from '../../../crdts/encoding/path.ts';
import type { Engine } from '../../../crdts/engine/engine.ts';
import type { Entry } from '../../../crdts/records/record.ts';
import type { DotOutcome } from './outcome.ts';
import { type Subject, writerOf } from './subject.ts';

export const MARK_RULE = "Each value is the mark of a row's delete, and hides the values that its writer had seen.";

/** Returns what the deletes of its key leave of a record. Throws `RecordDamaged`. */
export const uncovered = ({ marks }: Engine, path: Path, stored: readonly Entry[]): readonly Entry[] =>
  marks.coverAt(path)?.show(path, stored) ?? stored;

/** Explains the dots of a record that a delete hides. */
export function hiddenOutcomes(subject: Subject, path: Path, stored: readonly Entry[]): DotOutcome[] {
  const cover = subject.engine.marks.coverAt(path);
  return (cover?.coveredIn(path, stored) ?? []).map((entry) => {
    const deletion = cover!.deletions.find(({ seen }) => seen.has(entry.actor, entry.n))!;
    return { entry, outcome: 'hidden', why: `hidden by ${textOf(subject, cover!.key, deletion)}` };
  });
}

/** Explains the dots of a mark's own record. */
export function markOutcomes(subject: Subject, path: Path, stored: readonly Entry[]): DotOutcome[] {
  const cover = subject.engine.marks.coverAt(path);
  const whyOf = (entry: Entry): string => {
    if (entry.kind !== 'live') return 'a restore or a purge: it removed the mark of a delete';
    const deletion = cover?.deletions.find(({ entries }) =>
      entries.some(({ actor, n }) => actor === entry.actor && n === entry.n),
    );
    return deletion === undefined ? 'it hides nothing' : `a mark of ${textOf(subject, cover!.key, deletion)}`;
  };
  return stored.map((entry) => ({ entry, outcome: 'remembered', why: whyOf(entry) }));
}

function textOf(subject: Subject, key: Path, { kind, parent, closure, entries }: Deletion): string {
  const what = `the delete of ${JSON.stringify(nameAt(parent ?? key, 0))}`;
  if (kind !== 'open') return `${what}, which is being purged`;
  const first = entries.reduce((a, b) => (a.time <= b.time ? a : b));
  const state = parent !== undefined ? '' : closure === undefined ? '; it can be restored' : '; its retention is over';
  return `${what} by ${writerOf(subject, first.actor)}${state}`;
}
