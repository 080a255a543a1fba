/** Formats numbers and lists for the diagnosis and for the command's output. */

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

/** Lists up to three names, and counts the rest: `ann, bob and 4 others`. */
export function listText(names: readonly string[]): string {
  const parts = names.length > 3 ? [...names.slice(0, 2), `${names.length - 2} others`] : names;
  return [parts.slice(0, -1).join(', '), parts.at(-1)].filter(Boolean).join(' and ');
}

/** Ends text from another source with a full stop, so that a sentence can follow it. */
export const sentence = (text: string): string => (/[.?!]$/.test(text) ? text : `${text}.`);

/** `host` may have a port. */
export const isLoopback = (host: string): boolean => /^((localhost|127(\.\d+){1,3}|\[::1\])(:\d+)?|::1)$/.test(host);
