/**
 * Lets background work wait for a pause in a store's writes. A write takes several tasks and one transaction. Work that
 * only yields between its own tasks would delay each of those.
 *
 * A write only sets a field. The timer runs only while work waits, so a pause may be noticed up to its length too late.
 */
import { idle } from '../../system/timers.ts';

export class WritePauses {
  readonly #isCommitting: () => boolean;
  #state: 'written' | 'watching' | 'paused' = 'written';
  #endWatch = (): void => {};

  constructor(isCommitting: () => boolean) {
    this.#isCommitting = isCommitting;
  }

  /** True from the end of a `watch` that saw no write until the next write. */
  get isPaused(): boolean {
    return this.#state === 'paused';
  }

  /** Call it with each change, and at the end of each commit. */
  written(): void {
    this.#state = 'written';
  }

  /** Resolves after `pauseMs`, or at `interrupt`. Only one may run at a time. */
  watch(pauseMs: number): Promise<void> {
    this.#state = 'watching';
    return new Promise((resolve) => {
      const timer = setTimeout(() => {
        if (this.#state === 'watching' && !this.#isCommitting()) this.#state = 'paused';
        resolve();
      }, pauseMs);
      idle(timer);
      this.#endWatch = () => resolve(clearTimeout(timer));
    });
  }

  interrupt(): void {
    this.#endWatch();
  }
}
