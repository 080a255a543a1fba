/**
 * Command output. Results go to stdout and everything else to stderr.
 *
 * On a terminal, output has colour (unless NO_COLOR is set), tables fit the width, and control characters are escaped.
 * In a pipe, values are bare and listings are tab-separated lines without a header, so that `cut`, `sort` and `while
 * read` work.
 */
import { inspect } from 'node:util';
import { harmlessLine, isSteering, jsonText } from './controls.ts';

/** JSON as the HTTP API uses it. docs/backend/HTTP-API.md describes its tags. */
export type Json = null | boolean | number | string | readonly Json[] | { readonly [key: string]: Json };

export const isTerminal = process.stdout.isTTY === true;

/** Any non-empty NO_COLOR disables colour (https://no-color.org). */
export function hasColour(stream: { isTTY?: boolean }, env: NodeJS.ProcessEnv = process.env): boolean {
  return stream.isTTY === true && (env['NO_COLOR'] ?? '') === '' && env['TERM'] !== 'dumb';
}

const CODES = { bold: 1, dim: 2, red: 31, green: 32, yellow: 33 } as const;

export function paint(text: string, colour: keyof typeof CODES, stream: { isTTY?: boolean } = process.stdout): string {
  return hasColour(stream) ? `\u001b[${CODES[colour]}m${text}\u001b[0m` : text;
}

/** Prints a line. If the buffer is full, returns a promise that resolves when it drains, to apply backpressure. */
export function print(text: string): Promise<void> | undefined {
  if (process.stdout.write(`${text}\n`)) return undefined;
  return new Promise((resolve) => void process.stdout.once('drain', resolve));
}

export const printJson = (value: unknown): Promise<void> | undefined => print(jsonText(value));

/** Prints each argument as one line on stderr. */
export function note(...lines: readonly string[]): void {
  process.stderr.write(`${paint(lines.map(harmlessLine).join('\n'), 'dim', process.stderr)}\n`);
}

/** Prints a warning on stderr. */
export function warn(text: string): void {
  process.stderr.write(`${paint('warning:', 'yellow', process.stderr)} ${oneLine(text)}\n`);
}

/** Returns the text, as a JSON string if stdout is a terminal and the text has control characters. */
export function visible(text: string): string {
  return isTerminal && isSteering(text) ? jsonText(text) : text;
}

/** Returns the text, as a JSON string if that is needed to keep it on one line. */
export function oneLine(text: string): string {
  return /[\u0000-\u001f\u007f-\u009f\u2028\u2029]/.test(text) ? jsonText(text) : visible(text);
}

/** Formats a value for display: a string without quotes, anything else as JSON. */
export function valueText(value: Json): string {
  if (typeof value === 'string') return visible(value);
  return jsonText(value);
}

/** Formats a value for a table cell. */
export function valueCell(value: Json | undefined): string {
  if (value === undefined) return '';
  return typeof value === 'string' ? oneLine(value) : jsonText(value);
}

/** Formats a table. On a terminal, it is truncated to the terminal's width. */
export function table(
  head: readonly string[],
  rows: readonly (readonly string[])[],
  columns = isTerminal ? process.stdout.columns : Number.POSITIVE_INFINITY,
): string[] {
  // A terminal of unknown width reports 0.
  const room = columns || Number.POSITIVE_INFINITY;
  const widths = fit(
    head.map((title, i) => Math.max(...[title, ...rows.map((row) => row[i] ?? '')].map(widthOf))),
    room,
  );
  const line = (row: readonly string[]): string => {
    const cells = row.map((cell, i) => padded(cell, widths[i] ?? 0));
    // Columns have a minimum width. If they still do not fit, the last ones are cut off.
    return cut(cells.join('  ').trimEnd(), room);
  };
  return [paint(line(head), 'bold'), ...rows.map(line)];
}

/** Shrinks the widths, widest first, until the table fits. */
function fit(widths: number[], columns: number): number[] {
  const fitting = [...widths];
  const room = columns - 2 * (widths.length - 1);
  for (let excess = sum(fitting) - room; excess > 0; excess = sum(fitting) - room) {
    const widest = fitting.indexOf(Math.max(...fitting));
    if (fitting[widest]! <= 4) break;
    const second = Math.max(4, ...fitting.filter((_, i) => i !== widest));
    fitting[widest] = Math.max(second < fitting[widest]! ? second : fitting[widest]! - 1, fitting[widest]! - excess);
  }
  return fitting;
}

const sum = (numbers: readonly number[]): number => numbers.reduce((total, number) => total + number, 0);

const padded = (text: string, width: number): string => {
  const fitting = cut(text, width);
  return fitting + ' '.repeat(width - widthOf(fitting));
};

/** Truncates a line to `columns`. The line must not contain colour codes. */
export const cutLine = (text: string, columns: number): string => cut(text, columns);

function cut(text: string, width: number): string {
  if (widthOf(text) <= width) return text;
  let fitting = '';
  let used = 1;
  for (const { segment } of graphemesOf(text)) {
    used += widthOf(segment);
    if (used > width) break;
    fitting += segment;
  }
  return `${fitting}…`;
}

let segmenter: Intl.Segmenter | undefined;

/** Splits text into graphemes. The segmenter takes 13 ms to create, so it is created on first use. */
function graphemesOf(text: string): Iterable<{ readonly segment: string }> {
  segmenter ??= new Intl.Segmenter();
  return segmenter.segment(text);
}

/** Returns the width in terminal columns: two for East Asian wide characters and emoji, none for combining marks. */
function widthOf(text: string): number {
  if (/^[\u0020-\u007e]*$/.test(text)) return text.length;
  let width = 0;
  for (const { segment } of graphemesOf(text)) {
    width +=
      /\p{Emoji_Presentation}|[\u1100-\u115f\u2e80-\ua4cf\uac00-\ud7a3\uf900-\ufaff\ufe30-\ufe6f\uff00-\uff60\uffe0-\uffe6]|[\u{20000}-\u{3fffd}]/u.test(
        segment,
      )
        ? 2
        : 1;
  }
  return width;
}

/** Formats an error with its stack and fields, for `--log-level debug`. */
export const errorDetails = (error: unknown): string => inspect(error, { depth: 4, colors: hasColour(process.stderr) });
