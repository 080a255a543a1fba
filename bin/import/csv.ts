/**
 * Converts CSV records to rows.
 *
 * A column has one type. It holds numbers if every cell reads back as typed, booleans if every cell is true or false,
 * and otherwise text. One `007` therefore keeps its whole column as text. A file that `hearsay export` wrote has a type
 * per cell instead (cells.ts).
 */
import type { Value } from '../../src/index.ts';
import { shellWord } from '../format.ts';
import { type Column, columnOf, KEY_HEADER, textOf, valueOf } from './cells.ts';
import { type CsvRecord, type Layout, layoutOf, widthOf } from './layout.ts';
import { headerMatcher, totalsRows } from './summary-rows.ts';
import {
  type Cell,
  count,
  emptyKey,
  isPairs,
  keyColumnOf,
  listOf,
  plainCells,
  quoted,
  refusal,
  rowCells,
  type Table,
  type TableOptions,
} from './table.ts';

type ColumnType = 'text' | 'number' | 'boolean';

export function csvTable(text: string, options: TableOptions): Table {
  const layout = layoutOf(text, options);
  const { delimiter, header } = layout;
  const isExport = header.cells.includes(KEY_HEADER);
  const names = header.cells.slice(0, widthOf(header.cells)).map((name) => (isExport ? name : name.trim()));
  const present = names.filter((name) => name !== '');
  checkShape(layout, names, options);
  if (isExport) return exportedTable(layout, names, options);
  const keyColumn = keyColumnOf(present, options.key, header.line);
  const keyAt = names.indexOf(keyColumn);
  checkOneHeader(layout, headerMatcher(names, keyColumn));
  const totals = new Set(totalsToSkip(layout, present.length, keyAt, options));
  const records = layout.records.filter((record) => !totals.has(record));
  const grouping = groupingIn(records, delimiter);
  const mayGroup = names.map((_, at) => grouping(at) === 'likely');
  for (const name of [...(options.text ?? []), ...(options.number ?? [])])
    if (!present.includes(name))
      throw refusal(
        `Line ${header.line}: no column is called ${quoted(name)}. The columns are ${listOf(present)}.`,
        'Check --text and --number.',
      );
  const types = names.map((name, at): ColumnType => {
    if (options.text?.includes(name) || (name === 'id' && at === keyAt)) return 'text';
    return options.number?.includes(name) ? 'number' : typeOf(records, at, mayGroup[at] as boolean);
  });
  const hasPairs = isPairs(present, keyColumn);
  const columns = names.map((name, at) => ({ name, type: types[at] as string })).filter(({ name }) => name !== '');
  return {
    detected: { format: 'csv', delimiter, headerLine: header.line, keyColumn, columns },
    warnings: [
      ...(totals.size > 0 ? [`Rows of totals left out: ${count(totals.size)}.`] : []),
      ...names.flatMap((name, at) => {
        if (at === keyAt || options.text?.includes(name)) return [];
        if (types[at] === 'text') return whyText(records, name, at, mayGroup[at] as boolean);
        return grouping(at) === 'possible' && !options.number?.includes(name) ? whyFraction(records, name, at) : [];
      }),
    ],
    *rows() {
      for (const { line, cells } of records) {
        const key = cells[keyAt]?.trim() ?? '';
        if (key === '') throw emptyKey(line, keyColumn);
        const fields: [string, Value][] = [];
        for (const [at, cell] of cells.entries()) {
          if (cell === '' || (hasPairs && at === keyAt)) continue;
          const name = names[at] as string;
          if (types[at] === 'number') fields.push([name, numberOf(cell, name, line, mayGroup[at] as boolean)]);
          else fields.push([name, types[at] === 'boolean' ? cell.toLowerCase() === 'true' : cell]);
        }
        const parts = hasPairs ? fields.flatMap(([, value]) => plainCells(value)) : rowCells(key, fields, keyColumn);
        yield { line, key, cells: parts };
      }
    },
  };
}

