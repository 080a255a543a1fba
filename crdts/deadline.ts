/**
 * A *deadline* ends a whole key, with its counters and the fields that are added later. A time to live ends one record.
 *
 * The deadline is the time to live of a flag under the key. So setting it rewrites no value and decides no conflict. Of concurrent
 * deadlines the latest wins, and a flag without a time to live says "never". No listing shows the flag, and a delete of the key
 * removes it.
 *
 * A deadline that has passed *hides* the records that were written before it. Later ones belong to a new key:
 *
 *     09:00  A adds x, and sets the deadline 10:00
 *     09:30  B, which is cut off, adds y
 *     10:30  B adds z                               after the sync, the key has z and no deadline
 *
 * Only the readers that use this file hide anything, such as expiring-key.ts and exports. The others show the records until a member
 * deletes them (src/core/replica/data/key-expiry.ts). See docs/internals/decisions/0039.
 */
import { deadlinePath, isDeadlinePath } from './deadline-path.ts';
import { isPresent } from './host.ts';
import { keyPrefixOf, type Path, TYPE_BYTES } from './path.ts';
import { type Entry, expiryOf, ofKind } from './record.ts';
import { wallMsOf } from './timestamp.ts';

export interface Deadline {
  /** The wall clock time at which the key ends. */
  readonly atMs: number;
  /** It hides what was written before this time. That is later than `atMs` if the flag's own timestamp is, as beside a fast clock. */
  readonly hidesBeforeMs: number;
}

export type Read = (path: Path) => readonly Entry[];

/** Returns when the record's latest value was written, or 0 if it has none. */
const writtenMsOf = (entries: readonly Entry[]): number =>
  entries.reduce((latest, { kind, time }) => (kind === 'live' ? Math.max(latest, wallMsOf(time)) : latest), 0);

/** Returns the deadline of the key with this prefix, whether or not it has passed. */
export function deadlineOf(read: Read, key: Path): Deadline | undefined {
  const flag = read(deadlinePath(key));
  const atMs = expiryOf(flag);
  if (atMs === 0) return undefined;
  const flaggedMs = writtenMsOf(flag);
  // A value that was written to stay must not inherit the deadline of a concurrent one that it has beaten.
  const values = ofKind(read(key + TYPE_BYTES.register), 'live');
  if (values.length > 1 && writtenMsOf(values) > flaggedMs) return undefined;
  return { atMs, hidesBeforeMs: Math.max(atMs, flaggedMs + 1) };
}

/** Whether a record of the deadline's key has ended with it. */
export const isHiddenBy = (deadline: Deadline | undefined, entries: readonly Entry[], nowMs: number): boolean =>
  deadline !== undefined && deadline.atMs <= nowMs && writtenMsOf(entries) < deadline.hidesBeforeMs;

/**
 * Returns a function that tells whether a copy of the data, such as an export, needs a record: it is present and not hidden, or
 * it is a deadline that is still to come. The records must not change meanwhile.
 */
export function copyFilter(read: Read, nowMs: number): (path: Path, entries: readonly Entry[]) => boolean {
  let key: Path | undefined;
  let deadline: Deadline | undefined;
  return (path, entries) => {
    if (key === undefined || !path.startsWith(key)) {
      key = keyPrefixOf(path);
      deadline = deadlineOf(read, key);
    }
    if (isDeadlinePath(path)) return deadline !== undefined && deadline.atMs > nowMs;
    return isPresent(path, entries, nowMs) && !isHiddenBy(deadline, entries, nowMs);
  };
}
