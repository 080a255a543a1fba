/**
 * Converts between a moment and the text of a date or time input. Each input shows a part of the local time, and changes only
 * that part. The exception is midnight UTC, which stands for a day without a time: a date input shows that day in every zone.
 */

/** The part of "2027-02-01T09:30:00.000" that each type of input shows. */
const PARTS: Readonly<Record<string, readonly [start: number, end: number]>> = {
  date: [0, 10],
  'datetime-local': [0, 16],
  time: [11, 16],
};

const DAY_MS = 86_400_000;
/** A smaller number would be a time before 1973, and is more likely an amount. */
const MOMENT_MS_MIN = 1e11;

export const isDateType = (type: string | undefined): type is string => Object.hasOwn(PARTS, type ?? '');

/** Returns the moment that a Date, an ISO text with a zone, or milliseconds since 1970 stand for. */
export function momentOf(value: unknown): Date | undefined {
  const isMoment =
    value instanceof Date ||
    (typeof value === 'number' && value >= MOMENT_MS_MIN) ||
    (typeof value === 'string' && /^\d{4}-\d\d-\d\dT[\d:.]+(?:Z|[+-]\d\d:\d\d)$/.test(value));
  const moment = isMoment ? new Date(value) : undefined;
  return moment === undefined || Number.isNaN(+moment) ? undefined : moment;
}

/** For any other type of input, it shows the time unless the moment is a day. */
export function textOfMoment(moment: Date, type: string | undefined): string {
  const shown = isDateType(type) ? type : isDay(moment) ? 'date' : 'datetime-local';
  return (shown === 'date' && isDay(moment) ? moment.toISOString() : localText(moment)).slice(...PARTS[shown]!);
}

/** Returns `before` with the part that the input shows. The result is an invalid Date if the text is no moment. */
export function momentFrom(text: string, type: string, before: Date | undefined): Date {
  if (type === 'time') return new Date(localText(before ?? new Date()).slice(0, PARTS[type]![0]) + text);
  const keepsTime = type === 'date' && before !== undefined && !isDay(before);
  return new Date(keepsTime ? text + localText(before).slice(PARTS[type]![1]) : text);
}

export const isDay = (moment: Date): boolean => +moment % DAY_MS === 0;

const localText = (moment: Date): string =>
  new Date(+moment - moment.getTimezoneOffset() * 60_000).toISOString().slice(0, -1);
