/**
 * Reads the cells of a date column: ISO dates, the numeric forms of spreadsheets and banks, and English names of months.
 *
 * `01.02.2027` has the day first wherever it is used. `01/02/2027` needs `--date-order`, or another cell that allows only
 * one order. A year of two digits always needs the flag, because `27-02-01` may also start with the year. It also needs
 * `--years-from`, because 55 may be a birth or the end of a mortgage. A time of day needs a zone.
 * A day alone is its midnight in UTC, as for `new Date('2027-02-01')`.
 *
 * A spreadsheet saves a date without a format as its *serial number*, the days since 1899-12-30, such as 46095. That could
 * be any number, so it needs `--date`.
 */
import { usageFailure } from '../../output/failure.ts';
import { CellError, quoted, type TableOptions } from '../table.ts';

export interface DateOptions extends Pick<TableOptions, 'dateOrder'> {
  readonly yearsFrom?: number;
  readonly timeZone?: string;
}

const DAY = /^(\d{1,4})([-/.]) ?(\d\d?)\2 ?(\d{1,4})\.?(?:(?:T|,?\s)(.+))?$/;
const TIME =
  /^(\d\d?):(\d\d)(?::(\d\d)(\.\d{1,9})?)?\s?([AP]M)?\s?(?:\(?(Z|UTC|GMT|(?:UTC|GMT)?[+-]\d\d(?::?\d\d)?|(?:UTC|GMT)[+-]\d(?::\d\d)?)\)?)?$/i;
const DAY_MS = 86_400_000;

const invalid = (): CellError =>
  new CellError(
    'is not a date',
    'Write it as 2027-02-01 or 2027-02-01T09:30:00Z, check --date-order, or leave the column out with --ignore.',
  );

/** Five digits cover 1927 to 2173, and exclude a year, 20270201 and a Unix time. A fraction is the time of day. */
export const isSerialDate = (cell: string): boolean => /^[1-9]\d{4}(?:[.,]\d+)?$/.test(cell);

/** Returns a serial number as an ISO date without a zone. A spreadsheet saves too few digits for milliseconds. */
export function serialDateText(cell: string): string {
  const seconds = Math.round((Number(cell.replace(',', '.')) * DAY_MS) / 1_000);
  return new Date(Date.UTC(1899, 11, 30, 0, 0, seconds)).toJSON().slice(0, 19);
}

const MONTHS = 'january february march april may june july august september october november december'.split(' ');
const NAMED_DAY = /^(?:(\d\d?)[-/ ]([a-z]{3,9})\.?[-/ ]|([a-z]{3,9})\.? (\d\d?),? )(\d{4}|\d\d)(?=$|,?\s)/i;

const SHORT_DAY = /^(\d\d?)([-/.]) ?(\d\d?|[a-z]{3,9})\2 ?(\d\d?)(?=\.?$|,?\s|T)/i;

const fullYear = (year: string, from: number): number => from + ((Number(year) - (from % 100) + 100) % 100);

/** Rewrites the day of `20270201`, `1.2.27`, `01/Feb/27` and `February 1, 2027` in a form that `DAY` reads. */
function withPlainDay(cell: string, order: DateOptions['dateOrder'], yearOf: (digits: string) => number): string {
  return cell
    .replace(/^((?:19|20)\d\d)(\d\d)(\d\d)$/, '$1-$2-$3')
    .replace(SHORT_DAY, (all, ...[first = '', mark, second = '', third = '']: string[]) => {
      const year = order === 'ymd' ? first : third;
      if (year.length < 2) return all;
      const isNamed = /\D/.test(second);
      if (order === 'ymd') return `${yearOf(year)}-${isNamed ? monthOf(second) : second}-${third}`;
      return [first, second, yearOf(year)].join(isNamed ? '-' : mark);
    })
    .replace(NAMED_DAY, (_, ...[day, name, nameFirst, daySecond, year = '']: string[]) => {
      return `${year.length === 4 ? year : yearOf(year)}-${monthOf(name ?? nameFirst!)}-${day ?? daySecond}`;
    });
}

function monthOf(name: string): number {
  const month = MONTHS.findIndex((each) => each.startsWith(name.toLowerCase())) + 1;
  if (month === 0) throw invalid();
  return month;
}

/** Shows what the usual choices would make of the years of the whole column. */
function shortYearError(cells: readonly string[], { dateOrder, yearsFrom }: DateOptions): CellError {
  const years = new Set<string>();
  for (const cell of cells) {
    try {
      withPlainDay(cell.trim(), dateOrder, (digits) => (years.add(digits), 2_000));
    } catch {
      // Its own row reports it.
    }
  }
  const choiceOf = (from: number): string => {
    const full = Array.from(years, (digits) => fullYear(digits, from));
    return `--years-from ${from} (${[...new Set([Math.min(...full), Math.max(...full)])].join(' to ')})`;
  };
  const hints = [
    dateOrder === undefined && 'Use --date-order dmy for the day first, mdy for the month, or ymd for the year.',
    yearsFrom === undefined &&
      `Name the earliest possible year, such as ${choiceOf(new Date().getFullYear() - 99)} for dates in the past, or ${choiceOf(2_000)}.`,
  ];
  return new CellError('has a year of only two digits', hints.filter(Boolean).join(' '));
}

