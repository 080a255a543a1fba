/**
 * Splits CSV text into a header and records. It finds the delimiter and the header from the first lines.
 *
 * The name of the key column is the strongest evidence: the header is the line that has it, and the delimiter is the one
 * that separates it from other names. Without a key, a header has neither data nor another delimiter. Lines above the
 * header are a title if they have fewer cells than the header.
 */
import { CsvError, parse } from 'csv-parse/sync';
import { usageFailure } from '../output/failure.ts';
import { KEY_HEADER } from '../../src/api/text/cells.ts';
import { isData } from './cell-shapes.ts';
import { isKeyName } from './keys.ts';
import { COLUMNS_MAX, quoted, refusal, ROWS_MAX, type TableOptions, tooMany } from './table.ts';

export interface CsvRecord {
  /** The line on which the record starts. */
  readonly line: number;
  readonly cells: readonly string[];
  /** The number of blank lines between the previous record and this one. */
  readonly blanksAbove: number;
  /** The cells before `--missing` emptied some. */
  readonly original?: readonly string[];
}

export interface Layout {
  readonly delimiter: string;
  readonly header: CsvRecord;
  /** The records below the header, without blank ones. */
  readonly records: readonly CsvRecord[];
  /** Whether lines above the header were taken for a title. */
  readonly hasTitle: boolean;
  /** The last record, if the file may have been cut off inside it. */
  readonly openRecord: CsvRecord | undefined;
}

const DELIMITERS = [',', ';', '\t', '|'];
/** The header must be within this many lines, unless `--header-line` is given. */
const SAMPLE_LINES = 50;

export function layoutOf(file: string, options: TableOptions): Layout {
  const text = options.lastLine === undefined ? file : file.slice(0, skipLines(file, 0, options.lastLine));
  const [declaration, declared] = /^"?sep=(.)"?[,;\t ]*\n/i.exec(text) ?? [];
  const explicit = delimiterOf(options.delimiter) ?? declared;
  const first = options.headerLine ?? (declaration === undefined ? 1 : 2);
  const start = skipLines(text, 0, first - 1);
  const sample = text.slice(start, skipLines(text, start, SAMPLE_LINES));
  const guesses = (explicit === undefined ? DELIMITERS : [explicit]).map((each) =>
    guessOf(sample, first, each, options),
  );
  const best = Math.max(...guesses.map(({ rank }) => rank));
  const [guess, rival] = guesses.filter(({ rank }) => rank === best) as [Guess, Guess?];
  const { delimiter, line, otherHeaderLine } = guess;
  if (rival !== undefined && guess.isSplit)
    throw refusal(
      `Line ${line}: both ${quoted(delimiter)} and ${quoted(rival.delimiter)} could be the delimiter.`,
      `Choose one, such as --delimiter ${rival.delimiter === '\t' ? 'tab' : `"${rival.delimiter}"`}`,
    );
  if (otherHeaderLine !== undefined)
    throw refusal(
      `Both line ${otherHeaderLine} and line ${line} could be the header.`,
      `Choose one: --header-line ${line}, or --header-line ${otherHeaderLine}`,
    );
  const [header, ...records] = recordsOf(text.slice(skipLines(text, 0, line - 1)), line, delimiter);
  if (header === undefined) throw refusal(`There is no header at or after line ${line}.`, 'Check the file.');
  if (widthOf(header.cells) > COLUMNS_MAX) throw tooMany(header.line, 'columns');
  const openRecord = mayBeCut(text, delimiter, records) ? records.at(-1) : undefined;
  if (options.lastRow === 'skip') records.pop();
  // A Markdown table has a line of dashes below its header.
  if (delimiter === '|' && records[0]?.cells.every((cell) => /^(?::?-{3,}:?|:-+:?|-+:)?$/.test(cell))) records.shift();
  return { delimiter, header, records, hasTitle: guess.hasTitle, openRecord };
}

/** `-900.00` may have been cut to `-90`, unless a line break or a closing quote follows it. Some last cells cannot be a fragment. */
function mayBeCut(text: string, delimiter: string, records: readonly CsvRecord[]): boolean {
  const line = text.slice(text.lastIndexOf('\n') + 1);
  const cells = records.at(-1)?.cells ?? [];
  const isBlank = line.replaceAll(delimiter, '').trim() === '';
  const isClosed = line.endsWith('"') || (line.startsWith('|') && line.endsWith('|'));
  const isInFlags = records.every((record) => /^(?:true|false|yes|no)$/i.test(record.cells[cells.length - 1] ?? ''));
  return !isBlank && !isClosed && !isInFlags;
}

