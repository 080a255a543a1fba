/** The page of react.test.ts: the components of react-app.tsx under Strict Mode, on the browser build of the store. */
import { open, type OpenOptions } from 'hearsay';
import { type ReactNode, StrictMode } from 'react';
import { flushSync } from 'react-dom';
import { createRoot, hydrateRoot, type Root } from 'react-dom/client';
import { collection } from '../../../src/app/collections/index.ts';
import type { Store } from '../../../src/index.ts';
import { StoreProvider, type StoreProviderProps } from '../../../src/app/react/index.ts';
import {
  Boundary,
  Filtered,
  Paged,
  Recent,
  renders,
  Summary,
  Sync,
  Tasks,
  tasks,
  Visitor,
  Visits,
} from './react-app.tsx';

const element = document.body.appendChild(document.createElement('main'));
let root: Root | undefined;

const VIEWS = {
  tasks: () => <Tasks />,
  summary: () => <Summary />,
  sync: () => <Sync />,
  filtered: (least: string) => <Filtered least={Number(least)} />,
  paged: (least: string) => <Paged least={Number(least)} />,
  recent: (beforeMs: string) => <Recent beforeMs={Number(beforeMs)} />,
  // The second component only listens.
  visitor: (room: string, name?: string) => (
    <>
      <Visitor room={room} name={name} />
      <Visitor room={room} />
    </>
  ),
};

type Given = StoreProviderProps['store'];

const treeOf = (store: Given, view: ReactNode): ReactNode => (
  <StrictMode>
    <Boundary>
      <StoreProvider store={store} fallback={<p>opening</p>}>
        {view}
      </StoreProvider>
    </Boundary>
  </StrictMode>
);

const app = {
  renders,
  /** Every store that was opened, the latest first. */
  stores: [] as Store[],
  /** The calls of `open`, and the `closing` events. */
  events: [] as string[],
  async open(options: OpenOptions): Promise<Store> {
    app.events.push('open');
    const store = (await open(options)) as unknown as Store;
    app.stores.unshift(store.on('closing', () => app.events.push('closing')));
    return store;
  },
  tasks: () => collection(app.stores[0] as Store, tasks),
  show(store: Given, view: keyof typeof VIEWS, first = '', second?: string): string {
    flushSync(() => (root ??= createRoot(element)).render(treeOf(store, VIEWS[view](first, second))));
    return element.textContent;
  },
  /** Shows one provider per space, each with the visits in its space. */
  showSpaces(spaces: readonly string[], options: OpenOptions): void {
    const providers = spaces.map((space) => (
      <StoreProvider key={space} store={() => app.open({ ...options, space })}>
        <Visits />
      </StoreProvider>
    ));
    flushSync(() => (root ??= createRoot(element)).render(<StrictMode>{providers}</StrictMode>));
  },
  hydrate(store: Given, html: string): Element | null {
    element.innerHTML = html;
    root = hydrateRoot(element, treeOf(store, <Summary />));
    return element.firstElementChild;
  },
  unmount(): void {
    root?.unmount();
    root = undefined;
  },
};

export type App = typeof app;
Object.assign(globalThis, { app });
