/**
 * Puts the changes to keys with deadlines (crdts/deadlines/deadline.ts) to the rules as users see them.
 *
 * An expired key stays stored until a member deletes it, which can take as long as another member is off. Rules must not judge a
 * write against those values: a balance that has expired would still cover a withdrawal. And a value that is written to a key
 * with a deadline ends with that key, so rules get the deadline as the value's `expiresMs`.
 */
import { isHiddenBy } from '../../../../crdts/deadlines/deadline.ts';
import { deadlinePath, isDeadlinePath } from '../../../../crdts/deadlines/deadline-path.ts';
import { documentsAt } from '../../../../crdts/documents/chunk-path.ts';
import { keyPrefixOf, type Path, TYPE_BYTES } from '../../../../crdts/encoding/path.ts';
import { type Entry, expiryOf, hasLiveEntry, liveEntries } from '../../../../crdts/records/record.ts';
import { stockRecordAt } from '../../../../crdts/stocks/stock-path.ts';
import type { ShownRecords } from '../data/shown-records.ts';
import type { Change } from './rule.ts';

/** Returns the changes of a batch as the rules are to see them. It leaves out those that only remove expired values. */
export function withDeadlines(changes: readonly Change[], shown: ShownRecords, nowMs: number): Change[] {
  const byPath = new Map(changes.map((change) => [change.path, change]));

  /** When the key of `path` ends if the batch is accepted, or 0 for never. */
  const keyEndOf = (path: Path): number => {
    const key = keyPrefixOf(path);
    const flag = byPath.get(deadlinePath(key));
    if (flag !== undefined) return expiryOf(flag.after);
    const replacesDeadline = hasLiveEntry(byPath.get(key + TYPE_BYTES.register)?.added ?? [], 0);
    return replacesDeadline ? 0 : (shown.deadlineAt(path)?.atMs ?? 0);
  };

  return changes.flatMap((change) => {
    const { path, before, added } = change;
    // Removing a deadline that has passed would bring its key back, so rules judge that like the delete of any flag.
    if (isDeadlinePath(path) || stockRecordAt(path) !== null) return change;
    const hasExpired = isHiddenBy(shown.deadlineAt(path), before, nowMs);
    if (hasExpired && !hasLiveEntry(added, 0)) return [];
    const keyExpiresMs = keyEndOf(path);
    return { ...change, before: hasExpired ? [] : before, ...(keyExpiresMs > nowMs && { keyExpiresMs }) };
  });
}

/**
 * Returns a change that writes a record's values again. It stands for a new deadline of the record's key, as a write with another
 * time to live would. Documents and stocks have no time to live, so it returns undefined for them.
 */
export function rewriteOf(path: Path, entries: readonly Entry[], nowMs: number): Change | undefined {
  const added = liveEntries(entries, nowMs);
  if (added.length === 0 || documentsAt(path) !== null || stockRecordAt(path) !== null) return undefined;
  return { path, before: entries, after: entries, added };
}
