/**
 * Chooses the size of a consumer's batches. A handler that blocks the event loop also blocks the renewal of the feed's
 * lease. If one batch outlasts the lease, its `ack` fails, and the same batch would come again for ever.
 *
 * So a timer measures for how long the process is blocked while a batch is unacknowledged. If the session then ends, the
 * next one gets batches that take about `TARGET_MS`: after 9 s for 3,000 changes, they have 333. They grow again while they
 * are quick, because the cause may have been a suspended process. A handler that only waits never changes the size.
 */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Environment } from '../coordination/gateway.ts';

/** A client's session survives a block of 3.5 s, and a renewal may have to wait for two batches. */
const TARGET_MS = 1_000;
/** A shorter block is not why a session has ended. */
const HARMFUL_MS = 1_500;
const SAMPLE_MS = 100;
/** The feed is stuck once this many sessions in a row were lost to a block at a batch size of 1. */
const LOSSES_MAX = 3;

export class Pace {
  /** Undefined leaves the size to the member. */
  changesMax: number | undefined;
  readonly #environment: Environment;
  readonly #wanted: number;
  /** The largest batch and the longest block since the last confirmed acknowledgement. */
  #changeCount = 0;
  #blockedMs = 0;
  #lossCount = 0;
  #sample: { readonly startMs: number; readonly cancel: () => void } | undefined;

  /** `wanted` is the app's own limit. */
  constructor(environment: Environment, wanted: number | undefined) {
    this.#environment = environment;
    this.changesMax = wanted;
    this.#wanted = wanted ?? Infinity;
  }

  delivered(changeCount: number): void {
    this.#changeCount = Math.max(this.#changeCount, changeCount);
    this.#measure();
  }

  /** Call when the app has acknowledged its latest batch, or has closed the feed. */
  stopMeasuring(): void {
    if (this.#sample === undefined) return;
    this.#blockedMs = Math.max(this.#blockedMs, this.#environment.now().monoMs - this.#sample.startMs);
    this.#sample.cancel();
    this.#sample = undefined;
  }

  /** The cluster has stored the acknowledgement of a batch of this size. */
  confirmed(changeCount: number): void {
    if (this.changesMax !== undefined && this.#blockedMs < TARGET_MS / 2)
      this.#limitTo(Math.max(this.changesMax, 2 * changeCount));
    this.#blockedMs = this.#lossCount = 0;
    if (this.#sample === undefined) this.#changeCount = 0;
  }

  /** Call when a session has ended. Returns an error that explains it, if the process was blocked. */
  interrupted(cause: Error): HearsayError | undefined {
    this.stopMeasuring();
    const [changeCount, blockedMs] = [this.#changeCount, Math.round(this.#blockedMs)];
    this.#changeCount = this.#blockedMs = 0;
    if (blockedMs < HARMFUL_MS || changeCount === 0) return undefined;
    if (this.changesMax === 1) this.#lossCount++;
    this.#limitTo(Math.floor((Math.min(changeCount, this.changesMax ?? Infinity) * TARGET_MS) / blockedMs));
    const text =
      `The feed was lost while one batch blocked this process for ${blockedMs} ms. The batch size is now ${this.changesMax}. ` +
      'Set changesMax, or move long synchronous work to a worker thread.';
    return new HearsayError('LeaseLost', text, { blockedMs }, cause);
  }

  /** Whether even the smallest batch blocks the process for too long. */
  get isStuck(): boolean {
    return this.#lossCount >= LOSSES_MAX;
  }

  #limitTo(count: number): void {
    this.changesMax = Math.max(1, Math.min(count, this.#wanted));
  }

  #measure(): void {
    this.stopMeasuring();
    const environment = this.#environment;
    const again = (): void => this.#measure();
    const cancel = environment.afterIdle?.(SAMPLE_MS, again) ?? environment.after(SAMPLE_MS, again);
    this.#sample = { startMs: environment.now().monoMs, cancel };
  }
}