/** Throws unless each cell belongs to exactly one named column. */
function checkShape({ header, records }: Layout, names: readonly string[], { allowShortRows }: TableOptions): void {
  const twice = names.find((name, at) => name !== '' && names.indexOf(name) !== at);
  if (twice !== undefined)
    throw refusal(
      `Line ${header.line}: two columns are called ${quoted(twice)}.`,
      'Rename one. If this line is not the header, use --header-line.',
    );
  // Some programs end every row except the header with a delimiter.
  const shortest = records.reduce((least, { cells }) => Math.min(least, cells.length), Number.POSITIVE_INFINITY);
  const lengthMax = Math.max(header.cells.length, shortest);
  for (const { line, cells } of records) {
    const sizes = `Line ${line} has ${cells.length} ${cells.length === 1 ? 'cell' : 'cells'}, but the header on line ${header.line} has ${names.length}.`;
    if (cells.length > lengthMax || widthOf(cells) > header.cells.length)
      throw refusal(
        sizes,
        'Put quotes around a cell that contains the delimiter, or use --delimiter or --header-line.',
      );
    if (cells.length < names.length && allowShortRows !== true)
      throw refusal(sizes, 'Complete or remove the row. If the missing cells are empty, use --allow-short-rows.');
    const unnamed = cells.findIndex((cell, at) => cell !== '' && !names[at]);
    if (unnamed >= 0)
      throw refusal(
        `Line ${line} has a value in column ${unnamed + 1}, which has no name on line ${header.line}.`,
        'Name the column. If that line is not the header, use --header-line.',
      );
  }
}

function checkOneHeader({ records }: Layout, isHeader: (cells: readonly string[]) => boolean): void {
  const repeated = records.find(({ cells }) => isHeader(cells));
  if (repeated !== undefined)
    throw refusal(`Line ${repeated.line} repeats the header.`, 'Remove it, or import each table from its own file.');
}

/** Throws if there are rows of totals, and the options do not say what to do with them. */
function totalsToSkip({ records }: Layout, columnCount: number, keyAt: number, options: TableOptions): CsvRecord[] {
  if (options.totals === 'keep') return [];
  const isDecided = (record: CsvRecord): boolean => options.lastRow === 'keep' && record === records.at(-1);
  const totals = totalsRows(records, columnCount, keyAt).filter((record) => !isDecided(record));
  const [first] = totals;
  if (first === undefined || options.totals === 'skip') return totals;
  throw refusal(`Line ${first.line} could be a row of totals.`, 'Use --totals skip, or --totals keep.');
}

/** Spreadsheets keep 15 digits. A longer integer is an identifier. */
const LONG_INTEGER = /^-?\d{16,}$/;
const THOUSANDS = /^[+-]?[1-9]\d{0,2}[.,]\d{3}$/;

/** A number with a decimal comma or two thousands points, and perhaps a unit: `9,50 €`, `1.234,567`, `1.234.567`. */
const COMMA_STYLE =
  /^[+-]?(?:\d+,(?:\d{1,2}|\d{4,})|0,\d+|\d{1,3}(?:\.\d{3})+,\d+|[1-9]\d{0,2}(?:\.\d{3}){2})\s?[\p{Sc}%]?$/u;

/**
 * Returns a function that tells whether `1.234` in a column means 1234. That is likely where spreadsheets save with semicolons, and
 * beside a decimal comma. With tabs, which spreadsheets use in every language, it is possible. Without semicolons, a cell such as
 * `0.5` rules it out for its column.
 */
function groupingIn(records: readonly CsvRecord[], delimiter: string): (at: number) => 'likely' | 'possible' | 'no' {
  if (delimiter === ';') return () => 'likely';
  const hasCommas = records.some(({ cells }) => cells.some((cell) => COMMA_STYLE.test(cell)));
  const isFraction = (cell = ''): boolean => /^-?\d+\.\d+$/.test(cell) && !THOUSANDS.test(cell);
  return (at) => {
    if ((!hasCommas && delimiter === ',') || records.some(({ cells }) => isFraction(cells[at]))) return 'no';
    return hasCommas ? 'likely' : 'possible';
  };
}

function whyFraction(records: readonly CsvRecord[], name: string, at: number): string[] {
  const { line, cells } = records.find((record) => THOUSANDS.test(record.cells[at] ?? '')) ?? {};
  if (cells === undefined) return [];
  return [
    `Column ${quoted(name)} is read with a decimal point. If ${cells[at]} on line ${line} is a whole number, use --text ${shellWord(name)}`,
  ];
}

/** Whether a cell reads back as typed. With `mayGroup`, 1.234 may mean 1234, so it does not. */
const isNumber = (cell: string, mayGroup: boolean): boolean =>
  /^-?\d+(?:\.\d+)?$/.test(cell) &&
  !LONG_INTEGER.test(cell) &&
  !(mayGroup && THOUSANDS.test(cell)) &&
  String(Number(cell)) === cell;

