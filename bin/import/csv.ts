/** Converts CSV records to rows. A column has one type (column-types.ts), but a file that `hearsay export` wrote has one per cell (cells.ts). */
import type { Value } from '../../src/index.ts';
import { usageFailure } from '../output/failure.ts';
import { type Column, KEY_HEADER } from '../../src/api/text/cells.ts';
import { amountTypesOf } from './amounts.ts';
import { columnOf, textOf, valueOf } from './cells.ts';
import { isData } from './cell-shapes.ts';
import { checkIgnored, chosenAmong } from './chosen-columns.ts';
import { checkNotRounded, type ColumnType, groupingIn, typeOf, whyText } from './column-types.ts';
import { detectedKey, emptyKey, idOf, isKeyName, type Key, keyOf } from './keys.ts';
import { type CsvRecord, type Layout, layoutOf, widthOf } from './layout.ts';
import { idMaker } from './made-ids.ts';
import { withoutMissing } from './missing-values.ts';
import { numberReader } from './numbers.ts';
import { checkOneTable } from './second-table.ts';
import { headerMatcher, isBalanceRow, totalsRows } from './summary-rows.ts';
import {
  type Cell,
  count,
  flagsFor,
  isPairs,
  listOf,
  plainCells,
  quoted,
  readCell,
  refusal,
  respelled,
  rowCells,
  type Table,
  type TableOptions,
} from './table.ts';

/** The rows of a CSV file, before its columns have types. */
export interface Grid extends Layout, Key {
  /** By position. A column that is empty, or that a flag leaves out, has the name ''. */
  readonly names: readonly string[];
  /** Like `names`, with the columns that a flag leaves out. */
  readonly allNames: readonly string[];
  readonly warnings: readonly string[];
}

export function csvTable(text: string, options: TableOptions): Table {
  const layout = layoutOf(text, options);
  const { cells, line } = layout.header;
  if (!cells.includes(KEY_HEADER)) {
    checkIgnored(
      cells.map((name) => name.trim()),
      options,
      line,
    );
    return typedTable(gridOf(layout, options), options);
  }
  checkOneTable(layout.records, options);
  return exportedTable(withoutRowNumbers(layout), options);
}

/** Checks the shape of the table, finds its key, and leaves out what is no data. Columns may share a name if `mayRepeat` allows it. */
export function gridOf(whole: Layout, options: TableOptions, mayRepeat?: (name: string) => boolean): Grid {
  if (options.rows !== undefined) throw usageFailure('--rows applies only to JSON.', 'Leave it out.');
  checkOneTable(whole.records, options);
  const warnings: string[] = [];
  const layout = withoutRowNumbers(whole);
  if (layout !== whole)
    warnings.push('The first column is left out, because it has no name and only numbers the rows.');
  const { header } = layout;
  const headers = header.cells.slice(0, widthOf(header.cells)).map((name) => name.trim());
  const isChosen = chosenAmong(headers, options, header.line);
  const isKeyless = options.makeIds === true || !headers.some((name) => isKeyName(name, options.key));
  if (isKeyless && options.headerLine === undefined) checkHasHeader(layout);
  // Without a key, nothing else shows that the right line is the header.
  if (options.makeIds && layout.hasTitle)
    warnings.push(`The lines above the header on line ${header.line} are left out.`);
  // A column that is left out may lack a name, or share one.
  const isSkipped = (name: string): boolean => !isChosen(name) && !isKeyName(name, options.key);
  const isUnclear = (name: string, at: number): boolean => name === '' || headers.indexOf(name) < at;
  checkShape(
    layout,
    headers.map((name, at) =>
      (isSkipped(name) || mayRepeat?.(name)) && isUnclear(name, at) ? `${name} (column ${at + 1})` : name,
    ),
    options,
  );
  const names = respelled(headers, options, header.line);
  const present = names.filter((name) => name !== '');
  function* cellsIn(name: string): Generator<unknown> {
    const at = names.indexOf(name);
    for (const { cells } of layout.records) yield cells[at];
  }
  const key = keyOf(present, cellsIn, options, header.line);
  const { keyColumns } = key;
  const [firstKey = ''] = keyColumns;
  checkOneHeader(layout, headerMatcher(names, firstKey || (present[0] ?? '')));
  if (options.makeIds && options.lastRow !== 'keep') checkNoFooter(layout);
  const totals = new Set(totalsToSkip(layout, present.length, names.indexOf(firstKey), options));
  if (totals.size > 0) warnings.push(`Rows of totals left out: ${count(totals.size)}.`);
  const kept = names.map((name, at) => (isChosen(headers[at]!) || keyColumns.includes(name) ? name : ''));
  const records = layout.records.filter((record) => !totals.has(record));
  checkEnd({ ...layout, records }, options);
  const filled = withoutMissing(
    records,
    kept.map((name) => (keyColumns.includes(name) ? '' : name)),
    options,
  );
  return {
    ...layout,
    records: filled.records,
    names: kept,
    allNames: names,
    ...key,
    warnings: [...warnings, ...filled.warnings],
  };
}

