/** Formats numbers for the diagnosis and for the command's output. */

const UNITS = ['B', 'kB', 'MB', 'GB', 'TB', 'PB'];

/** `1.2 MB`. */
export function bytesText(bytes: number): string {
  let unit = 0;
  let number = bytes;
  for (; number >= 1_000 && unit < UNITS.length - 1; unit++) number /= 1_000;
  return `${number < 10 && unit > 0 ? number.toFixed(1) : Math.round(number)} ${UNITS[unit]}`;
}

export const counted = (count: number, noun: string, plural = `${noun}s`): string =>
  `${count.toLocaleString('en-US')} ${count === 1 ? noun : plural}`;
