/** The text of a row's `search` fields, as a search compares it. It is computed once per row, not at each keystroke. */
import type { AnyRow } from '../reading/rows.ts';
import { keystrokesOf } from './hangul.ts';
import { textsIn, wordsOf } from './words.ts';

/** The value of one field, or one element of it. */
export class Passage {
  /** The place of its field in the option `search`. */
  readonly field: number;
  readonly text: string;
  /** Each word has a space on both sides. */
  readonly words: string;
  #keystrokes: string | undefined;

  constructor(field: number, text: string) {
    this.field = field;
    this.text = text;
    this.words = ` ${wordsOf(text).join(' ')} `;
  }

  /** Like `words`, with Korean spelled out. */
  get keystrokes(): string {
    this.#keystrokes ??= keystrokesOf(this.words);
    return this.#keystrokes;
  }
}

const known = new WeakMap<AnyRow, readonly Passage[]>();

export function passagesOf(row: AnyRow, fields: readonly string[]): readonly Passage[] {
  if (!known.has(row)) {
    const passages = fields.flatMap((name, field) => textsIn(row[name]).map((text) => new Passage(field, text)));
    known.set(row, passages);
  }
  return known.get(row)!;
}
