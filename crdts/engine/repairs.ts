/**
 * The operations with which a replica recovers from lost records (src/core/repair). Each breaks a rule that the rest of the engine keeps:
 *
 *     copy           adds dots although the clock says that they were seen and removed
 *     shrinkToHeld   takes dots out of the clock
 *
 * Invariant: a repair removes no record that can be read, unless its caller declares it corrupt.
 *
 * A *row* here is a record as it is stored (key-layout.ts).
 */
import { Clock } from '../causality/clock.ts';
import type { Dot } from '../causality/dot.ts';
import type { Path } from '../encoding/path.ts';
import type { SentRecord, StoredRecord } from '../records/record.ts';
import type { Records } from '../records/records.ts';
import { PATHS_END } from './key-layout.ts';

/** What a repair needs of its engine (engine.ts). No other code may change the indexes or the clock in these ways. */
export interface RepairParts {
  readonly engine: Records;
  /** Yields all rows, with null for a corrupt one. */
  storedRows(): Iterable<readonly [Path, StoredRecord | null]>;
  indexedDots(): Iterable<Dot>;
  write(path: Path, before: StoredRecord, after: StoredRecord): void;
  /** Adds the dot to the clock. */
  learn(dot: Dot): void;
  /** Deletes these rows, and everything that is derived from any row: indexes, caches and the union of causal contexts. */
  dropDerived(corrupt: readonly Path[]): void;
  /** Derives those again for one row. */
  derive(path: Path, row: StoredRecord): void;
  /** Replaces the clock by a smaller one, and ends the actor. */
  fallBackTo(clock: Clock): void;
}

export class Repairs {
  readonly #parts: RepairParts;

  constructor(parts: RepairParts) {
    this.#parts = parts;
  }

  /**
   * Adds the live dots of `records` that are not held here, regardless of the clocks, and returns their number. Only
   * for repairing two replicas with equal clocks and different contents. That repair copies what one side lacks and
   * never removes anything.
   */
  copy(records: readonly SentRecord[]): number {
    const { engine } = this.#parts;
    let copied = 0;
    for (const { path, entries } of records) {
      const before = engine.read(path);
      const lacking = entries.filter(({ kind, actor, n }) => kind === 'live' && engine.pathOf(actor, n) === null);
      if (lacking.length === 0) continue;
      copied += lacking.length;
      this.#parts.write(path, before, {
        entries: [...before.entries, ...lacking],
        causalContext: before.causalContext,
      });
      for (const dot of lacking) this.#parts.learn(dot);
    }
    return copied;
  }

  /**
   * Recovers from lost events. Shrinks the clock, so that peers resend them, and rebuilds everything derived from the
   * records. Deletes the rows for which `isCorrupt` is true, by default the undecodable ones. Reads the whole store and
   * calls `visit` for each remaining row. The replica needs a new actor afterwards.
   *
   * ⚑ forget-lost: the clock loses the dots that the index lists and no row holds. If the index is incomplete, or
   * `isWholeLoss` doubts that those are all, the clock keeps only the dots that the rows hold. That also forgets which
   * dots were replaced, so a peer that has missed a delete brings the value back.
   */
  shrinkToHeld(
    visit: (path: Path, row: StoredRecord) => void,
    isCorrupt: (path: Path, row: StoredRecord | null) => boolean = (_, row) => row === null,
    isWholeLoss: (lost: Clock) => boolean = () => false,
  ): void {
    const parts = this.#parts;
    const { engine } = parts;
    const indexed = new Clock();
    for (const { actor, n } of parts.indexedDots()) if (engine.clock.has(actor, n)) indexed.add(actor, n);
    const corrupt: Path[] = [];
    for (const [path, row] of parts.storedRows()) if (isCorrupt(path, row)) corrupt.push(path);
    parts.dropDerived(corrupt);
    const held = new Clock();
    for (const [path, row] of engine.records('', PATHS_END)) {
      visit(path, row);
      parts.derive(path, row);
      for (const { actor, n } of row.entries) held.add(actor, n);
    }
    const lost = indexed.minus(held);
    parts.fallBackTo(indexed.contains(held) && isWholeLoss(lost) ? engine.clock.minus(lost) : held);
  }
}
