/**
 * A set of callers that wait for an event, such as being in sync, reaching a member or getting an answer from the
 * replica.
 *
 * Each caller waits under a key, which the code that observes the event uses to resolve it. A wait ends on the event, a
 * timeout, an aborted signal or `rejectAll`, whichever comes first.
 *
 * Invariant: a finished wait leaves no entry, timer or listener behind.
 */
import type { Timer } from './timers.ts';
import { onAbort } from './on-abort.ts';

export interface WaitOptions {
  /** Maximum wait in milliseconds. Default: no limit. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

interface Waiter<Value> {
  readonly resolve: (value: Value) => void;
  readonly reject: (error: Error) => void;
  readonly timer: Timer | undefined;
  readonly stopListening: (() => void) | undefined;
}

export class Waiters<Key, Value = void> {
  readonly #waiters = new Map<Key, Waiter<Value>>();
  readonly #aborted: ((key: Key) => void) | undefined;

  /** `aborted` is called with the key of an aborted wait, before that wait rejects. */
  constructor(aborted?: (key: Key) => void) {
    this.#aborted = aborted;
  }

  get size(): number {
    return this.#waiters.size;
  }

  /** The keys being waited for. It is safe to settle waits while iterating. */
  keys(): Iterable<Key> {
    return this.#waiters.keys();
  }

  /**
   * Waits under `key`, which must not be in use. Throws the signal's reason if it is already aborted, and rejects with
   * it on a later abort. Rejects with the result of `tooLate` on timeout.
   */
  wait(key: Key, { timeoutMs, signal }: WaitOptions, tooLate?: () => Error): Promise<Value> {
    signal?.throwIfAborted();
    return new Promise((resolve, reject) => {
      const timer =
        timeoutMs === undefined || tooLate === undefined
          ? undefined
          : setTimeout(() => this.#take(key)?.reject(tooLate()), timeoutMs);
      const stopListening = signal && onAbort(signal, () => this.#abort(key, signal.reason as Error));
      this.#waiters.set(key, { resolve, reject, timer, stopListening });
    });
  }

  /** Resolves the wait under `key`, if there is one. */
  resolve(key: Key, value: Value): void {
    this.#take(key)?.resolve(value);
  }

  resolveAll(value: Value): void {
    for (const key of this.#waiters.keys()) this.resolve(key, value);
  }

  /** Rejects all waits. */
  rejectAll(error: Error): void {
    for (const key of this.#waiters.keys()) this.#take(key)?.reject(error);
  }

  #abort(key: Key, reason: Error): void {
    const waiter = this.#take(key);
    this.#aborted?.(key);
    waiter?.reject(reason);
  }

  #take(key: Key): Waiter<Value> | undefined {
    const waiter = this.#waiters.get(key);
    if (waiter === undefined) return undefined;
    this.#waiters.delete(key);
    clearTimeout(waiter.timer);
    waiter.stopListening?.();
    return waiter;
  }
}
