/**
 * Who waits for something that comes later: to be in sync, to meet a member, to have left, an answer of the replica.
 *
 * Each waits under a key, by which whoever sees the thing happen finds him. Waiting ends with that, when the time is over, when
 * the signal is aborted, or with the node (`rejectAll`): whatever is first.
 *
 * Always true: whoever waits no more is forgotten, with his timer and his listener.
 */
import type { Timer } from '../system/timers.ts';

export interface WaitOptions {
  /** ms to wait at most; default: for ever. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

interface Waiter<Value> {
  readonly resolve: (value: Value) => void;
  readonly reject: (error: Error) => void;
  readonly timer: Timer | undefined;
  readonly signal: AbortSignal | undefined;
  readonly abort: (() => void) | undefined;
}

export class Waiters<Key, Value = void> {
  readonly #waiters = new Map<Key, Waiter<Value>>();
  readonly #aborted: ((key: Key) => void) | undefined;

  /** `aborted`: told of whom a signal has ended, before he hears of it. */
  constructor(aborted?: (key: Key) => void) {
    this.#aborted = aborted;
  }

  get size(): number {
    return this.#waiters.size;
  }

  /** What is waited for. Settling some of it meanwhile is fine. */
  keys(): Iterable<Key> {
    return this.#waiters.keys();
  }

  /**
   * Waits under `key`, as the only one. Throws the signal's reason if it is aborted already, and rejects with it later. Rejects
   * with what `tooLate` returns when the time is over.
   */
  wait(key: Key, { timeoutMs, signal }: WaitOptions, tooLate?: () => Error): Promise<Value> {
    signal?.throwIfAborted();
    return new Promise((resolve, reject) => {
      const timer =
        timeoutMs === undefined || tooLate === undefined
          ? undefined
          : setTimeout(() => this.#take(key)?.reject(tooLate()), timeoutMs);
      const abort = signal && ((): void => this.#abort(key));
      if (abort !== undefined) signal?.addEventListener('abort', abort);
      this.#waiters.set(key, { resolve, reject, timer, signal, abort });
    });
  }

  /** It has happened. Nothing to do when nobody waits for it any more. */
  resolve(key: Key, value: Value): void {
    this.#take(key)?.resolve(value);
  }

  resolveAll(value: Value): void {
    for (const key of this.#waiters.keys()) this.resolve(key, value);
  }

  /** It will not happen. */
  rejectAll(error: Error): void {
    for (const key of this.#waiters.keys()) this.#take(key)?.reject(error);
  }

  #abort(key: Key): void {
    const waiter = this.#take(key);
    this.#aborted?.(key);
    waiter?.reject(waiter.signal?.reason as Error);
  }

  #take(key: Key): Waiter<Value> | undefined {
    const waiter = this.#waiters.get(key);
    if (waiter === undefined) return undefined;
    this.#waiters.delete(key);
    clearTimeout(waiter.timer);
    if (waiter.abort !== undefined) waiter.signal?.removeEventListener('abort', waiter.abort);
    return waiter;
  }
}
