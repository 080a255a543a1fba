/** Formats numbers and times for people. Dates and digit grouping follow the browser's locale. */

export const formatCount = (count: number | bigint): string => count.toLocaleString();

/** `plural(1, 'key')` is "1 key", and `plural(2, 'copy', 'copies')` is "2 copies". */
export const plural = (count: number, one: string, many = `${one}s`): string =>
  `${formatCount(count)} ${count === 1 ? one : many}`;

/** One decimal below 10, and none above. */
const short = (value: number): number => Number(value.toFixed(Math.abs(value) < 10 ? 1 : 0));

/** Uses decimal units: "1.5 kB". */
export function formatBytes(bytes: number): string {
  let value = bytes;
  for (const unit of ['B', 'kB', 'MB', 'GB']) {
    if (Math.abs(value) < 999.5) return `${short(value)} ${unit}`;
    value /= 1_000;
  }
  return `${short(value)} TB`;
}

const UNITS = [
  ['ms', 1_000],
  ['s', 60],
  ['min', 60],
  ['h', 24],
] as const;

/** Uses the largest unit that fits: "0.4 ms", "12 s", "1.5 h", "3 d". */
export function formatDuration(ms: number): string {
  let value = ms;
  for (const [unit, size] of UNITS) {
    if (Math.abs(value) < size - 0.5) return `${short(value)} ${unit}`;
    value /= size;
  }
  return `${short(value)} d`;
}

/** The time of day, with the date unless it is today. */
export function formatTime(ms: number, nowMs = Date.now()): string {
  const date = new Date(ms);
  if (date.toDateString() === new Date(nowMs).toDateString()) return date.toLocaleTimeString();
  return date.toLocaleString(undefined, { dateStyle: 'medium', timeStyle: 'short' });
}

/** "just now", "5 min ago" or "in 2 h". */
export function formatAgo(ms: number, nowMs = Date.now()): string {
  const passedMs = Math.round((nowMs - ms) / 1_000) * 1_000;
  if (Math.abs(passedMs) < 2_000) return 'just now';
  return passedMs > 0 ? `${formatDuration(passedMs)} ago` : `in ${formatDuration(-passedMs)}`;
}

/** For the texts of api/diagnosis/freshness.ts. */
export const WORDING = { quote: (name: string): string => name, timeText: formatTime };