/** Explains a text column that mostly looks like numbers, unless its cause is an identifier such as 007. */
function whyText(records: readonly CsvRecord[], name: string, at: number, mayGroup: boolean): string[] {
  const filled = records.filter(({ cells }) => cells[at]);
  const numeric = filled.filter(({ cells }) =>
    /^[-+−(]?\p{Nd}[\p{Nd}.,\s]*(?:e[+-]?\d+|[-)])?$/iu.test(cells[at] ?? ''),
  );
  const cause = filled.find(({ cells }) => !isNumber(cells[at] ?? '', mayGroup));
  const cell = cause?.cells[at] ?? '';
  if (cause === undefined || numeric.length < filled.length / 2) return [];
  if (/^0\d|^\d+\.\d+\./.test(cell) || LONG_INTEGER.test(cell)) return [];
  return [
    `Column ${quoted(name)} is text, because line ${cause.line} has ${quoted(cell)}. For numbers, use --number ${shellWord(name)}`,
  ];
}

function typeOf(records: readonly CsvRecord[], at: number, mayGroup: boolean): ColumnType {
  let type: ColumnType | undefined;
  for (const { cells } of records) {
    const cell = cells[at];
    if (!cell) continue;
    const own = isNumber(cell, mayGroup) ? 'number' : /^(?:true|false)$/i.test(cell) ? 'boolean' : 'text';
    if (own === 'text' || own !== (type ??= own)) return 'text';
  }
  return type ?? 'text';
}

/** Also reads the forms that only `--number` accepts, such as 9.50 and 9,5. */
function numberOf(cell: string, name: string, line: number, mayGroup: boolean): number {
  if (isNumber(cell, mayGroup)) return Number(cell);
  const problem = !/^[+-]?\d+(?:[.,]\d+)?(?:e[+-]?\d\d?)?$/i.test(cell)
    ? 'is not a plain number'
    : THOUSANDS.test(cell)
      ? 'has either a decimal or a thousands separator'
      : cell.replace(/e.*|\D/gi, '').length > 15
        ? 'has more than 15 digits'
        : undefined;
  if (problem === undefined) return Number(cell.replace(',', '.'));
  throw refusal(
    `Line ${line}: ${quoted(cell)} in column ${quoted(name)} ${problem}.`,
    'Write it like 1234.5, or leave out --number to keep the column as text.',
  );
}

function exportedTable(layout: Layout, names: readonly string[], options: TableOptions): Table {
  const { delimiter, header, records } = layout;
  // A key may be called ~key, so only an exact copy is a header.
  checkOneHeader(layout, (cells) => names.length > 1 && names.every((name, at) => name === cells[at]?.trimStart()));
  if ((options.key ?? KEY_HEADER) !== KEY_HEADER || options.text !== undefined || options.number !== undefined)
    throw refusal(
      `Line ${header.line} has the column ${KEY_HEADER}, so the file is an export with its own keys and types.`,
      'Leave out --key, --text and --number.',
    );
  const keyAt = names.indexOf(KEY_HEADER);
  const columns = names.map((name) => reading(header.line, name, () => columnOf(name)));
  return {
    detected: { format: 'csv export', delimiter, headerLine: header.line, keyColumn: KEY_HEADER },
    *rows() {
      for (const { line, cells } of records) {
        const key = cells[keyAt];
        if (!key) throw emptyKey(line, KEY_HEADER);
        const parts = cells.flatMap((cell, at) =>
          cell === '' || at === keyAt ? [] : reading(line, cell, () => cellsOf(columns[at] as Column, cell, delimiter)),
        );
        yield { line, key: reading(line, key, () => textOf(key)), cells: parts };
      }
    },
  };
}

function reading<T>(line: number, cell: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw refusal(
      `Line ${line}: cannot read the cell ${quoted(cell)}. ${(error as Error).message}`,
      "Correct it. If it is text, put an apostrophe (') before it.",
    );
  }
}

/** The largest change of a counter in one import. */
const COUNTER_MAX = 2n ** 58n;

function cellsOf({ field, type }: Column, cell: string, delimiter: string): Cell[] {
  const place = { type, ...(field !== undefined && { fields: [field] }) };
  if (delimiter !== ',' && /^-?\d+,\d+$/.test(cell)) throw new Error('Write numbers with a decimal point.');
  const value = valueOf(cell);
  if (type === 'register') return [{ ...place, value }];
  if (type === 'counter') {
    const isInteger = Number.isSafeInteger(value) || typeof value === 'bigint';
    if (isInteger && (value as bigint) <= COUNTER_MAX && (value as bigint) >= -COUNTER_MAX)
      return [{ ...place, value }];
    throw new Error('A counter must be an integer of at most 2^58.');
  }
  if (type === 'set' || type === 'set-remove-wins') {
    if (Array.isArray(value)) return (value as readonly Value[]).map((element) => ({ ...place, element }));
    throw new Error('A set must be a JSON array.');
  }
  if (value === true) return [place];
  throw new Error('A flag must be true or empty. An import cannot turn it off.');
}
