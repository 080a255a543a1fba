/**
 * Reads the cells of a number column as spreadsheets format them: `9,5`, `1.234,50 €`, `($1,234.50)`, `CHF 1’234.–`.
 *
 * Most cells can be read with only one of the two decimal marks. `1,200` can be read with both. It needs `--decimal`, or,
 * in a column of money, other cells that show the mark.
 */
import { isNumber } from './column-types.ts';
import { CellError, quoted, type TableOptions } from './table.ts';

type Mark = NonNullable<TableOptions['decimal']>;

export interface NumberColumn {
  /** All cells of the column. Called at most once. */
  readonly cells: () => readonly string[];
  /** See `groupingIn`. */
  readonly mayGroup: boolean;
  readonly decimal: Mark | undefined;
  /** A stock or counter, which has no currency. */
  readonly isAmount: boolean;
}

/** Returns the function that reads a cell, or throws `CellError`. */
export function numberReader({ cells, mayGroup, decimal, isAmount }: NumberColumn): (cell: string) => number {
  let style: Style | undefined;
  return (cell) => {
    if (decimal === undefined && isNumber(cell, mayGroup)) return Number(cell);
    const { digits, currency, isNegative } = partsOf(cell);
    if (currency !== undefined) {
      if (isAmount) throw new CellError('has a currency', WHOLE_HINT);
      style ??= styleOf(cells());
      if (currency !== style.currency)
        throw new CellError(
          `has another currency than the cells above it, which have ${quoted(style.currency ?? '')}`,
          'Only the number is stored. Convert the amounts to one currency, or give the currency a column of its own.',
        );
    }
    const mark = decimal ?? (currency === undefined ? undefined : style?.mark);
    const [number, rival = number] = (mark === undefined ? MARKS : [mark]).flatMap((each) => read(digits, each) ?? []);
    if (number === undefined && /^(?:n\/?a|nan|null|none|-)$/i.test(cell))
      throw new CellError('is not a plain number', `If it means no value, use --missing=${cell}`);
    if (number === undefined)
      throw new CellError(
        mark === undefined ? 'is not a plain number' : `is not a number with a decimal ${mark}`,
        isAmount ? WHOLE_HINT : 'Write a number, such as 1234.5. A currency is the only unit that it may have.',
      );
    if (rival !== number)
      throw new CellError(
        'has either a decimal or a thousands separator',
        'Use --decimal comma (1.234,5) or --decimal point (1,234.5).',
      );
    if (digits.replace(/e.*|\D/gi, '').length > 15 && String(number) !== digits.replace(',', '.'))
      throw new CellError('has more than 15 digits', 'A number cannot hold them all. Round it, or store it as text.');
    return isNegative ? 0 - number : number;
  };
}

const WHOLE_HINT = 'Write a whole number, without a unit.';

const MARKS: readonly Mark[] = ['comma', 'point'];

/**
 * A number has one kind of separator between its groups. In `1 234.567`, the point is therefore a decimal mark. India
 * groups by two above a thousand.
 */
const DIGITS = {
  comma: /^(?:\d+|[1-9]\d{0,2}([.'’\s])\d{3}(?:\1\d{3})*)(?:,\d+)?$|^\d+(?:,\d+)?e[+-]?\d\d?$/i,
  point:
    /^(?:\d+|[1-9]\d{0,2}([,'’\s])\d{3}(?:\1\d{3})*|[1-9]\d?(?:,\d\d)+,\d{3})(?:\.\d+)?$|^\d+(?:\.\d+)?e[+-]?\d\d?$/i,
} as const;

const SEPARATORS = { comma: /[.'’\s]/g, point: /[,'’\s]/g } as const;

const read = (digits: string, mark: Mark): number | undefined =>
  DIGITS[mark].test(digits) ? Number(digits.replace(SEPARATORS[mark], '').replace(',', '.')) : undefined;

/** How a column writes money: its first currency, and the decimal mark if its cells show exactly one. */
interface Style {
  readonly currency: string | undefined;
  readonly mark: Mark | undefined;
}

function styleOf(cells: readonly string[]): Style {
  const amounts = cells.map(partsOf).filter(({ currency }) => currency !== undefined);
  const marks = MARKS.filter((mark) => amounts.every(({ digits }) => DIGITS[mark].test(digits)));
  return { currency: amounts[0]?.currency, mark: marks.length === 1 ? marks[0] : undefined };
}

interface Parts {
  /** What remains of the cell without its currency and sign. */
  readonly digits: string;
  readonly currency: string | undefined;
  readonly isNegative: boolean;
}

/** A longer cell is no formatted number. */
const CELL_CHARS_MAX = 80;

/** A word before or after all digits. A point directly before a digit is left, because `$.50` is not 50. */
const UNIT =
  /(?<=^[\s(+-]*)(?:S\/|[\p{L}\p{Sc}]+(?:\s(?:US|CA))?)(?:\.(?!\d))?|[\p{L}\p{Sc}]+(?:\s(?:US|CA))?\.?(?=[\s)-]*$)/u;
const SYMBOL = /^(?:[A-Z]{2,3}|[ACRS])?\p{Sc}(?:\s?(?:US|CA))?$/u;
const ABBREVIATION = /^(?:[Kk]r|zł|Kč|Ft|lei|S?Fr|fr|R|Rp|Rs|RM|TL|S\/|лв|руб|р|грн|円|元|원)\.?$/;
const CODES = new Set(Intl.supportedValuesOf('currency'));

function partsOf(cell: string): Parts {
  if (cell.length > CELL_CHARS_MAX) return { digits: '', currency: undefined, isNegative: false };
  const text = cell.replace(/\p{Bidi_Control}/gu, '').replace(/[−–—]/g, '-');
  const [unit = ''] = UNIT.exec(text) ?? [];
  const currency = SYMBOL.test(unit) || ABBREVIATION.test(unit) || CODES.has(unit) ? unit : undefined;
  // A price of `5,-` has no cents, and is not negative.
  const signed = (currency === undefined ? text : text.replace(UNIT, '')).trim().replace(/(?<=\d[.,])--?$/, '0');
  // The accounting format writes zero as a dash, and a debt in brackets.
  if (currency !== undefined && signed === '-') return { digits: '0', currency, isNegative: false };
  const negative = /^-(.+)$/.exec(signed) ?? (currency === undefined ? null : /^\((.+)\)$|^(.+)-$/.exec(signed));
  const digits = negative?.[1] ?? negative?.[2] ?? signed.replace(/^\+/, '');
  return { digits: digits.trim(), currency, isNegative: negative !== null };
}
