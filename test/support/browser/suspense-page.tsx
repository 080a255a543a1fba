/** The page of react-provider.test.ts: a `StoreProvider` among the features of React that hide, retry or discard a tree. */
import { open, type OpenOptions } from 'hearsay';
import * as React from 'react';
import { Component, lazy, type ReactNode, StrictMode, Suspense, useEffect, useState } from 'react';
import { flushSync } from 'react-dom';
import { createRoot } from 'react-dom/client';
import type { Store } from '../../../src/index.ts';
import { StoreProvider, useStore } from '../../../src/app/react/index.ts';

const root = createRoot(document.body.appendChild(document.createElement('main')));

/** A promise that the test resolves. */
class Gate {
  isOpen = false;
  #resolve = (): void => {};
  readonly promise = new Promise<void>((resolve) => (this.#resolve = resolve));

  open(): void {
    this.isOpen = true;
    this.#resolve();
  }
}

const gates = new Map<string, Gate>();
const gateOf = (name: string): Gate => gates.get(name) ?? (gates.set(name, new Gate()).get(name) as Gate);

/** Counts its clicks in React state, and writes to the store in its cleanup. */
function Page(): ReactNode {
  const store = useStore();
  const [clicks, setClicks] = useState(0);
  useEffect(() => () => void store.counter('cleanups').add(1), [store]);
  if (app.isBroken) throw new Error('broken page');
  return <button onClick={() => setClicks(clicks + 1)}>page {clicks}</button>;
}

/** Suspends once for each store, like a page that caches its data by store. */
function Waiting(): ReactNode {
  const gate = gateOf(`data ${app.stores.indexOf(useStore())}`);
  if (!gate.isOpen) throw gate.promise;
  return <Page />;
}

const lazyPage = (name: string) => lazy(() => gateOf(name).promise.then(() => ({ default: () => <Page /> })));
const ROUTES = { page: Page, waiting: Waiting, first: lazyPage('first'), second: lazyPage('second') };

function Never(): ReactNode {
  throw gateOf('never').promise;
}

class Retry extends Component<{ children: ReactNode }, { hasFailed: boolean }> {
  override state = { hasFailed: false };
  static getDerivedStateFromError = (): object => ({ hasFailed: true });
  override render = (): ReactNode =>
    this.state.hasFailed ? (
      <button onClick={() => this.setState({ hasFailed: false })}>retry</button>
    ) : (
      this.props.children
    );
}

export interface Scene {
  readonly route?: keyof typeof ROUTES;
  readonly boundary?: 'above' | 'below';
  readonly activity?: 'visible' | 'hidden';
  readonly key?: string;
  readonly options?: { readonly name: string };
  /** The provider gets `app.lent` instead of a function. */
  readonly isLent?: boolean;
  /** A sibling of the provider suspends for ever, so React discards the render. */
  readonly isDiscarded?: boolean;
}

function treeOf({ route = 'page', boundary = 'above', activity, key, options, isLent, isDiscarded }: Scene): ReactNode {
  const Route = ROUTES[route];
  const provider = (
    <StoreProvider key={key} store={isLent ? (app.lent as Promise<Store>) : () => app.open(options)} fallback="opening">
      {boundary === 'above' ? <Route /> : <Suspense fallback="waiting">{<Route />}</Suspense>}
    </StoreProvider>
  );
  return (
    <Retry>
      <Suspense fallback="waiting">
        {activity === undefined ? provider : <React.Activity mode={activity}>{provider}</React.Activity>}
        {isDiscarded && <Never />}
      </Suspense>
    </Retry>
  );
}

const app = {
  stores: [] as Store[],
  /** `open` when the function is called, and `closed` when a store has finished closing. */
  events: [] as string[],
  lent: undefined as Promise<Store> | undefined,
  isBroken: false,
  /** The gate that the next `open` waits for. */
  delay: undefined as string | undefined,
  async open(options?: OpenOptions): Promise<Store> {
    app.events.push('open');
    if (app.delay !== undefined) await gateOf(app.delay).promise;
    const store = (await open({ name: location.search.slice(1), ...options })) as unknown as Store;
    const close = store.close.bind(store);
    store.close = () => close().then(() => void app.events.push('closed'));
    app.stores.push(store);
    return store;
  },
  release: (gate: string): void => gateOf(gate).open(),
  show(scene: Scene | null): void {
    flushSync(() => root.render(<StrictMode>{scene && treeOf(scene)}</StrictMode>));
  },
};

export type App = typeof app;
Object.assign(globalThis, { app });
