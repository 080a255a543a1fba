/**
 * Writes the edit of one cell. No other field changes.
 *
 * A row of a collection is written as `collection.update` would: in one batch that the node refuses if the row is gone,
 * and that loses to a concurrent delete. Counters and sets get the difference from what the editor started with, so
 * concurrent changes survive. A register is replaced only if it still has the value that the editor started with.
 */
import type { FieldEdit } from '../../../../crdts/rows/row-layout.ts';
import { type Json, type RemoteSpace, toJson, type Value } from '../../../api/client/index.ts';
import { fromAnswer } from '../../../api/http/json.ts';
import { request } from '../place.ts';
import { versionsOf } from '../scalars.ts';
import { previewOf } from '../text.ts';
import { cellAt, type Column, ID, isOfCollection, isSet, isWhole, labelOf, readRow, type Row } from './rows.ts';

export interface CellEdit {
  /** The row as it was when the editor opened. */
  readonly row: Row;
  readonly column: Column;
  readonly value: Value;
  /** The same for each try of one edit, so that a counter is not added to twice. */
  readonly operationId: string;
}

/** Another writer has changed the register. Saving again from `row` overwrites that change. */
export class CellChanged extends Error {
  readonly row: Row;

  constructor(row: Row, change: string) {
    super(`The value ${change} while you were editing. Nothing was written.`);
    this.row = row;
  }
}

/** A collection reserves the id and names with `~`. A nested map, a stock or a very large set has its own view. */
export function isEditable(row: Row, column: Column): boolean {
  const cell = cellAt(row, column);
  if (
    !isWhole(row) ||
    column.type === 'map' ||
    column.type === 'stock' ||
    (cell !== undefined && cell.value === undefined)
  )
    return false;
  return !(isOfCollection(row) && (column.field === ID.field || column.field.startsWith('~')));
}

interface Operation {
  readonly op: 'set' | 'add' | 'remove';
  readonly value: Json;
}

/** Throws `CellChanged`, an error that says that the row is gone, and the errors of the node. */
export async function saveCell(space: RemoteSpace, edit: CellEdit): Promise<void> {
  const { row, column, value, operationId } = edit;
  const { key } = row;
  const { field, type } = column;
  const operations = operationsOf(edit);
  if (operations.length === 0) return;
  // The versions are read before the value is compared, so that a later write makes `resolve` fail.
  const record = type === 'register' ? (await space.explain(key, { fields: [field], type })).items[0] : undefined;
  const current = await readRow(space, key);
  if (current === undefined) throw rowDeleted();
  checkUnchanged(row, current, column, value);
  // The register has changed to the new value.
  if (type === 'register' && textAt(current, column) !== textAt(row, column)) return;
  const idempotencyKey = type === 'counter' ? operationId : undefined;
  // An update would remove the expiry time. Collections write none, and have no other types.
  const isExpiring = record?.isPresent === true && Boolean(record.expiresMs);
  if (isOfCollection(row) && !isExpiring && ['register', 'counter', 'set'].includes(type)) {
    const edits = operations.map(({ op, value: json }) => ({ field, type, op, value: fromAnswer(json) }) as FieldEdit);
    if ((await space.rows.update(key, edits, { idempotencyKey })).isMissing) throw rowDeleted();
    return;
  }
  if (type === 'register')
    return void (await space.resolve(key, { fields: [field], seen: versionsOf(record ?? null), value }));
  const headers = idempotencyKey === undefined ? {} : { 'idempotency-key': idempotencyKey };
  for (const { op, value: json } of operations) {
    const body = op === 'set' ? { value: json } : type === 'counter' ? { op, amount: json } : { op, value: json };
    await request(space, op === 'set' ? 'PUT' : 'POST', { key, fields: [field], type }, { body, headers });
  }
}

/** Throws `CellChanged` if writing `value` would replace a register's value that the user has not seen. */
export function checkUnchanged(seen: Row, current: Row, column: Column, value: Value | undefined): void {
  const cell = cellAt(current, column);
  const which = column.described ? `of ${labelOf(column)} ` : '';
  if (cell?.hasConflict && !cellAt(seen, column)?.hasConflict)
    throw new CellChanged(current, `${which}got a concurrent version`);
  // An earlier try may have been written although its response was lost.
  const expected = [textAt(seen, column), value === undefined ? undefined : JSON.stringify(toJson(value))];
  if (column.type !== 'register' || expected.includes(textAt(current, column))) return;
  const change = cell?.value === undefined ? 'was deleted' : `changed to ${previewOf(fromAnswer(cell.value))}`;
  throw new CellChanged(current, which + change);
}

export const rowDeleted = (): Error => new Error('This row was deleted while you were editing. Nothing was written.');

const textAt = (row: Row, column: Column): string | undefined => JSON.stringify(cellAt(row, column)?.value);

export function operationsOf({ row, column, value }: Omit<CellEdit, 'operationId'>): Operation[] {
  const cell = cellAt(row, column);
  if (column.type === 'counter') {
    const amount = Number(BigInt(value as bigint) - BigInt(fromAnswer(cell?.value ?? 0) as number));
    if (!Number.isSafeInteger(amount)) throw new Error('A counter can change by less than 2^53 at a time.');
    return amount === 0 ? [] : [{ op: 'add', value: amount }];
  }
  // A flag that is off has no cell.
  if (column.type.startsWith('flag') && cell === undefined && value === false) return [];
  const json = toJson(value);
  if (!isSet(column))
    return JSON.stringify(json) === textAt(row, column) && !cell?.hasConflict ? [] : [{ op: 'set', value: json }];
  const [before, after] = [byText(cell?.value ?? []), byText(json)];
  const only = (these: typeof before, others: typeof before, op: Operation['op']): Operation[] =>
    [...these].filter(([text]) => !others.has(text)).map(([, element]) => ({ op, value: element }));
  // Removals come first: two texts can be one element, if they order an object's names differently.
  return [...only(before, after, 'remove'), ...only(after, before, 'add')];
}

const byText = (set: Json): Map<string, Json> =>
  new Map((set as readonly Json[]).map((element) => [JSON.stringify(element), element]));
