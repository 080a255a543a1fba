/**
 * The providers, which give a store or one of its spaces to the components below them, and open it if asked to.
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
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { Space } from '../../api/store/space/space-api.ts';
import type { Store } from '../../api/store/store.ts';
import { type Closable, Opener } from './opener.ts';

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

export interface SpaceProviderProps {
  /** Another name unmounts the children until that space is open, so they never show or keep the last space's data. */
  readonly name: string;
  /** Rendered until the space is open, which does not wait for the network. Default: nothing. */
  readonly fallback?: ReactNode;
  readonly children?: ReactNode;
}

type Outcome<Opened> = { readonly opened: Opened } | { readonly error: unknown };

/**
 * Insertion effects are the only ones that last while <Activity> hides a component. React added it in 19.2. Earlier
 * versions skip their cleanup if the component unmounts while it is suspended, so they must not hold the store there.
 */
export const CAN_HIDE = 'Activity' in React;

const StoreContext = createContext<Store | null>(null);
/** Null directly below a `StoreProvider`, even one that is inside a `SpaceProvider` of another store. */
const SpaceContext = createContext<Space | null>(null);

/** A failure to open is thrown during render, so it reaches the nearest error boundary above the provider. */
export function StoreProvider({ store, fallback = null, children }: StoreProviderProps): ReactNode {
  // An inline function is new in every render, so all functions in a row share one opener.
  const external = typeof store === 'function' ? undefined : store;
  const opener = useMemo(() => new Opener<Store>('store'), [external]);
  const awaited = useOutcome(opener, isOpen(store) ? undefined : store);
  const outcome = isOpen(store) ? { opened: store } : awaited;
  if (outcome === undefined) return fallback;
  if ('error' in outcome) throw outcome.error;
  const inDefaultSpace = createElement(SpaceContext.Provider, { value: null }, children);
  return createElement(StoreContext.Provider, { value: outcome.opened }, inDefaultSpace);
}

/**
 * Opens a space of the nearest `StoreProvider`'s store, and makes the hooks below it use that space. It closes the space
 * when it unmounts. A failure to open reaches the nearest error boundary above it.
 */
export function SpaceProvider({ name, fallback = null, children }: SpaceProviderProps): ReactNode {
  const store = useStore();
  const opener = useMemo(() => new Opener<Space>('space'), [store, name]);
  const outcome = useOutcome(opener, () => store.space(name));
  if (outcome === undefined) return fallback;
  if ('error' in outcome) throw outcome.error;
  return createElement(SpaceContext.Provider, { value: outcome.opened }, children);
}

/** Returns the store of the nearest `StoreProvider`, also below a `SpaceProvider`. Throws `InvalidOption` if there is none. */
export function useStore(): Store {
  const store = useContext(StoreContext);
  if (store !== null) return store;
  throw new HearsayError('InvalidOption', 'The hooks of hearsay/react need a <StoreProvider> above their component.');
}

/** Returns the space of the nearest `SpaceProvider`. Throws `InvalidOption` if there is none. */
export function useSpace(): Space {
  const space = useContext(SpaceContext);
  if (space !== null) return space;
  throw new HearsayError('InvalidOption', 'useSpace() needs a <SpaceProvider> above its component.');
}

/** Returns what the hooks read and write: the nearest space, or else the store. */
export function useData(): Space | Store {
  const store = useStore();
  return useContext(SpaceContext) ?? store;
}

const isOpen = (source: StoreProviderProps['store']): source is Store => {
  if (typeof source === 'function') return false;
  if (typeof source === 'object' && source !== null) return !('then' in source);
  throw new HearsayError(
    'InvalidOption',
    '<StoreProvider> needs a store, a promise of one, or a function that opens one.',
  );
};

/** Returns undefined while `source` is opening. Another `opener` starts again, and never gives the result of the last. */
function useOutcome<Opened extends Closable>(
  opener: Opener<Opened>,
  source: PromiseLike<Opened> | (() => PromiseLike<Opened>) | undefined,
): Outcome<Opened> | undefined {
  const [settled, setSettled] = useState<Outcome<Opened> & { readonly opener: Opener<Opened> }>();
  useInsertionEffect(() => (CAN_HIDE ? opener.hold() : undefined), [opener]);
  useEffect(() => {
    if (source === undefined) return undefined;
    const release = opener.hold();
    let isOver = false;
    const settle = (outcome: Outcome<Opened>): void => {
      if (!isOver) setSettled((before) => (before?.opener === opener ? before : { ...outcome, opener }));
    };
    (typeof source === 'function' ? opener.open(source) : Promise.resolve(source)).then(
      (opened) => settle({ opened: opened as Opened }),
      (error: unknown) => settle({ error }),
    );
    return () => {
      isOver = true;
      release();
    };
  }, [opener]);
  return settled?.opener === opener ? settled : undefined;
}
