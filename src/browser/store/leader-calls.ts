/**
 * Routes a tab's calls to the store, whichever tab has it open (store-location.ts). A call that is in progress when the
 * store moves continues at the new location.
 *
 * The method names that are passed to `onLeader` or `ask` and the order of their values are sent to the leader tab
 * (leading.ts). Raise `TAB_PROTOCOL` (tabs.ts) when they change.
 */
import type { HearsayError } from '../../../crdts/errors/error.ts';
import type { SyncedOptions } from '../../api/store/space/calls.ts';
import type { LeafBookkeeping } from '../../api/store/space/context.ts';
import type { Following } from '../follower/following.ts';
import { until } from '../follower/pending-calls.ts';
import type { Term } from '../leader/leader-term.ts';
import type { LedStore } from '../leader/leading.ts';
import { storeClosed } from '../../platform/storage/refusals.ts';
import { isOfRole, isTaken } from '../tabs/tabs.ts';
import type { StoreLocation } from '../tabs/store-location.ts';
import type { StallLimit } from '../storage/stall-limit.ts';

export interface CallParts {
  readonly limit: StallLimit['limit'];
  readonly location: () => StoreLocation;
  readonly following: () => Following;
  readonly failure: () => HearsayError | undefined;
  readonly isClosed: () => boolean;
}

export class LeaderCalls {
  readonly #parts: CallParts;

  constructor(parts: CallParts) {
    this.#parts = parts;
  }

  /** Calls a method on the leader tab. */
  ask<Answer>(method: string, ...values: readonly unknown[]): Promise<Answer> {
    if (this.#parts.location().elsewhere === null) return Promise.reject(this.#parts.failure() ?? storeClosed());
    return this.#parts.following().ask(method, ...values) as Promise<Answer>;
  }

  /**
   * Runs an operation wherever the store is. Calls `here` if it is in this tab. Otherwise sends `method`, `values` and
   * the options to the leader. If the store moves during the call, retries at the new location.
   */
  async onLeader<Answer>(
    here: (store: LedStore, options: SyncedOptions) => Promise<Answer>,
    method: string,
    options: SyncedOptions = {},
    ...values: readonly unknown[]
  ): Promise<Answer> {
    const beganMs = performance.now();
    for (let attempt = options; ; ) {
      const at = this.#parts.location().here;
      const { signal, ...rest } = attempt;
      try {
        if (at !== null) return await here(at.store, attempt);
        return await until(signal, this.ask<Answer>(method, ...values, rest));
      } catch (error) {
        if (at === null || at === this.#parts.location().here || this.#parts.isClosed() || !isOfRole(error))
          throw error;
      }
      const { timeoutMs } = options;
      if (timeoutMs !== undefined)
        attempt = { ...options, timeoutMs: Math.max(1, Math.ceil(timeoutMs - (performance.now() - beganMs))) };
    }
  }

  notes(): LeafBookkeeping {
    const here = (): LeafBookkeeping => (this.#parts.location().here as Term).host.context.notes;
    const { limit } = this.#parts;
    return {
      forget: (...values) => limit(this.onLeader(() => here().forget(...values), 'forget', {}, ...values)),
      changeRefusals: (...values) =>
        limit(this.onLeader(() => here().changeRefusals(...values), 'changeRefusals', {}, ...values)),
      unsentDots: () => this.#parts.location().here?.host.context.notes.unsentDots?.(),
      pendingWriteOf: (dot) => this.#parts.following().pendingWriteOf(dot),
    };
  }

  /** Resolves when this tab's writes are durable, even if the store moves. Rejects if the disk rejects a write. */
  async flush(): Promise<void> {
    for (let moving; moving !== this.#parts.location().moving || this.#parts.following().isBusy; ) {
      moving = this.#parts.location().moving;
      await (this.#parts.location().here?.store ?? this.#parts.following()).flush().catch((error: unknown) => {
        if (!isTaken(error)) throw error;
      });
      await moving;
    }
    const failure = this.#parts.failure();
    if (failure !== undefined) throw failure;
  }
}
