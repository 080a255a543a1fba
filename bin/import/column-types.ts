/**
 * Finds the type of a CSV column.
 *
 * A column holds numbers if every cell reads back as typed, booleans if every cell is true or false, and otherwise text. One
 * `007` therefore keeps its whole column as text.
 */
import { shellQuote } from '../formats/format.ts';
import type { CsvRecord } from './layout.ts';
import { CellError, quoted } from './table.ts';

export type ColumnType = 'text' | 'number' | 'boolean';

/** Spreadsheets keep 15 digits. A longer integer is an identifier. */
const LONG_INTEGER = /^-?\d{16,}$/;
export const THOUSANDS = /^[+-]?[1-9]\d{0,2}[.,]\d{3}$/;

/** A number with a decimal comma or two thousands points, and perhaps a unit: `9,50 €`, `1.234,567`, `1.234.567`. */
export const COMMA_STYLE =
  /^[+-]?(?:\p{Sc}\s?-?)?(?:\d+,(?:\d{1,2}|\d{4,})|0,\d+|\d{1,3}(?:[.\s]\d{3})+,\d+|[1-9]\d{0,2}(?:\.\d{3}){2})\s?(?:[\p{Sc}%]|[A-Z]{3})?$/u;
const DOTTED_DATE = /^\d\d?\.\d\d?\.\d{4}\b|^\d\d\.\d\d\.\d\d$/;

/**
 * Returns a function that tells whether `1.234` in a column means 1234. That is likely where spreadsheets save with semicolons, and
 * beside a decimal comma. With tabs, which spreadsheets use in every language, it is possible, and also beside a date such as
 * `04.01.2027`. Without semicolons, a cell such as
 * `0.5` rules it out for its column.
 */
export function groupingIn(
  records: readonly CsvRecord[],
  delimiter: string,
): (at: number) => 'likely' | 'possible' | 'no' {
  if (delimiter === ';') return () => 'likely';
  const hasCommas = records.some(({ cells }) => cells.some((cell) => COMMA_STYLE.test(cell)));
  const isEnglish = delimiter === ',' && !records.some(({ cells }) => cells.some((cell) => DOTTED_DATE.test(cell)));
  const isFraction = (cell = ''): boolean => /^-?\d+\.\d+$/.test(cell) && !THOUSANDS.test(cell);
  return (at) => {
    if ((!hasCommas && isEnglish) || records.some(({ cells }) => isFraction(cells[at]))) return 'no';
    return hasCommas ? 'likely' : 'possible';
  };
}

/** Whether a cell reads back as typed. With `mayGroup`, 1.234 may mean 1234, so it does not. */
export const isNumber = (cell: string, mayGroup: boolean): boolean =>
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
    `Column ${quoted(name)} is text, because line ${cause.line} has ${quoted(cell)}. For numbers, ${cell.includes('%') ? 'remove the units and ' : ''}use --number ${shellQuote(name)}`,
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

/** How a spreadsheet shows a long number, and saves it as CSV. The barcode 4006380000017 becomes 4.00638E+12. */
const ROUNDED = /^\d(?:[.,]\d+)?E\+0?[1-9]\d$/i;

/** Throws `CellError`. */
export function checkNotRounded(cell: string, column: string, isQuantity = false): void {
  if (!ROUNDED.test(cell)) return;
  throw new CellError(
    'looks like a long number that a spreadsheet has rounded',
    `Its last digits are lost. Format the column as text in the spreadsheet, and enter them again. If the cell is right, use ${isQuantity ? '--number' : '--text'} ${shellQuote(column)}`,
  );
}
