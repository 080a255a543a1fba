/**
 * The files of `export --collection`, and what a member and the commands tell each other about them.
 *
 *     id,title,zip,due,tags
 *     a,'=1+1,01234,2027-02-01,"[""red""]"
 *
 * The schema has the types, so cells are plain wherever it tells how to read them, and pandas and R get the app's values.
 * Import removes an apostrophe only where some export would have put one. `'s-Hertogenbosch` in somebody's own file therefore keeps it.
 *
 * Users keep these files, so import must go on reading what earlier releases wrote, including `STORED_SUFFIX` and
 * `VALUE_TAG`. `FileColumn`, `RowReport`, `ImportAnswer` and `ExportEnd` are JSON of the HTTP API, so their fields are
 * public.
 */
import type { ValueKind } from '../../core/schema/description.ts';
import type { RowIssue } from '../../core/schema/row-input.ts';
import { cellOf, csvLine } from './cells.ts';
import { jsonText } from './controls.ts';

export const FILE_FORMATS = ['csv', 'json', 'jsonl'] as const;

export type FileFormat = (typeof FILE_FORMATS)[number];

/** Ends the name of a column with the stored form of a field that the app transforms or converts. */
export const STORED_SUFFIX = ' (stored)';

export interface FileColumn {
  readonly name: string;
  /** The stored name of the field, if this column has its stored form. */
  readonly storedName?: string;
  readonly type: 'register' | 'counter' | 'stock' | 'set';
  /** Of a value, or of an element of a set. For an untyped field, this is a guess: the kind of its default, or else those that it accepts, if any. */
  readonly kinds: readonly ValueKind[];
  readonly isUntyped?: true;
  /** The default is '', so an empty cell can stand for the empty string. */
  readonly isBlankByDefault?: true;
  /** In an export: every date is a midnight in UTC. Other programs expect one format in a column. */
  readonly hasOnlyDays?: true;
  /** `self` and `tree` refer to the same collection. `tree` cascades, so it may have no cycle. */
  readonly reference?: 'other' | 'self' | 'tree';
  /** The collection that a reference leads to, with its prefix. */
  readonly parent?: string;
  /** What the member cannot do for this column without the app's code. */
  readonly lacks?: readonly ('transform' | 'check' | 'default')[];
}

/** What a dry run of `POST /v1/collection/import` says about a row. */
export interface RowReport {
  readonly id: string;
  /** Why the row would be refused. */
  readonly issues: readonly RowIssue[];
  /** The stored values that the import leaves, and that the app does not show. */
  readonly unshown: readonly RowIssue[];
  /** The unique values that the row would take. Rows in different requests must not have the same hash. */
  readonly claims: readonly { readonly field: string; readonly hash: string }[];
}

export interface ImportCounts {
  created: number;
  updated: number;
  unchanged: number;
  /** Stocks that exist with another amount. */
  keptStocks: number;
  /** Fields that have a value, although their cells are empty. */
  keptValues: number;
}

export const noCounts = (): ImportCounts => ({ created: 0, updated: 0, unchanged: 0, keptStocks: 0, keptValues: 0 });

export interface ImportAnswer extends ImportCounts {
  readonly lastPosition?: string | undefined;
  readonly restartedStocks?: number;
  /** Only in a dry run. */
  readonly columns?: readonly FileColumn[];
  readonly reports?: readonly RowReport[];
}

/** The answer of `POST /v1/import/known`. */
export interface KnownRows {
  readonly stored: string[];
  readonly deleted: string[];
}

/** The key of the set with the ids that `import --make-ids` has written under a prefix. It is stored, so it must not change. */
export const importedKeyOf = (prefix: string): string => `~imported:${prefix}`;

/** The last line of a collection's export without a format. */
export interface ExportEnd {
  end: number;
  orphans: number;
  hidden: number;
  /** The number of rows that are in the trash, or descend from a trashed or purged row. Omitted if 0. */
  trashed?: number;
  /** The fields with a stored value that the app rejects, and the first of them. The file has what the app shows instead. */
  invalid?: { count: number; id: string; field: string };
  missing?: { damaged: number; keys: string[] };
}

/** A row in tagged JSON, in which a name that starts with `$` has a second one. */
export type JsonRow = Readonly<Record<string, unknown>>;

export const jsonName = (name: string): string => (name.startsWith('$') ? `$${name}` : name);

export interface FileWriter {
  readonly start: string;
  readonly row: (row: JsonRow, isFirst: boolean) => string;
  readonly end: string;
}

export function fileWriter(format: FileFormat, columns: readonly FileColumn[]): FileWriter {
  const keys = columns.map(({ name }) => jsonName(name));
  const textOf = (row: JsonRow): string => {
    const plain = { ...row };
    for (const [at, key] of keys.entries()) if (Object.hasOwn(row, key)) plain[key] = plainJson(columns[at]!, row[key]);
    return rowText(plain);
  };
  if (format === 'jsonl') return { start: '', row: (row) => `${textOf(row)}\n`, end: '' };
  if (format === 'json')
    return { start: '[', row: (row, isFirst) => `${isFirst ? '' : ','}\n${textOf(row)}`, end: '\n]\n' };
  const cellsOf = (row: JsonRow): string[] =>
    keys.map((key, at) => (Object.hasOwn(row, key) ? valueCell(columns[at]!, row[key]) : ''));
  return {
    // Excel needs the byte order mark to recognise UTF-8.
    start: `\ufeff${csvLine(['id', ...columns.map(({ name }) => textCell(name))])}`,
    row: (row) => csvLine([plainCell(row['id'] as string), ...cellsOf(row)]),
    end: '',
  };
}