/**
 * Returns the function that gives the id of each record in turn. `tidied` gives the text of a key cell. The function throws if
 * a spreadsheet has rounded one.
 */
export function idReader(
  { allNames, records, keyColumns, idsMadeFrom }: Grid,
  options: TableOptions,
  tidied: (cell: string) => string,
): (record: CsvRecord) => string {
  if (idsMadeFrom !== undefined) {
    // The ids of stored rows are hashes of these names and cells, so what is passed here must not change (made-ids.ts).
    const used = [...allNames.entries()].filter(([, name]) => idsMadeFrom.includes(name));
    return idMaker(
      records,
      ({ cells, original = cells }) => used.map(([at, name]) => [name, original[at] ?? '']),
      options,
    );
  }
  return ({ line, cells }) => {
    const parts = keyColumns.map((column) => {
      const cell = cells[allNames.indexOf(column)] ?? '';
      if (!options.text?.includes(column)) readCell(line, column, cell, () => checkNotRounded(cell.trim(), column));
      return tidied(cell);
    });
    return idOf(parts, keyColumns, line, options);
  };
}

function typedTable(grid: Grid, options: TableOptions): Table {
  const { delimiter, header, records, names, keyColumns } = grid;
  const present = names.filter((name) => name !== '');
  const { keyColumn = '' } = detectedKey(grid);
  const isKey = names.map((name) => keyColumns.includes(name));
  const grouping = groupingIn(records, delimiter);
  const mayGroup = names.map((_, at) => grouping(at) === 'likely');
  const amounts = amountTypesOf(options);
  const numbers = [...(options.number ?? []), ...amounts.keys()];
  for (const name of [...(options.text ?? []), ...numbers])
    if (!present.includes(name))
      throw refusal(
        `Line ${header.line}: no column is called ${quoted(name)}. The columns are ${listOf(present)}.`,
        amounts.has(name) ? `Check --${amounts.get(name)}.` : 'Check --text and --number.',
      );
  const types = names.map((name, at): ColumnType => {
    if (options.text?.includes(name) || (name === 'id' && isKey[at])) return 'text';
    return numbers.includes(name) ? 'number' : typeOf(records, at, mayGroup[at] as boolean);
  });
  if (options.decimal !== undefined && numbers.length === 0 && !names.some((_, at) => grouping(at) === 'possible'))
    throw usageFailure(
      '--decimal applies only to the columns that --number names.',
      'Name a column with --number, --stock or --counter.',
    );
  const readers = names.map((name, at) =>
    numberReader({
      cells: () => records.map(({ cells }) => cells[at] ?? ''),
      mayGroup: grouping(at) !== 'no',
      decimal: numbers.includes(name) || grouping(at) === 'possible' ? options.decimal : undefined,
      isAmount: amounts.has(name),
    }),
  );
  const hasPairs = isPairs(present, keyColumn);
  const columns = names.map((name, at) => ({ name, type: types[at] as string })).filter(({ name }) => name !== '');
  return {
    detected: { format: 'csv', delimiter, headerLine: header.line, ...detectedKey(grid), columns },
    warnings: [
      ...grid.warnings,
      ...names.flatMap((name, at) => {
        if (name === '' || isKey[at] || options.text?.includes(name)) return [];
        return types[at] === 'text' ? whyText(records, name, at, mayGroup[at] as boolean) : [];
      }),
    ],
    *rows() {
      const idIn = idReader(grid, options, (cell) => cell.trim());
      for (const record of records) {
        const { line, cells } = record;
        const key = idIn(record);
        const fields: [string, Value][] = [];
        for (const [at, typed] of cells.entries()) {
          const name = names[at] as string;
          const cell = amounts.has(name) ? typed.trim() : typed;
          if (cell === '' || name === '' || (hasPairs && isKey[at])) continue;
          if (types[at] === 'text' && cell.includes('E') && !options.text?.includes(name))
            readCell(line, name, cell, () => checkNotRounded(cell, name));
          if (types[at] === 'number') fields.push([name, readCell(line, name, cell, readers[at]!)]);
          else fields.push([name, types[at] === 'boolean' ? cell.toLowerCase() === 'true' : cell]);
        }
        const parts = hasPairs ? fields.flatMap(([, value]) => plainCells(value)) : rowCells(key, fields, keyColumn);
        yield { line, key, cells: parts };
      }
    },
  };
}

