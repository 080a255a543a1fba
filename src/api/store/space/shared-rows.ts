/**
 * A short-lived row cache shared by watches. A batch wakes every waiting watch. Without the cache, a thousand watches
 * would each read and hold their own copy of every changed record.
 *
 * Invariant: the cache lasts for one call of `during`, in which nothing is written, so it is never stale.
 */
import type { Clock } from '../../../../crdts/causality/clock.ts';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import type { HeldDot } from '../../../../crdts/engine/engine.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import type { StoredRecord } from '../../../../crdts/records/record.ts';
import type { FeedSource } from '../../../core/replica/data/feed.ts';

/** The maximum number of cached rows. Each watch reads any further rows itself. */
const ROWS_MAX = 256;

export class SharedRows implements FeedSource {
  readonly #source: FeedSource;
  #rows: Map<Path, StoredRecord> | null = null;

  constructor(source: FeedSource) {
    this.#source = source;
  }

  get clock(): Clock {
    return this.#source.clock;
  }

  unadvertisedUpTo(actor: Actor): number {
    return this.#source.unadvertisedUpTo(actor);
  }

  get hasCausalContext(): boolean {
    return this.#source.hasCausalContext;
  }

  get marks(): FeedSource['marks'] {
    return this.#source.marks;
  }

  /** Calls `action` with the cache enabled. `action` must not write. */
  during(action: () => void): void {
    this.#rows = new Map();
    try {
      action();
    } finally {
      this.#rows = null;
    }
  }

  read(path: Path): StoredRecord {
    const shared = this.#rows?.get(path);
    if (shared !== undefined) return shared;
    const row = this.#source.read(path);
    if (this.#rows !== null && this.#rows.size < ROWS_MAX) this.#rows.set(path, row);
    return row;
  }

  records(start: Path, end: Path): Iterable<readonly [Path, StoredRecord]> {
    return this.#source.records(start, end);
  }

  walk(remaining: Clock, limit: number): HeldDot[] {
    return this.#source.walk(remaining, limit);
  }
}
