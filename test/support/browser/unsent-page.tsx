/** The page of e2e/browser/unsent-rows.test.ts: a list in the space `home`, with a star on each unsent row. */
import { open } from 'hearsay';
import { memo, type ReactNode, StrictMode } from 'react';
import { createRoot } from 'react-dom/client';
import { collection, defineCollection } from '../../../src/app/collections/index.ts';
import { filesOf } from '../../../src/app/files/index.ts';
import { SpaceProvider, StoreProvider, useIsUnsent, useQueryIds } from '../../../src/app/react/index.ts';
import type { OpenOptions, Space } from '../../../src/index.ts';

const expenses = defineCollection('expenses', { cents: 0 }, { files: ['receipts'], trash: false });
let space: Space;

const Row = memo(function Row({ id }: { id: string }): ReactNode {
  app.renders.push(id);
  return `${id}${useIsUnsent(expenses, id) ? '*' : ''} `;
});

function List(): ReactNode {
  return useQueryIds(expenses).map((id) => <Row key={id} id={id} />);
}

const app = {
  renders: [] as string[],
  async start(options: OpenOptions): Promise<void> {
    const store = await open(options);
    space = await store.space('home');
    createRoot(document.body.appendChild(document.createElement('output'))).render(
      <StrictMode>
        <StoreProvider store={store}>
          <SpaceProvider name="home">
            <List />
          </SpaceProvider>
        </StoreProvider>
      </StrictMode>,
    );
  },
  insert: async (id: string): Promise<void> => void (await collection(space, expenses).insert({ id })),
  update: async (id: string): Promise<void> => void (await collection(space, expenses).update(id, { cents: 5 })),
  attach: async (id: string): Promise<void> =>
    void (await filesOf(space).put(`expenses/${id}/receipts/1`, new Blob(['Tea']))),
  withoutCopies: (ids: readonly string[]): string[] =>
    ids.filter((id) => space.copies(`expenses/${id}`).holders.length === 0),
};

export type App = typeof app;

Object.assign(globalThis, { app });
