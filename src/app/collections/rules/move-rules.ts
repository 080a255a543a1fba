/**
 * Validates a move to another cascading parent. The delete of a parent does not ask the rules of its children (delete-rules.ts). So a
 * user could delete any row that they may edit, by moving it under their own and deleting that.
 *
 * Such a move is refused, unless the user could delete the row before: by itself, or with an ancestor. The same holds for a purge.
 *
 * Known limit: the `delete` functions answer for the time of the move, and plain rules are not asked.
 */
import type { SpaceReader } from '../../../core/replica/rules/validation/reader.ts';
import type { ProposedBatch } from '../../../core/replica/rules/validation/rule.ts';
import { existsAt } from '../../../core/schema/row-records.ts';
import { cascadingParentsOf, isCascading, placeOf, type RowPlace } from '../../../core/schema/row-state.ts';
import type { AnyRow } from '../reading/rows.ts';
import { snapshotOf } from '../relations/relations.ts';
import type { ProposedRow } from './proposed-row.ts';

/** A rule that the rules of other collections can ask about a delete. */
export interface DeleteRule {
  /** Returns true if it would refuse the batch's writer that action, on the row as `batch.reader` shows it. */
  refusesDelete(row: RowPlace, action: 'trash' | 'erase', batch: ProposedBatch): boolean;
}

export function checkMove({ definition, id, before }: ProposedRow, after: AnyRow, batch: ProposedBatch): true | string {
  if (before === null) return true;
  const parents = definition.references.filter(isCascading).flatMap(({ column: { name }, parent }) => {
    const isMoved = after[name] !== undefined && after[name] !== before.row[name];
    return isMoved ? [placeOf(parent, after[name] as string)] : [];
  });
  if (parents.length === 0) return true;
  const later = { ...batch, reader: batch.reader.after };
  for (const action of ['trash', 'erase'] as const) {
    const mayDelete = (row: RowPlace, state: ProposedBatch): boolean =>
      !batch.rules.some((rule) => (rule as Partial<DeleteRule>).refusesDelete?.(row, action, state));
    if (someAncestor([placeOf(definition, id)], batch.reader, (row) => mayDelete(row, batch))) continue;
    // A parent in the trash hides the row at once.
    const isDeleted = ({ key }: RowPlace): boolean => action === 'trash' && !existsAt(later.reader.recordHost, key);
    if (someAncestor(parents, later.reader, (row) => isDeleted(row) || mayDelete(row, later)))
      return 'You may not delete this row, so you cannot move it under a row that is deleted or that you may delete.';
  }
  return true;
}

/** Tests the rows themselves too. */
function someAncestor(rows: readonly RowPlace[], reader: SpaceReader, test: (row: RowPlace) => boolean): boolean {
  const records = snapshotOf(reader.withTrash.recordHost);
  const found = new Map(rows.map((row) => [row.key, row]));
  for (const row of found.values()) {
    if (test(row)) return true;
    for (const parent of cascadingParentsOf(records, row)) found.set(parent.key, parent);
  }
  return false;
}
