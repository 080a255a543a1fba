/** The page of e2e/browser/spaces.test.ts: a team app under Strict Mode, with one space per team. */
import { open } from 'hearsay';
import { type ReactNode, StrictMode, Suspense, use, useLayoutEffect, useState } from 'react';
import { createRoot } from 'react-dom/client';
import {
  SpaceProvider,
  StoreProvider,
  useCollection,
  useIsSaved,
  useQuery,
  useSpace,
  useStore,
} from '../../../src/app/react/index.ts';
import type { Store } from '../../../src/index.ts';
import { Boundary, tasks } from './react-app.tsx';

const app = {
  /** Every commit of the list: the team that the app had chosen, and the titles that it showed. */
  shown: [] as string[],
  store: undefined as Store | undefined,
};

export type App = typeof app;

/** Each team's list suspends once, like a lazy component. */
const pauses = new Map<string, Promise<unknown>>();

function List({ team }: { team: string }): ReactNode {
  if (!pauses.has(team)) pauses.set(team, new Promise((resolve) => setTimeout(resolve)));
  use(pauses.get(team) as Promise<unknown>);
  const { name } = useSpace();
  const { insert } = useCollection(tasks);
  const titles = useQuery(tasks, { orderBy: 'title' }).map(({ title }) => title);
  const text = `${team}: ${titles.join(', ')}`;
  useLayoutEffect(() => void app.shown.push(text));
  return (
    <>
      <output>{text}</output>
      <button type="button" id="add" onClick={() => void insert({ title: `${name} ${titles.length + 1}` })}>
        add
      </button>
    </>
  );
}

function Teams(): ReactNode {
  const [team, setTeam] = useState('red');
  app.store = useStore();
  return (
    <>
      <input value={team} onChange={({ target }) => setTeam(target.value)} />
      <footer>{useIsSaved() ? 'saved' : 'saving'}</footer>
      <Suspense>
        <SpaceProvider name={team}>
          <List team={team} />
        </SpaceProvider>
      </Suspense>
    </>
  );
}

const { user, token } = JSON.parse(localStorage.getItem('session') ?? '{}') as { user?: string; token?: string };
const openStore = async (): Promise<Store> =>
  (await open({ join: [location.origin], user, token: () => token ?? null })) as unknown as Store;

export function start(): void {
  Object.assign(globalThis, { app });
  createRoot(document.body.appendChild(document.createElement('main'))).render(
    <StrictMode>
      <Boundary>
        {user !== undefined && (
          <StoreProvider store={openStore}>
            <Teams />
          </StoreProvider>
        )}
      </Boundary>
    </StrictMode>,
  );
}
