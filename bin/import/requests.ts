/** Groups the rows of a table into requests for `POST /v1/import`. The node writes each request as one batch. */
import { type Json, toJson } from '../../src/api/client/index.ts';
import type { Value } from '../../src/index.ts';
import type { Cell, Row } from './table.ts';

/** The node's limit. Each request waits for an fsync. */
export const CELLS_A_REQUEST = 1_000;
/** For the lines of an export, and the parts of a large row. One item may take many of a batch's 10,000 operations. */
export const ITEMS_A_REQUEST = 500;
export const CHARS_A_REQUEST = 512 * 1024;

/** A row, or some of the cells of a large one. */
export interface Part {
  readonly row: Row;
  readonly items: readonly Json[];
  readonly chars: number;
  readonly endsRow: boolean;
}

export function* requestsOf(rows: Iterable<Row>, prefix: string): Generator<Part[], void> {
  let parts: Part[] = [];
  let [cellCount, chars] = [0, 0];
  for (const row of rows) {
    for (const part of partsOf(row, prefix)) {
      const { length } = part.row.cells;
      if (cellCount > 0 && (cellCount + length > CELLS_A_REQUEST || chars + part.chars > CHARS_A_REQUEST)) {
        yield parts;
        [parts, cellCount, chars] = [[], 0, 0];
      }
      parts.push(part);
      cellCount += length;
      chars += part.chars;
    }
  }
  if (cellCount > 0) yield parts;
}

/** Returns one item per cell. */
export const itemsOf = ({ key, cells }: Row, prefix: string): Json[] =>
  cells.map((cell) => toJson({ key: prefix + key, ...cell } as unknown as Value));

/** Only a large row is split, so apps see whole rows. */
function partsOf(row: Row, prefix: string): Part[] {
  const whole = partOf(row, prefix, true);
  if (row.cells.length <= ITEMS_A_REQUEST && whole.chars <= CHARS_A_REQUEST) return [whole];
  const parts: Part[] = [];
  let [start, chars] = [0, 0];
  for (const [at, item] of itemsOf(row, prefix).entries()) {
    chars += JSON.stringify(item).length;
    const end = at + 1;
    const endsRow = end === row.cells.length;
    if (!endsRow && end - start < ITEMS_A_REQUEST && chars < CHARS_A_REQUEST) continue;
    parts.push(partOf({ ...row, cells: row.cells.slice(start, end) }, prefix, endsRow));
    [start, chars] = [end, 0];
  }
  return parts;
}

function partOf(row: Row, prefix: string, endsRow: boolean): Part {
  const item = rowItemOf(row, prefix);
  const items = item === undefined ? itemsOf(row, prefix) : [item];
  return { row, items, chars: JSON.stringify(items).length, endsRow };
}

const isPlainField = ({ type, fields }: Cell): boolean => type === 'register' && fields?.length === 1;

/** Returns undefined unless each cell is a register in a field of its own. */
function rowItemOf({ key, cells }: Row, prefix: string): Json | undefined {
  if (cells.length === 0 || !cells.every(isPlainField)) return undefined;
  const names = cells.map(({ fields }) => fields?.[0] as string);
  // The headers of a CSV export can spell one name in several ways.
  if (new Set(names).size < names.length) return undefined;
  return { key: prefix + key, type: 'row', names, values: cells.map(({ value }) => toJson(value as Value)) };
}
