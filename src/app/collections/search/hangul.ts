/**
 * Spells Korean as the keys that type it. On the way to 가방, an input holds ㄱ, 가, 갑 and 가바, because a consonant ends
 * one syllable until a vowel moves it to the next. As keystrokes, each of these is a prefix of ㄱㅏㅂㅏㅇ.
 *
 * The stored keys of the index of words have this spelling (words.ts). A change to it needs a new `WORDS_VERSION`
 * (src/app/collections/indexes/signature.ts).
 */

/** The final consonants, from U+11A8 on. */
const FINALS = 'ㄱ ㄲ ㄱㅅ ㄴ ㄴㅈ ㄴㅎ ㄷ ㄹ ㄹㄱ ㄹㅁ ㄹㅂ ㄹㅅ ㄹㅌ ㄹㅍ ㄹㅎ ㅁ ㅂ ㅂㅅ ㅅ ㅆ ㅇ ㅈ ㅊ ㅋ ㅌ ㅍ ㅎ';
const FIRST_FINAL = 0x11a8;

/** The other letters that take two keys, each followed by those. */
const COMPOUNDS = 'ㅘㅗㅏ ㅙㅗㅐ ㅚㅗㅣ ㅝㅜㅓ ㅞㅜㅔ ㅟㅜㅣ ㅢㅡㅣ ㅀㄹㅎ ㅄㅂㅅ';

/** NFKD turns the consonants above into initial ones. */
const listOf = (letters: string): string[] => letters.normalize('NFKD').split(' ');

const KEYSTROKES = new Map([
  ...listOf(FINALS).map((keys, at) => [String.fromCharCode(FIRST_FINAL + at), keys] as const),
  ...listOf(COMPOUNDS).map((letters) => [letters.charAt(0), letters.slice(1)] as const),
]);

const HANGUL = /[\u1100-\u11ff\uac00-\ud7a3]/;
const EACH_HANGUL = new RegExp(HANGUL, 'g');

/** It has at most one entry per character of `HANGUL`. */
const spellings = new Map<string, string>();

function spell(character: string): string {
  if (!spellings.has(character)) {
    const keys = Array.from(character.normalize('NFD'), (letter) => KEYSTROKES.get(letter) ?? letter);
    spellings.set(character, keys.join(''));
  }
  return spellings.get(character)!;
}

export const hasHangul = (folded: string): boolean => HANGUL.test(folded);

/** Leaves other scripts as they are. */
export const keystrokesOf = (folded: string): string =>
  hasHangul(folded) ? folded.replace(EACH_HANGUL, spell) : folded;
