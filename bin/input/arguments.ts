/** Parses command-line values, durations and counts. A value that could not be stored exactly is rejected. */
import { readFileSync } from 'node:fs';
import { InvalidArgumentError } from 'commander';
import { parseJson } from '../../src/api/client/index.ts';
import { type Failure, usageFailure } from '../output/failure.ts';
import type { Json } from '../output/output.ts';
import { refuseInputInShell } from '../shell/session.ts';
import { decodeText } from './text.ts';

export const PORT_DEFAULT = 7717;
export const URL_DEFAULT = `http://127.0.0.1:${PORT_DEFAULT}`;

const INTEGER = /^-?\d+$/;
/** An integer with one kind of thousands separator: 10,000 or 1_000_000. A dot is more likely a decimal point. */
const GROUPED_INTEGER = /^-?[1-9]\d{0,2}([,_'\s])\d{3}(?:\1\d{3})*$/;
const DURATION = /^(\d+(?:\.\d+)?)(ms|s|m|h|d|w|mo|y)$/;
const DAY_MS = 86_400_000;
const MS = {
  ms: 1,
  s: 1_000,
  m: 60_000,
  h: 3_600_000,
  d: DAY_MS,
  w: 7 * DAY_MS,
  mo: 30 * DAY_MS,
  y: 365 * DAY_MS,
} as const;

/** Over 2,700 years. The current time plus this duration is still a safe integer. */
const DURATION_MS_MAX = 1_000_000 * MS.d;

const LEVEL = /^(one|two|three|quorum|all|[1-9]\d*)$/;

/** Matches a single number in any notation: 12, 007, 1.10, 1234e5. */
const NUMERIC = /^\s*[-+]?\.?\d[\d.]*(e[-+]?\d+)?\s*$/i;

export interface ValueOptions {
  readonly string?: boolean;
  /** That of standard input. */
  readonly encoding?: string;
}

/**
 * Parses `text` as JSON if it is valid JSON, and otherwise returns it as a string. `-` reads standard input. With
 * `string`, the result is always a string.
 *
 * A value reads back as it was typed, so a number that JSON would reformat (1.10, 1234e5) becomes a string. A number
 * that a double cannot represent is ambiguous and is rejected. Whitespace around a piped number is trimmed unless
 * `string` is set. Other piped text is kept unchanged, including its final line ending.
 */
export function parseValue(
  text: string,
  options: ValueOptions,
  input = text === '-' ? readInput(options) : text,
): Json {
  const isPiped = text === '-';
  if (options.string) return input;
  const source = isPiped && NUMERIC.test(input) ? input.trim() : input;
  let value: Json;
  try {
    value = parseJson(source) as Json;
  } catch (error) {
    if (error instanceof SyntaxError) return asText(source, error);
    throw numberFailure(error as RefusedNumber);
  }
  return typeof value === 'number' && JSON.stringify(value) !== source ? source : value;
}

/** Throws if the string looks like JSON. Usually a quote is missing or the shell removed it, and a string would replace an object. */
function asText(source: string, { message }: SyntaxError): string {
  const text = source.trim();
  const bare = withoutComments(text);
  if (!isLikeJson(bare)) return source;
  const start = text.startsWith('```') ? 'a Markdown code fence.' : 'a comment, and JSON has no comments.';
  const why = bare === text ? message.replace(/\s+/g, ' ') : `it begins with ${start}`;
  const fix =
    bare === text && !/["'“”\n]/.test(source)
      ? 'Did the shell remove the quotes? In PowerShell before 7.3, write each quote as \\".'
      : 'Correct it.';
  throw usageFailure(`The value looks like JSON, but is not valid: ${why}`, `${fix} For a string, add --string.`);
}

/** Removes the comments at the start of trimmed text, in the styles of JavaScript and of shells, and code fences. */
function withoutComments(text: string): string {
  for (let rest = text; ; ) {
    const closer = rest.startsWith('/*') ? '*/' : /^(\/\/|#|```)/.test(rest) ? '\n' : undefined;
    const end = closer === undefined ? -1 : rest.indexOf(closer, 1);
    if (closer === undefined || end < 0) return rest;
    rest = rest.slice(end + closer.length).trimStart();
  }
}

/** The first test also matches JSON that is truncated or followed by a comment. */
const isLikeJson = (text: string): boolean =>
  /^(\{\s*["“]|\[\s*["“{[])/.test(text) ||
  (text.startsWith('{') && text.endsWith('}') && text.includes(':')) ||
  (text.startsWith('[') && text.endsWith(']') && /["{,]/.test(text));

/** The error that `parseJson` throws for an inexact number. */
interface RefusedNumber {
  readonly facts: { readonly number: string; readonly isWhole: boolean };
}

function numberFailure({ facts: { number, isWhole } }: RefusedNumber): Failure {
  const text = isWhole
    ? `${number} has more digits than a JSON number can hold.`
    : `${number} is too large for a JSON number.`;
  const bigint = isWhole ? `as a bigint, '{"$bigint":"${number}"}', or ` : '';
  return usageFailure(text, `Store it ${bigint}as a string with --string.`);
}

/** Reads all of standard input. A value may have NULs, but only `--encoding utf-8` makes it certain that they are meant. */
export function readInput({ encoding }: ValueOptions): string {
  refuseInputInShell();
  const bytes = readFileSync(0);
  try {
    return decodeText(bytes, encoding, encoding === 'utf-8' ? null : undefined);
  } catch (error) {
    const { message, hint } = error as Failure;
    throw usageFailure(
      `Cannot decode standard input. ${message}`,
      `${hint} To keep NULs, use --encoding utf-8. To store binary data, use {"$bytes":"…"} with base64: base64 -w0 FILE | sed 's/.*/{"$bytes":"&"}/'`,
    );
  }
}

/** Converts a duration such as `30s`, `10m` or `1.5h` to milliseconds. A month has 30 days, and a year 365. */
export function parseDuration(text: string): number {
  const [, number, unit] = DURATION.exec(text) ?? [];
  if (unit === undefined)
    throw new InvalidArgumentError('It must be a number with a unit, such as 500ms, 30s, 10m, 2h, 7d, 4w, 6mo or 1y.');
  const ms = Number(number) * MS[unit as keyof typeof MS];
  if (ms <= DURATION_MS_MAX) return ms;
  throw new InvalidArgumentError('It must be at most 1000000d. For no expiry, omit --ttl.');
}

/** Converts a size such as `500MB` or `1.5 GiB` to bytes. */
export function parseSize(text: string): number {
  const [, number, letter = '', binary] = /^(\d+(?:\.\d+)?) ?([kmgt])(i)?b?$/.exec(text.toLowerCase()) ?? [];
  const bytes = Math.round(Number(number) * (binary ? 1_024 : 1_000) ** ('kmgt'.indexOf(letter) + 1));
  if (bytes > 0 && Number.isSafeInteger(bytes)) return bytes;
  throw new InvalidArgumentError('It must be a number with a unit, such as 500MB or 20GB.');
}

/** Returns a parser for a timeout between 1 ms and `minutesMax` minutes. */
export function parseTimeout(minutesMax: number): (text: string) => number {
  return (text) => {
    const ms = Math.ceil(parseDuration(text));
    if (ms >= 1 && ms <= minutesMax * MS.m) return ms;
    throw new InvalidArgumentError(`It must be a duration from 1ms to ${minutesMax}m.`);
  };
}

/** Parses a refresh interval between 100 ms and one hour. */
export function parseInterval(text: string): number {
  const ms = parseDuration(text);
  if (ms >= 100 && ms <= MS.h) return ms;
  throw new InvalidArgumentError('It must be a duration from 100ms to 1h.');
}

/** Returns a parser for an integer from `min` to `max`. */
export function parseCount(min: number, max: number): (text: string) => number {
  return (text) => {
    const number = INTEGER.test(text) ? Number(text) : Number.NaN;
    if (number >= min && number <= max) return number;
    // The number is only suggested, because 1,500 means 1.5 in many countries.
    const meant = GROUPED_INTEGER.test(text) ? Number(text.replace(/[^-\d]/g, '')) : Number.NaN;
    const hint = meant >= min && meant <= max ? ` Write it without separators, as ${meant}.` : '';
    throw new InvalidArgumentError(`It must be a whole number from ${min} to ${max}.${hint}`);
  };
}

/** Parses a quorum level. */
export function parseLevel(text: string): string {
  if (LEVEL.test(text)) return text;
  throw new InvalidArgumentError('It must be one, two, three, quorum, all, or a positive whole number.');
}

/** An empty name usually comes from an unset shell variable, and must not mean the default space. */
export function parseSpace(text: string): string {
  if (text !== '') return text;
  throw new InvalidArgumentError('It must be the name of a space.');
}

/** Collects the values of a repeatable option. */
export const collect = (value: string, before: readonly string[] = []): readonly string[] => [...before, value];

export function parseWeight(text: string): number {
  const weight = /^\d+(\.\d+)?$/.test(text) ? Number(text) : 0;
  if (weight >= 0.001 && weight <= 1_000) return weight;
  throw new InvalidArgumentError('It must be a number from 0.001 to 1000.');
}

/** Accepts `shop`, `Shop.local` and `shop.local.`, and returns `shop.local`. */
export function parseMdnsName(text: string): string {
  const label = text
    .trim()
    .toLowerCase()
    .replace(/(\.local)?\.?$/, '');
  if (/^[a-z\d]([a-z\d-]{0,61}[a-z\d])?$/.test(label)) return `${label}.local`;
  throw new InvalidArgumentError(
    'Expected a name such as shop.local: up to 63 letters (a–z), digits and hyphens before .local, without a scheme or port.',
  );
}

export function parseClusterId(text: string): string {
  if (/^[\da-f]{32}$/i.test(text.trim())) return text.trim().toLowerCase();
  throw new InvalidArgumentError('Expected the 32 hexadecimal digits that "hearsay invite" prints.');
}
