/** A small event emitter for Node and browsers. An error thrown by a listener propagates to the caller of `emit`. */

type Listener<Values extends readonly unknown[]> = (...values: Values) => void;

export class Emitter<Events extends { readonly [Name in keyof Events]: readonly unknown[] }> {
  /**
   * `known` is what `off` matches. The arrays are replaced, never mutated, so that an emit in progress is unaffected.
   */
  readonly #listeners = new Map<keyof Events, readonly { readonly known: unknown; readonly call: Listener<never> }[]>();

  on<Name extends keyof Events>(name: Name, listener: Listener<Events[Name]>, known: unknown = listener): void {
    this.#listeners.set(name, [...(this.#listeners.get(name) ?? []), { known, call: listener }]);
  }

  once<Name extends keyof Events>(name: Name, listener: Listener<Events[Name]>): void {
    const call = (...values: Events[Name]): void => {
      this.off(name, listener);
      listener(...values);
    };
    this.on(name, call, listener);
  }

  /** If the listener was added several times, removes the last registration. */
  off<Name extends keyof Events>(name: Name, listener: Listener<Events[Name]>): void {
    const listeners = this.#listeners.get(name) ?? [];
    const at = listeners.findLastIndex(({ known }) => known === listener);
    this.#listeners.set(name, listeners.toSpliced(at, at < 0 ? 0 : 1));
  }

  count(name: keyof Events): number {
    return this.#listeners.get(name)?.length ?? 0;
  }

  /** Like `emit`, but logs a listener's error instead of throwing it. Use it where the caller must continue. */
  emitSafely<Name extends keyof Events>(name: Name, ...values: Events[Name]): void {
    for (const { call } of this.#listeners.get(name) ?? []) {
      try {
        (call as unknown as Listener<Events[Name]>)(...values);
      } catch (error) {
        console.error(`A ${String(name)} listener threw:`, error);
      }
    }
  }

  emit<Name extends keyof Events>(name: Name, ...values: Events[Name]): void {
    for (const { call } of this.#listeners.get(name) ?? []) (call as unknown as Listener<Events[Name]>)(...values);
  }
}
