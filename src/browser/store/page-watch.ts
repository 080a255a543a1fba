/**
 * A watch that survives a change of leader tab. After the change, it resumes behind the last item that it delivered.
 * The exception is a *listing*, in which a watch reports all existing keys. An interrupted listing starts again from
 * the beginning, because the app treats any key that a listing omits as deleted.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Watch } from '../../api/store/space/watch.ts';
import { eitherOf, type Prefixes } from '../../core/cluster/prefixes.ts';
import type { WatchItem, WatchOptions } from '../../api/types/data.ts';

export class PageWatch implements AsyncIterableIterator<WatchItem, undefined> {
  readonly #begin: (options: WatchOptions) => Watch;
  readonly #options: WatchOptions;
  readonly #ended: () => void;
  #watch: Watch;
  #clock: string;
  /** `Watch.held` when the current watch began. */
  #heldAtBegin: Prefixes;
  #isListing = false;
  #isOver = false;

  /** `begin` starts a watch at the store's current location. Its errors propagate. */
  constructor(begin: (options: WatchOptions) => Watch, options: WatchOptions, ended: () => void) {
    this.#ended = ended;
    this.#begin = begin;
    this.#options = options;
    this.#watch = begin(options);
    this.#clock = this.#watch.clock;
    this.#heldAtBegin = this.#watch.held;
  }

  /** See `Watch.clock`. */
  get clock(): string {
    return this.#watch.clock;
  }

  /** See `Watch.held`. */
  get held(): Prefixes {
    return this.#watch.held;
  }

  /** See `Watch.isOpen`. A space's handle ends the open watches when it closes. */
  get isOpen(): boolean {
    return !this.#isOver && this.#options.signal?.aborted !== true;
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async next(): Promise<IteratorResult<WatchItem, undefined>> {
    for (;;) {
      const result = await this.#next();
      if (result !== null) return result;
      const before = eitherOf(this.#heldAtBegin, this.#watch.held);
      const watch = (this.#watch = this.#begin({ ...this.#options, since: this.#clock }));
      // A leader of 0.3.0 does not number its evictions, so the cursor may not show one during the move.
      this.#heldAtBegin = watch.held;
      watch.held = before;
      watch.holds(this.#heldAtBegin);
    }
  }

  /** Returns null if the watch ended because the store moved. */
  async #next(): Promise<IteratorResult<WatchItem, undefined> | null> {
    const watch = this.#watch;
    try {
      const result = await watch.next();
      if (result.done !== true) this.#note(result.value);
      else if (!this.#isOver && this.#options.signal?.aborted !== true) return null;
      return result;
    } catch (error) {
      if (error instanceof HearsayError && error.code === 'StorageLocked') return null;
      throw error;
    }
  }

  #note({ type, clock }: WatchItem): void {
    if (type === 'listing-begins') this.#isListing = true;
    if (type === 'listing-ends') this.#isListing = false;
    if (!this.#isListing) this.#clock = clock;
  }

  return(): Promise<IteratorResult<WatchItem, undefined>> {
    this.end();
    return this.#watch.return();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.end();
  }

  /** Idempotent. */
  end(): void {
    this.#isOver = true;
    this.#watch.end();
    this.#ended();
  }
}
