/**
 * Reading through writes that are not in the database yet: an ordered store of newer entries laid over older ones.
 *
 * A newer entry hides the older one under its key; a deletion is a *tombstone*, an entry that hides and is then dropped.
 * Example, tombstone = ×: `a1 c×` over `a0 b0 c0` reads `a1 b0`.
 *
 * Always lazy: nothing is read before it is asked for, and leaving the loop closes every source. Where the older source says that something
 * between two keys cannot be read (`PageDamaged`), the newer entries up to the far one come first, so that one may read on behind it.
 */
import { HearsayError } from '../../../crdts/error.ts';
import type { Key } from '../../../crdts/store.ts';

export type Entry = readonly [Key, Uint8Array];

/** The value of a deleted key; told from an empty value by identity. */
export const TOMBSTONE = new Uint8Array(0);

/** Both sources in one, in the order of both (descending with `reverse`); under one key only the newer entry. */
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

/** Whether the key comes after what cannot be read. Where it is not known what that is, everything does. */
function isBehind({ facts: { start, end } }: HearsayError, key: Key, reverse: boolean): boolean {
  if (typeof start !== 'string' || typeof end !== 'string') return true;
  return reverse ? key < start : key >= end;
}

/** The first `limit` entries that are not tombstones. */
export function* visible(entries: Iterable<Entry>, limit: number): Generator<Entry, void> {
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
