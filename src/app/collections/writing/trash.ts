/** The trash of a store's collection: its deleted rows. src/core/schema/deleting.ts has the edits, and draws the states. */
import { hasCode } from '../../../../crdts/errors/error.ts';
import { purgeGroupsOf } from '../../../api/text/purge-groups.ts';
import { isMarkedAt, isRestorableAt } from '../../../core/schema/row-records.ts';
import { isTrashed } from '../../../core/schema/row-state.ts';
import type { Write } from '../../../runtime/node/write.ts';
import { type Live, LiveValue } from '../../live/live.ts';
import { unrecorded } from '../../live/unrecorded.ts';
import type { Source } from '../../live/source.ts';
import { DeletedChildren } from '../../../core/schema/deleted-children.ts';
import type { Definition, Reference } from '../schema/definition.ts';
import { parentsOf } from '../relations/parents.ts';
import { type AnyRow, type TrashedRow, type IsMissing, RowReader } from '../reading/rows.ts';
import { compareRaw, invalidOption } from '../queries/sorting.ts';
import type { Table } from '../reading/table.ts';
import type { SpaceAccess } from '../../../api/access/contract.ts';
import { reservationOf, rowExists } from '../../../core/schema/row-changes.ts';
import { areRestorable, deletionsHiding, editsOfPurge, notInTrash, slicesOf } from '../../../core/schema/deleting.ts';
import { deleteRow, deleteSourceOf, mayWriteIn, restoreRow } from './row-delete.ts';
import { type Parts, partsOf } from '../parts.ts';
import { endOfPrefix, keyPrefix, keyPrefixOf, type Path, TYPE_BYTES } from '../../../../crdts/encoding/path.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import { CoveredRecords } from '../../../../crdts/deletes/covered-records.ts';
import { rowOfRecords } from '../reading/row-records.ts';
import { share } from '../../live/sharing.ts';

export interface PurgeOptions {
  /** Members also erase the row's children at once, including those that were deleted before it, and do not wait for devices that may have moved one out. Default: false. */
  readonly force?: boolean | undefined;
}

/** Returns the option `force`. Throws `InvalidOption`. */
export function forceIn(options: PurgeOptions | undefined): boolean {
  const { force = false, ...others } = options ?? {};
  if (typeof force === 'boolean' && Object.keys(others).length === 0) return force;
  throw invalidOption('The only option of a purge is force, which is true or false.');
}

const keyOf = ({ definition }: Table, id: string): Path => keyPrefix(`${definition.name}/${id}`);

/** True for a row in the trash of 0.6.0. A corrupt mark counts as none, so that it does not keep the other rows in the trash. */
function isMarked(table: Table, id: string): boolean {
  const { definition, hub } = table;
  const { records } = parentsOf(hub);
  return table.canHave(id) && isTrashed(records, definition, id) && isMarkedAt(records, `${definition.name}/${id}`);
}

/** Throws `RowExists` if an insert would meet a row in the trash of 0.6.0, or adopt the children of a purged one. */
export function checkIdIsFree({ definition: { name, trash }, hub }: Table, id: string): void {
  const reservation = reservationOf(parentsOf(hub).records, `${name}/${id}`, trash !== undefined);
  if (reservation !== undefined) throw rowExists(name, id, reservation);
}

/** Throws `NotFound`, `InvalidRow`. */
export function restoreFromTrash(host: SpaceAccess, parts: Parts, id: string): Write {
  const { table, titles } = parts;
  const { definition, hub } = table;
  if (!table.canHave(id)) throw notInTrash(definition.name, id);
  const deletions = deletionsHiding(host, keyOf(table, id));
  const isOld = isMarked(table, id);
  if (isOld && !isRestorableAt(parentsOf(hub).records, `${definition.name}/${id}`))
    throw notInTrash(definition.name, id);
  if (!isOld && table.exists(id)) return host.write([]);
  if (!isOld && !areRestorable(deletions)) throw notInTrash(definition.name, id);
  const write = restoreRow(host, parts, id, deletions);
  titles.keep(id);
  return write;
}

/** Returns the batches. Throws `InvalidOption`. */
export function purgeRows(host: SpaceAccess, parts: Parts, ids: readonly string[], force: boolean): Write[] {
  const { table } = parts;
  const { source } = table.hub;
  // An undo of the batch could not bring the row back.
  if (source.isWriting) throw invalidOption('A purge cannot be part of a batch.');
  const records = deleteSourceOf(source);
  const write = (edits: readonly Edit[]): Write => unrecorded(source, () => host.write(edits), true);
  const children = new DeletedChildren(records, (prefix) => markedUnder(source, prefix), mayWriteIn(source));
  return table.hub.wakingOnce(() => {
    const writes: Write[] = [];
    const failures: unknown[] = [];
    for (const group of purgeGroupsOf(ids.filter((id) => table.canHave(id)))) {
      for (const id of group)
        if (isMarked(table, id)) unrecorded(source, () => deleteRow(host, parts, id), true).catch(() => {});
      parentsOf(table.hub).purging(group.map((id) => `${table.definition.name}/${id}`));
      const edits = group.flatMap((id) => editsOfPurge(records, keyOf(table, id), force));
      const later = (force ? group : []).flatMap((id) =>
        children.purges<Reference>({ collection: table.definition, id }, ({ referrers }) => referrers),
      );
      const own = edits.length > 0 ? slicesOf(edits).map(write) : [];
      // If the purge is refused, so are those of the children.
      const purge = source.isLeaf ? (own[0]?.currentDots.slice(0, 1) ?? []) : [];
      writes.push(...own);
      for (const [first, ...rest] of later) {
        try {
          write([{ ...first!, dependsOn: [...(first!.dependsOn ?? []), ...purge] }, ...rest]).catch(() => {});
        } catch (error) {
          // One child must not keep the others stored.
          failures.push(error);
        }
      }
    }
    if (failures.length > 0) throw failures[0] as Error;
    return writes;
  });
}

