/**
 * Finds a second table below a blank line. Its header and rows would otherwise be read as rows of the first.
 *
 * Blank lines also separate groups of rows, so the line below one must look like a header: it has only names, and one of
 * them is the name of a key column, or stands in a column of numbers, dates, booleans, addresses or codes. Two tables
 * that hold only words cannot be told apart from two groups, so `--last-line` must say where the table ends.
 */
import { isData, shapeOf } from './cell-shapes.ts';
import { isKeyName } from './keys.ts';
import type { CsvRecord } from './layout.ts';
import { refusal, type TableOptions } from './table.ts';

/** The rows on each side of a line that show what its columns hold. */
const SAMPLE_ROWS = 20;
/** The most lines of a title above a header. */
const TITLE_LINES_MAX = 3;

/** Throws if a second table may start among `records`. */
export function checkOneTable(records: readonly CsvRecord[], { key, lastLine }: TableOptions): void {
  // Some programs write a blank line after every row.
  const spacing = records.slice(1).reduce((least, { blanksAbove }) => Math.min(least, blanksAbove), Infinity);
  const usual = records.length > 2 ? spacing : 0;
  for (const [start, first] of records.entries()) {
    if (start === 0 || first.blanksAbove <= usual) continue;
    const titleCount = records
      .slice(start, start + TITLE_LINES_MAX + 1)
      .findIndex(({ cells }) => cells.filter((cell) => cell !== '').length > 1);
    const at = start + Math.max(0, titleCount);
    const { line, cells } = records[at] as CsvRecord;
    if (cells.some(isData)) continue;
    const sides = [records.slice(Math.max(0, start - SAMPLE_ROWS), start), records.slice(at + 1, at + 1 + SAMPLE_ROWS)];
    const advice = `Import each table on its own: --last-line ${first.line - first.blanksAbove - 1}, then --header-line ${line}.`;
    if (cells.some((cell, column) => isKeyName(cell, key) || sides.some((rows) => standsOut(cell, column, rows))))
      throw refusal(
        `Line ${line} looks like the header of a second table.`,
        `${advice} If it is a row, remove the blank line ${first.line - 1}.`,
      );
    // No column is called `n/a`.
    if (lastLine === undefined && !cells.some((cell) => cell !== '' && shapeOf(cell) === 'empty'))
      throw refusal(
        `Line ${line} follows a blank line, and could be a row or the header of a second table.`,
        `${advice} If it is a row, use --last-line ${endOf(records.at(-1)!)}`,
      );
  }
}

const endOf = ({ line, cells }: CsvRecord): number => line + cells.join().split('\n').length - 1;

/** Whether `cell` is a name, and the same column of `rows` has data of another shape. */
function standsOut(cell: string, column: number, rows: readonly CsvRecord[]): boolean {
  const own = shapeOf(cell);
  const shapes = rows.map(({ cells }) => shapeOf(cells[column])).filter((shape) => shape !== 'empty');
  const isName = own === 'word' || own === 'code';
  return isName && shapes.length > 0 && shapes.every((shape) => shape !== 'word' && shape !== own);
}
