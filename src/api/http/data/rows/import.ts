/**
 * Imports whole rows. A *row item* stands for one register item per field, in the order of its names:
 *
 *     { key: 'tasks/a', type: 'row', names: ['title', 'id'], values: ['Tea', 'a'] }
 *
 * Most tables have only registers. One scan per row then shows both that no field has another type to keep, and which
 * values differ. Any other request is split into cells and takes the general path (table-import.ts).
 *
 * Invariant: both paths make the same edits in the same order, and report the same error.
 *
 * A *cell* is the register item for one field of a row item.
 */
import { documentsAt } from '../../../../../crdts/documents/chunk-path.ts';
import type { Edit } from '../../../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../../../crdts/errors/error.ts';
import type { Host } from '../../../../../crdts/handles/host.ts';
import { endOfName, endOfPrefix, keyPrefix, type Path, TYPE_BYTES, typed } from '../../../../../crdts/encoding/path.ts';
import type { Entry } from '../../../../../crdts/records/record.ts';
import { registerWrite } from '../../../../../crdts/rows/row-layout.ts';
import { encodeValue } from '../../../../../crdts/types/register.ts';
import { isStockField } from '../../../../../crdts/stocks/stock-path.ts';
import type { Value } from '../../../../../crdts/encoding/value.ts';
import { ITEMS_MAX } from '../../../../core/inspect/listing.ts';
import type { ExportedItem } from '../../../../core/replica/data/exported-item.ts';
import { type ImportResult, registerMatches } from '../../../../core/replica/data/import-items.ts';
import type { Catalog } from '../../../../core/schema/catalog.ts';
import type { ApiStore } from '../../../types/api-store.ts';
import { ColumnTypes } from '../column-types.ts';
import { batchingHostOf } from '../store-host.ts';

export interface RowItem {
  readonly key: string;
  readonly type: 'row';
  /** All different, and as many as `values`. */
  readonly names: readonly string[];
  readonly values: readonly Value[];
}

export type ImportItem = ExportedItem | RowItem;

const isRow = (item: ImportItem): item is RowItem => item.type === 'row';

export const cellsOf = (item: ImportItem): ExportedItem[] =>
  isRow(item)
    ? item.names.map((name, at) => ({ key: item.key, fields: [name], type: 'register', value: item.values[at] }))
    : [item];

/**
 * Writes the values that differ, in one batch. Returns undefined and writes nothing if the items need the general path.
 * Throws any error of a write.
 */
export async function importPlainRows(
  store: ApiStore,
  catalog: Catalog,
  items: readonly ImportItem[],
): Promise<ImportResult | undefined> {
  // A repeated key must see the earlier item's writes.
  if (!items.every(isRow) || new Set(items.map(({ key }) => key)).size < items.length) return undefined;
  const host = batchingHostOf(store);
  let plan: Plan | undefined;
  try {
    plan = planOf(host, catalog, items);
  } catch (error) {
    // A later row may have another fault, which the general path reports first.
    if (!(error instanceof HearsayError)) throw error;
  }
  if (plan === undefined) return undefined;
  const { edits, unchanged } = plan;
  await host.batch(() => void host.write(edits));
  return { written: edits.length, unchanged, expired: 0 };
}

interface Plan {
  readonly edits: readonly Edit[];
  /** The number of values that are stored already. */
  readonly unchanged: number;
}

/** Returns undefined if the rows need the general path. Throws for an invalid key, name or value. */
function planOf(host: Host<unknown>, catalog: Catalog, items: readonly RowItem[]): Plan | undefined {
  const columns = new ColumnTypes(host, catalog);
  const nowMs = host.nowMs();
  const edits: Edit[] = [];
  let unchanged = 0;
  for (const { key, names, values } of items) {
    const map = typed(keyPrefix(key), 'map');
    const stored = registersOf(host, map);
    if (stored === undefined || !columns.arePlain(key, names)) return undefined;
    for (let at = 0; at < names.length; at++) {
      const name = names[at]!;
      const body = encodeValue(values[at] as Value);
      const edit = registerWrite(map, name, body);
      const { path } = edit;
      if (isStockField(name) || documentsAt(path) !== null) return undefined;
      const entries = stored.size === 0 ? undefined : stored.get(path);
      if (entries !== undefined && registerMatches(entries, body, 0, nowMs)) unchanged++;
      else edits.push(edit);
    }
  }
  return { edits, unchanged };
}

/** Returns the records of a key's map, or undefined if the key has any record that is not a register in that map. */
function registersOf(host: Host<unknown>, map: Path): Map<Path, readonly Entry[]> | undefined {
  const key = map.slice(0, -1);
  const registers = new Map<Path, readonly Entry[]>();
  for (const [path, entries] of host.scan(key, endOfPrefix(key))) {
    const isRegister = path[key.length] === TYPE_BYTES.map && path[endOfName(path, map.length)] === TYPE_BYTES.register;
    if (!isRegister || registers.set(path, entries).size > ITEMS_MAX) return undefined;
  }
  return registers;
}
