/** Describes records that were not saved in the app's terms: as changes to rows, documents and files. */
import { EDITED, ID, isTrashMark, ORDER, PURGED, TRASHED } from '../../../crdts/rows/row-layout.ts';
import { MARKER_KEY_END } from '../../../crdts/rows/seed-marker.ts';
import { isStockField } from '../../../crdts/stocks/stock-path.ts';
import { decodeValue } from '../../../crdts/types/register.ts';
import type { Value } from '../../../crdts/encoding/value.ts';
import type { Notice, RefusedRecord } from '../../core/cluster/notices.ts';
import { descriptionIn } from '../../core/protocol/files.ts';
import { check } from '../../platform/system/checks.ts';
import { appInputOf } from '../collections/schema/conversion.ts';
import { type Definition, isDefinition } from '../collections/schema/definition.ts';
import { type Area, contains, definitionsIn, isSchema, rowKeysOf, type Schema } from '../collections/schema/schema.ts';
import { asKeyDelete, markWriteOf, withoutFollowers } from './marks.ts';

/** A change to one row. */
export interface UnsavedRow {
  /** The name of the definition. */
  readonly collection: string;
  /** What precedes that name in the row's key, as given to `under`. Otherwise ''. */
  readonly prefix: string;
  readonly id: string;
  /**
   * `move` changed only the row's place in the manual order. `restore` took it out of the trash. `purge` erased a row that
   * had been in the trash.
   */
  readonly kind: 'insert' | 'update' | 'delete' | 'move' | 'restore' | 'purge';
  /** What the user entered, in the shape of the argument of `insert` or `update`. Empty for a delete, a purge and a move. */
  readonly values: { readonly [name: string]: unknown };
}

/** The row that a document or a file belongs to. */
export interface UnsavedOwner extends Pick<UnsavedRow, 'collection' | 'prefix' | 'id'> {
  /** The name in the definition's `documents` or `files`. */
  readonly name: string;
}

/** A change to a Yjs or Automerge document. `refusedDocument` has the content of a refused edit. */
export interface UnsavedDocument {
  readonly key: string;
  readonly kind: 'edit' | 'delete';
  /** Present if a collection declares the document. */
  readonly owner?: UnsavedOwner;
}

/** A change to a file that a schema or a collection declares. `files.withheld()` lists the uploads that were refused. */
export interface UnsavedFile {
  readonly key: string;
  /** `put` attaches a file to a row that is gone, brings one back in an undo, or chooses one in a conflict. */
  readonly kind: 'put' | 'delete';
  /** The name of the file. Absent for a delete. */
  readonly name?: string;
  /** Present for a file whose row is gone. `files.get(key, { file })` returns its contents until it is dismissed. */
  readonly file?: string;
  /** Present if a collection declares the file. */
  readonly owner?: UnsavedOwner;
}

/** A change to one register, counter, stock, flag or set element. */
export interface UnsavedWrite extends Pick<Notice, 'key' | 'fields' | 'element' | 'isTooLarge'> {
  readonly type: Notice['type'] | 'stock';
  /**
   * A register's value, the amount added to a counter or stock, or true for a flag or element that was turned on. It is
   * negative for a take, and undefined for a delete.
   */
  readonly value: Value | undefined;
}

/** Changes that were refused or withheld, grouped by row, document and file. The delete of a row includes what it owns. */
export interface Unsaved {
  readonly rows: readonly UnsavedRow[];
  readonly documents: readonly UnsavedDocument[];
  readonly files: readonly UnsavedFile[];
  /** The changes that belong to no row of the given collections, to no document and to no declared file. */
  readonly writes: readonly UnsavedWrite[];
}

interface Draft extends UnsavedRow {
  kind: UnsavedRow['kind'];
  readonly values: Record<string, unknown>;
  isMoved?: true;
  /** What the write did to the register `~trashed`. A restore writes it, and so did a delete of 0.6.0. */
  trashKind?: 'delete' | 'restore';
  /** A delete that also removes that register is a purge of 0.6.0. */
  isMarkRemoved?: true;
}

/** What the app has declared. */
export interface Declared {
  readonly definitions: readonly Definition[];
  /** The entries of a schema that are no collections. */
  readonly areas: readonly Area[];
}

