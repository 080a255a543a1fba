/**
 * Splits text into the words that a search compares, without case and accents. Katakana counts as hiragana.
 *
 * Chinese, Japanese, Thai, Lao, Khmer and Burmese have no spaces between words. A run of their characters is one word
 * here, and a search finds it from any character on. So an index has a *key* for each pair of them:
 *
 *     text    "Café in 東京都"
 *     words   cafe, in, 東京都
 *     keys    cafe, in, 東京, 京都, 都
 *
 * `Intl.Segmenter` is not used, because its dictionaries differ between devices and releases. See
 * docs/internals/decisions/0034-search.md.
 */
import type { Shape } from './column.ts';
import type { AnyRow } from './rows.ts';
import { invalidOption } from './sorting.ts';
import { mayHaveText } from './value-kinds.ts';

export interface Search {
  /** A matching row has, for each of these, a key that starts with it. Empty if no row can match. */
  readonly prefixes: readonly string[];
  readonly matches: (row: AnyRow) => boolean;
}

/** A key has at most this many UTF-16 code units. Longer words are told apart by reading their rows. */
const KEY_LENGTH_MAX = 24;

const UNSPACED = '\\p{sc=Han}\\p{sc=Hiragana}\\p{sc=Katakana}\u30fc\\p{sc=Thai}\\p{sc=Lao}\\p{sc=Khmer}\\p{sc=Myanmar}';
const WORD = new RegExp(`[${UNSPACED}]+|(?:(?![${UNSPACED}])[\\p{L}\\p{N}\\p{M}])+|\\p{Extended_Pictographic}`, 'gu');
const UNSPACED_START = new RegExp(`^[${UNSPACED}]`, 'u');

/** The accents of Latin, Greek and Cyrillic, the vowel signs of Hebrew and Arabic, and characters that are not shown. */
const IGNORED = /[\u0300-\u036f\u0591-\u05bd\u05c1\u05c2\u064b-\u065f]|\u0640|\p{Default_Ignorable_Code_Point}/gu;

/** Letters that Unicode does not decompose. */
const PLAIN: Readonly<Record<string, string>> = {
  ß: 'ss',
  æ: 'ae',
  œ: 'oe',
  ø: 'o',
  ł: 'l',
  đ: 'd',
  ð: 'd',
  ı: 'i',
  ς: 'σ',
};

function wordsOf(text: string): string[] {
  if (/^[\0-\x7f]*$/.test(text)) return text.toLowerCase().match(/[a-z0-9]+/g) ?? [];
  const bare = text.normalize('NFKD').toLowerCase().replace(IGNORED, '');
  return (
    bare
      .replace(/[ßæœøłđðıς]/g, (letter) => PLAIN[letter]!)
      .replace(/[\u30a1-\u30f6]/g, (katakana) => String.fromCharCode(katakana.charCodeAt(0) - 0x60))
      .normalize('NFC')
      .match(WORD) ?? []
  );
}

/** `values` are those of fields. Anything but text, and arrays of it, has no words. */
function textOf(values: readonly unknown[]): string {
  let text = '';
  for (const value of values)
    text += ` ${typeof value === 'string' ? value : Array.isArray(value) ? textOf(value) : ''}`;
  return text;
}

const isUnspaced = (word: string): boolean => word > '\x7f' && UNSPACED_START.test(word);

function keysOf(word: string): string[] {
  if (!isUnspaced(word)) return [word.slice(0, KEY_LENGTH_MAX)];
  return Array.from(word).map((character, at, all) => character + (all[at + 1] ?? ''));
}

/** Returns the keys under which an index has a row with these values. */
export function keysIn(values: readonly unknown[]): Set<string> {
  const keys = new Set<string>();
  for (const word of wordsOf(textOf(values))) for (const key of keysOf(word)) keys.add(key);
  return keys;
}

/** Each word of a row follows a space. */
const texts = new WeakMap<AnyRow, string>();

/** Returns undefined if the text matches every row. Throws `InvalidOption`. */
export function searchOf(
  { name, columns, search }: Shape & { readonly search: readonly string[] },
  text: string | undefined,
): Search | undefined {
  if (text === undefined) return undefined;
  if (typeof text !== 'string') throw invalidOption('search must be text.');
  if (search.length === 0) throw invalidOption(`${name} has no fields to search. List them in its option search.`);
  if (text.trim() === '') return undefined;
  if (!search.some((field) => mayHaveText(columns.get(field)!)))
    throw invalidOption(`Cannot search ${name}: there is no text in ${search.join(' or ')}. Use where or range.`);
  const words = [...new Set(wordsOf(text))];
  const needles = words.map((word) => (isUnspaced(word) ? word : ` ${word}`));
  return {
    // The last character of a run is already part of a pair.
    prefixes: [...new Set(words.map(keysOf).flatMap((keys) => (keys.length > 1 ? keys.slice(0, -1) : keys)))],
    matches(row) {
      if (!texts.has(row)) texts.set(row, ` ${wordsOf(textOf(search.map((field) => row[field]))).join(' ')}`);
      return needles.length > 0 && needles.every((needle) => texts.get(row)!.includes(needle));
    },
  };
}
