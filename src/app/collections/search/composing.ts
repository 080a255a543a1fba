/**
 * Recognises what an input method has not finished at the end of typed text.
 *
 *     crˆ          a dead key, on the way to crêpe
 *     とうｋｙ      Latin letters that will become kana
 *     北京da'x     pinyin or zhuyin that will become Chinese characters
 *
 * Matching a reading with its characters would take a dictionary. So a *reading* only says that the word before it goes on.
 * For Korean, see hangul.ts.
 */

/** Spacing accents, the voicing marks of kana, and the dots from which a Korean keypad builds vowels. */
const DEAD_KEY = /[¨¯´¸ˆˇˉˊˋ˘˙˚˛˜˝΄΅゛゜\u318d\u119e\u11a2]{1,2}$/;

const ROMAJI = /(?<=[ぁ-ーｦ-ﾟ一-鿿])(?:([b-df-hj-np-tv-z])\1?[hswy]?|[lx]ts?|tch?)$/;

/** A whole syllable, or its start. Input methods put an apostrophe or a space between syllables. */
const INITIAL = '(?:[csz]h|[b-df-hj-np-tw-z])';
const SYLLABLE = `(?:${INITIAL}?[aeiouvü]{1,3}(?:ng?|r)?|${INITIAL})`;
const PINYIN = new RegExp(`(?<=[一-鿿])(?:${SYLLABLE}(?:['’ ]${SYLLABLE})*|[ㄅ-ㄯ][ㄅ-ㄯˇˊˋ˙ ]*)$`);

/** Only this many characters at the end are looked at, so that pasted text costs no more. */
const TAIL_LENGTH = 64;

const FULL_WIDTH_OFFSET = 0xfee0;

export const withoutDeadKey = (typed: string): string => typed.replace(DEAD_KEY, '');

/** Returns the offset of the reading, or the length of the text if there is none. Capitals, as in ビタミンC, are no reading. */
export function startOfReading(typed: string): number {
  const tail = typed
    .slice(-TAIL_LENGTH)
    .replace(/[ａ-ｚ]/g, (letter) => String.fromCharCode(letter.charCodeAt(0) - FULL_WIDTH_OFFSET))
    // iOS separates syllables with this narrow space.
    .replaceAll('\u2006', ' ');
  const [reading = ''] = PINYIN.exec(tail) ?? ROMAJI.exec(tail) ?? [];
  return typed.length - reading.length;
}
