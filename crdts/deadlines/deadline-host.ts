/**
 * A host for the records of one key, which honours the key's deadline (deadline.ts). Reads leave out what has expired. A write
 * gets the further edits that the deadline needs:
 *
 *     the write            the key                    further edits
 *     adds something       has expired, or is empty   remove the hidden records and the deadline, so that a new key begins
 *     adds something       has a deadline to come     write the deadline again
 *     removes the rest     has a deadline to come     remove the deadline
 *
 * An addition survives a concurrent delete of the key. Without the second row it would then stay for ever.
 */
import { type Deadline, deadlineOf, isHiddenBy } from './deadline.ts';
import { deadlinePath } from './deadline-path.ts';
import type { Actor } from '../causality/dot.ts';
import { unhide, unhideAll } from '../records/hidden.ts';
import { type Host, isPresent, removalOf, removalsUnder, removeUnder } from '../handles/host.ts';
import type { Lists } from '../lists/list-counts.ts';
import { endOfPrefix, type Path } from '../encoding/path.ts';
import type { Positions } from '../lists/positions.ts';
import { type Entry, expiryOf, hasLiveEntry } from '../records/record.ts';
import type { Edit } from '../records/records.ts';
import { writeTombstone } from '../types/register.ts';
import { turnOff, turnOn } from '../types/toggle.ts';

/** A scan of an expired key looks for later writes among this many hidden records. A write replaces a larger key as a whole. */
const HIDDEN_MAX = 1_000;

const PROBE = { actor: '\0\0\0\0\0\0\0\0' as Actor, n: 1 };

/** Whether the edit makes its record present. Turning off a type in which off wins also writes a live dot, so the kind of the dot does not tell. */
function isAddition({ path, decide }: Edit): boolean {
  const decision = decide([], PROBE);
  if (decision === null) return false;
  const { kind, body } = decision;
  return isPresent(path, [{ actor: PROBE.actor, n: PROBE.n, time: 1, kind, body, expires: 0 }], 0);
}

export class DeadlineHost<W> implements Host<W> {
  declare readonly positions?: Positions;
  /** The host of the store or view. `accessOf` finds the store through it (src/api/access/contract.ts). */
  readonly plainHost: Host<W>;
  readonly #key: Path;
  readonly #flag: Path;
  /** The deadline as of one revision of the base. */
  #known: { readonly revision: object; readonly deadline: Deadline | undefined } | undefined;

  /** `key` is the prefix of the key. */
  constructor(base: Host<W>, key: Path) {
    this.plainHost = base;
    this.#key = key;
    this.#flag = deadlinePath(key);
    if (base.positions !== undefined) this.positions = base.positions;
  }

  /** The key's deadline, even if it has passed or the key is empty. */
  get deadline(): Deadline | undefined {
    const { revision } = this.plainHost;
    if (revision !== undefined && this.#known?.revision === revision) return this.#known.deadline;
    const deadline = deadlineOf((path) => this.plainHost.entries(path), this.#key);
    this.#known = revision && { revision, deadline };
    return deadline;
  }

  get #hasExpired(): boolean {
    return (this.deadline?.atMs ?? Infinity) <= this.nowMs();
  }

  /** The cached counts include hidden items. */
  get lists(): Lists | undefined {
    return this.#hasExpired ? undefined : this.plainHost.lists;
  }

  nowMs(): number {
    return this.plainHost.nowMs();
  }

  check(...values: Parameters<NonNullable<Host<W>['check']>>): void {
    this.plainHost.check?.(...values);
  }

  entries(path: Path): readonly Entry[] {
    const entries = unhide(this.plainHost.entries(path));
    return entries.length > 0 && isHiddenBy(this.deadline, entries, this.nowMs()) ? [] : entries;
  }

  *scan(start: Path, end: Path, reverse?: boolean): Generator<readonly [Path, readonly Entry[]]> {
    let hiddenCount = 0;
    for (const record of unhideAll(this.plainHost.scan(start, end, reverse))) {
      const [path, entries] = record;
      if (path === this.#flag) continue;
      if (!isHiddenBy(this.deadline, entries, this.nowMs())) yield record;
      else if (hasLiveEntry(entries, 0)) hiddenCount++;
      if (hiddenCount > HIDDEN_MAX) return;
    }
  }

  write(edits: readonly Edit[]): W {
    const base = this.plainHost;
    const flag = unhide(base.entries(this.#flag));
    if (!hasLiveEntry(flag, 0)) return base.write(edits);
    const isAdding = edits.some((edit) => isAddition(edit));
    // Another replica may have extended the key, so a write that adds nothing leaves the hidden records.
    if (this.#hasExpired) return isAdding ? this.#beginAgain(edits) : base.write(edits);
    const atMs = expiryOf(flag);
    const isOutdated = atMs !== 0 && this.deadline === undefined;
    if (isOutdated || !this.#hasDataBesides(isAdding ? [] : edits)) return base.write([turnOff(this.#flag), ...edits]);
    // Writing "never" again would beat a concurrent deadline.
    const isRepeated = isAdding && atMs !== 0 && edits.at(-1)?.path !== this.#flag;
    return base.write(isRepeated ? [...edits, turnOn(this.#flag, atMs)] : edits);
  }

  deleteRow(prefix: Path): unknown {
    return this.plainHost.deleteRow?.(prefix);
  }

  removeUnder(prefix: Path): W {
    const isPlain = prefix === this.#key || !hasLiveEntry(unhide(this.plainHost.entries(this.#flag)), 0);
    return isPlain ? removeUnder(this.plainHost, prefix) : this.write(removalsUnder(this, prefix));
  }

  /** Removes the hidden records and the deadline, if that has passed. A large key takes several writes. */
  removeExpired(): void {
    if (!this.#hasExpired) return;
    const removals: Edit[] = [];
    for (const removal of this.#removalsOfHidden()) {
      removals.push(removal);
      if (removals.length === HIDDEN_MAX) this.plainHost.write(removals.splice(0));
    }
    this.plainHost.write([...removals, writeTombstone(this.#flag)]);
  }

  *#removalsOfHidden(): Generator<Edit> {
    const { deadline } = this;
    for (const [path, entries] of this.#stored())
      if (path !== this.#flag && isPresent(path, entries, 0) && isHiddenBy(deadline, entries, this.nowMs()))
        yield removalOf(path);
  }

  #stored(): Iterable<readonly [Path, readonly Entry[]]> {
    return unhideAll(this.plainHost.scan(this.#key, endOfPrefix(this.#key)));
  }

  /** Hidden records count, because the deadline may have passed since the caller looked at it. */
  #hasDataBesides(removals: readonly Edit[]): boolean {
    const removed = new Set(removals.map(({ path }) => path));
    for (const [path, entries] of this.#stored())
      if (!removed.has(path) && isPresent(path, entries, this.nowMs())) return true;
    return false;
  }

  #beginAgain(edits: readonly Edit[]): W {
    const removals: Edit[] = [];
    for (const removal of this.#removalsOfHidden()) {
      removals.push(removal);
      if (removals.length <= HIDDEN_MAX) continue;
      removeUnder(this.plainHost, this.#key);
      return this.plainHost.write(edits);
    }
    // Unlike `turnOff`, this edit has `isTombstone`, by which src/core/replica/deadlines/deadline-writes.ts recognises
    // it. The replica then also resets what a plain handle has added to earlier in the batch.
    return this.plainHost.write([...removals, writeTombstone(this.#flag), ...edits]);
  }
}
