/**
 * Reads the maps under a prefix as rows. A column is a field name with a type, because one field can hold several types.
 *
 * A store need not have a schema, so this recognises the rows of a collection by their fields
 * (src/app/collections/schema/definition.ts). Like a collection, it hides what remains of an edit that met a delete.
 */
import type { Json, Page, RemoteSpace, TypeName, Value } from '../../../api/client/index.ts';
import { keySegment } from '../../../api/client/http.ts';
import { fromAnswer } from '../../../api/http/json.ts';
import type { DescribedCollection } from '../../../core/schema/catalog.ts';
import type { DescribedField } from '../../../core/schema/described-field.ts';
import type { Listing } from '../paging.ts';
import { isReserved, request } from '../place.ts';
import { byName } from '../text.ts';

export interface Column {
  readonly field: string;
  readonly type: TypeName | 'stock';
  /** Present if the table is that of a collection whose schema has this column. */
  readonly described?: DescribedField | undefined;
}

export interface Cell extends Column {
  /** Undefined if the value is too large for a listing. */
  readonly value?: Json;
  readonly hasConflict?: boolean;
}

export interface Row {
  readonly key: string;
  readonly fields: readonly Cell[];
  readonly isDamaged?: boolean;
  /** The map has more than 10,000 fields, and only the first are listed. */
  readonly isTruncated?: boolean;
}

/** These five are the stored names of a row's internal fields. They must match crdts/rows/row-layout.ts. */
export const ID: Column = { field: 'id', type: 'register' };
export const EDITED: Column = { field: '~edited', type: 'flag' };
const ORDER: Column = { field: '~order', type: 'register' };
const TRASHED: Column = { field: '~trashed', type: 'register' };
const PURGED: Column = { field: '~purged', type: 'flag' };

/** The most columns on screen. Each adds a cell to every row of the page. */
export const COLUMNS_SHOWN_MAX = 100;
/** The largest page that the node returns. */
const SCAN_PAGE_SIZE = 1_000;
const TITLE_MAX = 100;
const PAGE_REQUESTS = 5;

export const nameOf = ({ field, type }: Column): string => `${type}:${field}`;

export const isSame = (a: Column, b: Column): boolean => a.field === b.field && a.type === b.type;

export const isSet = ({ type }: Column): boolean => type.startsWith('set');

export const cellAt = (row: Row, column: Column): Cell | undefined => row.fields.find((cell) => isSame(cell, column));

/** Like the app, this takes the null of a cleared field for no value. */
export function filledCellAt(row: Row, column: Column): Cell | undefined {
  const cell = cellAt(row, column);
  return cell?.value === null && column.described?.description.isClearable ? undefined : cell;
}

export const labelOf = ({ field, described }: Column): string => described?.description.name ?? field;

export const columnOf = (described: DescribedField): Column => ({
  field: described.description.storedName,
  type: described.description.type,
  described,
});

export const fieldOf = (collection: DescribedCollection | undefined, column: Column): DescribedField | undefined =>
  collection?.storedAs(column.field).find(({ description }) => description.type === column.type);

/** Returns the stored value, or else the default. That of a transformed field is not in the stored form, and is left out. */
export function valueAt(row: Row, field: DescribedField): Value | undefined {
  const { type, defaultValue, shows } = field.description;
  const cell = filledCellAt(row, columnOf(field));
  if (cell !== undefined) return cell.value === undefined ? undefined : fromAnswer(cell.value);
  if (type === 'register') return shows === undefined ? defaultValue : undefined;
  return type === 'set' ? [] : 0;
}

const hasOwnId = (row: Row): boolean => cellAt(row, ID)?.value === row.key.slice(row.key.lastIndexOf('/') + 1);

export const isOfCollection = (row: Row): boolean =>
  /.\/[^/]+$/s.test(row.key) && (hasOwnId(row) || cellAt(row, EDITED) !== undefined);

export const isWhole = ({ isDamaged, isTruncated }: Row): boolean => !isDamaged && !isTruncated;

/** False for the remains of a deleted row, and for a map that only stores a list or a document. */
export const isRow = (row: Row): boolean =>
  row.isDamaged === true ||
  (row.fields.some(({ field }) => !isReserved(field)) &&
    (cellAt(row, ID) !== undefined || ![EDITED, TRASHED, PURGED].some((column) => cellAt(row, column))));

/** True if the row itself is in the trash. It says nothing about the rows that it cascades from. */
export const isTrashed = (row: Row, collection: DescribedCollection | undefined): boolean =>
  collection?.description.trash !== undefined && typeof cellAt(row, TRASHED)?.value === 'number';

const isBookkeeping = (cell: Cell): boolean =>
  isSame(cell, EDITED) || isSame(cell, ORDER) || (isSame(cell, TRASHED) && cell.value === false);

/** Leaves out the bookkeeping of collections, lists and documents, and an id that repeats the end of the key. */
export const shownCells = (row: Row): Cell[] =>
  row.fields.filter((cell) => !isReserved(cell.field) && !isBookkeeping(cell) && !(isSame(cell, ID) && hasOwnId(row)));

