/**
 * Keeps an undo true to the deadlines of keys (crdts/deadlines/deadline.ts). Setting or removing a deadline is no step. But a
 * value that an undo brings back must end when it would have ended without the step:
 *
 *     the key's deadline before the step     the undo
 *     has passed                             leaves the key alone, unless that was extended in time
 *     was removed by the step                writes it again, but leaves a later key of that name alone
 *     was none, and the step has set one     removes that
 */
import { latestWriteOf } from '../../../../crdts/deadlines/deadline.ts';
import { deadlinePath } from '../../../../crdts/deadlines/deadline-path.ts';
import { keyPrefixOf, type Path } from '../../../../crdts/encoding/path.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import { turnOff, turnOn } from '../../../../crdts/types/toggle.ts';
import type { Source } from '../source.ts';
import { exists, presentUnder } from './units.ts';

/** The deadlines of a key before and after a batch, as wall clock times. Each is 0 if the key has none to come. */
export interface KeyDeadline {
  /** The prefix of the key. */
  readonly key: Path;
  readonly beforeMs: number;
  readonly afterMs: number;
}

/** Call right after a write. Lists the keys of `paths` that had a deadline, or have got one. */
export function deadlinesIn(source: Source, paths: Iterable<Path>): KeyDeadline[] {
  return [...new Set(Array.from(paths, keyPrefixOf))].flatMap((key) => {
    const [beforeMs, afterMs] = [source.deadlinesBefore.get(key), source.deadlineMsOf(key)];
    return beforeMs === undefined || beforeMs + afterMs === 0 ? [] : { key, beforeMs, afterMs };
  });
}

/** Whether the key that the batch has found is over. `isUnchanged` tells that nobody else has written a record since. */
export function hasEnded(
  { access }: Source,
  { key, beforeMs, afterMs }: KeyDeadline,
  isUnchanged: (path: Path) => boolean,
): boolean {
  if (beforeMs === 0) return false;
  const nowMs = access.nowMs();
  if (beforeMs > nowMs) return afterMs === 0 && ![...presentUnder(access, key, nowMs)].every(isUnchanged);
  // Only an extension lets a value outlive the deadline.
  const isEarlier = (path: Path): boolean => latestWriteOf(access.entries(path)) < beforeMs * 1_000;
  return afterMs === 0 || ![...presentUnder(access, key, nowMs)].some(isEarlier);
}

/** Returns the edits that must follow a value which returns to the key. A deadline that was set since the batch stays. */
export function editsOfDeadline(source: Source, { key, beforeMs, afterMs }: KeyDeadline): Edit[] {
  const currentMs = source.deadlineMsOf(key);
  if (beforeMs === 0) return currentMs === afterMs ? [turnOff(deadlinePath(key))] : [];
  const isPersisted = afterMs !== 0 && exists(source.access, key, source.access.nowMs());
  return currentMs !== 0 || isPersisted ? [] : [turnOn(deadlinePath(key), beforeMs)];
}
