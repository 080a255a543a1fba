/** The rows that the CSV and JSON readers produce, and the limits and checks that both share (docs/reference/FORMATS.md). */
import { COLUMNS_MAX, FILE_BYTES_MAX, ROWS_MAX } from '../../src/api/text/sheet.ts';
import type { ExportedItem, Value } from '../../src/index.ts';
import { shellQuote } from '../formats/format.ts';
import { jsonText } from '../output/controls.ts';
import { EXIT, Failure } from '../output/failure.ts';
import { cutLine } from '../output/output.ts';

export { COLUMNS_MAX, FILE_BYTES_MAX, ROWS_MAX };

export interface TableOptions {
  readonly format?: 'export' | 'csv' | 'json' | 'jsonl';
  readonly key?: string | readonly string[];
  readonly makeIds?: boolean;
  readonly idPrefix?: string;
  readonly knownRows?: 'keep' | 'update' | 'replace';
  readonly dateOrder?: 'dmy' | 'mdy' | 'ymd';
  readonly rows?: string;
  readonly only?: readonly string[];
  readonly ignore?: readonly string[];
  readonly replaceSlash?: string;
  readonly prefix?: string;
  readonly allowDoublePrefix?: boolean;
  readonly encoding?: string;
  readonly delimiter?: string;
  readonly headerLine?: number;
  readonly lastLine?: number;
  readonly allowShortRows?: boolean;
  readonly allowOpenEnd?: boolean;
  readonly missing?: readonly string[];
  /** Not a flag: `export --collection` has written the file, so a doubtful cell gets only a warning. */
  readonly isExport?: boolean;
  readonly lastRow?: 'keep' | 'skip';
  readonly totals?: 'keep' | 'skip';
  readonly decimal?: 'comma' | 'point';
  readonly text?: readonly string[];
  readonly number?: readonly string[];
  readonly stock?: readonly string[];
  readonly counter?: readonly string[];
}

/** An item of an export, without its key. */
export type Cell = Omit<ExportedItem, 'key' | 'expiresMs'>;

export interface Row {
  readonly line: number;
  /** The key, without the prefix. */
  readonly key: string;
  readonly cells: readonly Cell[];
}

export interface Table {
  /** What was detected. `--dry-run` shows it, and `--json` prints these fields, so their names are public. */
  readonly detected: {
    readonly format: string;
    readonly delimiter?: string;
    readonly headerLine?: number;
    readonly keyColumn?: string;
    /** Only for a key of several columns. */
    readonly keyColumns?: readonly string[];
    /** With `--make-ids`, the columns from which the ids are made. There is no key column then. */
    readonly idsMadeFrom?: readonly string[];
    readonly columns?: readonly { readonly name: string; readonly type: string }[];
  };
  /** Results that the user may not expect. */
  readonly warnings?: readonly string[];
  /** Converts the rows on each call, so that only their source stays in memory. Throws for an invalid row. */
  rows(): Iterable<Row>;
}

export const count = (number: number): string => number.toLocaleString('en-US');

/** Quotes the start of a name or a value for a message. */
export const quoted = (text: string): string => cutLine(jsonText(text.slice(0, 200)), 60);

export const refusal = (message: string, hint: string): Failure =>
  new Failure(EXIT.failed, 'InvalidItem', message, { hint });

export const tooMany = (line: number, what: 'rows' | 'columns'): Failure =>
  refusal(
    `Line ${line}: the file has more than ${count(what === 'rows' ? ROWS_MAX : COLUMNS_MAX)} ${what}.`,
    'Split it into several files.',
  );

/** Says what is wrong with a cell, such as "is not a date". Whoever knows the place of the cell turns it into a refusal. */
export class CellError extends Error {
  readonly hint: string;

  constructor(problem: string, hint: string) {
    super(problem);
    this.hint = hint;
  }
}

/** Calls `read`, and adds the place to its `CellError`. */
export function readCell<T>(line: number, column: string, cell: string, read: (cell: string) => T): T {
  try {
    return read(cell);
  } catch (error) {
    if (!(error instanceof CellError)) throw error;
    throw refusal(`Line ${line}: ${quoted(cell)} in column ${quoted(column)} ${error.message}.`, error.hint);
  }
}

/**
 * Gives a column the spelling of the flag that names it, if they differ only in case. `--stock left` then fills the field
 * `left`, also after somebody has changed the header to `Left`.
 */
export function respelled(names: readonly string[], options: TableOptions, line: number): string[] {
  const { text = [], number = [], stock = [], counter = [] } = options;
  const flagged = [...text, ...number, ...stock, ...counter];
  const result = [...names];
  for (const wanted of flagged) {
    if (result.includes(wanted)) continue;
    const [first, second] = result.filter((name) => name.toLowerCase() === wanted.toLowerCase());
    if (first === undefined) continue;
    if (second !== undefined)
      throw refusal(
        `Line ${line}: both ${quoted(first)} and ${quoted(second)} could be the column ${quoted(wanted)}.`,
        'Spell it as the file does.',
      );
    if (!flagged.includes(first)) result[result.indexOf(first)] = wanted;
  }
  return result;
}

export const isListed = (names: readonly string[] | undefined, header: string): boolean =>
  names?.some((name) => name.toLowerCase() === header.toLowerCase()) === true;

/** Returns a flag once for each column, as a shell takes it. */
export const flagsFor = (flag: string, names: readonly string[]): string =>
  names
    .slice(0, 50)
    .map((name) => `${flag} ${shellQuote(name.slice(0, 200))}`)
    .join(' ');

export const listOf = (names: readonly string[]): string =>
  names.slice(0, 12).map(quoted).join(', ') + (names.length > 12 ? ', …' : '');