/** Empties the index column that pandas and R write by default: it has no name, and counts the rows from 0 or 1. */
function withoutRowNumbers(layout: Layout): Layout {
  const { header, records } = layout;
  const first = ['0', '1'].indexOf(records[0]?.cells[0] ?? '');
  if (header.cells[0] !== '' || first < 0 || records.some(({ cells }, at) => cells[0] !== `${first + at}`))
    return layout;
  return { ...layout, records: records.map((record) => ({ ...record, cells: record.cells.with(0, '') })) };
}

/** Some banks write no header. The first transaction would become the names of the columns. */
function checkHasHeader({ header }: Layout): void {
  const cell = header.cells.find((each) => /\d/.test(each) && isData(each));
  if (cell !== undefined)
    throw refusal(
      `Line ${header.line} has ${quoted(cell)}, so it looks like a row and not like a header.`,
      `Add a first line with the names of the columns. If the file has one, give its line with --header-line.`,
    );
}

/**
 * Throws for a footer below the table: a row with a single cell, which has text in a column of dates or numbers. With
 * `--make-ids`, it would be imported, because there is no empty key to refuse it for.
 */
function checkNoFooter({ records }: Layout): void {
  const at = records.findLastIndex(({ cells }) => cells.filter((cell) => cell !== '').length > 1);
  const [last, next] = [records[at], records[at + 1]];
  if (last === undefined || next === undefined) return;
  const column = widthOf(next.cells) - 1;
  if (!isData(last.cells[column] ?? '') || isData(next.cells[column]!)) return;
  throw refusal(
    `Line ${next.line} has only text, and could be a row or a footer.`,
    `If it starts a footer, use --last-line ${next.line - 1}. If it is a row, use --last-row keep.`,
  );
}

/** A row that is left out may be truncated. */
function checkEnd({ records, openRecord }: Layout, { allowOpenEnd }: TableOptions): void {
  if (openRecord === undefined || allowOpenEnd || records.at(-1)?.line !== openRecord.line) return;
  throw refusal(
    `The file ends without a line break, so the last cell of line ${openRecord.line}, ${quoted(openRecord.cells.at(-1) ?? '')}, may be truncated.`,
    'If it is complete, as Google Sheets and Airtable write it, add --allow-open-end. Otherwise copy the file again, or use --last-row skip.',
  );
}

