/**
 * Large counters as releases 0.1.0a and 0.1.0b stored them: in one row. The next change splits such a counter
 * (large-counters.ts). Until then it is cached, because every read would decode all of its dots.
 */
import { unlessMalformed } from '../errors/corruption.ts';
import type { Actor } from '../causality/dot.ts';
import { byActor, checksumOf, isCounterPath } from './large-counters.ts';
import type { Path } from '../encoding/path.ts';
import { type CausalContext, type Entry, ofKind, type StoredRecord } from '../records/record.ts';
import { counterValue, summaryOf } from '../types/counter.ts';

/** A counter that is stored in one row of this many dots stays decoded while memory allows. */
const UNSPLIT_DOTS_MIN = 256;
const UNSPLIT_RECORDS_MAX = 64;

export class UnsplitRecord implements StoredRecord {
  readonly entries: readonly Entry[];
  readonly causalContext: CausalContext;
  #summary: readonly Entry[] | undefined;
  #live: Map<Actor, Entry[]> | undefined;

  constructor({ entries, causalContext }: StoredRecord) {
    this.entries = entries;
    this.causalContext = causalContext;
  }

  get summary(): readonly Entry[] {
    const { entries } = this;
    try {
      return (this.#summary ??=
        summaryOf(counterValue(entries), ofKind(entries, 'live').length > 0, checksumOf(entries)) ?? entries);
    } catch {
      // The reader finds the corrupt payload itself.
      return entries;
    }
  }

  liveOf(actor: Actor): readonly Entry[] {
    return (this.#live ??= byActor(ofKind(this.entries, 'live'))).get(actor) ?? [];
  }
}

export class UnsplitCounters {
  readonly #rows = new Map<Path, WeakRef<StoredRecord>>();

  /** Returns `row` itself, unless it is a large counter. */
  keep(path: Path, row: StoredRecord): StoredRecord {
    if (row.entries.length < UNSPLIT_DOTS_MIN || !unlessMalformed(() => isCounterPath(path))) return row;
    const unsplit = new UnsplitRecord(row);
    if (this.#rows.size >= UNSPLIT_RECORDS_MAX) this.#rows.clear();
    this.#rows.set(path, new WeakRef(unsplit));
    return unsplit;
  }

  get(path: Path): StoredRecord | undefined {
    return this.#rows.size === 0 ? undefined : this.#rows.get(path)?.deref();
  }

  delete(path: Path): boolean {
    return this.#rows.size > 0 && this.#rows.delete(path);
  }

  clear(): void {
    this.#rows.clear();
  }
}
