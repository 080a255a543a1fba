/**
 * Converts values to the text that the user sees and edits, and back. A value that is opened in the editor and saved
 * unchanged is the same value.
 */
import { fromJson, parseJson, toJson, type Value } from '../../api/client/index.ts';

/**
 * Characters that are invisible or reorder the text around them. The two joiners are exempt, because emoji and several
 * scripts need them.
 */
export const HIDDEN = /((?![\u200c\u200d])[\p{Cc}\p{Cf}\p{Zl}\p{Zp}])/gu;

export const escapeOf = (character: string): string =>
  character.replace(/[^]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);

/** Replaces hidden characters, except line feeds, with their JSON escapes. */
export const escaped = (text: string): string =>
  text.replace(HIDDEN, (character) => (character === '\n' ? character : escapeOf(character)));

/** Returns a value as tagged JSON on one line, cut after `lengthMax` characters. */
export function previewOf(value: Value, lengthMax = 120): string {
  const text = JSON.stringify(toJson(typeof value === 'string' ? value.slice(0, lengthMax) : value));
  return escaped(text.length > lengthMax ? `${text.slice(0, lengthMax)}…` : text);
}

export interface Draft {
  readonly format: 'text' | 'json';
  readonly text: string;
}

/** A string with hidden characters is edited as JSON: a text area would hide them, and turn CR LF into LF. */
export const draftOf = (value: Value): Draft =>
  typeof value === 'string' && value.replace(/[\n\t]/g, '').search(HIDDEN) < 0
    ? { format: 'text', text: value }
    : { format: 'json', text: escaped(JSON.stringify(toJson(value), null, 2)) };

/** Throws if the JSON or one of its tags is invalid, or if an integer would lose digits. */
export const valueOf = ({ format, text }: Draft): Value => (format === 'text' ? text : fromJson(parseJson(text)));

export function kindOf(value: Value): string {
  if (typeof value !== 'object') return typeof value === 'string' ? 'text' : typeof value;
  if (value === null) return 'null';
  if (value instanceof Date) return 'date';
  if (value instanceof Uint8Array) return 'bytes';
  return Array.isArray(value) ? 'array' : 'object';
}

const UNIT_MS: Readonly<Record<string, number>> = {
  s: 1e3,
  m: 6e4,
  min: 6e4,
  h: 36e5,
  d: 864e5,
  w: 7 * 864e5,
  mo: 30 * 864e5,
  y: 365 * 864e5,
};

/** Parses a time to live such as "90s" or "1.5 h". Returns undefined for an empty text, and null for "never". */
export function ttlOf(text: string): number | null | undefined {
  const typed = text.trim().toLowerCase();
  if (typed === '') return undefined;
  if (typed === 'never') return null;
  const [, amount, unit = ''] = /^([\d.]+) *([a-z]+)$/.exec(typed) ?? [];
  const ms = Number(amount) * (UNIT_MS[unit] ?? 0);
  if (ms > 0) return ms;
  throw new Error('Invalid time to live. Expected a duration such as 30s, 15m, 2h or 7d, or "never".');
}

/** Orders names as the node does, by their UTF-8 bytes. `<` compares UTF-16, which differs beyond U+FFFF. */
export function byName(a: string, b: string): number {
  let i = 0;
  while (i < a.length && a[i] === b[i]) i++;
  return (a.codePointAt(i) ?? -1) - (b.codePointAt(i) ?? -1);
}
