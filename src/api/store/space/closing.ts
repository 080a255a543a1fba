/** Closes something once. The announcement comes first, and its listeners may still write or call `close` themselves. */
export class Closing {
  readonly #announce: () => void;
  readonly #run: () => Promise<void>;
  /** True if what is closed is being destroyed. */
  isDiscarded = false;
  #isAnnounced = false;
  #done: Promise<void> | undefined;

  constructor(announce: () => void, run: () => Promise<void>) {
    this.#announce = announce;
    this.#run = run;
  }

  /** True once the announcement is over and closing is under way. */
  get hasBegun(): boolean {
    return this.#done !== undefined;
  }

  /** Idempotent. */
  announce(): void {
    if (this.#isAnnounced) return;
    this.#isAnnounced = true;
    this.#announce();
  }

  close(): Promise<void> {
    this.announce();
    return (this.#done ??= this.#run());
  }

  /** Like `close`, but neither this call nor a later one rejects. For a store that is destroyed. */
  discard(): Promise<void> {
    this.isDiscarded = true;
    return (this.#done = this.close().catch(() => {}));
  }
}
