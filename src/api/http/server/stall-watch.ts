/**
 * Notices that this process has not run for a while, as under heavy swapping, in a debugger or in a paused container.
 *
 * After a stall, the client of a queued write may have repeated it at another member. `#dropIfAbandoned` in
 * src/api/http/pipeline.ts drops such a write if it has an idempotency key and its client has disconnected.
 */

const TICK_MS = 500;
/**
 * A longer gap between two ticks is a stall. So one of 400 ms may be noticed, and one of 900 ms always is.
 * The failover of `hearsay/client` leaves a node after a second.
 */
const GAP_MS_MAX = 900;
/** How long a stall counts as recent. The requests that have queued up during it are read within this time. */
const RECENT_MS = 2_000;

export class StallWatch {
  #tickMs = 0;
  #stallEndMs = Number.NEGATIVE_INFINITY;
  #timer: NodeJS.Timeout | undefined;

  start(): void {
    this.#tickMs = performance.now();
    this.#timer = setInterval(() => this.#tick(), TICK_MS).unref();
  }

  stop(): void {
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  get hasStalledRecently(): boolean {
    if (this.#timer === undefined) return false;
    const nowMs = performance.now();
    // After a stall, a request may be read before the timer runs.
    return nowMs - this.#tickMs > GAP_MS_MAX || nowMs - this.#stallEndMs < RECENT_MS;
  }

  #tick(): void {
    const nowMs = performance.now();
    if (nowMs - this.#tickMs > GAP_MS_MAX) this.#stallEndMs = nowMs;
    this.#tickMs = nowMs;
  }
}
