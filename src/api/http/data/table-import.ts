/**
 * Imports items from a table, which says less than an export. What it cannot say is taken from the stored data.
 *
 *     a CSV export        has no expiry times     an unchanged value keeps its expiry time
 *     other CSV or JSON   has no types            a field that is a counter, stock, set, flag, map or list stays one
 *     other CSV           has no arrays           the text of a JSON array fills a set or list
 */
import { groupsIn, type Host, isPresent } from '../../../../crdts/handles/host.ts';
import { elementPath, endOfName, keyPrefix, type TypeName, typed } from '../../../../crdts/encoding/path.ts';
import { expiryOf } from '../../../../crdts/records/record.ts';
import { ID } from '../../../../crdts/rows/row-layout.ts';
import type { Value } from '../../../../crdts/encoding/value.ts';
import { ITEMS_MAX } from '../../../core/inspect/listing.ts';
import { prefixOf } from '../../../core/inspect/names.ts';
import { importItems } from '../../../core/replica/data/import-items.ts';
import { type ExportedItem, isContents } from '../../../core/replica/data/exported-item.ts';
import type { Catalog } from '../../../core/schema/catalog.ts';
import type { ApiStore } from '../../types/api-store.ts';
import { fromJson, parseJson } from '../json.ts';
import { Assignment, holds, isList, thingsAt, typeAt } from './assignment.ts';
import { ColumnTypes, idIn } from './column-types.ts';
import { keyExpiry } from './expiry.ts';
import { hasStockAt } from './stock-import.ts';
import { batchingHostOf } from './store-host.ts';
import { hasOwnId, isTypedRow } from './whole-map.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';

export function importKeepingExpiry(store: ApiStore, items: readonly ExportedItem[]): Promise<object> {
  const host = hostOf(store);
  return store.import(
    items.map((item) => (isContents(item) || item.type === 'stock' ? item : { ...expiryFor(host, item), ...item })),
  );
}

function expiryFor(
  host: Host<unknown>,
  { key, fields = [], type, element, value = null }: ExportedItem,
): Pick<ExportedItem, 'expiresMs' | 'keyExpiresMs'> {
  const thing = typed(prefixOf(key, fields), type as TypeName);
  const path = element === undefined ? thing : elementPath(thing, element);
  const entries = host.entries(path);
  const isSame = type === 'register' ? holds(host, path, value) : isPresent(path, entries, host.nowMs());
  if (!isSame) return { expiresMs: 0 };
  // Without it, the import of a key's own register would replace the deadline.
  const keyExpiresMs = fields.length === 0 ? keyExpiry(host, path) : 0;
  return { expiresMs: expiryOf(entries), ...(keyExpiresMs > 0 && { keyExpiresMs }) };
}

/** Gives the type `stock` to the plain values whose place, or whose column in other rows, is a stock. */
export function withStockTypes(store: ApiStore, catalog: Catalog, items: readonly ExportedItem[]): ExportedItem[] {
  const host = hostOf(store);
  const columns = new ColumnTypes(host, catalog);
  const keys = new Set([...new Set(items.map(({ key }) => key))].filter((key) => hasOtherTypes(host, key)));
  const isStock = (item: ExportedItem): boolean => {
    const { key, fields = [] } = item;
    if (keys.has(key) && hasStockAt(host, item)) return true;
    return (
      fields.length === 1 &&
      idIn(key) !== undefined &&
      columns.columnOf(key, fields[0] as string) === 'stock' &&
      thingsAt(host, prefixOf(key, fields)).length === 0
    );
  };
  return items.map((item) => (item.type === 'register' && isStock(item) ? { ...item, type: 'stock' } : item));
}

