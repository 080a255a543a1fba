/**
 * Turns a starter row into edits that lose against whatever a user enters, on every release that knows ranks.
 *
 * Registers get the rank of defaults (crdts/causality/timestamp.ts). A counter's amount is written like an undo's
 * (crdts/types/counter-undo.ts), and all seeds name the same addition, so it counts once.
 *
 * A tombstone loses against any concurrent value. So a value that users remove with one cannot be seeded: an element of a set, or
 * that of an optional field that is not clearable. The amounts of a stock have no names, and would add up.
 */
import type { Path } from '../../../../crdts/encoding/path.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import { editOf, type FieldEdit, type RecordEdit } from '../../../../crdts/rows/row-layout.ts';
import { SEED_ACTOR } from '../../../../crdts/rows/seed-marker.ts';
import { beside } from '../../../core/replica/outcomes/lost-rows.ts';
import type { Column, Definition } from '../schema/definition.ts';
import type { Issue } from '../schema/validation.ts';
import { insertEdits, invalidRow } from '../writing/edits.ts';
import { isEmptiedByDelete } from '../writing/inputs.ts';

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

const storesValue = ({ type, op, value }: FieldEdit): boolean => op !== 'delete' && (type !== 'stock' || value !== 0);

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
  const total = field.value < 0 ? 1 : 0;
  return { ...edit, origin: { counted: [[SEED_ACTOR, 1, total, 0, Math.abs(field.value)]], cancelled: [] } };
}

/** It replaces nothing, because the leader tab may have a value that the writing tab has not seen. */
export const asDefault = (edit: Edit): Edit => ({ ...beside(edit), origin: 'default' });
