/** Reads the cells and headers of an exported CSV file. src/api/text/cells.ts writes them, and describes the format. */
import { fromJson, parseJson } from '../../src/api/client/index.ts';
import { type Column, TYPE_SUFFIX, VALUE_HEADER } from '../../src/api/text/cells.ts';
import type { Value } from '../../src/index.ts';

const NUMBER = /^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:e[+-]?\d+)?$/i;

/** The inverse of `cellOf`. Throws for invalid JSON and for a number that would lose digits. */
export function valueOf(cell: string): Value {
  // Spreadsheets save booleans in capitals.
  if (/^(?:true|false|null)$/i.test(cell)) return JSON.parse(cell.toLowerCase()) as Value;
  return /^[[{]/.test(cell) || NUMBER.test(cell) ? fromJson(parseJson(cell)) : textOf(cell);
}

/** Like `valueOf`, for a key or a name, which is always text. */
export function textOf(cell: string): string {
  if (cell.startsWith('"')) return JSON.parse(cell) as string;
  return cell.startsWith("'") ? cell.slice(1) : cell;
}

export function columnOf(header: string): Column {
  const name = header.replace(TYPE_SUFFIX, '');
  const type = (TYPE_SUFFIX.exec(header)?.[1]?.replace('~', '') ?? 'register') as Column['type'];
  return { field: name === VALUE_HEADER ? undefined : textOf(name), type };
}
