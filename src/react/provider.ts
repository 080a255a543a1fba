/**
 * Gives a store to the components below it, and opens it if asked to.
 *
 * Invariant: the children render only with an open store, so every hook has its data in the first render. A store that
 * must be waited for is awaited in an effect. The server and hydration therefore both render the fallback, and agree.
 */
import { createContext, createElement, type ReactNode, useContext, useEffect, useState } from 'react';
import { HearsayError } from '../../crdts/error.ts';
import type { Store } from '../store/store.ts';

export interface StoreProviderProps {
  /**
   * - A function is called once, after the provider mounts, and never on a server. The provider closes that store when
   *   it unmounts. A new function does not reopen the store; change the provider's `key` to do that.
   * - A store, or a promise of one, belongs to the caller, who closes it.
   */
  readonly store: Store | PromiseLike<Store> | (() => PromiseLike<Store>);
  /** Rendered until the store is open. Default: nothing. */
  readonly fallback?: ReactNode;
  readonly children?: ReactNode;
}

type Outcome = { readonly store: Store } | { readonly error: unknown };

/** Stands for any function in a list of dependencies, because an inline function is new in every render. */
const OPENER = Symbol('opener');

const StoreContext = createContext<Store | null>(null);

/** A failure to open is thrown during render, so it reaches the nearest error boundary above the provider. */
export function StoreProvider({ store, fallback = null, children }: StoreProviderProps): ReactNode {
  const outcome = useOutcome(store);
  if (outcome === undefined) return fallback;
  if ('error' in outcome) throw outcome.error;
  return createElement(StoreContext.Provider, { value: outcome.store }, children);
}

/** Returns the store of the nearest `StoreProvider`. Throws `InvalidOption` if there is none. */
export function useStore(): Store {
  const store = useContext(StoreContext);
  if (store !== null) return store;
  throw new HearsayError('InvalidOption', 'The hooks of hearsay/react need a <StoreProvider> above their component.');
}

const isOpen = (given: StoreProviderProps['store']): given is Store => {
  if (typeof given === 'function') return false;
  if (typeof given === 'object' && given !== null) return !('then' in given);
  throw new HearsayError(
    'InvalidOption',
    '<StoreProvider> needs a store, a promise of one, or a function that opens one.',
  );
};

/** Returns undefined while the store is opening. */
function useOutcome(given: StoreProviderProps['store']): Outcome | undefined {
  const source = typeof given === 'function' ? OPENER : given;
  const [settled, setSettled] = useState<{ readonly source: unknown; readonly outcome: Outcome }>();
  useEffect(() => {
    if (isOpen(given)) return undefined;
    let isOver = false;
    const settle = (outcome: Outcome): void => void (isOver || setSettled({ source, outcome }));
    // Strict Mode cancels its first run before this microtask. Opening twice would redeem an invitation twice.
    const opening = Promise.resolve().then(() => (typeof given !== 'function' ? given : isOver ? undefined : given()));
    opening.then(
      (store) => settle({ store: store as Store }),
      (error: unknown) => settle({ error }),
    );
    return () => {
      isOver = true;
      if (source !== OPENER) return;
      // A hidden <Activity> keeps its state, and must not return with a closed store.
      setSettled(undefined);
      // This runs after the cleanups of the children, which may still write.
      opening.then(
        (store) => store?.close().catch((error: unknown) => console.warn('hearsay: the store failed to close:', error)),
        () => {},
      );
    };
  }, [source]);
  if (isOpen(given)) return { store: given };
  return settled?.source === source ? settled.outcome : undefined;
}
