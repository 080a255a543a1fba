/**
 * Finds the CSV cells that may stand for no value, such as `NULL` and `#N/A`. They may also be text, so a flag must decide.
 */
import { shellQuote } from '../formats/format.ts';
import type { CsvRecord } from './layout.ts';
import { isListed, quoted, refusal, type TableOptions } from './table.ts';

/** A formula that has failed, a column that was too narrow, and NULL as databases dump it. */
const PLACEHOLDER =
  /^(?:#(?:N\/A|NV|DIV\/0!|NULL!|(?:VALUE|WERT|VALEUR|REF|BEZUG|NUM|ZAHL|SPILL)!|(?:NAME|NOM)\?)|#{5,}|Err:5\d\d|\\N|NULL)$/;

/**
 * Empties the cells that `--missing` names, and throws for any other placeholder. An export may have such text, and gets a
 * warning. The columns whose name is '' are skipped.
 */
export function withoutMissing(
  records: readonly CsvRecord[],
  names: readonly string[],
  options: TableOptions,
): { records: CsvRecord[]; warnings: string[] } {
  const warnings: string[] = [];
  const cleaned = (record: CsvRecord): CsvRecord => {
    let { cells } = record;
    for (const [at, name] of names.entries()) {
      const cell = cells[at];
      if (name === '' || !cell) continue;
      if (options.missing?.includes(cell)) cells = cells.with(at, '');
      else if (PLACEHOLDER.test(cell) && !isListed(options.text, name)) {
        const problem = `Line ${record.line}: ${quoted(cell)} in column ${quoted(name)} looks like an error or a missing value.`;
        const hint = `To read it as an empty cell, use --missing ${shellQuote(cell)}. If it is text, use --text ${shellQuote(name)}`;
        if (!options.isExport) throw refusal(problem, hint);
        warnings[0] ??= `${problem} ${hint}`;
      }
    }
    return cells === record.cells ? record : { ...record, cells, original: record.cells };
  };
  return { records: records.map(cleaned), warnings };
}