function delimiterOf(option: string | undefined): string | undefined {
  if (option === 'tab' || option === '\\t') return '\t';
  if (option === undefined || /^[^"\r\n]$/u.test(option)) return option;
  throw usageFailure('--delimiter must be one character, or "tab".');
}

function skipLines(text: string, from: number, lineCount: number): number {
  let at = from;
  for (let i = 0; i < lineCount && at < text.length; i++) at = text.indexOf('\n', at) + 1 || text.length;
  return at;
}

/** The number of cells, without empty ones at the end. */
export const widthOf = (cells: readonly string[]): number => cells.findLastIndex((cell) => cell !== '') + 1;

const filledIn = ({ cells }: CsvRecord): number => cells.filter((cell) => cell !== '').length;

/** Such a row is data, even if one of its cells says "ID". Four digits may be a year, which can name a column. */
const startsWithRowNumber = ({ cells: [first = ''] }: CsvRecord): boolean => /^\d{1,3}$/.test(first);

/** Whether `above` has a name for each cell of `row`. pandas and R leave the names of index columns, at the start, empty. */
function couldName(above: CsvRecord, row: CsvRecord): boolean {
  const indexCount = above.cells.findIndex((cell) => cell !== '');
  return indexCount < widthOf(row.cells) && filledIn(above) >= filledIn({ ...row, cells: row.cells.slice(indexCount) });
}

const areNames = ({ cells }: CsvRecord): boolean => !cells.some((cell) => isData(cell) || /[,;\t|]/.test(cell));

interface Guess {
  readonly delimiter: string;
  /** The line of the header. */
  readonly line: number;
  /** An earlier line that could also be the header. */
  readonly otherHeaderLine: number | undefined;
  readonly hasTitle: boolean;
  readonly isSplit: boolean;
  /** Higher is more plausible. A key column outweighs the rest: names without data, several cells, and rows of equal length. */
  readonly rank: number;
}

/** Whether a record is the header below a preamble, such as the account and balance at the top of a bank statement. */
const startsTable = (record: CsvRecord, all: readonly CsvRecord[], widest: number): boolean =>
  filledIn(record) === widest &&
  !record.cells.some(isData) &&
  record !== all.at(-1) &&
  all.every((other) => other.line >= record.line || filledIn(other) < widest);

function guessOf(sample: string, first: number, delimiter: string, { key, headerLine }: TableOptions): Guess {
  const records: CsvRecord[] = [];
  try {
    collect(sample, first, delimiter, true, records);
  } catch (error) {
    // The sample may end inside quotes. Real errors are reported when the whole text is parsed.
    if (!(error instanceof CsvError)) throw error;
  }
  const candidates = headerLine === undefined ? records : records.slice(0, 1);
  const named = candidates.filter(
    (record, at) =>
      record.cells.some((cell) => cell === KEY_HEADER || isKeyName(cell.trim(), key)) &&
      !(at > 0 && startsWithRowNumber(record)),
  );
  const widest = candidates.reduce((most, record) => Math.max(most, filledIn(record)), 0);
  const header =
    named.find((record) => filledIn(record) > 1) ??
    named[0] ??
    candidates.find((record) => record.blanksAbove > 0 && startsTable(record, candidates, widest)) ??
    candidates.find((record) => filledIn(record) > widest / 2 && filledIn(record) > 1) ??
    candidates[0];
  if (header === undefined)
    return { delimiter, line: first, otherHeaderLine: undefined, hasTitle: false, isSplit: false, rank: 0 };
  const at = records.indexOf(header);
  const isSplit = header.cells.length > 1;
  const below = records.slice(at + 1);
  const isRegular = below.filter(({ cells }) => cells.length === header.cells.length).length >= below.length / 2;
  return {
    delimiter,
    line: header.line,
    otherHeaderLine: records.slice(0, at).find((record) => couldName(record, header))?.line,
    hasTitle: at > 0,
    isSplit,
    rank: (named.length > 0 ? 8 : isSplit && areNames(header) ? 2 : 0) + (isSplit ? 1 + Number(isRegular) : 0),
  };
}

function recordsOf(text: string, first: number, delimiter: string, isRelaxed = false): CsvRecord[] {
  const records: CsvRecord[] = [];
  const position = { line: first };
  try {
    collect(text, first, delimiter, isRelaxed, records, position);
  } catch (error) {
    if (!(error instanceof CsvError)) throw error;
    // A quote inside an unquoted cell, as in 5" disk, is an ordinary character.
    if (error.code === 'INVALID_OPENING_QUOTE' && !isRelaxed) return recordsOf(text, first, delimiter, true);
    const blankCount = /^\n*/.exec(text.slice(skipLines(text, 0, position.line - first)))?.[0].length ?? 0;
    throw unclosed(position.line + blankCount);
  }
  // The relaxed parser lets a stray opening quote swallow the following rows.
  const unclosedQuote = isRelaxed && records.find(({ cells }) => cells.some((cell) => /^"[^\n]*\n/.test(cell)));
  if (unclosedQuote) throw unclosed(unclosedQuote.line);
  return records;
}

const unclosed = (line: number): Error =>
  refusal(
    `Line ${line}: a quoted cell is not closed, or has text after its closing quote.`,
    'Write a quote inside a quoted cell as two quotes (""). Check that the file is complete.',
  );

/** Appends the records that are not blank. `position` follows the line after the last complete record. */
function collect(
  text: string,
  first: number,
  delimiter: string,
  isRelaxed: boolean,
  records: CsvRecord[],
  position = { line: first },
): void {
  let emptyCount = 0;
  let nextLine = first;
  parse(text, {
    delimiter,
    record_delimiter: '\n',
    relax_column_count: true,
    relax_quotes: isRelaxed,
    skip_empty_lines: true,
    trim: true,
    on_record: (cells: string[], { lines, empty_lines }) => {
      const line = position.line + empty_lines - emptyCount;
      emptyCount = empty_lines;
      position.line = first + lines;
      if (widthOf(cells) === 0) return null;
      if (records.push({ line, cells, blanksAbove: line - nextLine }) > ROWS_MAX + 1) throw tooMany(line, 'rows');
      nextLine = position.line;
      return null;
    },
  });
}
