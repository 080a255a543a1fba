/**
 * The numbers of keys for `INFO`. The store keeps no count, because a key can expire without a write.
 *
 * Clients send `INFO` as they connect, so it must not wait for a count. It reads one page itself, which is all of a small space. The
 * other pages follow in the background, and a later `INFO` has the result. Clients share a count if they may read the same keys.
 *
 * All background pages together take at most a fifth of the node's time. A result is reused for 20 times as long as its pages took.
 */
import { keysUnder } from './commands/keys.ts';
import type { SpaceCopy } from './contract.ts';
import { Key } from './data/key.ts';
import type { Keyspace } from './data/keyspace.ts';
import { Again } from './data/transaction.ts';
import { PAGE_WORK } from './limits.ts';

/** A few milliseconds. */
const PAGE_KEYS = 200;
const PAUSE_FACTOR = 4;
const REST_FACTOR = 20;
/** For each space, and for those in progress. Beyond it, all are forgotten. */
const COUNTS_MAX = 1_024;

export interface KeyCount {
  readonly keys: number;
  /** Those with a time to live. */
  readonly expires: number;
}

const NONE: KeyCount = { keys: 0, expires: 0 };

export class KeyCounts {
  /** By the prefixes that the client may read. */
  readonly #counts = new WeakMap<SpaceCopy, Map<string, Count>>();
  /** The counts in progress, in the order in which they are next. */
  readonly #running = new Map<Count, Keyspace>();
  #timer: NodeJS.Timeout | undefined;

  /** Returns the last result, or what the count in progress has found if that is more. */
  of(keyspace: Keyspace): KeyCount {
    const { copy, prefixes } = keyspace.space;
    const counts = this.#counts.get(copy) ?? new Map<string, Count>();
    const name = JSON.stringify(prefixes);
    const count = counts.get(name) ?? new Count();
    if (counts.size >= COUNTS_MAX) counts.clear();
    if (this.#running.size >= COUNTS_MAX) this.#running.clear();
    this.#counts.set(copy, counts.set(name, count));
    if (!this.#running.has(count) && count.isDue) this.#advance(count, keyspace);
    return count.best;
  }

  #advance(count: Count, keyspace: Keyspace): void {
    const beginMs = performance.now();
    if (count.step(keyspace)) this.#running.set(count, keyspace);
    if (this.#running.size === 0) return;
    this.#timer ??= setTimeout(() => this.#advanceNext(), PAUSE_FACTOR * (performance.now() - beginMs)).unref();
  }

  #advanceNext(): void {
    this.#timer = undefined;
    const [next] = this.#running;
    if (next === undefined) return;
    this.#running.delete(next[0]);
    this.#advance(...next);
  }

  stop(): void {
    this.#running.clear();
    clearTimeout(this.#timer);
  }
}

class Count {
  #last = NONE;
  #dueMs = 0;
  /** Of the count in progress. */
  #found = NONE;
  #after: string | undefined;
  #spentMs = 0;

  get isDue(): boolean {
    return performance.now() >= this.#dueMs;
  }

  get best(): KeyCount {
    return this.#found.keys > this.#last.keys ? this.#found : this.#last;
  }

  /** Counts a page, and returns whether another follows. */
  step(keyspace: Keyspace): boolean {
    const beginMs = performance.now();
    let hasMore: boolean;
    try {
      hasMore = this.#countPage(keyspace);
      if (!hasMore) this.#last = this.#found;
    } catch (error) {
      // A closed space or a corrupt record ends the count. Clients could not connect if `INFO` failed, and `DBSIZE` has the error.
      hasMore = error instanceof Again;
      if (!hasMore) this.#last = this.best;
    }
    this.#spentMs += performance.now() - beginMs;
    if (hasMore) return true;
    this.#dueMs = performance.now() + REST_FACTOR * this.#spentMs;
    [this.#found, this.#after, this.#spentMs] = [NONE, undefined, 0];
    return false;
  }

  #countPage(keyspace: Keyspace): boolean {
    const transaction = keyspace.begin();
    let visitedCount = 0;
    for (const [name, prefix] of keysUnder(transaction, keyspace.space.prefixes ?? [''], this.#after)) {
      const key = new Key(transaction, prefix);
      const { keys, expires } = this.#found;
      if (key.has()) this.#found = { keys: keys + 1, expires: expires + Number(key.ttlMs() !== undefined) };
      this.#after = name;
      visitedCount++;
      if (visitedCount >= PAGE_KEYS || transaction.work > PAGE_WORK) return true;
    }
    return false;
  }
}
