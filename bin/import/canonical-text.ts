/**
 * Gives a cell one spelling for `--make-ids`, so that a row keeps its id when a spreadsheet saves the file again.
 * `1.200,00 €` and `1200` become the same text, and so do `04.01.27` and `2027-01-04`.
 *
 * Stored ids depend on these rules, so they must not change. That is why this file shares no code with the readers of
 * numbers and dates, which may learn new forms.
 */
import type { Value } from '../../src/index.ts';
import { quoted, refusal, type TableOptions } from './table.ts';

/** `ymd` hashes as `dmy` does. */
type DateOrder = NonNullable<TableOptions['dateOrder']>;

/** Returns the function that rewrites a cell. `cells` yields all that it will get, and is called at most once. */
export function canonicalizer(cells: () => Iterable<unknown>, given?: DateOrder): (value: Value) => string {
  let order = given;
  return (value) => {
    if (typeof value === 'object') return value === null ? '' : JSON.stringify(value, withSortedNames);
    const text = String(value).normalize().replace(/\s+/g, ' ').trim();
    if (/^(?:true|false)$/i.test(text)) return text.toLowerCase();
    if (text.length > CHARS_MAX || !/\d/.test(text)) return text;
    return dateText(text, () => (order ??= orderIn(cells(), text))) ?? amountText(text) ?? text;
  };
}

/** A longer cell is neither a date nor an amount. */
const CHARS_MAX = 48;

const withSortedNames = (_: string, value: unknown): unknown =>
  typeof value === 'object' && value !== null && !Array.isArray(value)
    ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)))
    : value;

const MONTHS = 'jan feb mar apr may jun jul aug sep oct nov dec'.split(' ');
const MONTH = `(?<month>${MONTHS.join('|')})[a-z]*\\.?`;
const YEAR = '(?<year>\\d{4}|\\d\\d)';
const TIME = '(?:(?:T|,? )(?<time>\\d\\d?:.*))?$';
const DATES = [
  '(?<year>\\d{4})[-/.](?<month>\\d\\d?)[-/.](?<day>\\d\\d?)',
  `(?<day>\\d\\d?)\\.(?<month>\\d\\d?)\\.${YEAR}`,
  `(?<day>\\d\\d?)[-/ ]${MONTH}[-/ ]${YEAR}`,
  `${MONTH} (?<day>\\d\\d?),? ${YEAR}`,
].map((day) => new RegExp(`^${day}${TIME}`, 'i'));
/** A date with the day or the month first. `20-11-34` is a bank's sort code, so dashes need the whole year. */
const EITHER = new RegExp(`^(?<first>\\d\\d?)(?:/|-(?=\\d+-\\d{4}))(?<second>\\d\\d?)[-/]${YEAR}${TIME}`);

function dateText(text: string, orderOf: () => DateOrder): string | undefined {
  const parts = [...DATES, EITHER].find((pattern) => pattern.test(text))?.exec(text)?.groups;
  if (parts === undefined) return undefined;
  const { first, second, year = '', time } = parts;
  const isMonthFirst = first !== undefined && Number(first) !== Number(second) && orderOf() === 'mdy';
  const [day, month = ''] = isMonthFirst ? [second, first] : [parts['day'] ?? first, parts['month'] ?? second];
  const fullYear = year.length === 4 ? year : `${year < '69' ? 20 : 19}${year}`;
  const date = `${fullYear}-${MONTHS.indexOf(month.toLowerCase()) + 1 || Number(month)}-${Number(day)}`;
  return time === undefined ? date : `${date} ${time.replace(/^0(?=\d)/, '')}`;
}

function orderIn(cells: Iterable<unknown>, example: string): DateOrder {
  const orders = new Set<DateOrder>();
  for (const cell of cells) {
    const { first, second } = (typeof cell === 'string' && EITHER.exec(cell.trim())?.groups) || {};
    if (Number(first) > 12) orders.add('dmy');
    if (Number(second) > 12) orders.add('mdy');
  }
  const [order, rival] = orders;
  if (order !== undefined && rival === undefined) return order;
  throw refusal(
    `The date ${quoted(example)} may have the day or the month first, and the id of its row depends on that.`,
    'Use --date-order dmy, or --date-order mdy.',
  );
}

/** One or two digits after the last mark are a fraction. `1.200` could be either, and stays as it is. */
const AMOUNT = /^(?:(\d+|\d{1,3}(?:[.,'’ ]\d{3})+)[.,](\d\d?)|(\d+))$/;

function amountText(text: string): string | undefined {
  const signed = text.replace(/ ?\p{Sc} ?/u, '').replace('−', '-');
  const [, ...negative] = /^-(.+)$|^\((.+)\)$|^(.+)-$/.exec(signed) ?? [];
  const [match, grouped, fraction = '', plain] = AMOUNT.exec(negative.join('') || signed.replace(/^\+/, '')) ?? [];
  if (match === undefined) return undefined;
  const whole = (grouped ?? plain ?? '').replace(/\D/g, '').replace(/^0+(?=\d)/, '');
  return `${negative.length > 0 ? '-' : ''}${whole}.${fraction.padEnd(2, '0')}`;
}
