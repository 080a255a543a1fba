/** One test of the shipped bundle for each feature that features.test.ts does not reach. test/full has the details. */
import { join } from 'node:path';
import { createCollection } from '@tanstack/db';
import { createElement } from 'react';
import { renderToString } from 'react-dom/server';
import { createServer } from 'vite';
import { expect, test } from 'vitest';
import { Client } from '../../../src/api/client/index.ts';
import { collection, defineCollection } from '../../../src/app/collections/index.ts';
import { hearsayCollectionOptions } from '../../../src/app/collections/tanstack.ts';
import { mirror } from '../../../src/app/mirror/index.ts';
import { StoreProvider, useQuery } from '../../../src/app/react/index.ts';
import { hearsay } from '../../../src/app/vite/index.ts';
import { compact, generateKey, openReadOnly, type Store } from '../../../src/index.ts';
import { testApp, testConvergence } from '../../../src/testing/index.ts';
import { run, startNode } from '../../support/processes/cli-process.ts';
import { SEED } from '../../support/effort.ts';
import { startProvider } from '../../support/servers/oidc-provider.ts';
import { afterEachTidy, later, openStore, temporaryDir } from '../../support/stores.ts';

afterEachTidy();

const todos = defineCollection('todos', { title: '' });

async function storeWithTea(): Promise<Store> {
  const store = await openStore();
  await collection(store, todos).insert({ title: 'Tea' });
  return store;
}

test('the command runs a node with its console and metrics, and a write outlives the killed process', async () => {
  const dir = temporaryDir();
  const node = await startNode(['--dir', dir]);
  later(() => node.stop());
  expect(await run(['set', 'drink', 'tea', '--url', node.url], { isAlone: true })).toMatchObject({ code: 0 });
  expect(await (await fetch(`${node.url}/ui/`)).text()).toContain('<script');
  expect(await (await fetch(`${node.url}/metrics`)).text()).toContain('# TYPE hearsay_');
  await node.stop('SIGKILL');
  expect((await run(['get', 'drink', '--dir', dir])).out).toContain('tea');
});

test('a directory is compacted, read without a node, and opened again', async () => {
  const dir = temporaryDir();
  const store = await openStore({ dir });
  await store.counter('visits').add(3);
  await store.close();
  await compact({ dir });
  const view = await openReadOnly({ dir });
  expect(view.counter('visits').get()).toBe(3);
  await view.close();
  expect((await openStore({ dir })).counter('visits').get()).toBe(3);
});

test("a member accepts a provider's JWT, with the rights that `identify` gives", async () => {
  const provider = await startProvider();
  later(() => provider.close());
  const { issuer, audience } = provider;
  const oidc = { issuer, audience, identify: () => ({ write: ['ann/'] }) };
  const member = await openStore({ storage: 'memory', key: generateKey(), listen: { port: 0 }, oidc });
  const client = new Client(`http://127.0.0.1:${member.port}`, { token: () => provider.token('ann') });
  await client.register('ann/drink').set('tea');
  await expect(client.register('bob/drink').set('tea')).rejects.toMatchObject({ code: 'NotPermitted' });
});

test('React renders the rows of a query', async () => {
  const Titles = (): string[] => useQuery(todos).map(({ title }) => title);
  const page = createElement(StoreProvider, { store: await storeWithTea() }, createElement(Titles));
  expect(renderToString(page)).toBe('Tea');
});

test('TanStack DB loads the rows of a collection', async () => {
  const rows = createCollection(hearsayCollectionOptions(await storeWithTea(), todos));
  later(() => rows.cleanup());
  expect(await rows.toArrayWhenReady()).toMatchObject([{ title: 'Tea' }]);
});

test('Vite starts a development node', async () => {
  let onOpen: (store: Store) => void = () => {};
  const opened = new Promise<Store>((resolve) => (onOpen = resolve));
  const server = await createServer({
    root: temporaryDir(),
    configFile: false,
    logLevel: 'silent',
    server: { host: '127.0.0.1', port: 0 },
    plugins: [hearsay({ onOpen })],
  });
  later(() => server.close());
  await server.listen();
  const node = await opened;
  await new Client(`http://127.0.0.1:${node.port}`).register('drink').set('tea');
  expect(node.register('drink').get()).toBe('tea');
});

test('the mirror loads its driver, and warns that Postgres is not running', async () => {
  const stop = new AbortController();
  const to = `postgres://reports@/app?host=${encodeURIComponent(join(temporaryDir(), 'none'))}`;
  const logger = { debug() {}, info() {}, error() {}, warn: (...line: unknown[]) => stop.abort(JSON.stringify(line)) };
  await mirror(await storeWithTea(), { to, collections: [todos], logger, signal: stop.signal });
  expect(stop.signal.reason).toContain('ENOENT');
});

test('testConvergence finds a broken invariant', () => {
  const attempt = (): unknown =>
    testConvergence({
      seed: SEED,
      actions: { count: (store) => store.counter('n').add(1) },
      read: (store) => store.counter('n').get(),
      invariant: (count) => count < 2 || 'counted twice',
    });
  expect(attempt).toThrow('counted twice');
});

test('testApp runs the actions of an app', async () => {
  const { counts } = await testApp({
    collections: { todos },
    users: { ann: {}, bob: {} },
    actions: { add: ({ collections }) => collections.todos.insert({ title: 'Tea' }) },
    seed: SEED,
    runs: 1,
    steps: 20,
  });
  expect(counts['action add']).toBeGreaterThan(0);
});
