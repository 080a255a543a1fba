/**
 * Reads a row together with everything that a purge would erase with it: the rows that cascade from it, and the stocks,
 * files and documents of each of those rows. moved-rows.ts stores the result, so that the app can save all of it again.
 *
 * The copy has only records, such as a file's description instead of its contents. So this file does not need the code
 * that handles documents or files.
 */
import { documentOf } from '../../../../crdts/documents/chunk-path.ts';
import { endOfPrefix, parsePath, type Path } from '../../../../crdts/encoding/path.ts';
import { NO_BYTES, ofKind } from '../../../../crdts/records/record.ts';
import { ORDER_SUFFIX, suffixOf } from '../../../../crdts/rows/row-layout.ts';
import { Ledger } from '../../../../crdts/stocks/stock-ledger.ts';
import { linePath } from '../../../../crdts/stocks/stock-path.ts';
import { decodeValue, encodeValue, registerValue, rivals } from '../../../../crdts/types/register.ts';
import type { RefusedRecord } from '../../../core/cluster/notices.ts';
import { descriptionIn } from '../../../core/protocol/files.ts';
import { isCascading, isTrashed } from '../../../core/schema/row-state.ts';
import type { Indexes } from '../indexes/finder.ts';
import { compareRaw } from '../queries/sorting.ts';
import type { Table } from '../reading/table.ts';
import { parentsOf } from '../relations/parents.ts';
import { belongingsOf } from '../relations/relations.ts';
import type { Definition } from '../schema/definition.ts';
import { recordsUnder } from './row-records.ts';
import type { Copy } from '../../local/moved-copies.ts';

export type PartsOf = (definition: Definition) => { readonly table: Table; readonly indexes: Indexes };

/**
 * The most rows in one copy. They are all read in one turn of the event loop, so more would block the app for longer.
 */
const ROWS_MAX = 1_000;

const PLAIN = { id: '', slot: '', element: NO_BYTES, isDropped: false } as const;

interface Row {
  readonly table: Table;
  readonly id: string;
}

/**
 * Returns a copy of the row `root` and its descendants, without the children that are in the trash. Rows are added
 * breadth first, until the copy has `bytesMax` bytes or `ROWS_MAX` rows. Then each document is added if the copy stays
 * within `withDocumentsBytesMax`. If a row or a document does not fit, the copy's `isComplete` is false.
 */
export function copyOfRow(root: Row, partsOf: PartsOf, bytesMax: number, withDocumentsBytesMax: number): Copy {
  const records: RefusedRecord[] = [];
  const rows = new Map([[root.table.pathOf(root.id), root]]);
  const copied: Row[] = [];
  let bytes = 0;
  const add = (more: readonly RefusedRecord[]): void => {
    for (const record of more) records.push(record);
    bytes += bytesOf(more);
  };
  // The loop also visits the children that it adds to `rows`.
  for (const [map, row] of rows) {
    if (copied.length === ROWS_MAX || bytes >= bytesMax) break;
    copied.push(row);
    const fields = recordsUnder(row.table, map).map((record) => ({ ...PLAIN, ...record }));
    add([...fields, ...stocksOf(row.table, map), ...filesOf(row)]);
    for (const child of childrenOf(row, partsOf)) rows.set(child.table.pathOf(child.id), child);
  }
  for (const chunks of copied.flatMap(documentsOf)) {
    const fits = bytes + bytesOf(chunks) <= withDocumentsBytesMax;
    add(fits ? chunks : [{ ...chunks[0]!, value: NO_BYTES, isDropped: true }]);
  }
  const isComplete = copied.length === rows.size && !records.some(({ isDropped }) => isDropped);
  return { records, isComplete, atMs: Date.now() };
}

const bytesOf = (records: readonly RefusedRecord[]): number =>
  records.reduce(
    (sum, { key, slot, element, value }) => sum + key.length + slot.length + element.length + value.length,
    0,
  );

/**
 * Returns the rows that cascade directly from this one, except those in the trash. Siblings are sorted in their manual
 * order. The copy does not store their positions, so only its sequence preserves that order.
 */
function childrenOf({ table: { definition, hub }, id }: Row, partsOf: PartsOf): Row[] {
  const { records } = parentsOf(hub);
  return definition.referrers.filter(isCascading).flatMap(({ child, column }) => {
    const { table, indexes } = partsOf(child);
    const positionOf = (each: string): string =>
      child.isOrdered ? (registerValue(records.entries(table.pathOf(each) + ORDER_SUFFIX), 0) as string) : '';
    return indexes
      .lookupOf(column)
      .idsWith([id])
      .filter((each) => !isTrashed(records, child, each))
      .map((each) => ({ table, id: each, position: positionOf(each) ?? '' }))
      .sort((a, b) => compareRaw(a.position, b.position));
  });
}

/**
 * Returns the row's stocks that are not empty. Each is copied as one addition of its whole amount, not as its ledger.
 */
export function stocksOf({ definition, hub }: Table, map: Path): RefusedRecord[] {
  return [...definition.columns.values()].flatMap(({ type, storedName }) => {
    const stock = map + suffixOf(storedName, 'stock');
    const amount = type === 'stock' ? Number(new Ledger(hub.source, stock).amount) : 0;
    if (amount <= 0) return [];
    const { key, fields } = parsePath(linePath(stock, { generation: 1, writer: '0', sign: '+', other: '' }));
    return { ...PLAIN, key, fields, type: 'counter', value: encodeValue(amount) };
  });
}

/** Returns the descriptions of the row's files. Of concurrent files at one key, the one that wins comes last. */
function filesOf({ table: { definition, hub }, id }: Row): RefusedRecord[] {
  return belongingsOf({ name: definition.name, files: definition.files, documents: [] }, id)
    .flatMap((prefix) => [...hub.source.scan(prefix, endOfPrefix(prefix))])
    .flatMap(([path, entries]) => {
      const { key, fields, type } = parsePath(path);
      if (type !== 'register' || fields.length > 0) return [];
      return rivals(entries, Date.now())
        .filter(({ body }) => descriptionIn(decodeValue(body)) !== undefined)
        .map(({ body }) => ({ ...PLAIN, key, fields, type, value: body }))
        .reverse();
    });
}

/** Returns the chunks and markers of the row's documents, with one list for each document that exists. */
function documentsOf({ table: { definition, hub }, id }: Row): RefusedRecord[][] {
  const chunksUnder = (prefix: Path): RefusedRecord[] =>
    [...hub.source.scan(prefix, endOfPrefix(prefix))].flatMap(([path, entries]) => {
      if (documentOf(path) === null) return [];
      const { key, fields } = parsePath(path);
      const place = { ...PLAIN, key, fields: fields.slice(0, -1), type: 'document', slot: fields.at(-1)! } as const;
      return ofKind(entries, 'live').map(({ body }) => ({ ...place, value: body }));
    });
  return belongingsOf({ name: definition.name, documents: definition.documents, files: [] }, id)
    .map(chunksUnder)
    .filter((chunks) => chunks.length > 0);
}
