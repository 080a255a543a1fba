/**
 * What many watches read at one moment, read once. A batch wakes every watch that waits for it; a thousand of them would
 * each read, and hold, a copy of their own of each record that has changed.
 *
 * Always true: nothing is kept from one `during` to the next, and nothing is written within one, so what is shared is what
 * each would have read.
 */
import type { Clock } from '../../crdts/clock.ts';
import type { Actor } from '../../crdts/dot.ts';
import type { HeldDot } from '../../crdts/engine.ts';
import type { Path } from '../../crdts/path.ts';
import type { Row } from '../../crdts/record.ts';
import type { FeedSource } from '../replica/feed.ts';

/** Rows kept within one moment. More are read by each watch for itself. */
const ROWS_MAX = 256;

export class SharedRows implements FeedSource {
  readonly #source: FeedSource;
  #rows: Map<Path, Row> | null = null;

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

  /** Calls `action`, which must not write: rows that are read meanwhile are read once. */
  during(action: () => void): void {
    this.#rows = new Map();
    try {
      action();
    } finally {
      this.#rows = null;
    }
  }

  read(path: Path): Row {
    const shared = this.#rows?.get(path);
    if (shared !== undefined) return shared;
    const row = this.#source.read(path);
    if (this.#rows !== null && this.#rows.size < ROWS_MAX) this.#rows.set(path, row);
    return row;
  }

  rows(start: Path, end: Path): Iterable<readonly [Path, Row]> {
    return this.#source.rows(start, end);
  }

  walk(remaining: Clock, limit: number): HeldDot[] {
    return this.#source.walk(remaining, limit);
  }
}
