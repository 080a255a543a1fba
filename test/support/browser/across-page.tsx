/** The page of react-across.test.ts: `useQueryAcross` under Strict Mode, on a store that reports its opens and closes. */
import { open, type OpenOptions } from 'hearsay';
import { Activity, type ReactNode, StrictMode, useEffect, useLayoutEffect, useState } from 'react';
import { flushSync } from 'react-dom';
import { createRoot } from 'react-dom/client';
import { collection } from '../../../src/app/collections/index.ts';
import { StoreProvider, useQueryAcross } from '../../../src/app/react/index.ts';
import type { Space, Store } from '../../../src/index.ts';
import { tasks } from './react-app.tsx';

const root = createRoot(document.body.appendChild(document.createElement('main')));

function List({ names }: { names: readonly string[] }): ReactNode {
  const answer = useQueryAcross([...names], tasks, { where: ({ rank }) => rank > 0, orderBy: 'rank', limit: 3 });
  // This would loop if the answer were new in each render.
  const [, setSeen] = useState<object>();
  useEffect(() => setSeen({ answer }), [answer]);
  const { rows, count, isLoading, missing } = answer;
  const text = [
    ...rows.map(({ space, row }) => space.name + row.rank),
    `of ${count}`,
    ...(isLoading ? ['loading'] : []),
    ...missing.map(({ name, error }) => `${name}:${(error as { code?: string } | undefined)?.code}`),
  ].join(' ');
  useLayoutEffect(() => void app.shown.push(text));
  return <button onClick={() => void collection(rows[0]!.space, tasks).delete(rows[0]!.row.id)}>{text}</button>;
}

let store: Store;

const app = {
  /** The text of every commit. */
  shown: [] as string[],
  events: [] as string[],
  /** The names that fail to open. */
  broken: [] as string[],
  /** If set, every name that is not one letter opens this space instead, which is quicker. */
  standIn: undefined as string | undefined,
  async start(options: OpenOptions): Promise<void> {
    store = (await open(options)) as unknown as Store;
    const openSpace = store.space.bind(store);
    const space = async (name: string): Promise<Space> => {
      if (app.broken.includes(name)) throw Object.assign(new Error('broken'), { code: 'StorageFailed' });
      app.events.push(`+${name}`);
      const opened = await openSpace(name.length > 1 ? (app.standIn ?? name) : name);
      return opened.on('closing', () => void app.events.push(`-${name}`));
    };
    Object.assign(store, { space });
  },
  show(names: readonly string[] | null, mode: 'visible' | 'hidden' = 'visible'): void {
    app.shown.length = 0;
    const list = <Activity mode={mode}>{names && <List names={names} />}</Activity>;
    flushSync(() =>
      root.render(
        <StrictMode>
          <StoreProvider store={store}>{list}</StoreProvider>
        </StrictMode>,
      ),
    );
  },
};

export type App = typeof app;
Object.assign(globalThis, { app });