const padded = (number: string | number): string => String(number).padStart(2, '0');

/** Returns the function that reads a cell, or throws `CellError`. `cells` returns the whole column. */
export function dateReader(cells: () => readonly string[], options: DateOptions): (cell: string) => Date {
  const offsetAt = options.timeZone === undefined ? undefined : offsetsIn(options.timeZone);
  const { dateOrder, yearsFrom } = options;
  // `ymd` says nothing about a date that ends with its year.
  let order = dateOrder === 'ymd' ? undefined : dateOrder;
  const yearOf = (digits: string): number => {
    if (dateOrder === undefined || yearsFrom === undefined) throw shortYearError(cells(), options);
    return fullYear(digits, yearsFrom);
  };
  return (cell) => {
    const [, first = '', separator, second = '', third = '', time] =
      DAY.exec(withPlainDay(cell, dateOrder, yearOf)) ?? [];
    if (first.length !== 4 && third.length !== 4) throw invalid();
    if (first.length !== 4 && separator !== '.' && first !== second) order ??= orderOf(cells());
    const isMonthFirst = (separator === '.' ? dateOrder : order) === 'mdy';
    const yearLast = isMonthFirst ? [third, first, second] : [third, second, first];
    const day = (first.length === 4 ? [first, second, third] : yearLast).map(padded).join('-');
    const { clock, zone } = timeOf(time ?? '0:00');
    const wall = new Date(`${day}T${clock}Z`);
    // `Date` would take 30 February for 2 March.
    if (!wall.toJSON()?.startsWith(day)) throw invalid();
    if (zone !== undefined) return new Date(wall.getTime() - offsetOf(zone));
    if (offsetAt !== undefined) return instantOf(wall.getTime(), offsetAt);
    if (wall.getTime() % DAY_MS === 0) return wall;
    throw new CellError('has no time zone', 'Name it, such as --time-zone Europe/Berlin or --time-zone UTC');
  };
}

function orderOf(cells: readonly string[]): 'dmy' | 'mdy' {
  const days = cells.map((cell) => /^(\d\d?)[-/](\d\d?)[-/]\d{4}/.exec(cell));
  const [isDayFirst, isDaySecond] = [1, 2].map((at) => days.some((parts) => Number(parts?.[at]) > 12));
  if (isDayFirst !== isDaySecond) return isDayFirst ? 'dmy' : 'mdy';
  throw new CellError('may have the day or the month first', 'Use --date-order dmy, or --date-order mdy.');
}

function timeOf(time: string): { clock: string; zone: string | undefined } {
  const [, hours, minutes, seconds = '00', fraction = '', half, zone] = TIME.exec(time) ?? [];
  if (hours === undefined || (half !== undefined && Number(hours) > 12)) throw invalid();
  const hour = half === undefined ? hours : (Number(hours) % 12) + (/^p/i.test(half) ? 12 : 0);
  return { clock: `${padded(hour)}:${minutes}:${seconds}${fraction}`, zone };
}

/** Returns the milliseconds of an offset at the end of `text`, such as `+05:30`, or 0. */
function offsetOf(text: string): number {
  const [, sign, hours = 0, minutes = 0, seconds = 0] = /([+−-])(\d\d?):?(\d\d)?(?::(\d\d))?$/.exec(text) ?? [];
  return ((Number(hours) * 60 + Number(minutes)) * 60 + Number(seconds)) * (sign === '+' ? 1_000 : -1_000);
}

function offsetsIn(timeZone: string): (ms: number) => number {
  try {
    const format = new Intl.DateTimeFormat('en-US', { timeZone, timeZoneName: 'longOffset' });
    return (ms) => offsetOf(format.format(ms));
  } catch {
    throw usageFailure(`${quoted(timeZone)} is not a time zone.`, 'Use a name such as Europe/Berlin or UTC.');
  }
}

function instantOf(wallMs: number, offsetAt: (ms: number) => number): Date {
  const offsets = new Set([offsetAt(wallMs - DAY_MS), offsetAt(wallMs + DAY_MS)]);
  const [offset, rival] = [...offsets].filter((each) => offsetAt(wallMs - each) === each);
  if (offset !== undefined && rival === undefined) return new Date(wallMs - offset);
  throw new CellError('is skipped or repeated when the clocks change', 'Add its offset, as in 2027-10-31T02:30+02:00');
}
