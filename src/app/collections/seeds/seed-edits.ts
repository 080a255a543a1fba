/**
 * Turns a starter row into edits that lose against whatever a user enters. To *seed* a row is to write it as a starter
 * row, which any number of devices may do concurrently (seed.ts). So the edits must also be safe to repeat.
 *
 * - A register's value gets a timestamp with the *rank* of defaults (crdts/causality/timestamp.ts), so it loses against
 *   a concurrent value that a user has entered.
 * - A counter's amount is written as if an undo restored an earlier addition (crdts/types/counter-undo.ts). All devices
 *   name the same addition, so it counts once. A release that does not know undo tombstones adds each device's amount.
 *
 * Other values cannot be seeded:
 *
 * - An element of a set, or the value of an optional field. Users remove these with a tombstone, which loses against
 *   any concurrent value, so another device's seed would bring them back. A field that is declared with `clearable()`
 *   can be seeded, because clearing it stores null instead of a tombstone.
 * - The amount of a stock. Its additions cannot be named as a counter's can, so each device's seed would add it again.
 */
import type { Path } from '../../../../crdts/encoding/path.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import { editOf, type FieldEdit, type RecordEdit } from '../../../../crdts/rows/row-layout.ts';
import { SEED_ACTOR } from '../../../../crdts/rows/seed-marker.ts';
import type { Column, Definition } from '../schema/definition.ts';
import type { Issue } from '../schema/validation.ts';
import { insertEdits, invalidRow } from '../writing/edits.ts';
import { isEmptiedByDelete } from '../writing/inputs.ts';
import { beside } from '../../../../crdts/rows/leftovers.ts';

/** Returns the fields that a seed writes. Throws `InvalidRow`, also for a value that cannot be seeded. */
export function seedFields(definition: Definition, map: Path, values: object): RecordEdit[] {
  const fields = insertEdits(definition, map, values).filter(storesValue);
  const issues = [...definition.columns.values()].flatMap((column): Issue[] => {
    const isWritten = fields.some(({ field, type }) => field === column.storedName && type === column.type);
    const message = isWritten ? obstacleIn(column) : undefined;
    return message === undefined ? [] : [{ field: column.name, message }];
  });
  if (issues.length > 0) throw invalidRow(definition, issues);
  return fields as RecordEdit[];
}

/** False for an edit that leaves its field empty: a delete, or a stock's amount of 0. */
const storesValue = ({ type, op, value }: FieldEdit): boolean => op !== 'delete' && (type !== 'stock' || value !== 0);

/** Returns the reason why a value of this field cannot be seeded, or undefined if it can. */
function obstacleIn(column: Column): string | undefined {
  if (column.type === 'stock') return 'a stock cannot be seeded, because each device would add the amount';
  if (column.type === 'set') return 'a set cannot be seeded, because another device would add what users have removed';
  if (column.type === 'counter' || !isEmptiedByDelete(column)) return undefined;
  return 'a seed would refill this optional field where users have cleared it. Declare it with clearable()';
}

/** Returns the edit of one of the fields from `seedFields`. */
export function seedEditOf(map: Path, field: RecordEdit): Edit {
  const edit = editOf(map, field);
  if (field.type !== 'counter') return asDefault(edit);
  // The `Span` below names the addition: the chain of `SEED_ACTOR` that begins at event 1, its total of additions (0)
  // or of subtractions (1), and the range from 0 to the amount. The span is stored, and must not change: if two
  // releases named different chains, both amounts would count.
  const total = field.value < 0 ? 1 : 0;
  return { ...edit, origin: { counted: [[SEED_ACTOR, 1, total, 0, Math.abs(field.value)]], cancelled: [] } };
}

/**
 * Changes the edit of a register so that it adds a value with the rank of defaults, and keeps the existing values. In a
 * browser, the leader tab applies the edit, and may have a user's value that the writing tab has not seen. Ranks decide
 * only between concurrent values, so an ordinary edit would replace that value.
 */
export const asDefault = (edit: Edit): Edit => ({ ...beside(edit), origin: 'default' });
