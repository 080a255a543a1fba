/** Marks writes that are housekeeping rather than the user's changes, so that undo histories leave them out. */
import type { Source } from './source.ts';

const active = new WeakSet<Source>();

export function unrecorded<Result>(source: Source, write: () => Result): Result {
  if (active.has(source)) return write();
  active.add(source);
  try {
    return write();
  } finally {
    active.delete(source);
  }
}

export const isUnrecorded = (source: Source): boolean => active.has(source);
