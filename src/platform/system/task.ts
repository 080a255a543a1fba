/**
 * A *task* is one call, wait or background loop. It owns a signal, timers and listeners, and `end` removes them all.
 * Without it, each way out of a call (an answer, a timeout, an abort, closing) would need its own clean-up.
 */
import { backoffMs, withJitter } from '../../core/cluster/backoff.ts';

/** The timers and randomness of a task. A simulator supplies its own. */
export interface TaskEnvironment {
  /** Calls back after `ms` of monotonic time. Returns a function that cancels it. */
  after(ms: number, callback: () => void): () => void;
  /** 0 <= x < 1, for jitter. */
  random(): number;
  /** Keeps the process running until the returned function is called. */
  keepAlive?(): () => void;
}

export class Task {
  readonly #environment: TaskEnvironment;
  readonly #controller = new AbortController();
  readonly #cleanups = new Set<() => void>();
  readonly signal = this.#controller.signal;

  /** The task is in `running` until it ends. It aborts when `parent` does. */
  constructor(environment: TaskEnvironment, running: Set<Task>, parent?: AbortSignal) {
    this.#environment = environment;
    running.add(this);
    const follow = (): void => this.abort(parent?.reason);
    parent?.addEventListener('abort', follow);
    this.#cleanups.add(() => {
      running.delete(this);
      parent?.removeEventListener('abort', follow);
    });
    if (parent?.aborted) follow();
  }

  /** Calls back after `ms`, unless the task has ended. Returns a function that cancels the timer. */
  after(ms: number, callback: () => void): () => void {
    if (this.signal.aborted) return () => {};
    const cancel = (): void => void (this.#cleanups.delete(cancel) && clear());
    const clear = this.#environment.after(ms, () => {
      this.#cleanups.delete(cancel);
      callback();
    });
    this.#cleanups.add(cancel);
    return cancel;
  }

  keepAlive(): void {
    if (!this.signal.aborted && this.#environment.keepAlive) this.#cleanups.add(this.#environment.keepAlive());
  }

  /** Settles like `promise`, or rejects with the signal's reason as soon as the task aborts. */
  race<T>(promise: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const stop = (): void => reject(this.signal.reason);
      if (this.signal.aborted) stop();
      else this.#cleanups.add(stop);
      void promise.then(resolve, reject).then(() => this.#cleanups.delete(stop));
    });
  }

  sleep(ms: number): Promise<void> {
    return this.race(new Promise((resolve) => this.after(ms, resolve)));
  }

  /** Sleeps before a retry: up to `firstMs` after the first failure, and twice as long after each further one. */
  backOff(failures: number, firstMs: number, maxMs: number): Promise<void> {
    return this.sleep(retryDelayMs(this.#environment, failures, firstMs, maxMs));
  }

  abort(reason?: unknown): void {
    this.#controller.abort(reason);
    this.end();
  }

  end(): void {
    for (const cleanUp of this.#cleanups) cleanUp();
    this.#cleanups.clear();
  }
}

/** The backoff with jitter, in whole milliseconds. `failures` counts from 1. */
export const retryDelayMs = (environment: TaskEnvironment, failures: number, firstMs: number, maxMs: number): number =>
  Math.ceil(withJitter(backoffMs(failures - 1, firstMs, maxMs), environment.random()));
