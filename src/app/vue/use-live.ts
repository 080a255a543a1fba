/** Connects live values to Vue. All other composables that read data are built on `useComputed`. */
import {
  computed,
  type ComputedRef,
  getCurrentInstance,
  hasInjectionContext,
  inject,
  type MaybeRefOrGetter,
  onMounted,
  onScopeDispose,
  type Ref,
  shallowRef,
  ssrContextKey,
  toValue,
  triggerRef,
  watch,
} from 'vue';
import type { Read } from '../binding/scope.ts';
import type { Live } from '../live/live.ts';
import { viewOf } from '../live/view.ts';

/** Returns the value of `live` as a ref. It needs no provider, so it also works in a Pinia store or another effect scope. */
export function useLive<T>(live: MaybeRefOrGetter<Live<T>>): ComputedRef<T> {
  return useComputed((read) => read(toValue(live)));
}

/**
 * Returns a ref that is true while the component takes over a server's HTML. It must render what the server did until then, even
 * if its code arrives after the store has opened: Vue does not correct the attributes that differ.
 */
export function useIsHydrating(): Readonly<Ref<boolean>> {
  // Only a component that hydrates has an element before it mounts.
  const isHydrating = shallowRef(Boolean(getCurrentInstance()?.vnode.el));
  if (isHydrating.value) onMounted(() => (isHydrating.value = false));
  return isHydrating;
}

/** The live values that a computation has read, each with the value that it got. */
type Seen = Map<Live<unknown>, unknown>;

/** Like `computed`, but it also follows the live values that `compute` reads, until the current effect scope ends. */
export function useComputed<T>(compute: (read: Read) => T): ComputedRef<T> {
  const changes = shallowRef(0);
  const run = computed((): { seen: Seen } & ({ value: T } | { error: unknown }) => {
    void changes.value;
    const seen: Seen = new Map();
    const read: Read = (given) => {
      const live = viewOf(given);
      const value = live.get();
      seen.set(live, value);
      return value;
    };
    try {
      return { seen, value: compute(read) };
    } catch (error) {
      // The watcher in `follow` reads `run` at once, so the error is kept until the app reads the result. The app may
      // delay that until the store is open.
      return { seen, error };
    }
  });
  // On a server, nothing would end the subscriptions.
  const isOnServer = hasInjectionContext() && inject(ssrContextKey, null) !== null;
  if (!isOnServer)
    follow(
      () => run.value.seen,
      () => triggerRef(changes),
    );
  return computed(() => {
    if ('error' in run.value) throw run.value.error;
    return run.value.value;
  });
}

/** Keeps one subscription to each live value that was seen, and calls `changed` when one has another value. */
function follow(seen: () => Seen, changed: () => void): void {
  const stops = new Map<Live<unknown>, () => void>();
  const update = (wanted: Seen): void => {
    for (const [live, value] of wanted) {
      if (stops.has(live)) continue;
      let last = value;
      const listener = (next: unknown): void => {
        const isChanged = !Object.is(next, last);
        last = next;
        if (isChanged) changed();
      };
      stops.set(live, live.subscribe(listener));
    }
    for (const [live, stop] of stops) {
      if (wanted.has(live)) continue;
      stops.delete(live);
      stop();
    }
  };
  watch(seen, update, { immediate: true });
  onScopeDispose(() => update(new Map()));
}
