/**
 * Reads the closures in the trash of 0.6.0. A row there was *closed* once its retention was over, while its purge waited for members
 * that were off. It cannot be restored any more (src/api/store/features/old-trash.ts).
 *
 * A member closed a row by repeating its mark as a default, beside the original. Any other value beats a default. So a restore that
 * was made without knowing of the closure wins, and a further delete starts afresh.
 *
 * A closure without its original closes nothing. The row was erased concurrently, and a new row may have the id.
 *
 * The *mark* is the value of the row's register `~trashed` (row-layout.ts), and a *closure* is the dot that repeats it.
 * A *default* is a value with a timestamp of the lowest rank (crdts/causality/timestamp.ts). Closures are stored and
 * replicated, so their form must not change.
 */
import { DEFAULT, rankOf } from '../causality/timestamp.ts';
import { toByteString } from '../encoding/bytes.ts';
import type { Entry } from '../records/record.ts';
import { rivals } from '../types/register.ts';

export const isClosure = ({ kind, time }: Entry): boolean => kind === 'live' && rankOf(time) === DEFAULT;

/** Returns the dots of `~trashed` that close its current value. The row is closed if it is in the trash and has one. */
export function closuresIn(entries: readonly Entry[]): Entry[] {
  const [mark] = rivals(entries, 0);
  if (mark === undefined || isClosure(mark)) return [];
  return entries.filter((each) => isClosure(each) && toByteString(each.body) === toByteString(mark.body));
}
