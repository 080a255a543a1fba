/**
 * How write rules see a batch under keys with deadlines (crdts/deadlines/deadline.ts).
 *
 * An expired key stays stored until a member deletes it, which can take as long as another member is off. Rules must not validate a
 * write against those values: a balance that has expired would still cover a withdrawal.
 *
 *     under an expired key, the change      the rules see
 *     only removes expired values           nothing
 *     adds a value that shows               a write to an empty record
 *     is from before the deadline           the write as its leaf made it, with the deadline as `expiresMs`
 *
 * A batch can also *lift* a passed deadline: a leaf has deleted the key in time, or has set the key's register, and its batch
 * arrives late. The expired values that it leaves would return, and no rule has seen them. So the member removes them. It does the
 * same for the expired amount of a counter, which a later addition would bring back.
 *
 * test/full/core/replica/rules/deadlines.test.ts has the model, with the laws that follow from this.
 */
import type { Actor } from '../../../../crdts/causality/dot.ts';
import { type Deadline, deadlineOf, isHiddenBy, isNewer } from '../../../../crdts/deadlines/deadline.ts';
import { deadlinePath, isDeadlinePath } from '../../../../crdts/deadlines/deadline-path.ts';
import { unhide } from '../../../../crdts/records/hidden.ts';
import { documentsAt } from '../../../../crdts/documents/chunk-path.ts';
import { endOfPrefix, keyPrefixOf, nameAt, type Path, TYPE_BYTES } from '../../../../crdts/encoding/path.ts';
import { isPresent } from '../../../../crdts/handles/host.ts';
import {
  type Entry,
  expiryOf,
  hasLiveEntry,
  liveEntries,
  namesOf,
  ofKind,
  except,
} from '../../../../crdts/records/record.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import { stockRecordAt } from '../../../../crdts/stocks/stock-path.ts';
import { replaceChunks } from '../../../../crdts/types/chunks.ts';
import { resetCounter } from '../../../../crdts/types/counter.ts';
import type { Grant } from '../../cluster/grants.ts';
import type { ShownRecords } from '../data/shown-records.ts';
import { chainNameOf } from '../rules/validation/forwarded.ts';
import type { BatchView } from '../rules/validation/features.ts';
import { type Change, isCounter, type Refusal } from '../rules/validation/rule.ts';

/** The reason for refusing a write whose revivals the member does not remove. */
export const HAS_EXPIRED = 'The key has expired, and this write would bring back its values.';

const NO_DEADLINES = 'Under write rules, only a member, an admin or a Redis client may give a key a deadline.';

/** Stands for the dot of a reset that the member has yet to write. */
const PLANNED = { actor: '\0'.repeat(8) as Actor, n: 1, time: 0 };

export class BatchDeadlines implements BatchView {
  /** How many records `revivals` has read. */
  readCount = 0;
  /** All changes of the batch, by path. */
  readonly #changes: ReadonlyMap<Path, Change>;
  /** The records before the batch. */
  readonly #shown: ShownRecords;
  readonly #nowMs: number;

  constructor(changes: readonly Change[], shown: ShownRecords, nowMs: number) {
    this.#changes = new Map(changes.map((change) => [change.path, change]));
    this.#shown = shown;
    this.#nowMs = nowMs;
  }

