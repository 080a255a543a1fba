/** The interface of every live value, and the subscription logic that they share. */
import { Opaque } from '../../../crdts/handles/opaque.ts';
import { callListener } from '../../platform/system/listeners.ts';

/**
 * A value that follows the store. It satisfies Svelte's store contract, and both functions can be passed around
 * unbound.
 */
export interface Live<T> {
  /** Returns an immutable snapshot. It is the same object until the value changes. */
  readonly get: () => T;
  /** Calls `listener` at once, and then after each change. Returns a function that unsubscribes. */
  readonly subscribe: (listener: (value: T) => void) => () => void;
}

/** Starts calling `wake` whenever the value may have changed. Returns a function that stops it. */
export type Follow = (wake: () => void) => () => void;

interface Subscription<T> {
  readonly listener: (value: T) => void;
  last: T;
}

/** Follows the store only while it has subscribers, so an unused value costs nothing and can be collected. */
export class LiveValue<T> extends Opaque implements Live<T> {
  readonly get: () => T;
  readonly #follow: Follow;
  readonly #subscriptions = new Set<Subscription<T>>();
  #stop: (() => void) | undefined;

  /** `get` must be correct whether or not `follow` is active. */
  constructor(get: () => T, follow: Follow) {
    super();
    this.get = get;
    this.#follow = follow;
  }

  get hasSubscribers(): boolean {
    return this.#subscriptions.size > 0;
  }

  readonly subscribe = (listener: (value: T) => void): (() => void) => {
    const subscription = { listener, last: this.get() };
    this.#subscriptions.add(subscription);
    this.#stop ??= this.#follow(this.#wake);
    reportErrors(() => listener(subscription.last));
    return () => {
      if (!this.#subscriptions.delete(subscription) || this.#subscriptions.size > 0) return;
      this.#stop?.();
      this.#stop = undefined;
    };
  };

  readonly #wake = (): void => {
    for (const subscription of this.#subscriptions) {
      reportErrors(() => {
        // Read again for each listener, because the previous one may have written.
        const value = this.get();
        return Object.is(value, subscription.last) ? undefined : subscription.listener((subscription.last = value));
      });
    }
  };
}

/** A remote value can make a listener throw. That must reach neither the store nor the other listeners. */
export function reportErrors(action: () => unknown): void {
  callListener('a subscription', action);
}
