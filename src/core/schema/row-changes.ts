/**
 * The edits with which a row is updated, deleted, restored and purged, and when its id is free for an insert. A store's
 * collection and the HTTP routes both write these. row-records.ts draws the states, and crdts/rows/row-layout.ts has the
 * edits of an insert and of single fields. docs/internals/decisions/0037-trash.md gives the reasons.
 *
 * With a trash, a delete writes only the register `~trashed`. The row is then missing for every reader (row-state.ts),
 * which hides all that cascades from it. So whatever others do concurrently is still there after a restore. Without a
 * trash, a delete *erases* the rows that cascade.ts finds.
 *
 * A purge never removes children, because a device's view of them may be stale. The device may also lack a part of a
 * document. So it leaves `~purged` in place of the row, and members do the rest (src/api/store/features/trash-purge.ts).
 *
 * Functions that take a key throw `RecordDamaged`. Run each in the same synchronous step as its write.
 */
import { endOfName, type Path } from '../../../crdts/encoding/path.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Edit } from '../../../crdts/records/records.ts';
import {
  EDITED_SUFFIX,
  ID_SUFFIX,
  PURGED_SUFFIX,
  type StockEdit,
  TRASHED_SUFFIX,
} from '../../../crdts/rows/row-layout.ts';
import { removeRecord, setRegister, writeTombstone } from '../../../crdts/types/register.ts';
import { turnOn } from '../../../crdts/types/toggle.ts';
import { type Belongings, belongingsAt } from './belongings.ts';
import { existsAt, isMarkedAt, isPurgedAt, isRestorableAt, mapAt, type RecordSource } from './row-records.ts';
import { type RowReference, suffixOfReference } from './row-state.ts';

// ---------------------------------------------------------------- insert and update

/** Says what keeps an id from being used again: a new row would be hidden by the mark, or adopt a purged row's children. */
export function reservationOf(records: RecordSource, key: string, hasTrash: boolean): 'trash' | 'purge' | undefined {
  if (hasTrash && isMarkedAt(records, key)) return isRestorableAt(records, key) ? 'trash' : 'purge';
  return isPurgedAt(records, key) && !existsAt(records, key) ? 'purge' : undefined;
}

const RESERVED = {
  trash: 'is in the trash. Use restore() or purge().',
  purge: 'is still being purged. Try again later.',
};

/** The error of an insert whose id is reserved, or else in use. */
export function rowExists(collection: string, id: string, reservation?: 'trash' | 'purge'): HearsayError {
  const text =
    reservation === undefined
      ? `${collection} already has a row ${id}. Use update().`
      : `The row ${id} of ${collection} ${RESERVED[reservation]}`;
  return new HearsayError('RowExists', text, { id });
}

/** Every update of a row sets `~edited`. If the update meets a delete, that flag proves that its values are leftovers. */
export const editedFlagOf = (map: Path): Edit => turnOn(map + EDITED_SUFFIX, 0);

/**
 * Adds that flag to the edits of an update, for each row that they change. A move may give positions to other rows too.
 *
 * `stocks` are the update's changes to the stocks of the row at `map`. A take needs no flag, because it leaves no value
 * in a deleted row. With the flag, a write rule could refuse it as an edit of a deleted row. That would refuse its whole
 * batch, which may also hold a customer's order.
 */
export function editsOfUpdate(map: Path, edits: readonly Edit[], stocks: readonly StockEdit[] = []): Edit[] {
  const maps = new Set(stocks.some(({ op }) => op === 'add') ? [map] : []);
  for (const { path } of edits) maps.add(path.slice(0, endOfName(path, 0) + 1));
  return edits.concat(Array.from(maps, editedFlagOf));
}

// ---------------------------------------------------------------- the trash

/** Returns none if the row does not exist, or is in the trash already. */
export function editsOfTrash(records: RecordSource, key: string): Edit[] {
  if (!existsAt(records, key) || isMarkedAt(records, key)) return [];
  return [setRegister(mapAt(key) + TRASHED_SUFFIX, records.nowMs(), 0)];
}

/**
 * Returns none if the row is shown. Throws `NotFound` if it does not exist or is closed.
 *
 * A restore writes false instead of removing the mark. If it meets a purge, that value is left over, and is listed as
 * unsaved like any edit of a deleted row.
 */
export function editsOfRestore(records: RecordSource, collection: string, id: string): Edit[] {
  const key = `${collection}/${id}`;
  if (existsAt(records, key) && !isMarkedAt(records, key)) return [];
  if (!isRestorableAt(records, key)) throw notInTrash(collection, id);
  const map = mapAt(key);
  return editsOfUpdate(map, [setRegister(map + TRASHED_SUFFIX, false, 0)]);
}

export const notInTrash = (collection: string, id: string): HearsayError =>
  new HearsayError('NotFound', `The trash of ${collection} has no row ${id}. It may have been purged.`, { id });

// ---------------------------------------------------------------- erasing

/** Where rows are erased. A function that calls it more than once must run inside a batch. */
export interface Eraser<Written = unknown> {
  readonly records: RecordSource;
  readonly write: (edits: readonly Edit[]) => Written;
  readonly removeUnder: (prefix: Path) => Written;
  /** Like `removeUnder`, for the map of a row. A leaf adds what the delete depends on. */
  readonly removeMap: (map: Path) => Written;
  /** True if the row is gone, and has leftovers that their writers have yet to find (src/core/replica/outcomes/lost-rows.ts). */
  readonly hasUnclaimed: (map: Path) => boolean;
}

/** What may belong to the rows of a collection. */
export interface Dependents extends Belongings {
  /** Rows of some collection may refer to them. */
  readonly hasReferrers: boolean;
}

export const hasDependents = ({ hasReferrers, documents, files }: Dependents): boolean =>
  hasReferrers || documents.length + files.length > 0;

/** Erases the fields of a row. If it is gone already, unclaimed edits stay, because this delete has not seen them. */
export const eraseMap = <Written>(eraser: Eraser<Written>, map: Path): Written =>
  eraser.hasUnclaimed(map) ? eraser.write([writeTombstone(map + ID_SUFFIX)]) : eraser.removeMap(map);

/** The documents and files of a row that is gone already stay too. Their writers list them as unsaved. */
function eraseRow(eraser: Eraser, key: string, belongings: Belongings): void {
  const { documents, files } = belongingsAt(key, belongings);
  const prefixes = existsAt(eraser.records, key) ? [...documents, ...files] : [];
  eraseMap(eraser, mapAt(key));
  for (const prefix of prefixes) eraser.removeUnder(prefix);
}

/** A reference that a cascade empties, in the row with this key. */
interface Clearing {
  readonly key: string;
  readonly referrer: Pick<RowReference, 'column'>;
}

/** It does not flag its row as edited, so it leaves nothing behind if it meets the delete of that row. */
export const editOfClearing = ({ key, referrer }: Clearing): Edit =>
  removeRecord(mapAt(key) + suffixOfReference(referrer));

/** Writes a plan of cascade.ts. */
export function eraseCascade(
  eraser: Eraser,
  deleted: ReadonlyMap<string, { readonly collection: Belongings }>,
  cleared: readonly Clearing[],
): void {
  eraser.write(cleared.map(editOfClearing));
  for (const [key, { collection }] of deleted) eraseRow(eraser, key, collection);
}

/** Begins the purge of a marked row. */
export function purgeRow(eraser: Eraser, key: string, dependents: Dependents): void {
  eraseRow(eraser, key, dependents);
  if (hasDependents(dependents)) eraser.write([turnOn(mapAt(key) + PURGED_SUFFIX, 0)]);
}