  /** Returns a part of the batch as the rules are to see it. */
  forRules(part: readonly Change[]): Change[] {
    return part.flatMap((change) => {
      const { path, after } = change;
      if (stockRecordAt(path) !== null) return change;
      if (this.#removesReplacedDeadline(change)) return [];
      if (!this.#shown.hasExpired(path)) return this.#withKeyEnd(change);
      return this.#addsTo(path) && isPresent(path, after, 0) ? this.#asWrite(change) : this.#asRemoval(change);
    });
  }

  /** The key's register has replaced that deadline, so its flag has no effect. */
  #removesReplacedDeadline({ path, before, after }: Change): boolean {
    if (!isDeadlinePath(path) || hasLiveEntry(after, 0)) return false;
    return expiryOf(before) !== 0 && this.#shown.deadlineAt(path) === undefined;
  }

  /** `change` adds a value to an expired key. */
  #asWrite(change: Change): Change {
    const { path, before, after } = change;
    if (isDeadlinePath(path)) return change;
    const deadline = this.#deadlineAfter(keyPrefixOf(path));
    if (deadline !== undefined && isHiddenBy(deadline, after, this.#nowMs))
      return this.#withKeyEnd({ ...change, keyExpiresMs: deadline.atMs });
    const hasEnded = this.#hasEnded(path, before);
    if (!isCounter(path))
      return this.#withKeyEnd(hasEnded ? { ...change, before: [], after: except(after, before) } : change);
    const afterReset = (entries: readonly Entry[]): readonly Entry[] => this.#afterReset(path, entries);
    return this.#withKeyEnd({ ...change, before: hasEnded ? [] : afterReset(before), after: afterReset(after) });
  }

  /** Returns a counter's dots as they will be once the member has removed its expired amount. */
  #afterReset(path: Path, entries: readonly Entry[]): readonly Entry[] {
    const change = this.#changes.get(path);
    if (change === undefined || !this.#revivesAmount(change)) return entries;
    const reset = resetCounter(path).decide(change.before, PLANNED);
    if (reset === null) return entries;
    const kept = except(entries, liveEntries(change.before, 0));
    return [...kept, { ...PLANNED, kind: reset.kind, body: reset.body, expires: 0 }];
  }

  /** Whether the change makes an expired counter show, although its writer has not reset all of it. */
  #revivesAmount({ path, before, after }: Change): boolean {
    const key = keyPrefixOf(path);
    if (!isCounter(path) || stockRecordAt(path) !== null || !this.#hasEnded(path, before)) return false;
    if (this.#hasOwnFlagEdit(key) || isHiddenBy(this.#deadlineAfter(key), after, this.#nowMs)) return false;
    const expired = new Set(liveEntries(before, 0).map(chainNameOf));
    return liveEntries(after, 0).some((entry) => expired.has(chainNameOf(entry)));
  }

  /** `change` adds no value to an expired key. */
  #asRemoval(change: Change): Change | [] {
    const { path, before, after, added } = change;
    if (!this.#hasEnded(path, before)) return this.#hasEnded(path, after) ? { ...change, after: [] } : change;
    // In a type in which off wins, a new "off" would also beat the later writes of others.
    const isNewOff = hasLiveEntry(added, 0) && !isPresent(path, before, 0);
    return isNewOff ? change : [];
  }

  /** Adds the deadline that the key has after the batch, if that is still to come. */
  #withKeyEnd(change: Change): Change {
    if (isDeadlinePath(change.path)) return change;
    const keyExpiresMs = this.#endOf(keyPrefixOf(change.path));
    return keyExpiresMs > this.#nowMs ? { ...change, keyExpiresMs } : change;
  }

  /** Returns when the key ends if the batch is accepted, or 0 for never. */
  #endOf(key: Path): number {
    const flag = this.#changes.get(deadlinePath(key));
    if (flag !== undefined) return expiryOf(flag.after);
    const deadline = this.#shown.deadlineAt(key);
    if (deadline === undefined) return 0;
    const register = this.#changes.get(key + TYPE_BYTES.register);
    const isReplaced = register !== undefined && isNewer(register.added, this.#entriesAfter(deadlinePath(key)));
    return isReplaced ? 0 : deadline.atMs;
  }

  /** Yields the edits that remove the expired values which the batch would bring back. They apply before or after the batch. */
  *revivals(): Generator<Edit> {
    for (const change of this.#changes.values())
      if (this.#addsTo(change.path) && this.#revivesAmount(change)) yield resetCounter(change.path);
    for (const key of new Set([...this.#changes.keys()].map(keyPrefixOf))) {
      if (!this.#lifts(key)) continue;
      const deadline = this.#deadlineAfter(key);
      for (const [path, stored] of this.#shown.scan(key, endOfPrefix(key))) {
        this.readCount++;
        const before = unhide(stored);
        const after = this.#changes.get(path)?.after ?? before;
        const shows = isPresent(path, after, this.#nowMs) && !isHiddenBy(deadline, after, this.#nowMs);
        if (shows && (this.#hasEnded(path, before) || this.#hasEnded(path, after)))
          yield* this.#removalOfOld(path, after);
      }
    }
  }

  /** Returns an edit that removes the values among `after` which the batch has not added. `#revivesAmount` has the other counters. */
  #removalOfOld(path: Path, after: readonly Entry[]): Edit[] {
    if (isCounter(path)) return this.#addsTo(path) ? [] : [resetCounter(path)];
    const old = except(liveEntries(after, 0), this.#changes.get(path)?.added ?? []);
    return old.length === 0 ? [] : [replaceChunks(path, namesOf(old))];
  }

  /** Whether a passed deadline hides less after the batch. */
  #lifts(key: Path): boolean {
    if (!this.#shown.hasExpired(key) || this.#hasOwnFlagEdit(key)) return false;
    // A large delete of the key is under way, and has hidden its values.
    if (unhide(this.#shown.entries(deadlinePath(key))).length === 0) return false;
    return this.#deadlineAfter(key)?.hidesBeforeMs !== this.#shown.deadlineAt(key)?.hidesBeforeMs;
  }

  /** Whether a member or an admin writes the flag. That writer has removed the expired values, or means to extend the key. */
  #hasOwnFlagEdit(key: Path): boolean {
    const flag = deadlinePath(key);
    return this.#changes.get(flag)?.isAllowed === true || this.#addsTo(flag);
  }

  /** Returns the deadline of an expired key after the batch. An extension does not count, because it is meant to bring values back. */
  #deadlineAfter(key: Path): Deadline | undefined {
    const flag = deadlinePath(key);
    const isTouched = this.#changes.has(flag) || this.#changes.has(key + TYPE_BYTES.register);
    if (!isTouched || this.#addsTo(flag)) return this.#shown.deadlineAt(key);
    return deadlineOf((path) => this.#entriesAfter(path), key);
  }

  #entriesAfter(path: Path): readonly Entry[] {
    return this.#changes.get(path)?.after ?? unhide(this.#shown.entries(path));
  }

  #addsTo(path: Path): boolean {
    return hasLiveEntry(this.#changes.get(path)?.added ?? [], 0);
  }

  /** Whether the deadline from before the batch hides a record with these dots. */
  #hasEnded(path: Path, entries: readonly Entry[]): boolean {
    return isHiddenBy(this.#shown.deadlineAt(path), entries, this.#nowMs);
  }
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

/** A deadline makes the members delete the key, so it would get around each rule that protects a part of that key. */
export function checkNewDeadlines(changes: readonly Change[], token: Grant | null): Refusal | null {
  if (token?.mode === 'admin') return null;
  const setsDeadline = ({ path, added, isAllowed }: Change): boolean =>
    isDeadlinePath(path) && !isAllowed && ofKind(added, 'live').length > 0;
  const path = changes.find(setsDeadline)?.path;
  return path === undefined ? null : { path, key: nameAt(path, 0), reason: NO_DEADLINES };
}
