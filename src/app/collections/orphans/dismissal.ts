/**
 * The edits with which dismissed work joins the delete that has missed it (orphans.ts). It then returns with a restore, goes with
 * the purge, and does not show under the next row with that id.
 */
import { endOfPrefix, keyPrefix, type Path } from '../../../../crdts/encoding/path.ts';
import { addMark, type Deletion, type Mark } from '../../../../crdts/deletes/mark.ts';
import type { Entry } from '../../../../crdts/records/record.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import { isSummary } from '../../../../crdts/types/counter.ts';
import { deletionsHiding, seenIn } from '../../../core/schema/deleting.ts';
import type { Source } from '../../live/source.ts';
import { deleteSourceOf } from '../writing/row-delete.ts';

type Stamp = Omit<Mark, 'seen' | 'totals'>;

/** Returns a child's mark for the delete that hides the row with this key, or undefined if that row is shown or erased. */
export function markBelow({ access }: Source, rowKey: string): Stamp | undefined {
  const parent = keyPrefix(rowKey);
  const deletion = deletionsHiding(access, parent).at(-1);
  return deletion && childOf(deletion, parent);
}

export const childOf = ({ id, atMs }: Deletion, parent: Path): Stamp => ({
  kind: 'open',
  id,
  atMs,
  retentionMs: 0,
  parent,
});

/** Returns the edits that hide the dismissed dots of a key. Other users' work stays uncovered, so that they still list it. */
export function editsOfDismissal(
  source: Source,
  key: Path,
  mark: Stamp,
  isDismissed: (entry: Entry) => boolean,
): Edit[] {
  const records = Array.from(source.access.scan(key, endOfPrefix(key)), ([path, entries]) => {
    // A large counter shows only a summary.
    const all = entries.some(isSummary) ? source.shared.replica!.read(path).entries : entries;
    return [path, all.filter(isDismissed)] as const;
  });
  return addMark(key, { ...mark, ...seenIn(deleteSourceOf(source), records) });
}
