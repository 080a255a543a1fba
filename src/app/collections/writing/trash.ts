/** The trash of a store's collection. src/core/schema/row-changes.ts has the edits, and says how a trash works. */
import { hasCode } from '../../../../crdts/errors/error.ts';
import { purgeGroupsOf } from '../../../api/text/purge-groups.ts';
import {
  editsOfRestore,
  editsOfTrash,
  notInTrash,
  purgeRow,
  reservationOf,
  rowExists,
} from '../../../core/schema/row-changes.ts';
import { isMarkedAt, isRestorableAt } from '../../../core/schema/row-records.ts';
import { isTrashed } from '../../../core/schema/row-state.ts';
import type { Write } from '../../../runtime/node/write.ts';
import { type Live, LiveValue } from '../../live/live.ts';
import { unrecorded } from '../../live/unrecorded.ts';
import type { Definition } from '../schema/definition.ts';
import { parentsOf } from '../relations/parents.ts';
import type { Parts } from '../parts.ts';
import { eraserOf, movesOutOf } from './row-delete.ts';
import type { AnyRow, TrashedRow } from '../reading/rows.ts';
import { compareRaw, invalidOption } from '../queries/sorting.ts';
import type { Table } from '../reading/table.ts';
import { dependentsOf } from '../relations/relations.ts';
import type { SpaceAccess } from '../../../api/access/contract.ts';

export function checkHasTrash({ name, trash }: Definition): void {
  if (trash === undefined) throw invalidOption(`${name} has no trash. Define it with the option trash.`);
}

/** A corrupt mark counts as none, so that it does not keep the other rows in the trash. */
function isMarked(table: Table, id: string): boolean {
  const { definition, hub } = table;
  const { records } = parentsOf(hub);
  return table.canHave(id) && isTrashed(records, definition, id) && isMarkedAt(records, `${definition.name}/${id}`);
}

/** Throws `RowExists` if an insert would meet a row in the trash, or adopt the children of a purged one. */
export function checkIdIsFree({ definition: { name, trash }, hub }: Table, id: string): void {
  const reservation = reservationOf(parentsOf(hub).records, `${name}/${id}`, trash !== undefined);
  if (reservation !== undefined) throw rowExists(name, id, reservation);
}

export function trashRow(host: SpaceAccess, parts: Parts, id: string): Write {
  const { definition, hub } = parts.table;
  const edits = editsOfTrash(parentsOf(hub).records, `${definition.name}/${id}`);
  const dependsOn = edits.length === 0 ? [] : movesOutOf(parts, id);
  return host.write(dependsOn.length === 0 ? edits : edits.map((edit) => ({ ...edit, dependsOn })));
}

/** Throws `InvalidOption`, `NotFound`. */
export function restoreRow(host: SpaceAccess, { table, titles }: Parts, id: string): Write {
  const { definition, hub } = table;
  checkHasTrash(definition);
  if (!table.canHave(id)) throw notInTrash(definition.name, id);
  const edits = editsOfRestore(parentsOf(hub).records, definition.name, id);
  if (edits.length > 0) titles.keep(id);
  return host.write(edits);
}

/** Throws `InvalidOption`. */
export function purgeOne(host: SpaceAccess, parts: Parts, id: string): Write {
  checkMayPurge(parts.table, 'purge');
  return isMarked(parts.table, id) ? purgeInOneBatch(host, parts, [id]) : host.write([]);
}

/** Returns the batches. Throws `InvalidOption`. */
export function purgeMany(host: SpaceAccess, parts: Parts, ids: readonly string[]): Write[] {
  const { table } = parts;
  checkMayPurge(table, 'purgeMany');
  const purge = (group: readonly string[]): Write[] => {
    try {
      return [purgeInOneBatch(host, parts, group)];
    } catch (error) {
      if (group.length === 1 || !hasCode(error, ['BatchTooLarge'])) throw error;
      return group.flatMap((id) => purge([id]));
    }
  };
  const trashed = checkedIds(ids).filter((id) => isMarked(table, id));
  return table.hub.wakingOnce(() => purgeGroupsOf(trashed).flatMap(purge));
}

/** Returns them without repeats. Throws `InvalidOption`. */
export function checkedIds(ids: readonly string[]): string[] {
  if (!Array.isArray(ids) || !ids.every((id) => typeof id === 'string'))
    throw invalidOption('purgeMany() takes an array of ids.');
  return [...new Set<string>(ids)];
}

function checkMayPurge({ definition, hub }: Table, call: string): void {
  checkHasTrash(definition);
  // An undo of the batch would bring the row back without the children that members have removed since.
  if (hub.source.isWriting) throw invalidOption(`${call}() cannot be called inside a batch.`);
}

function purgeInOneBatch(host: SpaceAccess, parts: Parts, ids: readonly string[]): Write {
  const { table } = parts;
  const { definition, hub } = table;
  const eraser = eraserOf(host, hub, new Map(ids.map((id) => [table.pathOf(id), movesOutOf(parts, id)])));
  const purge = (): void => {
    for (const id of ids) purgeRow(eraser, `${definition.name}/${id}`, dependentsOf(definition));
  };
  return unrecorded(hub.source, () => host.batch(purge), true);
}

export const newestFirst = (a: TrashedRow<AnyRow>, b: TrashedRow<AnyRow>): number =>
  b.trashedMs - a.trashedMs || compareRaw(a.row.id, b.row.id);

/** Throws `InvalidOption`. */
export function liveTrash({ table, indexes }: Parts): Live<readonly TrashedRow<AnyRow>[]> {
  const { definition, hub } = table;
  checkHasTrash(definition);
  const { records } = parentsOf(hub);
  // `isTrashed` comes first, because it does not throw for a corrupt mark.
  const isListed = (id: string): boolean =>
    isTrashed(records, definition, id) && isRestorableAt(records, `${definition.name}/${id}`);
  const cursor = table.cursor();
  const known = new Map<string, TrashedRow<AnyRow>>();
  let list: readonly TrashedRow<AnyRow>[] = Object.freeze([]);
  const apply = (ids: ReadonlySet<string> | null): void => {
    let isChanged = false;
    for (const id of ids ?? [...known.keys(), ...indexes.trashedIds()]) {
      const trashed = isListed(id) ? table.lend(id)?.trashed : undefined;
      isChanged ||= trashed !== known.get(id);
      if (trashed === undefined) known.delete(id);
      else known.set(id, trashed);
    }
    if (isChanged) list = Object.freeze([...known.values()].sort(newestFirst));
  };
  return new LiveValue(() => {
    cursor.pull(apply);
    return list;
  }, cursor.follow);
}
