/**
 * ⚑ refusal-follows: a delete must hide what it would have hidden without a refusal.
 *
 * 1. A title is "a". Offline, Ann sets it to "b", and deletes the row. Her mark lists "b".
 * 2. A member refuses "b", and writes "a" again under a new dot (rules/compensation/values.ts).
 * 3. No mark lists that copy. It would outlive the purge, and show in the next row with this id.
 *
 * So a member adds such a copy to each deletion that has seen its original, or the refused write.
 */
import { Clock } from '../../../../crdts/causality/clock.ts';
import type { Dot } from '../../../../crdts/causality/dot.ts';
import { type Cover, coverOf } from '../../../../crdts/deletes/cover.ts';
import { isMarkPath } from '../../../../crdts/deletes/mark-path.ts';
import { endOfPrefix, keyPrefixOf } from '../../../../crdts/encoding/path.ts';
import type { Engine } from '../../../../crdts/engine/engine.ts';
import { ofKind } from '../../../../crdts/records/record.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import { editsOfAddition } from '../../schema/deleting.ts';
import { compensatingValueAt, hasCompensatingValues } from '../rules/compensation/compensation-notes.ts';
import type { Change } from '../rules/validation/rule.ts';

/** Returns the changes as if their marks had those additions already. Rules would otherwise see a deleted row that is still there. */
export function withCopiesCovered(engine: Engine, changes: readonly Change[]): readonly Change[] {
  if (!hasCompensatingValues(engine)) return changes;
  const covered = changes.map((change) => {
    const { path, added, after } = change;
    const [mark] = isMarkPath(path) ? ofKind(added, 'live') : [];
    if (mark === undefined) return change;
    const cover = coverOf((each) => (each === path ? after : engine.read(each).entries), keyPrefixOf(path));
    const edits = cover === undefined ? [] : additionsForCopies(engine, cover);
    if (edits.length === 0) return change;
    return { ...change, after: [...after, ...edits.map((edit) => ({ ...mark, body: edit.decide([], mark)!.body }))] };
  });
  // Only the array of the whole batch lets a rule discard changes (rule-runner.ts).
  return covered.every((change, at) => change === changes[at]) ? changes : covered;
}

export function additionsForCopies(engine: Engine, { key, deletions, voided }: Cover): Edit[] {
  if (!hasCompensatingValues(engine)) return [];
  const all = [...deletions, ...voided].map((deletion) => ({ deletion, seen: new Clock(), references: new Clock() }));
  for (const [path, { entries }] of engine.records(key, endOfPrefix(key))) {
    for (const entry of isMarkPath(path) ? [] : ofKind(entries, 'live')) {
      const lacking = all.filter(({ deletion }) => !deletion.seen.has(entry.actor, entry.n));
      const copy = lacking.length === 0 ? undefined : compensatingValueAt(engine, entry);
      if (copy === undefined) continue;
      const { original, causes = [], copies = [], forerunners = [], refused, stretch } = copy;
      for (const { deletion, seen, references } of lacking) {
        const hasSeen = (dot: Dot | null): boolean => dot !== null && deletion.seen.has(dot.actor, dot.n);
        const hasCounted = deletion.totals.some(
          ({ actor, begin, plus, minus }) =>
            actor === original.actor &&
            begin === original.n &&
            stretch !== null &&
            plus >= stretch.to.plus &&
            minus >= stretch.to.minus,
        );
        if (!hasCounted && ![stretch ? null : original, refused, ...causes, ...copies, ...forerunners].some(hasSeen))
          continue;
        seen.add(entry.actor, entry.n);
        if (deletion.reference?.dots.has(original.actor, original.n)) references.add(entry.actor, entry.n);
      }
    }
  }
  return all.flatMap(({ deletion, seen, references }) =>
    seen.isEmpty ? [] : editsOfAddition(key, deletion, { seen, totals: [] }, references),
  );
}
