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
 * Invariant: every runtime gives the same words. So the kinds of characters come from a table (characters.ts), and
 * `Intl.Segmenter` is not used. See docs/internals/decisions/0034-search.md.
 *
 * Keys are stored in indexes, and clients look them up on members. A change to the keys of any text needs a new
 * `WORDS_VERSION` (src/app/collections/indexes/signature.ts).
 */
import { rangesOf } from './characters.ts';
import { keystrokesOf } from './hangul.ts';

/** A key has at most this many UTF-16 code units. Longer words are told apart by reading their rows. */
const KEY_LENGTH_MAX = 24;

const ASCII = /^[\0-\x7f]*$/;

type Patterns = Readonly<Record<'word' | 'unspacedStart' | 'ignored' | 'known', RegExp>>;
let compiled: Patterns | undefined;

/** Compiling takes milliseconds, and ASCII needs none of these. */
function patterns(): Patterns {
  if (compiled !== undefined) return compiled;
  const [unspaced, newer] = [rangesOf('unspaced'), rangesOf('newer')];
  compiled = {
    // A newer character may be a letter, an emoji or punctuation. As a word of its own it is found, and hides no neighbour.
    word: new RegExp(`[${unspaced}]+|[${rangesOf('letter')}]+|[${rangesOf('emoji')}${newer}]`, 'gu'),
    unspacedStart: new RegExp(`^[${unspaced}]`, 'u'),
    ignored: new RegExp(`[${rangesOf('ignored')}]`, 'gu'),
    known: new RegExp(`[^${newer}]+`, 'gu'),
  };
  return compiled;
}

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

/**
 * Symbols that decompose into letters or digits, which would join their neighbours: ™ ℠ № ℡ ℻ ℀ ℁ ℅ ℆ ℃ ℉ 🅪 🅫 🅬, and
 * fractions such as ½. A unit such as ㎏ is not among them, because people type 5㎏ as `5kg`.
 */
const SPELLED = /[™℠№℡℻℀℁℅℆℃℉\u{1f16a}-\u{1f16c}¼-¾⅐-⅟↉]/gu;

/** Removes case, accents and width, and sets symbols apart. */
export const fold = (text: string): string =>
  ASCII.test(text) ? text.toLowerCase() : foldCharacters(text.replace(SPELLED, ' $& '));

/** Unicode keeps case and decompositions stable for assigned characters, so newer ones stay as they are. */
function foldCharacters(text: string): string {
  const { known, ignored } = patterns();
  return text.replace(known, (run) =>
    run
      .normalize('NFKD')
      .toLowerCase()
      .replace(ignored, '')
      .replace(/[ßæœøłđðıς]/g, (letter) => PLAIN[letter]!)
      .replace(/[\u30a1-\u30f6]/g, (katakana) => String.fromCharCode(katakana.charCodeAt(0) - 0x60))
      .normalize('NFC'),
  );
}

export const wordsOf = (text: string): string[] =>
  (ASCII.test(text) ? text.toLowerCase().match(/[a-z0-9]+/g) : fold(text).match(patterns().word)) ?? [];

/** Anything but text, and arrays of it, has no words. */
export function textsIn(value: unknown, texts: string[] = []): string[] {
  if (typeof value === 'string') texts.push(value);
  else if (Array.isArray(value)) for (const element of value) textsIn(element, texts);
  return texts;
}

export const isUnspaced = (word: string): boolean => word > '\x7f' && patterns().unspacedStart.test(word);

export function keysOf(word: string): string[] {
  if (!isUnspaced(word)) return [keystrokesOf(word).slice(0, KEY_LENGTH_MAX)];
  return Array.from(word).map((character, at, all) => character + (all[at + 1] ?? ''));
}

/** Returns the keys under which an index has a row with this text, or undefined if there are more than `countMax`. */
export function keysIn(text: string, countMax: number): Set<string> | undefined {
  const keys = new Set<string>();
  // Stored indexes also have Acme™ as `acmetm`. Leaving that key out would need a new version of words (signature.ts).
  const joined = text.search(SPELLED) < 0 ? [] : (foldCharacters(text).match(patterns().word) ?? []);
  for (const word of wordsOf(text).concat(joined)) {
    for (const key of keysOf(word)) keys.add(key);
    if (keys.size > countMax) return undefined;
  }
  return keys;
}
