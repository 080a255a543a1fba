/**
 * Writes a form of a described row in one request. An edit has only the changed fields.
 *
 * A row is *described* if the app's published schema has its collection (src/core/schema/description.ts). Counters,
 * stocks and sets are written as differences, so that concurrent changes survive.
 */
import type { FieldEdit } from '../../../../../crdts/rows/row-layout.ts';
import type { RemoteSpace, Value } from '../../../../api/client/index.ts';
import { fromAnswer } from '../../../../api/http/json.ts';
import type { DescribedField } from '../../../../core/schema/described-field.ts';
import { cellAt, columnOf, readRow, type Row, valueAt } from '../rows.ts';
import { checkUnchanged, operationsOf, rowDeleted, saveCell } from '../save.ts';

export interface RowEdit {
  /** The row as it was when the form opened. A new one has no fields. */
  readonly row: Row;
  /** Undefined removes the value of a register. */
  readonly values: ReadonlyMap<DescribedField, Value | undefined>;
  /** The same for all tries of a form, also altered ones. Each has the differences from `row`, so only one may be applied. */
  readonly idempotencyKey: string;
}

function editsOf(row: Row, field: DescribedField, value: Value | undefined): FieldEdit[] {
  const column = columnOf(field);
  const place = { field: column.field, type: column.type };
  if (value === undefined) return cellAt(row, column) ? [{ ...place, type: 'register', op: 'delete' }] : [];
  if (column.type === 'stock') {
    const amount = (value as number) - Number(cellAt(row, column)?.value ?? 0);
    return amount === 0 ? [] : [{ ...place, type: 'stock', op: amount > 0 ? 'add' : 'take', value: Math.abs(amount) }];
  }
  return operationsOf({ row, column, value }).map(
    (each) => ({ ...place, op: each.op, value: fromAnswer(each.value) }) as FieldEdit,
  );
}

/** Throws the errors of the node, such as `RowExists` and `InvalidRow`. */
export async function insertRow(
  space: RemoteSpace,
  { row, values, idempotencyKey }: RowEdit,
  fields: readonly DescribedField[],
): Promise<void> {
  const edits = [...values].flatMap(([field, value]) => editsOf(row, field, value));
  // Like the app, it stores the defaults. The row then keeps what the form showed if a later version has other ones.
  for (const field of fields) {
    const { type, storedName } = field.description;
    const value = valueAt(row, field);
    if (type === 'register' && value !== undefined && !values.has(field) && field.toShown(value).issue === undefined)
      edits.push({ field: storedName, type, op: 'set', value, isDefault: true });
  }
  await space.rows.insert(row.key, edits, { idempotencyKey });
}

/** Throws like `saveCell`. `seen` is the row whose registers the user has agreed to replace. */
export async function updateRow(
  space: RemoteSpace,
  { row, values, idempotencyKey }: RowEdit,
  seen: Row,
): Promise<void> {
  const edits = [...values].flatMap(([field, value]) => editsOf(row, field, value));
  const [edit, ...others] = edits;
  if (edit === undefined) return;
  // The edit of a single register keeps its expiry time, as it does without a schema.
  if (edit.op === 'set' && others.length === 0)
    return saveCell(space, { row: seen, column: edit, value: edit.value, operationId: idempotencyKey });
  const current = await readRow(space, row.key);
  if (current === undefined) throw rowDeleted();
  for (const [field, value] of values) checkUnchanged(seen, current, columnOf(field), value);
  const { isMissing } = await space.rows.update(row.key, edits, { idempotencyKey });
  if (isMissing) throw rowDeleted();
}
