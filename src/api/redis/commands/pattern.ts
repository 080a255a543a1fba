/**
 * The patterns of `KEYS` and `MATCH`: `*`, `?`, `[a-c]`, `[^a]` and `\`. They match bytes.
 *
 * After a mismatch, only the last `*` takes another byte. The time is therefore at most the product of the two lengths, where a
 * regular expression can need exponential time.
 */
import type { Budget } from '../data/live-records.ts';
import { PATTERN_BYTES_MAX } from '../limits.ts';
import { type Bytes, RedisError } from '../replies.ts';

/** A byte, a table with 1 for each accepted byte, or a wildcard. */
type Part = number | Uint8Array | '*' | '?';

/** So many steps take about as long as reading a record, which is one unit of *work* (src/api/redis/limits.ts). */
const STEPS_PER_WORK = 256;

export class Pattern {
  /** Every match starts with this. It has only ASCII, so that it cannot end inside a character. */
  readonly prefix: string;
  readonly #parts: Part[] = [];

  constructor(text: Bytes, budget: Pick<Budget, 'spend'>) {
    if (text.length > PATTERN_BYTES_MAX)
      throw new RedisError(`FAILED a pattern has at most ${PATTERN_BYTES_MAX} bytes`);
    budget.spend(text.length);
    this.prefix = /^[^*?[\\\x80-\xff]*/.exec(text)![0];
    for (let at = 0; at < text.length; ) at = this.#addPart(text, at);
  }

  /** Returns where the next part begins. */
  #addPart(text: Bytes, at: number): number {
    const character = text[at];
    if (character === '[') return this.#addClass(text, at + 1);
    const last = character === '\\' && at + 1 < text.length ? at + 1 : at;
    this.#parts.push(character === '*' || character === '?' ? character : text.charCodeAt(last));
    return last + 1;
  }

  #addClass(text: Bytes, start: number): number {
    const isNegated = text[start] === '^';
    const table = new Uint8Array(256).fill(Number(isNegated));
    let at = isNegated ? start + 1 : start;
    while (at < text.length && text[at] !== ']') {
      const isEscaped = text[at] === '\\' && at + 1 < text.length;
      const first = isEscaped ? at + 1 : at;
      const last = !isEscaped && text[at + 1] === '-' && at + 2 < text.length ? at + 2 : first;
      const ends = [text.charCodeAt(first), text.charCodeAt(last)];
      table.fill(Number(!isNegated), Math.min(...ends), Math.max(...ends) + 1);
      at = last + 1;
    }
    this.#parts.push(table);
    return at + 1;
  }

  matches(name: Bytes, budget: Pick<Budget, 'spend'>): boolean {
    const parts = this.#parts;
    budget.spend((parts.length * name.length) / STEPS_PER_WORK);
    let index = 0;
    // The last `*`, and the end of what it has taken.
    let starIndex = -1;
    let starEnd = 0;
    for (let at = 0; at < name.length; index++) {
      const part = parts[index];
      const byte = name.charCodeAt(at);
      if (part === '*') {
        starIndex = index;
        starEnd = at;
      } else if (part === '?' || part === byte || (typeof part === 'object' && part[byte] === 1)) {
        at++;
      } else {
        if (starIndex < 0) return false;
        starEnd++;
        index = starIndex;
        at = starEnd;
      }
    }
    return parts.slice(index).every((part) => part === '*');
  }
}
