/**
 * What the marks of deletes mean for the rules of a row (row-rules.ts). The member says what a batch does to them, in a `Marking`.
 *
 * Whoever may delete or restore a row may do so with its children, documents and files, and with the clearing references to it. So
 * their functions are not asked. But the writer names the parent, so this checks that it is one.
 */
import { isMarkPath } from '../../../../crdts/deletes/mark-path.ts';
import { nameAt } from '../../../../crdts/encoding/path.ts';
import type { Change, Marking, ProposedBatch } from '../../../core/replica/rules/validation/rule.ts';
import { existsAt } from '../../../core/schema/row-records.ts';
import { isCascading, leadsToCycle, parentIdOf, suffixOfReference } from '../../../core/schema/row-state.ts';
import { mapOf, snapshotOf } from '../relations/relations.ts';
import { isRemoval, type ProposedRow } from './proposed-row.ts';

/** Returns what the batch does to the row by itself, and not as a part of its parent. */
export function actionsOf(row: ProposedRow, marking: Marking, batch: ProposedBatch): Marking['actions'] {
  if (marking.follows.every((parent) => follows(row, parent, batch))) return marking.actions;
  // Such a mark would go with the purge of a row that may be the writer's own.
  return [
    ...new Set([
      ...marking.actions,
      ...(row.before === null && row.existsAfter ? ['restore' as const] : (['trash', 'erase'] as const)),
    ]),
  ];
}

function follows(row: ProposedRow, parentKey: string, { reader }: ProposedBatch): boolean {
  const { definition, id } = row;
  const effects = row.changes.filter(({ path }) => !isMarkPath(path));
  // The member has found that the parent has lost its mark.
  if (effects.every((change) => !isRemoval(change))) return true;
  const records = snapshotOf(reader.withTrash.recordHost);
  if (existsAt(reader.after.recordHost, parentKey)) return false;
  return definition.references.some((reference) => {
    if (`${reference.parent.name}/${parentIdOf(records, reference, id)}` !== parentKey) return false;
    // In a cycle, the rows would answer for each other.
    if (isCascading(reference)) return !leadsToCycle(records, definition, id);
    return effects.every(({ path }) => path === mapOf(definition, id) + suffixOfReference(reference));
  });
}

/** Returns the changes without those of the documents and files that go or return with the row. */
export function withoutFollowers(rowKey: string, changes: readonly Change[], existsAfter: () => boolean): Change[] {
  const keys = new Set<string>();
  for (const { path, marking } of changes)
    if (marking?.actions.length === 0 && marking.follows.length > 0 && marking.follows.every((key) => key === rowKey))
      keys.add(nameAt(path, 0));
  // A row that stays does not lose them without an update.
  const isFollower = (change: Change): boolean =>
    keys.has(nameAt(change.path, 0)) && (change.marking !== undefined || !isRemoval(change) || !existsAfter());
  return keys.size === 0 ? [...changes] : changes.filter((change) => !isFollower(change));
}
