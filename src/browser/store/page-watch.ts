/**
 * A watch that survives a change of leader tab. After the change, it resumes behind the last item that it delivered.
 * The exception is a *listing*, in which a watch reports all existing keys. An interrupted listing starts again from
 * the beginning, because the app treats any key that a listing omits as deleted.
 */
import { Opaque } from '../../../crdts/handles/opaque.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Watch } from '../../api/store/space/watch.ts';
import type { WatchItem, WatchOptions } from '../../api/types/data.ts';

export class PageWatch extends Opaque implements AsyncIterableIterator<WatchItem, undefined> {
  readonly #begin: (options: WatchOptions) => Watch;
  readonly #options: WatchOptions;
  readonly #ended: () => void;
  /** The watch at the store's current location. It ends when the store moves. */
  #watch: Watch;
  /** Where the next watch begins: behind the last delivered item, or before a listing that has not ended. */
  #clock: string;
  /** True between the delivery of `listing-begins` and that of `listing-ends`. */
  #isListing = false;
  /** True once this watch has been ended, or has delivered a failure. */
  #isOver = false;

  /** `begin` starts a watch at the store's current location. Its errors propagate. */
  constructor(begin: (options: WatchOptions) => Watch, options: WatchOptions, ended: () => void) {
    super();
    this.#ended = ended;
    this.#begin = begin;
    this.#options = options;
    this.#watch = begin(options);
    this.#clock = this.#watch.clock;
  }

  /** See `Watch.clock`. */
  get clock(): string {
    return this.#watch.clock;
  }

  /** See `Watch.isOpen`. A space's handle ends the open watches when it closes. */
  get isOpen(): boolean {
    return !this.#isOver && this.#options.signal?.aborted !== true;
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  /** Like a plain watch, it delivers a failure once, and has ended after that. */
  async next(): Promise<IteratorResult<WatchItem, undefined>> {
    try {
      for (;;) {
        const watch = this.#watch;
        const result = await this.#read(watch);
        if (result !== 'moved') return result;
        // Several calls may have waited for the old watch. Only the first resumes it, or each would get every change.
        if (watch === this.#watch && this.isOpen) this.#resume();
      }
    } catch (error) {
      this.end();
      throw error;
    }
  }

  async #read(watch: Watch): Promise<IteratorResult<WatchItem, undefined> | 'moved'> {
    try {
      const result = await watch.next();
      if (result.done !== true) this.#note(result.value);
      else if (this.isOpen) return 'moved';
      return result;
    } catch (error) {
      if (error instanceof HearsayError && error.code === 'StorageLocked') return 'moved';
      throw error;
    }
  }

  /** Begins a watch at the store's new location. */
  #resume(): void {
    this.#watch = this.#begin({ ...this.#options, since: this.#clock });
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
