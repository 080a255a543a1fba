/**
 * The edits with which a row is updated, and when its id is free for an insert. A store's collection and the HTTP routes both use
 * these. crdts/rows/row-layout.ts has the edits of an insert and of single fields, and deleting.ts those of a delete.
 */
import { endOfName, type Path } from '../../../crdts/encoding/path.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Edit } from '../../../crdts/records/records.ts';
import { EDITED_SUFFIX, type StockEdit } from '../../../crdts/rows/row-layout.ts';
import { FieldWrite } from '../../../crdts/rows/row-edits.ts';
import { NO_BYTES } from '../../../crdts/records/record.ts';
import { existsAt, isMarkedAt, isPurgedAt, isRestorableAt, type RecordSource } from './row-records.ts';

/**
 * Says what keeps an id from being used again. Only the trash of 0.6.0 does: a new row would be hidden by its mark, or adopt a
 * purged row's children. Throws `RecordDamaged`.
 */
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
export const editedFlagOf = (map: Path): Edit => new FieldWrite(map, EDITED_SUFFIX, NO_BYTES);

/**
 * Adds that flag to the edits of an update, for each row that they change. A move may give positions to other rows too.
 *
 * `stocks` are the update's changes to the stocks of the row at `map`. A take needs no flag, because it leaves no value
 * in a deleted row. With the flag, a write rule could refuse it as an edit of a deleted row. That would refuse its whole
 * batch, which may also hold a customer's order.
 */
export function editsOfUpdate(map: Path, edits: readonly Edit[], stocks: readonly StockEdit[] = []): Edit[] {
  const maps = new Set(stocks.some(({ op }) => op === 'add') ? [map] : []);
  for (const edit of edits)
    maps.add(edit instanceof FieldWrite ? edit.map : edit.path.slice(0, endOfName(edit.path, 0) + 1));
  const all = [...edits];
  for (const each of maps) all.push(editedFlagOf(each));
  return all;
}