const STRING_OR_LONG_INTEGER = /"[^"\\]*(?:\\.[^"\\]*)*"|(?<![\d.])\d{16,}(?![\d.])/g;

/** Import takes an integer beyond 2^53 for an identifier, so such a number gets an exponent. */
function rowText(row: JsonRow): string {
  const text = jsonText(row);
  if (!/\d{16}/.test(text)) return text;
  return text.replace(STRING_OR_LONG_INTEGER, (part) =>
    Number(part) > Number.MAX_SAFE_INTEGER ? Number(part).toExponential() : part,
  );
}

/** Holds a value that an untyped column would read as the kind of its default, such as 12 among text, or 'no' among booleans. */
export const VALUE_TAG = '$value';

function needsTag(kinds: FileColumn['kinds'], json: unknown): boolean {
  if (kinds.includes('string')) return typeof json !== 'string';
  if (typeof json === 'number') return kinds.includes('boolean');
  return typeof json === 'string' && kinds.length > 0;
}

/** Whether text in this column can only be meant as a date. */
export const takesDatesAsText = ({ kinds, isUntyped, type }: FileColumn): boolean =>
  kinds.includes('date') && !kinds.includes('string') && !(isUntyped && type === 'set');

/** Removes the tag of a date or a bigint, where the column's kinds tell import to restore it. */
function untagged(column: FileColumn, json: unknown): unknown {
  if (column.type === 'set' && Array.isArray(json))
    return json.map((each) => untagged({ ...column, type: column.isUntyped ? 'set' : 'register' }, each));
  const { $date, $bigint } = Object(json) as { $date?: string; $bigint?: string };
  if ($date !== undefined && /^\d/.test($date) && takesDatesAsText(column)) return $date;
  const isBigint = !column.isUntyped && column.kinds.every((kind) => kind === 'bigint' || kind === 'null');
  return isBigint && Number.isSafeInteger(Number($bigint)) ? Number($bigint) : json;
}

/** In JSON, a `field()` whose default is a date reads such text as a date. */
export const isDateText = (json: unknown): boolean => typeof json === 'string' && /^\d{4}-\d\d-\d\d(?:T|$)/.test(json);

function plainJson(column: FileColumn, json: unknown): unknown {
  const isMistakable = column.isUntyped && takesDatesAsText(column) && isDateText(json);
  return isMistakable ? { [VALUE_TAG]: json } : untagged(column, json);
}

/** Null, in a column without text. Both pandas and R read it as a missing value. */
export const NULL_CELL = 'NA';

function valueCell(column: FileColumn, json: unknown): string {
  const { type, kinds, isUntyped, isBlankByDefault, hasOnlyDays } = column;
  if (isUntyped && type !== 'set' && needsTag(kinds, json)) return cellOf({ [VALUE_TAG]: json });
  if (json === null && kinds.includes('null') && !kinds.includes('string')) return NULL_CELL;
  // R reads `true` as text.
  if (typeof json === 'boolean') return json ? 'TRUE' : 'FALSE';
  if (json === '' && isBlankByDefault) return '';
  if (typeof json === 'string') {
    const isOnlyText =
      kinds.includes('string') && kinds.every((kind) => kind === 'string' || (kind === 'null' && !isUntyped));
    return isOnlyText ? plainCell(json) : textCell(json);
  }
  const plain = untagged(column, json);
  if (typeof plain !== 'string') return cellOf(plain);
  return hasOnlyDays ? plain.replace('T00:00:00.000Z', '') : plain;
}

/**
 * Text that needs its mark even in a column of text: a formula, which a signed number is not, and what import would trim,
 * decode or refuse.
 */
const UNSAFE_TEXT = /^(?:$|\s|"[\s"]*[+-]|[\s"]*[=@＝＋－＠]|[+-](?!\d+(?:[.,]\d+)?$)|null$|\{"\$|[\d.,]+E\+\d+$)|\s$/;

/** For a column that has only text. */
function plainCell(text: string): string {
  const cell = textCell(text);
  return cell[0] === "'" && !UNSAFE_TEXT.test(text) && markedText(text) === undefined ? text : cell;
}

/** Whether a spreadsheet may take the text for a number, an amount, a date or a time. */
export const looksNumeric = (text: string): boolean =>
  /^[\d\p{Sc}(+-][\d\p{Sc}\p{Zs}().,:/%'’ETZ+-]*$/u.test(text) && /\d/.test(text);

function textCell(text: string): string {
  const cell = cellOf(text);
  return cell === text && (looksNumeric(text) || /\s$/.test(text)) ? `'${text}` : cell;
}

/** Returns the text of a cell that an export has marked as text. Returns undefined for any other cell. */
export function markedText(cell: string): string | undefined {
  if (cell[0] !== "'" && cell[0] !== '"') return undefined;
  try {
    const text = cell[0] === "'" ? cell.slice(1) : (JSON.parse(cell) as string);
    return textCell(text) === cell ? text : undefined;
  } catch {
    // It only starts with a quotation.
    return undefined;
  }
}