/** Returns them without repeats. Throws `InvalidOption`. */
export function checkedIds(ids: readonly string[]): string[] {
  if (!Array.isArray(ids) || !ids.every((id) => typeof id === 'string'))
    throw invalidOption('purgeMany() takes an array of ids.');
  return [...new Set<string>(ids)];
}

export const newestFirst = (a: TrashedRow<AnyRow>, b: TrashedRow<AnyRow>): number =>
  b.trashedMs - a.trashedMs || compareRaw(a.row.id, b.row.id);

/** Returns the row as a restore would show it, if it is in the trash by itself. */
function trashedRow(table: Table, id: string, isMissing: IsMissing): TrashedRow<AnyRow> | undefined {
  const { definition, hub } = table;
  const [key, map] = [keyOf(table, id), table.pathOf(id)];
  // `isMarked` comes first, because it does not throw for a corrupt mark.
  if (isMarked(table, id))
    return isRestorableAt(parentsOf(hub).records, `${definition.name}/${id}`) ? table.lend(id)?.trashed : undefined;
  const deletions = deletionsHiding(hub.source, key);
  if (!areRestorable(deletions)) return undefined;
  const records = new CoveredRecords(hub.source, true).scan(map, endOfPrefix(map));
  const stored = new RowReader({ columns: definition.columns, trash: undefined }, undefined, isMissing).read(
    id,
    rowOfRecords(map, records),
    undefined,
  );
  const row = typeof stored === 'object' ? stored.row : undefined;
  return row && Object.freeze({ row, trashedMs: deletions.at(-1)!.atMs });
}

/** Returns the prefixes of the keys with marks, and maybe others. */
const markedUnder = (source: Source, prefix: Path): Path[] =>
  [
    ...(source.shared.replica?.markedKeys(prefix) ?? []),
    ...Array.from(source.overlaid(prefix), keyPrefixOf),
    ...(source.touched ?? []).map(keyPrefixOf),
  ].filter((key) => key.startsWith(prefix));

export function liveTrash({ table, indexes }: Parts): Live<readonly TrashedRow<AnyRow>[]> {
  const { definition, hub } = table;
  const { source } = hub;
  const allIds = (): string[] => {
    const ids = markedUnder(source, table.prefix).flatMap((key) => table.idOf(key + TYPE_BYTES.map) ?? []);
    return definition.trash === undefined ? ids : [...ids, ...indexes.trashedIds()];
  };
  // A deleted row is in no index, so nothing reports it when its parent comes or goes.
  const parents = definition.references.map(({ parent }) => [parent, partsOf(hub, parent).table.cursor()] as const);
  /** The keys of the rows that deleted rows refer to. */
  const awaited = new Set<string>();
  const isMissing: IsMissing = (column, id) => {
    awaited.add(`${definition.references.find((each) => each.column === column)!.parent.name}/${id}`);
    return table.isMissing(column, id);
  };
  const cursor = table.cursor();
  const known = new Map<string, TrashedRow<AnyRow>>();
  let list: readonly TrashedRow<AnyRow>[] = Object.freeze([]);
  const apply = (ids: ReadonlySet<string> | null): void => {
    let isChanged = false;
    if (ids === null) awaited.clear();
    for (const id of ids ?? new Set([...known.keys(), ...allIds()])) {
      const trashed = share(
        known.get(id),
        unlessDamaged(() => trashedRow(table, id, isMissing)),
      );
      isChanged ||= trashed !== known.get(id);
      if (trashed === undefined) known.delete(id);
      else known.set(id, trashed);
    }
    if (isChanged) list = Object.freeze([...known.values()].sort(newestFirst));
  };
  const isAwaited = (parent: Definition, ids: ReadonlySet<string> | null): boolean =>
    ids === null || [...ids].some((id) => awaited.has(`${parent.name}/${id}`));
  const read = (): typeof list => {
    let isStale = false;
    for (const [parent, each] of parents) each.pull((ids) => (isStale ||= isAwaited(parent, ids)));
    cursor.pull((ids) => isStale || apply(ids));
    if (isStale) apply(null);
    return list;
  };
  return new LiveValue(read, (wake) => {
    const stops = [cursor, ...parents.map(([, each]) => each)].map(({ follow }) => follow(wake));
    return () => stops.forEach((stop) => stop());
  });
}

function unlessDamaged<Result>(read: () => Result): Result | undefined {
  try {
    return read();
  } catch (error) {
    if (hasCode(error, ['RecordDamaged'])) return undefined;
    throw error;
  }
}
