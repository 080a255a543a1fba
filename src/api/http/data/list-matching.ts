/**
 * Finds the stored list item that each value of an array stands for. An array has no ids, so this compares values.
 *
 *     stored   tea  milk  rice          given   rice  tea  oat milk  salt
 *
 * "rice" and "tea" are equal to items, and one of them has moved. Behind "tea", one item is gone and two values are new,
 * so "milk" is removed. Without "salt", the numbers would agree, and "oat milk" would be an edit of "milk".
 */
import type { Value } from '../../../../crdts/encoding/value.ts';
import { toJson } from '../json.ts';

/** Returns a text that is the same for equal values, whatever the order of their names. */
export const canonicalText = (value: Value): string =>
  JSON.stringify(toJson(value), (_, part: unknown) =>
    typeof part === 'object' && part !== null && !Array.isArray(part)
      ? Object.fromEntries(Object.entries(part).sort(([a], [b]) => (a < b ? -1 : 1)))
      : part,
  );

/** Returns for each given value the index of its stored item, or undefined if it is new. */
export function matchItems(stored: readonly Value[], given: readonly Value[]): (number | undefined)[] {
  const [before, after] = [stored.map(canonicalText), given.map(canonicalText)];
  // Among equal items, the one at the same index is preferred.
  const unused = new Map<string, number[]>();
  for (const [at, text] of before.entries()) if (after[at] !== text) append(unused, text, at);
  const origins = after.map((text, at) => (before[at] === text ? at : unused.get(text)?.shift()));
  const used = new Set(origins);
  const gone = gapsIn(before.map((_, at) => (used.has(at) ? at : undefined)));
  for (const [anchor, indexes] of gapsIn(origins)) {
    const edited = gone.get(anchor);
    if (edited?.length === indexes.length) for (const [i, at] of indexes.entries()) origins[at] = edited[i];
  }
  return origins;
}

/** Groups the indexes without an item by the item before them. */
function gapsIn(origins: readonly (number | undefined)[]): Map<number, number[]> {
  const gaps = new Map<number, number[]>();
  let anchor = -1;
  for (const [at, origin] of origins.entries()) {
    if (origin === undefined) append(gaps, anchor, at);
    else anchor = origin;
  }
  return gaps;
}

function append<Key>(groups: Map<Key, number[]>, key: Key, index: number): void {
  const group = groups.get(key);
  if (group === undefined) groups.set(key, [index]);
  else group.push(index);
}

/** Returns the most items that need not move: a longest increasing subsequence, found by patience sorting. */
export function steadyItems(origins: readonly (number | undefined)[]): Set<number> {
  const ends: number[] = [];
  const previous = new Map<number, number | undefined>();
  for (const origin of origins) {
    if (origin === undefined) continue;
    const at = ends.findLastIndex((end) => end < origin);
    previous.set(origin, ends[at]);
    ends[at + 1] = origin;
  }
  const steady = new Set<number>();
  for (let origin = ends.at(-1); origin !== undefined; origin = previous.get(origin)) steady.add(origin);
  return steady;
}
