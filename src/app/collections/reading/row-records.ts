/**
 * Reads the records of rows from a source: a row at a time where the store offers that, and otherwise one by one.
 */
import { hasPrefix } from '../../../../crdts/encoding/bytes.ts';
import { endOfName, endOfPrefix, type Path } from '../../../../crdts/encoding/path.ts';
import type { RowRecords } from '../../../../crdts/rows/row-access.ts';
import type { Records } from '../../live/consistent-view.ts';
import type { Source } from '../../live/source.ts';

interface Growing extends RowRecords {
  readonly suffixes: Path[];
  readonly records: RowRecords['records'][number][];
}

/** `records` are all those under `map`. */
export function rowOfRecords(map: Path, records: Records): RowRecords {
  const row: Growing = { map, suffixes: [], records: [] };
  for (const [path, entries] of records) {
    row.suffixes.push(path.slice(map.length));
    row.records.push({ entries });
  }
  return row;
}

export const rowAt = (source: Source, map: Path): RowRecords =>
  source.rowAt(map) ?? rowOfRecords(map, source.scan(map, endOfPrefix(map)));

/** Yields all records of each key and type under a prefix of keys. Do not write records while iterating. */
export function* rowsUnder(source: Source, prefix: Path): Generator<RowRecords, void> {
  const end = endOfPrefix(prefix);
  for (let start = prefix; ; ) {
    const page = source.pageOfRows(start, end);
    if (page === undefined) return yield* grouped(source.scan(start, end));
    if (page.length === 0) return;
    yield* page;
    const { map, suffixes } = page.at(-1)!;
    start = `${map}${suffixes.at(-1)}\0`;
  }
}

function* grouped(records: Records): Generator<RowRecords, void> {
  let row: Growing | undefined;
  for (const [path, entries] of records) {
    if (row === undefined || !hasPrefix(path, row.map)) {
      if (row !== undefined) yield row;
      row = { map: path.slice(0, endOfName(path, 0) + 1), suffixes: [], records: [] };
    }
    row.suffixes.push(path.slice(row.map.length));
    row.records.push({ entries });
  }
  if (row !== undefined) yield row;
}