/** Throws `InvalidOption`. */
export function declaredIn(given: Schema | readonly (Schema | Definition)[]): Declared {
  const all = isSchema(given) ? [given] : given;
  const isList = Array.isArray(all) && all.every((each) => isSchema(each) || isDefinition(each));
  check('collections', given, isList, 'a result of defineSchema, or an array of schemas and collections');
  return {
    definitions: all.flatMap((each) => (isSchema(each) ? definitionsIn(each) : each)),
    areas: all.flatMap((each) => (isSchema(each) ? each.areas : [])).filter(({ kind }) => kind !== 'collection'),
  };
}

export const writeOf = ({ key, fields, type, element, value, isDropped }: RefusedRecord): UnsavedWrite => ({
  key,
  fields,
  type,
  ...(element.length > 0 && { element: decodeValue(element) }),
  value: value.length === 0 || type === 'document' ? undefined : decodeValue(value),
  ...(isDropped && { isTooLarge: true }),
});

/** For a document, a write's `value` is true unless it is a delete. `hasContents`: the files are still stored. */
export function describe(
  records: readonly UnsavedWrite[],
  { definitions, areas }: Declared,
  hasContents = false,
): Unsaved {
  const rows = new Map<string, Draft>();
  const documents = new Map<string, UnsavedDocument>();
  const files = new Map<string, UnsavedFile>();
  const writes: UnsavedWrite[] = [];
  for (const record of withoutFollowers(records)) {
    const { key, type, value, isTooLarge } = record;
    const area = areas.find((each) => contains(each, key));
    const owner =
      area === undefined ? ownerOf(key, type === 'document' ? 'document' : 'files', definitions) : undefined;
    if (type === 'document') {
      const isEdit = value !== undefined || isTooLarge === true || documents.get(key)?.kind === 'edit';
      documents.set(key, { key, kind: isEdit ? 'edit' : 'delete', ...(owner && { owner }) });
      continue;
    }
    const file = area?.kind === 'files' || owner !== undefined ? fileOf(record, hasContents) : undefined;
    if (file !== undefined) {
      files.set(key, { ...file, ...(owner && { owner }) });
      continue;
    }
    const place = area === undefined ? placeOf(key, definitions) : undefined;
    const row: Draft | undefined = place && (rows.get(key) ?? { ...place.row, kind: 'update', values: {} });
    if (place !== undefined && row !== undefined && addTo(row, place.definition, record)) rows.set(key, row);
    else writes.push(asKeyDelete(record));
  }
  const isGone = (key: string): boolean => ['delete', 'purge'].includes(rows.get(key)?.kind ?? '');
  const isKept = ({ key, value }: UnsavedWrite): boolean => value !== undefined || !isGone(key);
  const isMarkerOfRow = ({ key }: UnsavedWrite): boolean =>
    key.endsWith(MARKER_KEY_END) && rows.has(key.slice(0, -MARKER_KEY_END.length));
  const isSeparate = ({ kind, owner }: UnsavedDocument | UnsavedFile): boolean =>
    kind !== 'delete' || !owner || !isGone(`${owner.prefix}${owner.collection}/${owner.id}`);
  return {
    rows: Array.from(rows.values(), finished),
    documents: [...documents.values()].filter(isSeparate),
    files: [...files.values()].filter(isSeparate),
    writes: withStocks(writes.filter((write) => isKept(write) && !isMarkerOfRow(write))),
  };
}

/** Describes a record of a stock as a change of its amount. The records that make the stock exist or allow a shortfall add 0. */
export function inStockTerms(write: UnsavedWrite): UnsavedWrite {
  const { fields, value } = write;
  const name = fields.at(-1) ?? '';
  if (!isStockField(name)) return write;
  const amount = typeof value === 'number' && !name.includes('<') ? (name.endsWith('-') ? -value : value) : value && 0;
  return { ...write, fields: fields.slice(0, -1), type: 'stock', value: amount };
}

/** An addition also writes the record that makes its stock exist. That one is listed only if it stands alone. */
function withStocks(records: readonly UnsavedWrite[]): UnsavedWrite[] {
  const writes = records.map(inStockTerms);
  const nameOf = ({ key, fields }: UnsavedWrite): string => JSON.stringify([key, fields]);
  const changed = new Set(writes.filter(({ type, value }) => type === 'stock' && value).map(nameOf));
  return writes.filter((write) => write.type !== 'stock' || write.value !== 0 || !changed.has(nameOf(write)));
}

/** The longest name wins, as in `placeOf`. */
function ownerOf(
  key: string,
  kind: 'document' | 'files',
  definitions: readonly Definition[],
): UnsavedOwner | undefined {
  return definitions
    .flatMap((definition) =>
      rowKeysOf(definition, key, true)
        .filter((each) => each.kind === kind)
        .map(({ prefix, id, name }) => ({ collection: definition.name, prefix, id, name })),
    )
    .sort((a, b) => b.collection.length - a.collection.length)[0];
}