/** Throws as `Assignment` and `importItems`. Nothing is written then. */
export async function importKeepingTypes(
  store: ApiStore,
  catalog: Catalog,
  given: readonly ExportedItem[],
): Promise<object> {
  const host = batchingHostOf(store);
  const keys = new Set([...new Set(given.map(({ key }) => key))].filter((key) => hasOtherTypes(host, key)));
  const newTypes = typesOfNewFields(host, catalog, given);
  if (keys.size === 0 && newTypes.size === 0) return store.import(given);
  const typeOf = ({ key, fields = [], type, value, expiresMs }: ExportedItem): TypeName => {
    const isPlain = type === 'register' && value !== undefined && expiresMs === undefined;
    const [thing] = isPlain && keys.has(key) ? thingsAt(host, prefixOf(key, fields)) : [];
    return thing === undefined ? 'register' : typeAt(thing);
  };
  const isCount = (item: ExportedItem): boolean =>
    Number.isSafeInteger(item.value) && (newTypes.get(item) ?? typeOf(item)) === 'counter';
  const isTyped = (item: ExportedItem): boolean =>
    newTypes.has(item) || (item.fields?.length === 1 && typeOf(item) !== 'register');
  const fields = new Set(given.filter((item) => isTyped(item) && !isCount(item)));
  const others = given
    .filter((item) => !fields.has(item))
    .map((item) => (isCount(item) ? { ...item, type: 'counter' as const } : item));
  const result = { written: 0, unchanged: 0 };
  await host.batch(() => {
    Object.assign(result, importItems(host, others, false));
    for (const item of fields) {
      const { key, fields: [name = ''] = [], value = null } = item;
      const typeOfNew = (): TypeName => newTypes.get(item) ?? 'register';
      const map = typed(keyPrefix(key), 'map');
      const assignment = new Assignment(host, { isMerged: true, isStrict: isTypedRow(host, map), typeOfNew });
      const type = newTypes.get(item) ?? typeOf(item);
      const takesArray =
        type === 'map'
          ? newTypes.has(item) || isList(host, typed(prefixOf(key, [name]), type))
          : type.startsWith('set');
      assignment.map(map, { [name]: takesArray ? arrayIn(value) : value });
      result[assignment.changeCount > 0 ? 'written' : 'unchanged']++;
    }
  });
  return result;
}

/** Returns the array that a cell has as JSON text, or else the cell. Throws `InvalidValue`, `ValueTooDeep`. */
function arrayIn(cell: Value): Value {
  if (typeof cell !== 'string' || !cell.trimStart().startsWith('[')) return cell;
  try {
    return fromJson(parseJson(cell));
  } catch (error) {
    if (error instanceof SyntaxError) return cell;
    throw error;
  }
}

/** Returns the items that give a row its first value for a counter, set or list of its collection. Throws `TypeMismatch`. */
function typesOfNewFields(
  host: Host<unknown>,
  catalog: Catalog,
  items: readonly ExportedItem[],
): Map<ExportedItem, TypeName> {
  const cells = items.filter(
    ({ fields, type, expiresMs }) => fields?.length === 1 && type === 'register' && !expiresMs,
  );
  const ids = new Map(cells.filter(({ fields }) => fields?.[0] === ID).map(({ key, value }) => [key, value]));
  const columns = new ColumnTypes(host, catalog);
  const types = new Map<ExportedItem, TypeName>();
  for (const item of cells) {
    const { key, fields: [name = ''] = [], value = null } = item;
    if (columns.columnOf(key, name) === undefined || thingsAt(host, prefixOf(key, [name])).length > 0) continue;
    if (!hasOwnId(host, typed(keyPrefix(key), 'map'), ids.get(key))) continue;
    const type = columns.typeFor(key, name, arrayIn(value));
    if (type !== 'register' && type !== 'stock') types.set(item, type);
  }
  return types;
}

/** Whether the key, or a field of its map, may hold anything but a register. One scan answers this for a whole row. */
function hasOtherTypes(host: Host<unknown>, key: string): boolean {
  const map = typed(keyPrefix(key), 'map');
  const endOf = (path: string): number => (path.startsWith(map) ? endOfName(path, map.length) + 1 : map.length);
  let count = 0;
  for (const [thing] of groupsIn(host, keyPrefix(key), endOf))
    if (typeAt(thing) !== 'register' || ++count > ITEMS_MAX) return true;
  return false;
}
