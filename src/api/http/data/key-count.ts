/**
 * Counts the keys of a store for clients that poll.
 *
 * The store keeps no count, because a key can expire without any write. This file pages through the keys instead, in
 * slices of about 2 ms, and caches the result. A count runs only on request, and all requests share it. After a slow
 * count, the result is reused for 20 times as long as it took, so polling takes at most 5% of the node's time.
 *
 * A count is not a snapshot: it may or may not include the keys that change while it runs.
 */
import type { ApiInspector } from '../../types/api-store.ts';

export interface KeyCount {
  /** If `countedMs` is null, the number of keys found so far. */
  readonly keys: number;
  /** The wall-clock time at which the count ended. Null until the first count has ended. */
  readonly countedMs: number | null;
}

const PAGE_KEYS = 1_000;
/** A count that is faster than this is not cached, so a small store reports its current number. */
const CHEAP_MS = 25;
const REST_FACTOR = 20;
/** How long a request waits for a count before it returns the previous one. */
const COUNT_WAIT_MS = 500;

export class KeyCounter {
  readonly #list: ApiInspector['list'];
  readonly #clockMs: () => number;
  #last: KeyCount = { keys: 0, countedMs: null };
  #dueMs = 0;
  /** Resolves when the running count ends, or has run for `COUNT_WAIT_MS`. Undefined if none is running. */
  #waiting: Promise<void> | undefined;

  constructor(list: ApiInspector['list'], clockMs = (): number => performance.now()) {
    this.#list = list;
    this.#clockMs = clockMs;
  }

  /** Returns the latest count. Throws if the store cannot be read. */
  async get(): Promise<KeyCount> {
    if (this.#waiting === undefined && this.#clockMs() >= this.#dueMs) this.#waiting = this.#begin();
    await this.#waiting;
    return this.#last;
  }

  #begin(): Promise<void> {
    const beginMs = this.#clockMs();
    return new Promise((resolve, reject) => {
      const timer = setTimeout(resolve, COUNT_WAIT_MS);
      const end = (): void => {
        clearTimeout(timer);
        const endMs = this.#clockMs();
        this.#dueMs = endMs - beginMs < CHEAP_MS ? endMs : endMs + REST_FACTOR * (endMs - beginMs);
        this.#waiting = undefined;
      };
      // If the count fails after the wait, as when the store closes, the previous result stays.
      this.#count().finally(end).then(resolve, reject);
    });
  }

  async #count(): Promise<void> {
    let keys = 0;
    for (let after: string | undefined; ; ) {
      const { items, next } = await this.#list({ after, limit: PAGE_KEYS, reverse: false, hasValues: false });
      // A key has one item for each of its types.
      keys += new Set(items.map(({ name }) => name)).size;
      if (next === null) break;
      if (this.#last.countedMs === null) this.#last = { keys, countedMs: null };
      after = next;
      // A page of large containers may be read without a yield.
      await new Promise((resolve) => setImmediate(resolve));
    }
    this.#last = { keys, countedMs: Date.now() };
  }
}