/** Returns undefined if the record does not describe a file. */
function fileOf({ key, fields, type, value, isTooLarge }: UnsavedWrite, hasContents: boolean): UnsavedFile | undefined {
  if (type !== 'register' || fields.length > 0 || isTooLarge === true) return undefined;
  if (value === undefined) return { key, kind: 'delete' };
  const description = descriptionIn(value);
  return description && { key, kind: 'put', name: description.name, ...(hasContents && { file: description.file }) };
}

/** The longest name wins, so a definition that was made by `under` is preferred. */
function placeOf(
  key: string,
  definitions: readonly Definition[],
): { definition: Definition; row: Pick<UnsavedRow, 'collection' | 'prefix' | 'id'> } | undefined {
  const slash = key.lastIndexOf('/');
  const start = key.slice(0, Math.max(0, slash));
  const [definition] = definitions
    .filter(({ name }) => start.endsWith(name) && !/[\p{L}\p{N}_-]$/u.test(start.slice(0, -name.length)))
    .sort((a, b) => b.name.length - a.name.length);
  if (definition === undefined) return undefined;
  const { name } = definition;
  return { definition, row: { collection: name, prefix: start.slice(0, -name.length), id: key.slice(slash + 1) } };
}

/** Returns false if the record is not a field of the row. */
function addTo(row: Draft, { columns, trash }: Definition, write: UnsavedWrite): boolean {
  const { fields, type, element, value, isTooLarge } = write;
  const marked = markWriteOf(write);
  if (marked !== undefined) row.kind = marked === 'purge' ? 'purge' : 'delete';
  // The values that a purge erases follow its mark.
  if (marked !== undefined || (row.kind === 'purge' && value === undefined)) return true;
  const [field, inner = ''] = fields;
  if (fields.length === 2 && isStockField(inner)) {
    const stock = [...columns.values()].find((each) => each.storedName === field && each.type === 'stock');
    const op = STOCK_OPS[/[+-]/.exec(inner)?.[0] ?? ''];
    if (stock !== undefined && op !== undefined && value !== undefined)
      ((row.values[stock.name] ??= new Change({})) as Change).parts[op] = value;
    return stock !== undefined;
  }
  if (fields.length !== 1) return false;
  if (field === ORDER) return (row.isMoved = true);
  if (field === TRASHED) row.trashKind = isTrashMark(value) ? 'delete' : 'restore';
  if (field === TRASHED && value === undefined && trash !== undefined) row.isMarkRemoved = true;
  if (field === TRASHED || field === PURGED) return true;
  const column = [...columns.values()].find((each) => each.storedName === field && each.type === type);
  if (column === undefined && field !== ID && field !== EDITED) return false;
  if (field === ID) row.kind = value === undefined && isTooLarge !== true ? 'delete' : 'insert';
  if (column === undefined || isTooLarge === true) return true;
  if (type === 'register') row.values[column.name] = appInputOf(column, value);
  else if (type === 'counter') row.values[column.name] = value === undefined ? 0 : new Change({ add: value });
  else {
    const { parts } = (row.values[column.name] ??= new Change({})) as Change;
    ((parts[value === undefined ? 'remove' : 'add'] ??= []) as unknown[]).push(appInputOf(column, element));
  }
  return true;
}

/** By the sign of a ledger's line (crdts/stocks/stock-path.ts). */
const STOCK_OPS: Readonly<Record<string, 'add' | 'take'>> = { '+': 'add', '-': 'take' };

/** The change of a counter, a stock or a set. */
class Change {
  readonly parts: { add?: unknown; take?: unknown; remove?: unknown };

  constructor(parts: Change['parts']) {
    this.parts = parts;
  }
}

function finished({ kind: written, trashKind, isMarkRemoved, values, isMoved, ...row }: Draft): UnsavedRow {
  if (written === 'delete' && isMarkRemoved === true) return { ...row, kind: 'purge', values: {} };
  const kind = written === 'update' && Object.keys(values).length === 0 ? (trashKind ?? written) : written;
  const entries = Object.entries(kind === 'delete' || kind === 'purge' ? {} : values).map(([name, value]) => [
    name,
    value instanceof Change ? (kind === 'insert' ? value.parts.add : value.parts) : value,
  ]);
  const isMove = kind === 'update' && isMoved === true && entries.length === 0;
  return { ...row, kind: isMove ? 'move' : kind, values: Object.fromEntries(entries) };
}
