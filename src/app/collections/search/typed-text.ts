/**
 * Turns what a user has typed into the keys to look up, the test of a row, and the row's rank.
 *
 * words.ts defines *word* and *key*. A *run* is a word in a script that has no spaces, such as Chinese. A *reading* is
 * what an input method has not converted yet (composing.ts), and a *passage* is the text of one field or element
 * (row-text.ts).
 */
import type { Shape } from '../schema/column.ts';
import type { AnyRow } from '../reading/rows.ts';
import { invalidOption, RELEVANCE } from '../queries/sorting.ts';
import { mayHaveText } from '../schema/value-kinds.ts';
import { startOfReading, withoutDeadKey } from './composing.ts';
import { hasHangul, keystrokesOf } from './hangul.ts';
import { ranking, type Term } from './relevance.ts';
import { type Passage, passagesOf } from './row-text.ts';
import { isUnspaced, keysOf, wordsOf } from './words.ts';

export interface Search {
  readonly text: string;
  /** A matching row has, for each of these, a key that starts with it. Empty if no row can match. */
  readonly prefixes: readonly string[];
  readonly matches: (row: AnyRow) => boolean;
  /** See relevance.ts. It also takes the stand-in of a cursor. */
  readonly rankOf: (row: AnyRow) => number;
}

interface Searched extends Shape {
  readonly search: readonly string[];
  readonly searchWeights?: Readonly<Record<string, number>> | undefined;
}

/** Returns undefined if the text matches every row. Throws `InvalidOption`. */
export function searchOf(
  { name, columns, search, searchWeights }: Searched,
  text: string | undefined,
): Search | undefined {
  if (text === undefined) return undefined;
  if (typeof text !== 'string') throw invalidOption('search must be text.');
  if (search.length === 0) throw invalidOption(`${name} has no fields to search. List them in its option search.`);
  const typed = withoutDeadKey(text);
  if (typed.trim() === '') return undefined;
  if (!search.some((field) => mayHaveText(columns.get(field)!)))
    throw invalidOption(`Cannot search ${name}: there is no text in ${search.join(' or ')}. Use where or range.`);
  const weightOf = (field: string, at: number): number => searchWeights?.[field] ?? -at;
  return searchIn(search, search.map(weightOf), typed);
}

function searchIn(fields: readonly string[], weights: readonly number[], text: string): Search {
  const readingAt = startOfReading(text);
  const words = wordsOf(text.slice(0, readingAt));
  const reading = wordsOf(text.slice(readingAt));
  const last = words.at(-1) ?? '';
  const isComposing = hasHangul(last) && text === text.trimEnd();
  const required = isComposing ? [...termsOf(words.slice(0, -1)), koreanTerm(last)] : termsOf(words);
  const optional = termsOf(reading);
  const rank = ranking(text, [...words, ...reading], [...required, ...optional], weights);
  const ranks = new WeakMap<AnyRow, number>();
  return {
    text,
    // The last character of a run is already part of a pair.
    prefixes: [...new Set(words.map(keysOf).flatMap((keys) => (keys.length > 1 ? keys.slice(0, -1) : keys)))],
    matches(row) {
      const passages = passagesOf(row, fields);
      const isInRow = ({ isIn }: Term): boolean => passages.some(isIn);
      if (required.length === 0 || !required.every(isInRow)) return false;
      // The letters in 東京t may begin "tower", or be on their way to 東京都.
      return optional.every(isInRow) || passages.some((passage) => goesOn(last, passage));
    },
    rankOf(row) {
      if (RELEVANCE in row) return row[RELEVANCE] as number;
      if (!ranks.has(row)) ranks.set(row, rank(passagesOf(row, fields)));
      return ranks.get(row)!;
    },
  };
}

function termsOf(words: readonly string[]): Term[] {
  return Array.from(new Set(words), (word) => {
    const needle = isUnspaced(word) ? word : ` ${word}`;
    return { word, isIn: (passage) => passage.words.includes(needle) };
  });
}

/** For a word whose last syllable may still change. */
function koreanTerm(word: string): Term {
  const needle = ` ${keystrokesOf(word)}`;
  return { word, isIn: (passage) => passage.keystrokes.includes(needle) };
}

/** True if the passage has `run` with a further character of the same word after it. */
function goesOn(run: string, { words }: Passage): boolean {
  for (let at = words.indexOf(run); at >= 0; at = words.indexOf(run, at + 1))
    if (words[at + run.length] !== ' ') return true;
  return false;
}
