/** Marks writes that undo histories leave out: housekeeping, an undo itself, and a purge. */
import type { Source } from './source.ts';

/** By source: whether the write that is running is a purge. */
const active = new WeakMap<Source, boolean>();

export function unrecorded<Result>(source: Source, write: () => Result, isPurge = false): Result {
  const outer = active.get(source);
  active.set(source, isPurge);
  try {
    return write();
  } finally {
    if (outer === undefined) active.delete(source);
    else active.set(source, outer);
  }
}

export const isUnrecorded = (source: Source): boolean => active.has(source);

/** For `testApp`. The records cannot tell, because the row's mark may be gone although the app still shows it. */
export const isPurging = (source: Source): boolean => active.get(source) === true;