/** Throws unless each cell belongs to exactly one named column. */
function checkShape({ header, records }: Layout, names: readonly string[], { allowShortRows }: TableOptions): void {
  const repeated = [...new Set(names.filter((name, at) => name !== '' && names.indexOf(name) !== at))];
  if (repeated[0] !== undefined)
    throw refusal(
      `Line ${header.line}: two columns are called ${quoted(repeated[0])}.`,
      `Rename one, or leave out the repeated columns with ${flagsFor('--ignore', repeated)}. If this line is not the header, use --header-line.`,
    );
  // Some programs end every row except the header with a delimiter.
  const shortest = records.reduce((least, { cells }) => Math.min(least, cells.length), Number.POSITIVE_INFINITY);
  const lengthMax = Math.max(header.cells.length, shortest);
  const footerAt = records.findLastIndex(({ cells }) => cells.length >= names.length) + 1;
  for (const [at, { line, cells }] of records.entries()) {
    const sizes = `Line ${line} has ${cells.length} ${cells.length === 1 ? 'cell' : 'cells'}, but the header on line ${header.line} has ${names.length}.`;
    if (cells.length > lengthMax || widthOf(cells) > header.cells.length)
      throw refusal(
        sizes,
        cells.some(isData) || records[at + 1]?.cells.length !== cells.length
          ? 'Put quotes around a cell that contains the delimiter, or use --delimiter or --header-line.'
          : `If that line is the header, use --header-line ${line}. Otherwise put quotes around a cell that contains the delimiter.`,
      );
    if (cells.length < names.length && allowShortRows !== true)
      throw refusal(
        sizes,
        `${at > 0 && at === footerAt ? `If a footer starts there, use --last-line ${line - 1}.` : 'Complete or remove the row.'} If the missing cells are empty, use --allow-short-rows.`,
      );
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
  const sums = new Set(totalsRows(records, columnCount, keyAt));
  // A row that states an account's balance counts as totals only with --make-ids. If it has a key, it may be data.
  const isTotals = (record: CsvRecord): boolean =>
    sums.has(record) || (options.makeIds === true && isBalanceRow(record));
  const totals = records.filter((record) => isTotals(record) && !isDecided(record));
  const [first] = totals;
  if (first === undefined || options.totals === 'skip') return totals;
  throw refusal(
    `Line ${first.line} could be a row of totals${sums.has(first) ? '' : ' or a balance'}.`,
    'Use --totals skip, or --totals keep.',
  );
}

function exportedTable(layout: Layout, options: TableOptions): Table {
  const { delimiter, header, records } = layout;
  const names = header.cells.slice(0, widthOf(header.cells));
  checkShape(layout, names, options);
  checkEnd(layout, options);
  // A key may be called ~key, so only an exact copy is a header.
  checkOneHeader(layout, (cells) => names.length > 1 && names.every((name, at) => name === cells[at]?.trimStart()));
  if (
    String(options.key ?? KEY_HEADER) !== KEY_HEADER ||
    (options.makeIds ??
      options.only ??
      options.ignore ??
      options.replaceSlash ??
      options.text ??
      options.number ??
      options.stock ??
      options.counter) !== undefined
  )
    throw refusal(
      `Line ${header.line} has the column ${KEY_HEADER}, so the file is an export with its own keys and types.`,
      'Leave out --key, --make-ids, --only, --ignore, --replace-slash, --text, --number, --stock and --counter.',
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
  if (type === 'stock') {
    if (Number.isSafeInteger(value) && (value as number) >= 0) return [{ ...place, value }];
    throw new Error('A stock must be a whole number from 0.');
  }
  if (type === 'set' || type === 'set-remove-wins') {
    if (Array.isArray(value)) return (value as readonly Value[]).map((element) => ({ ...place, element }));
    throw new Error('A set must be a JSON array.');
  }
  if (value === true) return [place];
  throw new Error('A flag must be true or empty. An import cannot turn it off.');
}
