/**
 * Finds the type of a CSV column, and reads its numbers.
 *
 * A column holds numbers if every cell reads back as typed, booleans if every cell is true or false, and otherwise text. One
 * `007` therefore keeps its whole column as text.
 */
import { shellQuote } from '../format.ts';
import type { CsvRecord } from './layout.ts';
import { quoted, refusal, type TableOptions } from './table.ts';

export type ColumnType = 'text' | 'number' | 'boolean';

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
export function groupingIn(
  records: readonly CsvRecord[],
  delimiter: string,
): (at: number) => 'likely' | 'possible' | 'no' {
  if (delimiter === ';') return () => 'likely';
  const hasCommas = records.some(({ cells }) => cells.some((cell) => COMMA_STYLE.test(cell)));
  const isFraction = (cell = ''): boolean => /^-?\d+\.\d+$/.test(cell) && !THOUSANDS.test(cell);
  return (at) => {
    if ((!hasCommas && delimiter === ',') || records.some(({ cells }) => isFraction(cells[at]))) return 'no';
    return hasCommas ? 'likely' : 'possible';
  };
}

export function whyFraction(records: readonly CsvRecord[], name: string, at: number): string[] {
  const { line, cells } = records.find((record) => THOUSANDS.test(record.cells[at] ?? '')) ?? {};
  if (cells === undefined) return [];
  return [
    `Column ${quoted(name)} is read with a decimal point. If ${cells[at]} on line ${line} is a whole number, use --text ${shellQuote(name)}`,
  ];
}

/** Whether a cell reads back as typed. With `mayGroup`, 1.234 may mean 1234, so it does not. */
const isNumber = (cell: string, mayGroup: boolean): boolean =>
  /^-?\d+(?:\.\d+)?$/.test(cell) &&
  !LONG_INTEGER.test(cell) &&
  !(mayGroup && THOUSANDS.test(cell)) &&
  String(Number(cell)) === cell;

const UNIT = /\s?[\p{Sc}%]\s?/u;

/** Explains a text column that mostly looks like numbers, unless its cause is an identifier such as 007. */
export function whyText(records: readonly CsvRecord[], name: string, at: number, mayGroup: boolean): string[] {
  const filled = records.filter(({ cells }) => cells[at]);
  const numeric = filled.filter(({ cells }) =>
    /^[-+−(]?\p{Nd}[\p{Nd}.,\s]*(?:e[+-]?\d+|[-)])?$/iu.test((cells[at] ?? '').replace(UNIT, '')),
  );
  const cause = filled.find(({ cells }) => !isNumber(cells[at] ?? '', mayGroup));
  const cell = cause?.cells[at] ?? '';
  if (cause === undefined || numeric.length < filled.length / 2) return [];
  if (/^0\d|^\d+\.\d+\./.test(cell) || LONG_INTEGER.test(cell)) return [];
  return [
    `Column ${quoted(name)} is text, because line ${cause.line} has ${quoted(cell)}. For numbers, ${UNIT.test(cell) ? 'remove the units and ' : ''}use --number ${shellQuote(name)}`,
  ];
}

export function typeOf(records: readonly CsvRecord[], at: number, mayGroup: boolean): ColumnType {
  let type: ColumnType | undefined;
  for (const { cells } of records) {
    const cell = cells[at];
    if (!cell) continue;
    const own = isNumber(cell, mayGroup) ? 'number' : /^(?:true|false)$/i.test(cell) ? 'boolean' : 'text';
    if (own === 'text' || own !== (type ??= own)) return 'text';
  }
  return type ?? 'text';
}

/** A number has one kind of separator between its groups. In `1 234.567`, the point is therefore a decimal mark. */
const GROUPED = {
  comma: /^[+-]?(?:\d+|[1-9]\d{0,2}([.'\s])\d{3}(?:\1\d{3})*)(?:,\d+)?$/,
  point: /^[+-]?(?:\d+|[1-9]\d{0,2}([,'\s])\d{3}(?:\1\d{3})*)(?:\.\d+)?$/,
} as const;

/**
 * Returns the function that reads a cell of a number column, or throws. It also reads the forms that only `--number` accepts, such as
 * 9.50 and 9,5. Only with `decimal` does it read grouped digits, such as 1.234,50.
 */
export function numberReader(
  name: string,
  mayGroup: boolean,
  decimal: TableOptions['decimal'],
  isAmount = false,
): (cell: string, line: number) => number {
  return (cell, line) => {
    if (decimal === undefined && isNumber(cell, mayGroup)) return Number(cell);
    const problem = problemOf(cell, decimal);
    if (problem === undefined) return Number(cell.replace(SEPARATORS[decimal ?? 'none'], '').replace(',', '.'));
    throw refusal(
      `Line ${line}: ${quoted(cell)} in column ${quoted(name)} ${problem}.`,
      `For grouped digits, use --decimal comma (1.234,5) or --decimal point (1,234.5). ${isAmount ? 'Otherwise write a whole number, without a unit.' : 'Or leave out --number to keep the column as text.'}`,
    );
  };
}

/** What groups the digits, by decimal mark. */
const SEPARATORS = { comma: /[.'\s]/g, point: /[,'\s]/g, none: /\s/g } as const;

function problemOf(cell: string, decimal: TableOptions['decimal']): string | undefined {
  if (decimal !== undefined) {
    if (!GROUPED[decimal].test(cell)) return `is not a number with a decimal ${decimal}`;
  } else if (!/^[+-]?\d+(?:[.,]\d+)?(?:e[+-]?\d\d?)?$/i.test(cell)) return 'is not a plain number';
  else if (THOUSANDS.test(cell)) return 'has either a decimal or a thousands separator';
  return cell.replace(/e.*|\D/gi, '').length > 15 ? 'has more than 15 digits' : undefined;
}
