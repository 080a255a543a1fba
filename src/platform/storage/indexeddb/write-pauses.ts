/**
 * Lets background compaction (block-pass.ts) wait for a pause in a store's writes. A write takes several tasks of the
 * event loop and one IndexedDB transaction. Background work that only yielded between its own tasks would delay each of
 * those steps.
 *
 * To keep writes cheap, a write only sets `#state` and restarts no timer. The timer runs only while background work
 * waits in `watch`, so a pause may be noticed up to `pauseMs` late.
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

  /**
   * Resolves after `pauseMs`, or at `interrupt`, whether or not there was a write meanwhile. The caller must then check
   * `isPaused`, and watch again if that is false. Only one watch may run at a time.
   */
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

  /** Ends the running `watch` early, without counting it as a pause. */
  interrupt(): void {
    this.#endWatch();
  }
}
