/** A small event emitter for Node and browsers. A listener's error is logged, and affects nothing else. */
import { callListener } from '../../platform/system/listeners.ts';

type Listener<Values extends readonly unknown[]> = (...values: Values) => void;

export class Emitter<Events extends { readonly [Name in keyof Events]: readonly unknown[] }> {
  /**
   * `known` is the caller's function, which `call` may wrap. The arrays are replaced, never mutated, so that an emit in
   * progress is unaffected.
   */
  readonly #listeners = new Map<keyof Events, readonly { readonly known: unknown; readonly call: Listener<never> }[]>();
  readonly #usedChanged: ((name: keyof Events, isUsed: boolean) => void) | undefined;

  /** `usedChanged` is called when an event gets its first listener or loses its last, to start or stop its source. */
  constructor(usedChanged?: (name: keyof Events, isUsed: boolean) => void) {
    this.#usedChanged = usedChanged;
  }

  on<Name extends keyof Events>(name: Name, listener: Listener<Events[Name]>, known: unknown = listener): void {
    this.#listeners.set(name, [...(this.#listeners.get(name) ?? []), { known, call: listener }]);
    if (this.count(name) === 1) this.#usedChanged?.(name, true);
  }

  once<Name extends keyof Events>(name: Name, listener: Listener<Events[Name]>): void {
    let isCalled = false;
    const call = (...values: Events[Name]): void => {
      // An earlier listener may have emitted the event again.
      if (isCalled) return;
      isCalled = true;
      this.off(name, call);
      return listener(...values);
    };
    this.on(name, call, listener);
  }

  /** If the listener was added several times, removes the last registration. */
  off<Name extends keyof Events>(name: Name, listener: Listener<Events[Name]>): void {
    const listeners = this.#listeners.get(name) ?? [];
    const at = listeners.findLastIndex(({ known, call }) => known === listener || call === listener);
    if (at < 0) return;
    this.#listeners.set(name, listeners.toSpliced(at, 1));
    if (listeners.length === 1) this.#usedChanged?.(name, false);
  }

  count(name: keyof Events): number {
    return this.#listeners.get(name)?.length ?? 0;
  }

  /** Never throws. */
  emitSafely<Name extends keyof Events>(name: Name, ...values: Events[Name]): void {
    for (const { call } of this.#listeners.get(name) ?? [])
      callListener(String(name), () => (call as unknown as Listener<Events[Name]>)(...values));
  }
}
