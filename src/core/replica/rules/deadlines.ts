/**
 * Puts the changes to keys with deadlines (crdts/deadlines/deadline.ts) to the rules as users see them.
 *
 * An expired key stays stored until a member deletes it, which can take as long as another member is off. Rules must not judge a
 * write against those values: a balance that has expired would still cover a withdrawal. And a value that is written to a key
 * with a deadline ends with that key, so rules get the deadline as the value's `expiresMs`.
 */
import { isHiddenBy } from '../../../../crdts/deadlines/deadline.ts';
import { deadlinePath, isDeadlinePath } from '../../../../crdts/deadlines/deadline-path.ts';
import { unhide } from '../../../../crdts/deadlines/hidden.ts';
import { documentsAt } from '../../../../crdts/documents/chunk-path.ts';
import { endOfPrefix, keyPrefixOf, type Path, TYPE_BYTES } from '../../../../crdts/encoding/path.ts';
import { isPresent } from '../../../../crdts/handles/host.ts';
import { type Entry, expiryOf, hasLiveEntry, liveEntries } from '../../../../crdts/records/record.ts';
import { isLedgerPath, stockRecordAt } from '../../../../crdts/stocks/stock-path.ts';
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
    const { path, before, after } = change;
    if (stockRecordAt(path) !== null) return change;
    const deadline = shown.deadlineAt(path);
    const wasHidden = isHiddenBy(deadline, before, nowMs);
    // This includes the removal of a deadline that has passed. `revivingChange` has checked that no value returns by it.
    if (wasHidden && !isPresent(path, after, 0)) return [];
    if (isDeadlinePath(path)) return change;
    // A leaf's write from before the deadline has ended with the key. It is judged against the values that its writer saw.
    const beginsAgain = wasHidden && !isHiddenBy(deadline, after, nowMs);
    const keyExpiresMs = keyEndOf(path);
    return { ...change, before: beginsAgain ? [] : before, ...(keyExpiresMs > nowMs && { keyExpiresMs }) };
  });
}

/** The search for a value that would return reads at most so many records that the batch does not change. */
const SEARCHED_MAX = 10_000;

/**
 * Returns a change that removes a passed deadline although the batch leaves some of the expired values. They would return, and
 * no rule could judge that, because rules do not see them. In doubt, it returns the change too.
 */
export function revivingChange(changes: readonly Change[], shown: ShownRecords, nowMs: number): Change | undefined {
  const removals = changes.filter(
    ({ path, isAllowed }) => isDeadlinePath(path) && !isAllowed && shown.hasExpired(path),
  );
  if (removals.length === 0) return undefined;
  const byPath = new Map(changes.map((change) => [change.path, change]));
  let searchedCount = 0;
  return removals.find((removal) => {
    const key = keyPrefixOf(removal.path);
    const deadline = shown.deadlineAt(key);
    for (const [path, stored] of shown.scan(key, endOfPrefix(key))) {
      if (!byPath.has(path)) searchedCount++;
      if (searchedCount > SEARCHED_MAX) return true;
      if (path === removal.path || isLedgerPath(path)) continue;
      const entries = byPath.get(path)?.after ?? unhide(stored);
      if (isPresent(path, entries, nowMs) && isHiddenBy(deadline, entries, nowMs)) return true;
    }
    return false;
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
