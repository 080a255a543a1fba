/**
 * The records of a replica as its users read them. Three kinds are stored but not shown: those that the delete of a row covers
 * (crdts/deletes/cover.ts), those that a large delete has yet to remove (pending-removals.ts), and those that have ended with their
 * key (crdts/deadlines/deadline.ts).
 *
 * Finding a key's deadline costs a read, so a store that is known to have none skips it.
 */
import { type Deadline, deadlineOf, isHiddenBy } from '../../../../crdts/deadlines/deadline.ts';
import type { Engine } from '../../../../crdts/engine/engine.ts';
import { isBlank } from '../../../../crdts/handles/host.ts';
import { hide } from '../../../../crdts/records/hidden.ts';
import { keyPrefixOf, type Path, SYSTEM } from '../../../../crdts/encoding/path.ts';
import type { Entry, StoredRecord } from '../../../../crdts/records/record.ts';
import { isLedgerPath } from '../../../../crdts/stocks/stock-path.ts';
import type { PendingRemovals } from './pending-removals.ts';
import { isMarkPath } from '../../../../crdts/deletes/mark-path.ts';

export class ShownRecords {
  readonly #engine: Engine;
  readonly #removed: PendingRemovals;
  readonly #nowMs: () => number;
  /** The last deadline that was looked up. The records of a key are mostly read together. */
  #last: { readonly key: Path; readonly revision: object; readonly deadline: Deadline | undefined } | undefined;

  constructor(engine: Engine, removed: PendingRemovals, nowMs: () => number) {
    this.#engine = engine;
    this.#removed = removed;
    this.#nowMs = nowMs;
  }

  /** See `Host`. A large counter is replaced by its summary. */
  entries(path: Path): readonly Entry[] {
    if (isMarkPath(path) && !this.#engine.marks.mayHave(path)) return [];
    return this.of(path, this.#engine.read(path));
  }

  /** See `Host`. */
  scan(start: Path, end: Path, reverse = false, maySkip = false): Generator<readonly [Path, readonly Entry[]]> {
    if (!maySkip) return this.#scan(start, end, reverse);
    return this.#engine.blanks.scan((from, to) => this.#scan(from, to, reverse), isBlank, start, end, reverse);
  }

  *#scan(start: Path, end: Path, reverse: boolean): Generator<readonly [Path, readonly Entry[]]> {
    for (const [path, record] of this.#engine.records(start, end, reverse)) yield [path, this.of(path, record)];
  }

  /** Like `entries`, for a record that the caller has read. */
  of(path: Path, record: StoredRecord): readonly Entry[] {
    // A summary has no timestamp, so it cannot tell whether the counter has ended.
    return this.hasExpired(path) ? this.seen(path, record.entries) : this.#removed.shown(path, record);
  }

  /** Returns what a reader sees of these stored dots. */
  seen(path: Path, stored: readonly Entry[]): readonly Entry[] {
    const entries = this.#removed.seen(path, stored);
    const deadline = this.deadlineAt(path);
    if (deadline === undefined || entries.length === 0 || isLedgerPath(path)) return entries;
    return isHiddenBy(deadline, entries, this.#nowMs()) ? hide(entries) : entries;
  }

  /** Whether the key of this path has a deadline that has passed. */
  hasExpired(path: Path): boolean {
    const deadline = this.deadlineAt(path);
    return deadline !== undefined && deadline.atMs <= this.#nowMs();
  }

  /** Returns the deadline of this path's key. A corrupt one counts as none until its repair, so that the values stay readable. */
  deadlineAt(path: Path): Deadline | undefined {
    const engine = this.#engine;
    if (!engine.mayHaveDeadlines || path === '' || path.startsWith(SYSTEM)) return undefined;
    const { revision } = engine;
    const key = keyPrefixOf(path);
    if (this.#last?.key !== key || this.#last.revision !== revision)
      this.#last = { key, revision, deadline: deadlineOf((each) => engine.storedRecord(each)?.entries ?? [], key) };
    return this.#last.deadline;
  }
}
