/** The lease of one feed, as agreement would grant it. src/testing/agreement/ checks the real one. */
import type { SessionOptions } from '../../../runtime/feed/contract.ts';
import { type FeedLease, leaseLost } from '../../../runtime/feed/session.ts';
import type { Timeline } from '../../kit/timeline.ts';

/** How often a waiter asks. */
const POLL_MS = 20;

export class Leases {
  readonly #timeline: Timeline;
  #holder: { readonly lost: AbortController; readonly ended: AbortSignal } | null = null;

  constructor(timeline: Timeline) {
    this.#timeline = timeline;
  }

  /** `ended` aborts with the process that asks. */
  async take(ended: AbortSignal, options: Pick<SessionOptions, 'ifAvailable' | 'signal'>): Promise<FeedLease | null> {
    while (this.#holder?.ended.aborted === false) {
      if (options.ifAvailable === true) return null;
      await this.#timeline.sleep(POLL_MS);
      options.signal?.throwIfAborted();
    }
    ended.throwIfAborted();
    const holder = (this.#holder = { lost: new AbortController(), ended });
    return {
      signal: holder.lost.signal,
      isHeld: () => this.#holder === holder && !ended.aborted,
      // Only a consumer over HTTP asks for that.
      reserve: () => 0,
      release: async () => void (this.#holder === holder && (this.#holder = null)),
    };
  }

  /** Ends the lease. Its holder's timer says so only `lateMs` later, as after a pause of its process. */
  expire(lateMs: number): void {
    const holder = this.#holder;
    this.#holder = null;
    this.#timeline.after(lateMs, () => {
      this.#timeline.woke();
      holder?.lost.abort(leaseLost());
    });
  }
}
