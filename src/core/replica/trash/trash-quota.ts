/** Keeps a full quota (rules/validation/quota.ts) from blocking the trash. */
import type { Path } from '../../../../crdts/encoding/path.ts';
import { ofKind } from '../../../../crdts/records/record.ts';
import { EDITED_SUFFIX, ID_SUFFIX, TRASHED_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import type { RecordSource } from '../rules/validation/reader.ts';
import type { Change } from '../rules/validation/rule.ts';
import { markedRowAt } from './trash-notes.ts';

/** The longest encoding of a number. */
const MARK_BYTES_MAX = 9;

/**
 * Leaves out the mark with which a row enters or leaves the trash, and the flag beside it. At a full quota, a user must be able to
 * delete a row in order to purge it. Each stored row has at most one small mark, so the excess is bounded.
 */
export function withoutTrashMarks(
  changes: readonly Change[],
  stored: Pick<RecordSource, 'entries'>,
): readonly Change[] {
  const free = new Set<Path>();
  const isSmall = ({ after }: Change): boolean =>
    ofKind(after, 'live').length <= 2 && after.every(({ body }) => body.length <= MARK_BYTES_MAX);
  for (const { path } of changes) {
    const map = path.endsWith(TRASHED_SUFFIX) ? markedRowAt(path) : undefined;
    if (map !== undefined && ofKind(stored.entries(map + ID_SUFFIX), 'live').length > 0)
      free.add(path).add(map + EDITED_SUFFIX);
  }
  return free.size === 0 ? changes : changes.filter((change) => !(free.has(change.path) && isSmall(change)));
}
