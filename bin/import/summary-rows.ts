/**
 * Finds the rows of a spreadsheet that are not data: totals, balances, and headers that a report or `cat` has repeated.
 *
 * A word such as "Total" may also be data, so a totals row needs a second sign: it has gaps, it is the last row and has a
 * number, or one of its numbers is the sum of the rows above it. A longer label, such as "North Total", needs the sum.
 */
import type { CsvRecord } from './layout.ts';

const WORD =
  '(?:(?:grand |sub-? ?|sous-)?tota(?:l|ls|le|lt|al)(?: g[eé]n[eé]ral)?|sum|suma|somme|(?:zwischen|gesamt)?summe|gesamt|(?:gesamt|teil)?ergebnis|итого|合計|合计)';
const SUFFIX = '\\s*(?:\\(.*\\)\\s*)?:?$';
const LABEL = new RegExp(`^${WORD}${SUFFIX}`, 'i');
/** A matching sum does not identify a row of averages, and the word is also a common rating. */
const AVERAGE = new RegExp(`^average${SUFFIX}`, 'i');
const LONGER_LABEL = new RegExp(`^${WORD}[\\s:]|\\s${WORD}:?$`, 'i');
/** The label of the margins of a pandas pivot table. It is a common word, so it needs the sum. */
const PANDAS_LABEL = 'All';
const ANY_LABEL = new RegExp([LABEL.source, AVERAGE.source, LONGER_LABEL.source, `^${PANDAS_LABEL}$`].join('|'), 'i');
const LABEL_LENGTH_MAX = 80;

/** Returns the totals rows. `columnCount` is the number of named columns, and the column `keyAt` is never summed. */
export function totalsRows(records: readonly CsvRecord[], columnCount: number, keyAt: number): CsvRecord[] {
  const isLabel = (cell: string, label = LABEL): boolean => cell.length <= LABEL_LENGTH_MAX && label.test(cell);
  // Most files have no label at all, and so need no sums.
  if (!records.some(({ cells }) => cells.some((cell) => isLabel(cell, ANY_LABEL)))) return [];
  const found: CsvRecord[] = [];
  const all = new Sums();
  let group = new Sums();
  for (const record of records) {
    const filled = record.cells.filter((cell) => cell !== '');
    const [first = ''] = filled;
    const amounts = record.cells.map((cell, at) => (at === keyAt ? 0 : amountOf(cell)));
    const hasGaps = filled.length < columnCount;
    const isSum = (): boolean => [group, all].some((sums) => sums.rowCount > (hasGaps ? 0 : 1) && sums.has(amounts));
    const isLastWithNumber = record === records.at(-1) && filled.some((cell) => /\d/.test(cell));
    const isTotals =
      ((isLabel(first) || isLabel(first, AVERAGE)) && (hasGaps || isLastWithNumber)) ||
      ((filled.some((cell) => isLabel(cell)) || isLabel(first, LONGER_LABEL) || first === PANDAS_LABEL) && isSum());
    if (isTotals) {
      found.push(record);
      group = new Sums();
    } else {
      for (const sums of [group, all]) sums.add(amounts);
    }
  }
  return found;
}

const BALANCE =
  /^(?:(?:opening|closing|beginning|ending|starting|previous) balance|balance (?:brought|carried) forward|balance(?::?$| as of)|(?:anfangs|end|schluss)?saldo(?::?$| (?:am|per|vom|anterior|inicial|final)\b)|(?:alter |neuer )?kontostand\b|(?:ancien|nouveau) solde\b|solde au\b)/i;

/** Whether a row states the balance of an account, and is no transaction. */
export const isBalanceRow = ({ cells }: CsvRecord): boolean => cells.some((cell) => BALANCE.test(cell));

/** The sum of each column over some rows. */
class Sums {
  readonly #sums: number[] = [];
  rowCount = 0;

  add(amounts: readonly number[]): void {
    this.rowCount++;
    for (const [at, amount] of amounts.entries()) this.#sums[at] = (this.#sums[at] ?? 0) + amount;
  }

  /** Whether one of the amounts is the sum of its column, to the cent. */
  has(amounts: readonly number[]): boolean {
    return amounts.some((amount, at) => amount !== 0 && Math.abs(amount - (this.#sums[at] ?? 0)) < 0.005);
  }
}

/** Reads an amount such as `1.234,50 €` or `$1,234.50`. A separator before exactly three digits groups thousands. Text is 0. */
function amountOf(cell: string): number {
  if (cell.length > 32) return 0;
  const digits = cell.replace(/[\s'\p{Sc}]|[.,](?=\d{3}(?!\d))/gu, '');
  return Number(digits.replace(',', '.')) || 0;
}

/** Returns a test for a row that has the name of the key column and mostly other names, in any case and order. */
export function headerMatcher(names: readonly string[], keyColumn: string): (cells: readonly string[]) => boolean {
  const known = new Set(names.filter((name) => name !== '').map(plainName));
  const key = plainName(keyColumn);
  return (cells) => {
    const repeated = new Set(cells.map(plainName).filter((name) => known.has(name)));
    return repeated.has(key) && repeated.size > known.size / 2;
  };
}

/** The byte order mark of a second file is white space here, and keeps the parser from removing the quotes after it. */
const plainName = (cell: string): string => cell.trim().replace(/^"|"$/g, '').toLowerCase();
