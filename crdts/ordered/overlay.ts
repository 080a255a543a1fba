/**
 * Merges newer entries that are not in the database yet with the older entries below them.
 *
 * A newer entry hides the older entry with the same key. A deletion is a *tombstone*: it hides the older entry and is
 * then dropped from the result. For example, with × as the tombstone, `a1 c×` over `a0 b0 c0` reads as `a1 b0`.
 *
 * Iteration is lazy, and leaving the loop closes every source. If the older source reports an unreadable key range
 * (`PageDamaged`), the newer entries up to the end of that range are yielded before the error is thrown. The caller can
 * then resume after the range.
 */
import { HearsayError } from '../errors/error.ts';
import type { Key } from './store.ts';

export type Entry = readonly [Key, Uint8Array];

/** The value of a deleted key. Compare by identity to distinguish it from an empty value. */
export const TOMBSTONE = new Uint8Array(0);

/** Merges two sorted sources (descending if `reverse`). If both have a key, only the newer entry is yielded. */
export function* overlaid(newer: Iterable<Entry>, older: Iterable<Entry>, reverse: boolean): Generator<Entry, void> {
  const upper = newer[Symbol.iterator]();
  const lower = older[Symbol.iterator]();
  let corruption: HearsayError | undefined;
  const nextUnder = (): IteratorResult<Entry, void> => {
    try {
      return lower.next();
    } catch (error) {
      if (!(error instanceof HearsayError) || error.code !== 'PageDamaged') throw error;
      corruption = error;
      return { done: true, value: undefined };
    }
  };
  try {
    let over = upper.next();
    let under = nextUnder();
    while (over.done !== true || under.done !== true) {
      if (corruption !== undefined && (over.done === true || isBehind(corruption, over.value[0], reverse)))
        throw corruption;
      if (over.done === true || (under.done !== true && isBefore(under.value[0], over.value[0], reverse))) {
        yield under.value!;
        under = nextUnder();
        continue;
      }
      if (under.done !== true && under.value[0] === over.value[0]) under = nextUnder();
      yield over.value;
      over = upper.next();
    }
    if (corruption !== undefined) throw corruption;
  } finally {
    upper.return?.();
    lower.return?.();
  }
}

/** Whether the key comes after the unreadable range. Always true if that range is unknown. */
function isBehind({ facts: { start, end } }: HearsayError, key: Key, reverse: boolean): boolean {
  if (typeof start !== 'string' || typeof end !== 'string') return true;
  return reverse ? key < start : key >= end;
}

/** The first `limit` entries that are not tombstones. */
export function* visible<Each extends readonly [Key, unknown]>(
  entries: Iterable<Each>,
  limit: number,
): Generator<Each, void> {
  if (limit <= 0) return;
  let count = 0;
  for (const entry of entries) {
    if (entry[1] === TOMBSTONE) continue;
    yield entry;
    if (++count >= limit) return;
  }
}

function isBefore(left: Key, right: Key, reverse: boolean): boolean {
  return reverse ? left > right : left < right;
}
