/** Connects live values to Svelte. It uses no runes, so it needs no compiler. */
import { createSubscriber } from 'svelte/reactivity';
import type { Read } from '../binding/scope.ts';
import type { Live } from '../live/live.ts';
import { viewOf } from '../live/view.ts';

/** A template, `$derived` or `$effect` that reads `current` runs again when it changes. */
export interface Reactive<T> {
  readonly current: T;
}

export type MaybeGetter<T> = T | (() => T);

export const valueOf = <T>(value: MaybeGetter<T>): T => (typeof value === 'function' ? (value as () => T)() : value);

const subscribers = new WeakMap<Live<unknown>, () => void>();

/** Svelte subscribes while an effect depends on the value, and never on a server. */
export const read: Read = (given) => {
  const live = viewOf(given);
  if (!subscribers.has(live))
    subscribers.set(
      live,
      createSubscriber((update) => followChanges(live, update)),
    );
  subscribers.get(live)?.();
  return live.get();
};

/** A live value also calls its listener at once, which would run the effect twice. */
function followChanges(live: Live<unknown>, update: () => void): () => void {
  let hasStarted = false;
  const stop = live.subscribe(() => hasStarted && update());
  hasStarted = true;
  return stop;
}

export const reactive = <T>(compute: (read: Read) => T): Reactive<T> => ({
  get current() {
    return compute(read);
  },
});

/** Returns the value of `live`. It needs no provider, so it also works in a `.svelte.js` module. */
export function useLive<T>(live: MaybeGetter<Live<T>>): Reactive<T> {
  return reactive(() => read(valueOf(live)));
}
