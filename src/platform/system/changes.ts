/** Lets async code wait until some state has changed. */
import type { Timers } from './timers.ts';
import { onAbort } from './on-abort.ts';

export class Changes {
  readonly #waiters = new Set<() => void>();
  readonly #timers: Timers;

  constructor(timers: Timers) {
    this.#timers = timers;
  }

  notify(): void {
    for (const wake of this.#waiters) wake();
  }

  /** Resolves at the next `notify`, or after `ms`. Rejects with the signal's reason. */
  next(signal: AbortSignal, ms = Infinity): Promise<void> {
    return new Promise((resolve, reject) => {
      signal.throwIfAborted();
      const wake = (): void => {
        this.#timers.clearTimeout(timer);
        this.#waiters.delete(wake);
        stopListening();
        if (signal.aborted) reject(signal.reason);
        else resolve();
      };
      const timer = ms === Infinity ? undefined : this.#timers.setTimeout(wake, ms);
      this.#waiters.add(wake);
      const stopListening = onAbort(signal, wake);
    });
  }

  /** Waits until `isDone` returns true, but no longer than `ms`. */
  async until(isDone: () => boolean, signal: AbortSignal, ms = Infinity): Promise<void> {
    const endMs = this.#timers.now() + ms;
    while (!isDone() && this.#timers.now() < endMs) await this.next(signal, endMs - this.#timers.now());
  }
}
