/**
 * The order of `isRanked`. A row's *rank* is a number, and the lowest comes first.
 *
 * A field that has just the typed words comes first. Other matches are ordered by the weight of their field before their
 * closeness, so `invo` finds the title "Send the invoice" before a text that starts with "Invoice".
 *
 * It depends only on the row and the typed text. Statistics of the collection, as in BM25, would differ between devices and
 * between spaces, and each write would move all rows of a live query and outdate its cursors.
 *
 * A *passage* is the text of one field, or of one element of it (row-text.ts). Cursors hold ranks
 * (src/app/collections/queries/page-cursor.ts). If the ranks change, a kept cursor continues at the wrong row.
 */
import type { Passage } from './row-text.ts';
import { fold, isUnspaced } from './words.ts';

/** How closely a passage matches. The examples are for `C-1`. */
const CLOSENESS = {
  /** c-1 */
  equal: 0,
  /** C 1 */
  sameWords: 1,
  /** Spare C-1 */
  quoted: 2,
  /** Spare C/1 */
  phrase: 3,
  /** C-12 */
  start: 4,
  /** Spare C-12 */
  startOfPhrase: 5,
  /** Cable, 10 mm */
  scattered: 6,
} as const;

const CLOSENESS_COUNT = CLOSENESS.scattered + 1;

/** A rank has one digit of this base per criterion. Larger counts are ties. Five digits fit in a safe integer. */
const BASE = 1_024;

/** One typed word. */
export interface Term {
  readonly word: string;
  readonly isIn: (passage: Passage) => boolean;
}

/**
 * Returns the function that ranks a row by its best passage. `words` are those of `typed`, with repeats. `weights` are
 * by `Passage.field`.
 */
export function ranking(
  typed: string,
  words: readonly string[],
  terms: readonly Term[],
  weights: readonly number[],
): (passages: readonly Passage[]) => number {
  const literal = fold(typed).trim();
  const phrase = words.join(' ');
  const [begun, whole] = [` ${phrase}`, ` ${phrase} `];
  const closenessOf = (passage: Passage): number => {
    if (passage.words === whole) return fold(passage.text).trim() === literal ? CLOSENESS.equal : CLOSENESS.sameWords;
    if (passage.words.includes(whole))
      return fold(passage.text).includes(literal) ? CLOSENESS.quoted : CLOSENESS.phrase;
    if (passage.words.startsWith(begun)) return CLOSENESS.start;
    return passage.words.includes(isUnspaced(phrase) ? phrase : begun) ? CLOSENESS.startOfPhrase : CLOSENESS.scattered;
  };
  // 1 for the heaviest fields.
  const tiers = weights.map((weight) => 1 + weights.filter((other) => other > weight).length);
  const lastTier = Math.max(...tiers);
  return (passages) => {
    const partialCount = terms.filter(({ word }) => !passages.some((each) => each.words.includes(` ${word} `))).length;
    let best = Number.MAX_SAFE_INTEGER;
    for (const passage of passages) {
      const missingCount = terms.filter(({ isIn }) => !isIn(passage)).length;
      const closeness = closenessOf(passage);
      const tier = closeness <= CLOSENESS.sameWords ? 0 : missingCount > 0 ? lastTier : tiers[passage.field]!;
      const criteria = [
        tier * CLOSENESS_COUNT + closeness,
        partialCount,
        missingCount,
        passage.field,
        passage.words.length,
      ];
      const rank = criteria.reduce((sum, digit) => sum * BASE + Math.min(digit, BASE - 1), 0);
      best = Math.min(best, rank);
    }
    return best;
  };
}