/** A name or a title tells rows apart, so it comes first. */
const rankOf = ({ field }: Column): number => (/^(?:name|title)$/i.test(field) ? 0 : 1);

/** Returns a text by which people know the row, if it has one. */
export function titleOf(row: Row): string | undefined {
  const texts = shownCells(row).filter(({ value }) => typeof value === 'string');
  return (texts.toSorted((a, b) => rankOf(a) - rankOf(b))[0]?.value as string | undefined)?.slice(0, TITLE_MAX);
}

/** Returns the columns of the schema, then those that most of `rows` have, by name, and how many others there are. */
export function columnsOf(
  rows: readonly Row[],
  collection?: DescribedCollection,
): { readonly columns: Column[]; readonly omitted: number } {
  const uses = new Map<string, { readonly column: Column; count: number }>();
  for (const { field, type } of rows.flatMap(shownCells)) {
    const use = uses.get(nameOf({ field, type })) ?? { column: { field, type }, count: 0 };
    use.count++;
    uses.set(nameOf(use.column), use);
  }
  const described = collection?.fields.map(columnOf) ?? [];
  for (const column of described) uses.delete(nameOf(column));
  // The key of a trashed row has a badge instead.
  if (collection?.description.trash !== undefined) uses.delete(nameOf(TRASHED));
  const others = [...uses.values()]
    .toSorted((a, b) => b.count - a.count)
    .slice(0, COLUMNS_SHOWN_MAX)
    .map(({ column }) => column)
    .toSorted((a, b) => rankOf(a) - rankOf(b) || byName(a.field, b.field) || byName(a.type, b.type));
  const columns = [...described, ...others].slice(0, COLUMNS_SHOWN_MAX);
  return { columns, omitted: described.length + uses.size - columns.length };
}

/** The node gives a stock as a map with `kinds`. Here it is a type of its own. */
const withStocks = (row: Row): Row => ({
  ...row,
  fields: row.fields.map((cell) => ('kinds' in cell ? { ...cell, type: 'stock' } : cell)),
});

async function readRows(space: RemoteSpace, query: object, signal: AbortSignal): Promise<Page<Row>> {
  const { json } = await space.request<Page<Row>>('GET', '/v1/rows', { query: { ...query }, signal });
  return { ...json, items: json.items.map(withStocks) };
}

/**
 * A response can have few rows, because its other keys are not rows or its values are large. So a page takes up to
 * `PAGE_REQUESTS` responses, and more only while it has no row.
 */
export const listingOf = (space: RemoteSpace, prefix: string, signal: AbortSignal): Listing<Row> => ({
  async read({ after, reverse, limit }) {
    const rows: Row[] = [];
    let next: string | null | undefined = after;
    for (let count = 0; next !== null && rows.length <= limit && (count < PAGE_REQUESTS || !rows[0]); count++) {
      const size = Math.min(SCAN_PAGE_SIZE, (limit + 1) * 2 ** count);
      const page = await readRows(space, { prefix, after: next, reverse, limit: size }, signal);
      rows.push(...page.items.filter(isRow));
      next = page.next;
    }
    // The node lists corrupt rows last.
    const items = rows.toSorted((a, b) => byName(a.key, b.key) * (reverse ? -1 : 1)).slice(0, limit);
    return { items, next: rows.length > limit ? (items.at(-1) as Row).key : (next ?? null) };
  },
  cursorOf: ({ key }) => key,
});

/** Returns undefined if the row does not exist. */
export async function readRow(space: RemoteSpace, key: string): Promise<Row | undefined> {
  const { json: row } = await space.request<Row>('GET', `/v1/rows/${keySegment(key)}`);
  return isRow(row) ? withStocks(row) : undefined;
}

/** Yields all rows under `prefix`, a page at a time. Only a nested map can lack its value. */
export async function* scan(space: RemoteSpace, prefix: string, signal: AbortSignal): AsyncGenerator<Row[], void> {
  const isCut = ({ type, value }: Cell): boolean => value === undefined && type !== 'map';
  let after: string | undefined;
  do {
    const { items, next } = await readRows(space, { prefix, after, limit: SCAN_PAGE_SIZE }, signal);
    const rows = items.filter(isRow);
    for (const [at, row] of rows.entries()) {
      if (!isWhole(row) || !row.fields.some(isCut)) continue;
      const fields: Cell[] = [];
      for (const cell of row.fields)
        fields.push(isCut(cell) ? { ...cell, value: await readLarge(space, row.key, cell, signal) } : cell);
      rows[at] = { ...row, fields };
    }
    signal.throwIfAborted();
    yield rows;
    after = next ?? undefined;
  } while (after !== undefined);
}

async function readLarge(space: RemoteSpace, key: string, column: Column, signal: AbortSignal): Promise<Json> {
  const place = { key, fields: [column.field], type: column.type };
  if (!isSet(column)) return (await request<{ readonly value: Json }>(space, 'GET', place, { signal })).value;
  const elements: Json[] = [];
  let after: string | undefined;
  do {
    const page = await request<Page<Json>>(space, 'GET', place, { query: { after, limit: SCAN_PAGE_SIZE }, signal });
    elements.push(...page.items);
    after = page.next ?? undefined;
  } while (after !== undefined);
  return elements;
}
