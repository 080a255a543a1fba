/** Parses the times that people type after `--at`. A time without a zone is in the zone of this machine. */
import { InvalidArgumentError } from 'commander';

const UNITS: readonly (readonly [RegExp, number])[] = [
  [/^(s|secs?|seconds?)$/, 1_000],
  [/^(m|mins?|minutes?)$/, 60_000],
  [/^(h|hrs?|hours?)$/, 3_600_000],
  [/^(d|days?)$/, 86_400_000],
  [/^(w|weeks?)$/, 604_800_000],
  [/^(mo|months?)$/, 30 * 86_400_000],
  [/^(y|years?)$/, 365 * 86_400_000],
];
const NUMBERS = 'zero one two three four five six seven eight nine ten eleven twelve'.split(' ');
const WEEKDAYS = 'sunday monday tuesday wednesday thursday friday saturday'.split(' ');

const AMOUNT = /(\d+(?:\.\d+)?) ?([a-z]+)(?:,? (?:and )?)?/gy;
const DAY = /^(?:(\d{4})[-/](\d\d?)[-/](\d\d?)(?!\d)|(?:last )?([a-z]{3,}))(?:t|,? (?:at )?|$)/;
const TIME = /^(\d\d?)(?::(\d\d)(?::(\d\d)(?:\.(\d{1,9}))?)?)? ?(am|pm)? ?(z|utc|gmt|[+-]\d\d(?::?\d\d)?)?$/;
/** The time in the name of a backup's file. */
const COMPACT = /^(\d{4})(\d\d)(\d\d)t(\d\d)(\d\d)(\d\d)z$/;
/** A time as `backups list` prints it. */
const LISTED = /^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(\.\d{3})?[+-]\d\d:\d\d$/;

const EXAMPLES = 'Use a time such as "2 hours ago", 90m, 14:30, "yesterday 6pm" or "2030-01-31 14:30".';

/**
 * A time in ms since 1970, or the start of a backup's id. A time in whole seconds lasts until `lastMs`. It is an object,
 * because bin/access/source.ts remembers the backup that it has chosen by the object's identity.
 */
export type At = { readonly ms: number; readonly lastMs: number } | { readonly id: string };

/** It allows for clocks that differ by a minute. */
export const isFuture = (ms: number, nowMs = Date.now()): boolean => ms > nowMs + 60_000;

export function parseAt(text: string): At {
  const id = /^([0-9a-f]{8})(?:[0-9a-f]{24})?$|-([0-9a-f]{8})\.(?:full|incremental)\.backup$/.exec(text);
  if (id !== null) return { id: (id[1] ?? id[2]) as string };
  if (text.endsWith('.backup')) throw new InvalidArgumentError('To read a backup file, use "hearsay restore".');
  const ms = parseTime(text);
  const isWholeSecond = ms % 1_000 === 0 && !/:\d\d\.\d/.test(text);
  return { ms, lastMs: isWholeSecond ? ms + 999 : ms };
}

/** Returns milliseconds since 1970. A day without a time means its start. Throws `InvalidArgumentError`. */
export function parseTime(typed: string, nowMs = Date.now()): number {
  const text = typed.trim().toLowerCase().replace(/\s+/g, ' ').replace(COMPACT, '$1-$2-$3 $4:$5:$6+00:00');
  const ms = text === 'now' ? nowMs : (relative(text, nowMs) ?? absolute(text, nowMs));
  if (ms === undefined || Number.isNaN(new Date(ms).getTime())) throw new InvalidArgumentError(EXAMPLES);
  // The member's clock may have been ahead when it took a backup.
  if (isFuture(ms, nowMs) && !LISTED.test(text))
    throw new InvalidArgumentError('That time is in the future. Add the day, or "yesterday".');
  return ms;
}

function relative(text: string, nowMs: number): number | undefined {
  const amounts = text
    .replace(/^-| ago$/g, '')
    .replace(/^half an? /, '0.5 ')
    .replace(/^an? /, '1 ')
    .replace(/^[a-z]+(?= )/, (word) => (NUMBERS.includes(word) ? String(NUMBERS.indexOf(word)) : word));
  let [ms, length] = [0, 0];
  for (const [all, number, unit = ''] of amounts.matchAll(AMOUNT)) {
    ms += Number(number) * (UNITS.find(([names]) => names.test(unit))?.[1] ?? Number.NaN);
    length += all.length;
  }
  return length > 0 && length === amounts.length && !Number.isNaN(ms) ? Math.round(nowMs - ms) : undefined;
}

function absolute(typed: string, nowMs: number): number | undefined {
  const text = typed.replace(/\bnoon$/, '12:00').replace(/\bmidnight$/, '0:00');
  const [dayText = '', year, month, date, word] = DAY.exec(text) ?? [];
  const day = year === undefined ? dayCalled(word ?? 'today', nowMs) : dayAt(Number(year), Number(month), Number(date));
  const rest = text.slice(dayText.length);
  if (day === undefined || rest === '') return text === '' ? undefined : day?.getTime();
  const [, hours, minutes, seconds = '0', fraction = '', half, zone] = TIME.exec(rest) ?? [];
  // A bare number could be a time of day or a duration.
  if (hours === undefined || (minutes ?? half) === undefined) return undefined;
  if (Number(hours) > (half ? 12 : 23) || Number(minutes) > 59 || Number(seconds) > 59) return undefined;
  const hour = half ? (Number(hours) % 12) + (half === 'pm' ? 12 : 0) : Number(hours);
  const time = [hour, Number(minutes ?? 0), Number(seconds), Number(fraction.padEnd(3, '0').slice(0, 3))] as const;
  if (zone === undefined) return day.setHours(...time);
  const [, sign = '+', zoneHours = 0, zoneMinutes = 0] = /^([+-])(\d\d):?(\d\d)?/.exec(zone) ?? [];
  const offsetMs = Number(`${sign}1`) * (Number(zoneHours) * 60 + Number(zoneMinutes)) * 60_000;
  const ms = Date.UTC(day.getFullYear(), day.getMonth(), day.getDate(), ...time) - offsetMs;
  if (year !== undefined || (word ?? 'today') !== 'today') return ms;
  // The date in that zone may differ from the local one. Either is today, so take the latest time that has passed.
  const msInZone = new Date(nowMs + offsetMs).setUTCHours(...time) - offsetMs;
  const latest = Math.max(ms, msInZone);
  return isFuture(latest, nowMs) ? Math.min(ms, msInZone) : latest;
}

function dayAt(year: number, month: number, date: number): Date | undefined {
  const day = new Date(year, month - 1, date);
  return day.getMonth() === month - 1 && day.getDate() === date ? day : undefined;
}

/** A weekday is the last one before today. */
function dayCalled(word: string, nowMs: number): Date | undefined {
  const now = new Date(nowMs);
  const weekday = WEEKDAYS.findIndex((name) => name.startsWith(word));
  const back = weekday < 0 ? ['today', 'yesterday'].indexOf(word) : (now.getDay() - weekday + 7) % 7 || 7;
  return back < 0 ? undefined : new Date(now.getFullYear(), now.getMonth(), now.getDate() - back);
}
