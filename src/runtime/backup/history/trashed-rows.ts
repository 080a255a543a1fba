/**
 * An undelete takes a row out of the trash if it can, because that also brings back the row's children and its changes since the
 * backup. It copies the backup's values only if the delete is final, or if the trash has a later row with that id.
 */
import { isMarkPath } from '../../../../crdts/deletes/mark-path.ts';
import { type Deletion, isRestorable } from '../../../../crdts/deletes/mark.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import type { Edit, Engine } from '../../../../crdts/engine/engine.ts';
import { type Entry, ofKind } from '../../../../crdts/records/record.ts';
import { editsOfRestore } from '../../../core/schema/deleting.ts';
import { recordsOf } from '../../node/records-of.ts';
import { idPathOf } from './missing.ts';

/**
 * Returns the edits that remove the marks from a deleted row and from what went with it, each parent first. `ids` is the row's
 * `id` in the backup. It returns none if the marks cannot bring back that row.
 */
export function unmarkingsOf(engine: Engine, key: Path, ids: readonly Entry[]): Edit[] {
  const cover = engine.marks.coverAt(key);
  if (cover === undefined) return [];
  const read = (path: Path): readonly Entry[] => engine.read(path).entries;
  const [hiding, lifted] = [cover.hiding(read), cover.lifted(read)];
  const returning = ofKind(read(idPathOf(key)), 'live').filter((id) => !lifted.covers(id));
  const isSameRow = returning.some((id) => ids.some(({ actor, n }) => actor === id.actor && n === id.n));
  if (hiding.length === 0 || !isSameRow || !hiding.every((each) => isUndoable(engine, each))) return [];
  const source = {
    ...recordsOf(engine),
    nowMs: () => Date.now(),
    wholeCounter: read,
    markedBy: (id: string) => engine.marks.childrenOf(id),
  };
  // The other edits only tell a device that its restore has failed.
  return editsOfRestore(source, key, hiding).filter(({ path }) => isMarkPath(path));
}

/** Only the root of a delete says whether members may have begun to erase it. */
function isUndoable({ marks }: Engine, deletion: Deletion): boolean {
  const visited = new Set<Path>();
  for (let each: Deletion | undefined = deletion; each !== undefined; ) {
    const parent: Path | undefined = each.parent;
    if (parent === undefined) return isRestorable(each);
    if (visited.size === visited.add(parent).size) break;
    const above: Deletion[] = marks.coverAt(parent)?.deletions.filter(({ id }) => id === deletion.id) ?? [];
    each = above.find((other) => other.parent === undefined) ?? above[0];
  }
  return false;
}
