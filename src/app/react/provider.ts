/**
 * Gives a store to the components below it, and opens it if asked to.
 *
 * Invariant: the children render only with an open store, so every hook has its data in the first render. A store that
 * must be waited for is awaited in an effect. The server and hydration therefore both render the fallback, and agree.
 */
import * as React from 'react';
import {
  createContext,
  createElement,
  type ReactNode,
  useContext,
  useEffect,
  useInsertionEffect,
  useMemo,
  useState,
} from 'react';
import { HearsayError } from '../../../crdts/error.ts';
import type { Store } from '../../api/store/store.ts';
import { Opener } from './opener.ts';

export interface StoreProviderProps {
  /**
   * - A function is called once, after the provider mounts, and never on a server. The provider closes that store when
   *   it unmounts, but not while Suspense or `<Activity>` hides it. A new function does not reopen the store; change the
   *   provider's `key` to do that.
   * - A store, or a promise of one, belongs to the caller, who closes it.
   */
  readonly store: Store | PromiseLike<Store> | (() => PromiseLike<Store>);
  /** Rendered until the store is open. Default: nothing. */
  readonly fallback?: ReactNode;
  readonly children?: ReactNode;
}

type Outcome = { readonly store: Store } | { readonly error: unknown };

/**
 * Insertion effects are the only ones that last while <Activity> hides a component. React added it in 19.2. Earlier
 * versions skip their cleanup if the component unmounts while it is suspended, so they must not hold the store there.
 */
const CAN_HIDE = 'Activity' in React;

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

const isOpen = (source: StoreProviderProps['store']): source is Store => {
  if (typeof source === 'function') return false;
  if (typeof source === 'object' && source !== null) return !('then' in source);
  throw new HearsayError(
    'InvalidOption',
    '<StoreProvider> needs a store, a promise of one, or a function that opens one.',
  );
};

/** Returns undefined while the store is opening. */
function useOutcome(source: StoreProviderProps['store']): Outcome | undefined {
  // An inline function is new in every render, so all functions in a row share one opener.
  const external = typeof source === 'function' ? undefined : source;
  const opener = useMemo(() => new Opener(), [external]);
  const [settled, setSettled] = useState<Outcome & { readonly opener: Opener }>();
  useInsertionEffect(() => (CAN_HIDE ? opener.hold() : undefined), [opener]);
  useEffect(() => {
    if (isOpen(source)) return undefined;
    const release = opener.hold();
    let isOver = false;
    const settle = (outcome: Outcome): void => {
      if (!isOver) setSettled((before) => (before?.opener === opener ? before : { ...outcome, opener }));
    };
    (typeof source === 'function' ? opener.open(source) : Promise.resolve(source)).then(
      (store) => settle({ store: store as Store }),
      (error: unknown) => settle({ error }),
    );
    return () => {
      isOver = true;
      release();
    };
  }, [opener]);
  if (isOpen(source)) return { store: source };
  return settled?.opener === opener ? settled : undefined;
}
