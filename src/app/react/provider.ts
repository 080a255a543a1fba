/**
 * The providers, which give a store or one of its spaces to the components below them, and open it if asked to.
 *
 * Invariant: without `rendersEarly`, the children render only with an open store, so every hook has its data in the first
 * render. A store that must be waited for is awaited in an effect. The server and hydration therefore render the same.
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
import { type Closable, Opener, type Outcome } from '../binding/opener.ts';
import { type NoticeOptions, showProvided } from '../notice/notice.ts';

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
  /**
   * Renders the children instead of `fallback`, also on a server. Until the store is open, they may call only `useIsOpen`, and
   * `useQuery` with `serverRows`. Default: false.
   */
  readonly rendersEarly?: boolean | undefined;
  /** false switches off the notice of unsaved work. Default: true. */
  readonly notice?: boolean | NoticeOptions | undefined;
  readonly children?: ReactNode;
}

export interface SpaceProviderProps {
  /** Another name unmounts the children until that space is open, so they never show or keep the last space's data. */
  readonly name: string;
  /** Rendered until the space is open, which does not wait for the network. Default: nothing. */
  readonly fallback?: ReactNode;
  /** As for `StoreProvider`. */
  readonly rendersEarly?: boolean | undefined;
  readonly children?: ReactNode;
}

/**
 * Insertion effects are the only ones that last while <Activity> hides a component. React added it in 19.2. Earlier
 * versions skip their cleanup if the component unmounts while it is suspended, so they must not hold the store there.
 */
export const CAN_HIDE = 'Activity' in React;

/** In a context, for the children that render early. */
const OPENING = 'opening';

const StoreContext = createContext<Store | typeof OPENING | null>(null);
/** Null directly below a `StoreProvider`, even one that is inside a `SpaceProvider` of another store. */
const SpaceContext = createContext<Space | typeof OPENING | null>(null);

/** A failure to open is thrown during render, so it reaches the nearest error boundary above the provider. */
export function StoreProvider(props: StoreProviderProps): ReactNode {
  const { store, fallback = null, rendersEarly, notice, children } = props;
  // An inline function is new in every render, so all functions in a row share one opener.
  const external = typeof store === 'function' ? undefined : store;
  const opener = useMemo(() => new Opener<Store>('store'), [external]);
  const awaited = useOutcome(opener, isOpen(store) ? undefined : store);
  const outcome = isOpen(store) ? { opened: store } : awaited;
  const provided = outcome !== undefined && 'opened' in outcome ? outcome.opened : undefined;
  // Inline options are a new object in every render.
  useEffect(() => showProvided(provided, notice), [provided, JSON.stringify(notice)]);
  if (outcome === undefined && !rendersEarly) return fallback;
  const inDefaultSpace = createElement(SpaceContext.Provider, { value: null }, children);
  return createElement(StoreContext.Provider, { value: contextOf(outcome) }, inDefaultSpace);
}

/**
 * Opens a space of the nearest `StoreProvider`'s store, and makes the hooks below it use that space. It closes the space
 * when it unmounts. A failure to open reaches the nearest error boundary above it.
 */
export function SpaceProvider({ name, fallback = null, rendersEarly, children }: SpaceProviderProps): ReactNode {
  const store = useStoreContext();
  const opener = useMemo(() => new Opener<Space>('space'), [store, name]);
  const outcome = useOutcome(opener, store === OPENING ? undefined : () => store.space(name));
  if (outcome === undefined && !rendersEarly) return fallback;
  return createElement(SpaceContext.Provider, { key: name, value: contextOf(outcome) }, children);
}

function contextOf<Opened>(outcome: Outcome<Opened> | undefined): Opened | typeof OPENING {
  if (outcome !== undefined && 'error' in outcome) throw outcome.error;
  return outcome?.opened ?? OPENING;
}

/** Returns the store of the nearest `StoreProvider`, also below a `SpaceProvider`. Throws `InvalidOption` if there is none. */
export function useStore(): Store {
  return opened(useStoreContext());
}

function useStoreContext(): Store | typeof OPENING {
  const store = useContext(StoreContext);
  if (store !== null) return store;
  throw new HearsayError('InvalidOption', 'The hooks of hearsay/react need a <StoreProvider> above their component.');
}

/** Returns the space of the nearest `SpaceProvider`. Throws `InvalidOption` if there is none. */
export function useSpace(): Space {
  const space = useContext(SpaceContext);
  if (space !== null) return opened(space);
  throw new HearsayError('InvalidOption', 'useSpace() needs a <SpaceProvider> above its component.');
}

/** Returns what the hooks read and write: the nearest space, or else the store. */
export function useData(): Space | Store {
  return opened(useDataIfOpen());
}

export function useDataIfOpen(): Space | Store | undefined {
  const store = useStoreContext();
  const data = useContext(SpaceContext) ?? store;
  return data === OPENING ? undefined : data;
}

/** Returns whether the nearest provider has opened its store or space. It can be false only with `rendersEarly`. */
export function useIsOpen(): boolean {
  return useDataIfOpen() !== undefined;
}

export function opened<Opened extends object>(value: Opened | typeof OPENING | undefined): Opened {
  if (typeof value === 'object') return value;
  throw new HearsayError(
    'InvalidOption',
    'The store or space is not open yet, and a server never opens it. With rendersEarly, give useQuery its serverRows, and ' +
      'render the components with other hooks only once useIsOpen() is true.',
  );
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