/** Whether the columns are exactly `key` and `value`. Such a file holds plain values instead of rows. */
export const isPairs = (names: readonly string[], keyColumn: string): boolean =>
  names.length === 2 && /^key$/i.test(keyColumn) && names.some((name) => /^value$/i.test(name));

export const plainCells = (value: Value): Cell[] => [{ type: 'register', value }];

/** Returns a row as `hearsay/collections` stores it: a map with a register per field, one of which is `id`. */
export function rowCells(key: string, fields: Iterable<readonly [string, Value]>, keyColumn?: string): Cell[] {
  const cells: Cell[] = [];
  let id: Value = key;
  for (const [name, value] of fields) {
    if (name !== 'id') cells.push({ fields: [name], type: 'register', value });
    else if (keyColumn !== undefined && keyColumn !== 'id') id = value;
  }
  // A row exists once it has an id, so the id is written last.
  cells.push({ fields: ['id'], type: 'register', value: id });
  return cells;
}

/** The limits of the store (docs/reference/LIMITS.md). Checking them here keeps a node from refusing half a file. */
const PATH_BYTES_MAX = 1_024;
const VALUE_BYTES_MAX = 2 ** 20;
export const DEPTH_MAX = 32;

export const SLASH_HINT = 'Change the id, or add --replace-slash _ to store it with an underscore.';

export interface Checked {
  readonly rowCount: number;
  readonly warnings: readonly string[];
}

/** Throws unless all keys differ and the store can hold every row. Warns of the rows that no collection shows. */
export function checkRows(table: Table, prefix: string): Checked {
  const lines = new Map<string, number>();
  // Without a prefix, or in an export, a key such as people/7 includes the name of its collection. In all other cases,
  // the key is the id of a row, and a slash in it gets a warning.
  const hasIds = prefix !== '' && table.detected.format !== 'csv export';
  const slashed: string[] = [];
  for (const { line, key, cells } of table.rows()) {
    const earlier = lines.get(key);
    if (earlier !== undefined)
      throw refusal(
        `Line ${line} repeats the key ${quoted(key)} of line ${earlier}.`,
        'Remove one of the rows, or choose a column with unique values with --key. For a key of several columns, repeat --key. If the rows have no ids, use --make-ids without --key.',
      );
    if (lines.set(key, line).size > ROWS_MAX) throw tooMany(line, 'rows');
    if (hasIds && key.includes('/') && cells[0]?.fields !== undefined) slashed.push(key);
    const keyBytes = bytesOf(prefix + key, line) + 1;
    for (const { fields: [name] = [], element, value = null } of cells) {
      const fieldBytes = name === undefined ? 0 : bytesOf(name, line) + 1;
      if (keyBytes + fieldBytes + (element === undefined ? 0 : bytesOf(element, line)) > PATH_BYTES_MAX)
        throw refusal(
          `Line ${line}: the key ${quoted(prefix + key)}, with a column name or set element, is longer than 1 KiB.`,
          'Shorten them, or choose another column with --key.',
        );
      if (bytesOf(value, line) > VALUE_BYTES_MAX)
        throw refusal(`Line ${line}: the value of ${quoted(name ?? key)} is larger than 1 MiB.`, 'Split the value.');
    }
  }
  const [first] = slashed;
  if (first === undefined) return { rowCount: lines.size, warnings: [] };
  const warning = `Line ${lines.get(first)}: the id ${quoted(first)} has a slash, so a collection under ${quoted(prefix)} will not show the row. Rows with such an id: ${count(slashed.length)}. ${SLASH_HINT}`;
  return { rowCount: lines.size, warnings: [warning] };
}

/** Throws if the keys of all `rows` already begin with `--prefix`, as in an export of that prefix. */
export function checkPrefix(rows: Iterable<{ readonly key?: unknown }>, options: TableOptions): void {
  const { prefix = '', allowDoublePrefix, makeIds } = options;
  if (prefix === '' || allowDoublePrefix || makeIds) return;
  let first: string | undefined;
  for (const { key } of rows) {
    if (typeof key !== 'string' || !key.startsWith(prefix)) return;
    first ??= key;
  }
  if (first === undefined) return;
  throw refusal(
    `The keys in the file already begin with ${quoted(prefix)}, so ${quoted(first)} would become ${quoted(prefix + first)}.`,
    'Omit --prefix. If you want those keys, add --allow-double-prefix.',
  );
}

/** Returns the size of a value as crdts/encoding/value.ts encodes it, or slightly more. Throws if it cannot be encoded. */
function bytesOf(value: Value, line: number, depth = 0): number {
  if (typeof value === 'string') {
    if (/\p{Surrogate}/u.test(value))
      throw refusal(`Line ${line}: ${quoted(value)} has half of a surrogate pair.`, 'Remove or complete it.');
    return 2 + Buffer.byteLength(value) + (value.match(/[\0\u0001]/g)?.length ?? 0);
  }
  if (typeof value === 'number')
    return Number.isSafeInteger(value) ? 1 + Math.ceil(Math.log2(Math.abs(value) + 2) / 8) : 9;
  if (typeof value === 'bigint') return 9 + Math.ceil(value.toString(16).length / 2);
  if (typeof value !== 'object' || value === null) return 1;
  if (value instanceof Date) return 9;
  if (value instanceof Uint8Array) return value.reduce((sum, byte) => sum + (byte < 2 ? 2 : 1), 2);
  if (depth >= DEPTH_MAX) throw tooDeep(line);
  const parts = (Array.isArray(value) ? value : Object.entries(value).flat()) as readonly Value[];
  return parts.reduce<number>((sum, part) => sum + bytesOf(part, line, depth + 1), 2);
}

export const tooDeep = (line: number): Failure =>
  refusal(`Line ${line}: a value is nested more than ${DEPTH_MAX} levels deep.`, 'Flatten it.');
