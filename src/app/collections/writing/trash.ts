/**
 * The trash of a collection. docs/internals/decisions/0037-trash.md gives the reasons.
 *
 *     shown ──delete──▶ trashed ──purge, or the retention ends──▶ purged ──members have removed the children──▶ gone
 *       ▲                  │
 *       └──restore, undo───┘
 *
 * A delete writes only the register `~trashed`. The row is then missing for every reader (relations.ts), which hides all that
 * cascades from it. Nothing else changes, so whatever others do concurrently is still there after a restore.
 *
 * A restore writes false instead of removing the mark. If it meets a purge, that value is left over, and is listed as unsaved like any
 * edit of a deleted row.
 *
 * A device never removes children, because its view of them may be stale. It may also lack a part of a document. So it leaves `~purged` in place of the row, and members do
 * the rest (src/api/store/features/trash-purge.ts).
 */
import { hasCode, HearsayError } from '../../../../crdts/errors/error.ts';
import { closuresIn } from '../../../../crdts/rows/closed-mark.ts';
import { EDITED_SUFFIX, PURGED_SUFFIX, TRASHED_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { setRegister } from '../../../../crdts/types/register.ts';
import { turnOn } from '../../../../crdts/types/toggle.ts';
import type { WritingHost } from '../../../api/store/space/store-host.ts';
import { purgeGroupsOf } from '../../../api/text/purge-groups.ts';
import type { Write } from '../../../runtime/node/write.ts';
import { type Live, LiveValue } from '../../live/live.ts';
import { unrecorded } from '../../live/unrecorded.ts';
import type { Definition } from '../schema/definition.ts';
import { parentsOf } from '../relations/parents.ts';
import type { Parts } from '../parts.ts';
import { isPurged, isTrashed } from '../relations/relations.ts';
import { eraseRow, hasDependents, movesOutOf } from './row-delete.ts';
import type { AnyRow, TrashedRow } from '../reading/rows.ts';
import { compareRaw, invalidOption } from '../queries/sorting.ts';
import type { Table } from '../reading/table.ts';

export function checkHasTrash({ name, trash }: Definition): void {
  if (trash === undefined) throw invalidOption(`${name} has no trash. Define it with the option trash.`);
}

export const notInTrash = ({ name }: Definition, id: string): HearsayError =>
  new HearsayError('NotFound', `The trash of ${name} has no row ${id}. It may have been purged.`, { id });

/** True if the row is stored with the mark. */
export const isInOwnTrash = (table: Table, id: string): boolean =>
  table.canHave(id) && isTrashed(parentsOf(table.hub).records, table.definition, id) && table.exists(id);

/**
 * For a row in the trash: true if members have *closed* it, because its retention is over. It then counts as purged,
 * although nothing is erased yet (crdts/rows/closed-mark.ts).
 */
const isClosed = (table: Table, id: string): boolean =>
  closuresIn(parentsOf(table.hub).records.entries(table.pathOf(id) + TRASHED_SUFFIX)).length > 0;

/** Throws `RowExists` if an insert would meet a row in the trash, or adopt the children of a purged one. */
export function checkIdIsFree(table: Table, id: string): void {
  const { definition, hub } = table;
  const refuse = (text: string): never => {
    throw new HearsayError('RowExists', `The row ${id} of ${definition.name} ${text}`, { id });
  };
  const isMarked = isInOwnTrash(table, id);
  if (isMarked && !isClosed(table, id)) refuse('is in the trash. Use restore() or purge().');
  if (isMarked || isPurged(parentsOf(hub).records, definition, id))
    refuse('is still being purged. Try again after the next sync.');
}

export function trashRow(host: WritingHost, parts: Parts, id: string): Write {
  const { table } = parts;
  if (!table.exists(id) || isInOwnTrash(table, id)) return host.write([]);
  const mark = setRegister(table.pathOf(id) + TRASHED_SUFFIX, Date.now(), 0);
  const dependsOn = movesOutOf(parts, id);
  return host.write([dependsOn.length === 0 ? mark : { ...mark, dependsOn }]);
}

/** Throws `InvalidOption`, `NotFound`. */
export function restoreRow(host: WritingHost, { table, titles }: Parts, id: string): Write {
  checkHasTrash(table.definition);
  if (!table.canHave(id) || !table.exists(id)) throw notInTrash(table.definition, id);
  if (!isInOwnTrash(table, id)) return host.write([]);
  if (isClosed(table, id)) throw notInTrash(table.definition, id);
  titles.keep(id);
  const map = table.pathOf(id);
  return host.write([setRegister(map + TRASHED_SUFFIX, false, 0), turnOn(map + EDITED_SUFFIX, 0)]);
}

/** Throws `InvalidOption`. */
export function purgeRow(host: WritingHost, parts: Parts, id: string): Write {
  checkMayPurge(parts.table, 'purge');
  return isInOwnTrash(parts.table, id) ? purgeInOneBatch(host, parts, [id]) : host.write([]);
}

/** Returns the batches. Throws `InvalidOption`. */
export function purgeRows(host: WritingHost, parts: Parts, ids: readonly string[]): Write[] {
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
  const trashed = checkedIds(ids).filter((id) => isInOwnTrash(table, id));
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

function purgeInOneBatch(host: WritingHost, parts: Parts, ids: readonly string[]): Write {
  const { table } = parts;
  const rows = ids.map((id) => ({ id, dependsOn: movesOutOf(parts, id) }));
  const erase = (): void => {
    for (const { id, dependsOn } of rows) {
      eraseRow(host, table, id, dependsOn);
      if (hasDependents(table.definition)) void host.write([turnOn(table.pathOf(id) + PURGED_SUFFIX, 0)]);
    }
  };
  return unrecorded(table.hub.source, () => host.batch(erase), true);
}

export const newestFirst = (a: TrashedRow<AnyRow>, b: TrashedRow<AnyRow>): number =>
  b.trashedMs - a.trashedMs || compareRaw(a.row.id, b.row.id);

/** Throws `InvalidOption`. */
export function liveTrash({ table, indexes }: Parts): Live<readonly TrashedRow<AnyRow>[]> {
  checkHasTrash(table.definition);
  const cursor = table.cursor();
  const known = new Map<string, TrashedRow<AnyRow>>();
  let list: readonly TrashedRow<AnyRow>[] = Object.freeze([]);
  const apply = (ids: ReadonlySet<string> | null): void => {
    let isChanged = false;
    for (const id of ids ?? [...known.keys(), ...indexes.trashedIds()]) {
      const trashed = isInOwnTrash(table, id) && !isClosed(table, id) ? table.lend(id)?.trashed : undefined;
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
