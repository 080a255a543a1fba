/** Converts the state of one key to rows: at most one each in its collection's table, `other_keys` and `mirror_problems`. */
import type { TypeName } from '../../../crdts/encoding/path.ts';
import { EDITED, ID, isTrashMark, ORDER, PURGED, TRASHED } from '../../../crdts/rows/row-layout.ts';
import { decodeRow } from '../collections/reading/decode-row.ts';
import { isPlain, own } from '../collections/schema/equality.ts';
import { describe } from '../collections/schema/validation.ts';
import type { Table } from './catalog.ts';
import { type Cell, cellOf, type ColumnType, escaped, jsonText, typeOfValue } from './cells.ts';
import type { Collections, Mirrored } from './collections.ts';
import { MORE, POSITION } from './names.ts';
import type { Related } from './references.ts';
import { indexOf, type Tables } from './tables.ts';
import type { KeyDeleted, KeySet, KeyUnreadable } from '../../index.ts';

export type KeyChange = KeySet | KeyDeleted | KeyUnreadable;
export type KeyName = Pick<KeyChange, 'space' | 'key'>;

/** By the index of the column. A hole is NULL. */
export type Cells = (Cell | undefined)[];

export interface KeyRows {
  /** Set if the key is one of a collection. Without `cells`, the row is deleted. */
  readonly row:
    | {
        readonly table: Table;
        readonly keyCells: readonly string[];
        readonly cells: Cells | undefined;
        readonly hasReferences: boolean;
      }
    | undefined;
  readonly related: Related | undefined;
  readonly other: Cells | undefined;
  readonly reasons: readonly string[];
}

export function rowsOf(change: KeyChange, collections: Collections, tables: Tables): KeyRows {
  const reasons = change.type === 'unreadable' ? [change.reason] : [];
  const slash = change.key.lastIndexOf('/');
  const [name, id] = [change.key.slice(0, slash), change.key.slice(slash + 1)];
  const mayBeRow = slash > 0 && id !== '';
  const collection = mayBeRow ? collections.find(name) : undefined;
  const related = mayBeRow ? collections.references.of(change, name, collection?.definition) : undefined;
  const values =
    change.type === 'set'
      ? [[change.valueType, change.value] as const, ...Object.entries(change.otherValues ?? {})]
      : [];
  let row: KeyRows['row'];
  if (collection !== undefined) {
    const map = values[0]?.[0] === 'map' ? values.shift()?.[1] : undefined;
    const keyCells = collection.pattern === undefined ? [escaped(id)] : [escaped(name), escaped(id)];
    const cells = map === undefined ? undefined : cellsOfMap(collection, id, change as KeySet, tables, reasons);
    row = { table: tables.of(collection), keyCells, cells, hasReferences: collection.definition.references.length > 0 };
  }
  const [first, ...others] = values;
  if (first === undefined) return { row, related, other: undefined, reasons };
  const other: Cells = [];
  const { otherKeys } = tables;
  other[indexOf(otherKeys, 'type')] = first[0];
  other[indexOf(otherKeys, 'value')] = jsonText(first[1]) ?? misfit('value', 'jsonb', reasons);
  if (others.length > 0) other[indexOf(otherKeys, 'other_values')] = jsonText(Object.fromEntries(others));
  return { row, related, other, reasons };
}

/** Returns undefined if the app shows no row. */
function cellsOfMap(
  collection: Mirrored,
  id: string,
  { value: map, fieldTypes }: KeySet,
  tables: Tables,
  reasons: string[],
): Cells | undefined {
  const { definition, hasSchema } = collection;
  const decoded = decodeRow(definition, `${definition.name}/${id}`, map, fieldTypes);
  if (decoded.status === 'foreign' || decoded.status === 'absent') return undefined;
  if (hasSchema && decoded.status === 'invalid') reasons.push(describe(decoded.issues));
  if (hasSchema && decoded.row === undefined) return undefined;

  const table = tables.of(collection);
  const cells: Cells = [];
  const more: [string, unknown][] = [];
  const put = (field: string, value: unknown): void => {
    const typeIfNew = typeOfValue(value);
    if (typeIfNew === undefined) return;
    const index = tables.columnOf(table, field, typeIfNew);
    const type = table.columns[index]?.type;
    if (type === undefined) return void more.push([field, value]);
    cells[index] = cellOf(type, value) ?? misfit(field, type, reasons);
    if (cells[index] === null && jsonText(value) !== undefined) more.push([field, value]);
  };
  for (const field of definition.columns.keys()) put(field, decoded.row?.[field]);
  for (const [field, value] of unreadFields(collection, map, fieldTypes)) {
    if (isInternal(field, value) || (field === ID && value === id)) continue;
    if (!hasSchema && field !== TRASHED) put(field, value);
    else if (!more.some(([name]) => name === field)) more.push([field, value]);
  }
  if (definition.isOrdered) cells[indexOf(table, POSITION)] = escaped(decoded.position);
  if (more.length > 0)
    cells[indexOf(table, MORE)] = jsonText(Object.fromEntries(more)) ?? misfit(MORE, 'jsonb', reasons);
  return cells;
}

/** The mark of a trash that the definition lacks is kept in `_more`, so that a report can leave such rows out. */
const isInternal = (field: string, value: unknown): boolean =>
  field === EDITED || field === ORDER || field === PURGED || (field === TRASHED && !isTrashMark(value));

/** Returns what the definition does not read. Another type under the name of one of its fields becomes `name (type)`. */
function unreadFields({ storedTypes }: Mirrored, map: unknown, fieldTypes: KeySet['fieldTypes']): Map<string, unknown> {
  // A map that holds only a list has an array as its value.
  const fields = new Map<string, unknown>(Object.entries(isPlain(map) ? map : { items: map }));
  for (const [name, read] of storedTypes) {
    if (!fields.has(name)) continue;
    const [first = 'register', ...others] = (own(fieldTypes, name) ?? []) as readonly TypeName[];
    if (!read.includes(first)) fields.set(`${name} (${first})`, fields.get(name));
    fields.delete(name);
    for (const type of others) if (read.includes(type)) fields.delete(`${name} (${type})`);
  }
  return fields;
}

function misfit(field: string, type: ColumnType, reasons: string[]): null {
  reasons.push(`${field}: the value does not fit the column's type, ${type}`);
  return null;
}
