/**
 * Deletes a row, with what belongs to it. src/core/schema/cascade.ts plans that, and row-changes.ts beside it has
 * the edits. This file adds what a leaf needs.
 *
 * On a leaf, a member may yet refuse this device's earlier removal of a tag or an optional value, and would then put
 * that value back into the deleted row. So the delete repeats those removals, and rules validate them with it.
 * It also depends on the device's earlier moves out of the row, and on those of the children that it erases (unsent-moves.ts).
 *
 * A *move* gives a row another parent, by changing a cascading reference. A *leftover* is a field that remains when an
 * edit is concurrent with the delete of its row (leftovers.ts).
 */
import type { Dot } from '../../../../crdts/causality/dot.ts';
import { removalsUnder, SLICE_RECORDS } from '../../../../crdts/handles/host.ts';
import { endOfPrefix, type Path, typeOf } from '../../../../crdts/encoding/path.ts';
import { type Entry, ofKind } from '../../../../crdts/records/record.ts';
import { EDITED_SUFFIX, ID_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { writeTombstone } from '../../../../crdts/types/register.ts';
import { eraseCascade, eraseMap, type Eraser, hasDependents } from '../../../core/schema/row-changes.ts';
import { isBelow, isCascading } from '../../../core/schema/row-state.ts';
import { BATCH_OPERATIONS_MAX } from '../../../runtime/node/limits.ts';
import type { Write } from '../../../runtime/node/write.ts';
import type { Hub } from '../../live/hub.ts';
import { parentsOf } from '../relations/parents.ts';
import { type Parts, partsOf } from '../parts.ts';
import { cascadeFrom, dependentsOf } from '../relations/relations.ts';
import type { SpaceAccess } from '../../../api/access/contract.ts';
import { unclaimedIn } from '../../local/unclaimed.ts';
import { isProvisional } from '../../../../crdts/causality/provisional.ts';

/** Also deletes the row's documents, files and cascading children, and clears the other references to them all. */
export function deleteRow(host: SpaceAccess, parts: Parts, id: string): Write {
  const { definition, hub } = parts.table;
  if (!hasDependents(dependentsOf(definition))) return eraseMap(eraserOf(host, hub), parts.table.pathOf(id));
  return host.batch(() => {
    const { searches, deleted, cleared, size } = cascadeFrom(definition, id, parts.table.exists(id) ? 'rows' : 'none');
    for (const { referrer, parentIds, add } of searches) {
      for (const child of partsOf(hub, referrer.child).indexes.lookupOf(referrer.column).idsWith(parentIds))
        add(child, parentIds[0]!);
      // The batch is refused for its size, so the rest does not matter.
      if (size() > BATCH_OPERATIONS_MAX) break;
    }
    const rows = [...deleted.values()];
    // If a child's move is refused, the child may never have belonged to the row, and an undo of the delete would be refused too.
    const dependsOn = [
      ...movesOutOf(parts, id),
      ...rows.slice(1).flatMap((row) => partsOf(hub, row.collection).moves.of(row.id)),
    ];
    eraseCascade(eraserOf(host, hub, new Map([[parts.table.pathOf(id), dependsOn]])), deleted, cleared());
  });
}

/** `dependencies` has the events that the removal of a row depends on, by the path of its map. */
export const eraserOf = (
  host: SpaceAccess,
  hub: Hub,
  dependencies?: ReadonlyMap<Path, readonly Dot[]>,
): Eraser<Write> => ({
  records: parentsOf(hub).records,
  write: (edits) => host.write(edits),
  removeUnder: (prefix) => host.removeUnder(prefix),
  removeMap: (map) => (hub.source.isLeaf ? removeOnLeaf(host, map, dependencies?.get(map)) : host.removeUnder(map)),
  hasUnclaimed: (map) => unclaimedIn(host, map).length > 0,
});

/** Returns the events of this leaf's unvalidated moves out of a row, and out of the rows that cascade from it. */
export function movesOutOf({ table: { definition, hub } }: Parts, id: string): Dot[] {
  if (!hub.source.isLeaf) return [];
  const isDeleted = isBelow(parentsOf(hub).records, `${definition.name}/${id}`);
  const dots: Dot[] = [];
  const parents = new Set([definition]);
  for (const parent of parents) {
    for (const reference of parent.referrers.filter(isCascading)) {
      parents.add(reference.child);
      for (const dot of partsOf(hub, reference.child).moves.outOf(reference, (each) => isDeleted(parent, each)))
        dots.push(dot);
    }
  }
  return dots;
}

function removeOnLeaf(host: SpaceAccess, map: Path, dependsOn: readonly Dot[] = []): Write {
  const remove = (): Write =>
    dependsOn.length === 0
      ? host.removeUnder(map)
      : host.write(removalsUnder(host, map).map((edit, at) => (at === 0 ? { ...edit, dependsOn } : edit)));
  const paths = ownRemovals(host, map);
  if (paths.length === 0 || ofKind(host.entries(map + ID_SUFFIX), 'live').length === 0) return remove();
  return host.batch(() => [remove(), host.write(paths.map(writeTombstone))]);
}

/** Returns none for a row that is too large for one batch. */
function ownRemovals(host: SpaceAccess, map: Path): Path[] {
  const { replica } = host.shared;
  if (replica === undefined) return [];
  const isOwn = (entry: Entry): boolean =>
    isProvisional(entry) || entry.actor === replica.actor || replica.unsentEvents().has(entry.actor, entry.n);
  const paths: Path[] = [];
  let count = 0;
  for (const [path, entries] of host.scan(map, endOfPrefix(map))) {
    if (++count > SLICE_RECORDS) return [];
    // A reset cannot be repeated. If a counter returns, the flag marks it as a leftover.
    if (typeOf(path) === 'counter' || path === map + EDITED_SUFFIX) continue;
    if (ofKind(entries, 'live').length === 0 && entries.some(isOwn)) paths.push(path);
  }
  return paths;
}
