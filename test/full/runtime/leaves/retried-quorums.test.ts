/** The retry of a write that missed its quorum changes nothing, and must still wait for the quorum. */
import 'fake-indexeddb/auto';
import { expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { z } from 'zod';
import { collection, defineCollection } from '../../../../src/app/collections/index.ts';
import { open as openPage } from '../../../../src/browser/open.ts';
import type { Rule, Store } from '../../../../src/index.ts';
import { fakeLocalStorage } from '../../../support/browser/local-storage.ts';
import { holdersOf, openHiddenCluster } from '../../../support/features/spaces.ts';
import { afterEachTidy, later, openStore, until } from '../../../support/stores.ts';
import { useVirtualClock } from '../../../support/virtual-clock.ts';

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
useVirtualClock();
afterEachTidy();

const tasks = defineCollection('tasks', { title: z.string(), note: z.string().optional() });

const WRITES: Record<string, (store: Store) => PromiseLike<unknown>> = {
  key: (store) => store.delete('a'),
  register: (store) => store.register('b').delete(),
  batch: (store) => store.batch(() => void store.delete('c')),
  element: (store) => store.set('small').remove(1),
  slices: (store) => store.set('large').clear(),
  row: (store) => collection(store, tasks).update('t', { title: 'new' }),
  receipt: async (store) => (await store.with({ w: 1 }).delete('d')).replicated({ copies: 'all', timeoutMs: 200 }),
};

const endOf = (write: PromiseLike<unknown>): PromiseLike<string> =>
  write.then(
    () => 'reached',
    ({ code }: { code: string }) => code,
  );

test.each(['member', 'leaf'] as const)('on a %s, a retry needs the same quorum', async (role) => {
  const [a, b] = (await openHiddenCluster(2, {})) as [Store, Store];
  const join = [a, b].map(({ address }) => address as string);
  const store = await openStore({ storage: 'memory', role, join, w: 'all' });
  await store.synced();
  await store.batch(() => {
    for (const key of 'abcd') void store.register(key).set(1);
    for (let element = 0; element < 300; element++) void store.set('large').add(element);
    void store.set('small').add(1);
    void collection(store, tasks).insert({ id: 't', title: 'old' });
  });
  expect(await endOf(store.delete('absent'))).toBe('reached');
  await b.close();
  for (const attempt of [1, 2]) {
    const ends = Object.entries(WRITES).map(([name, write]) => [name, endOf(write(store))] as const);
    for (const [name, end] of ends) expect.soft(await end, `${name} ${attempt}`).toBe('QuorumNotReached');
  }
  // A client may retry at another node.
  for (const key of ['a', 'large']) {
    expect.soft(await endOf(a.with({ w: 'all', timeoutMs: 200 }).delete(key))).toBe('QuorumNotReached');
    expect(await endOf(store.with({ w: 1 }).delete(key))).toBe('reached');
  }
});

test.each(['a leaf', 'a leader tab', 'a follower tab'])(
  'in %s, what a write skips is not confirmed before its verdict',
  async (place) => {
    const validate: Rule = ({ key, newValue }) => key !== 'locked' && newValue !== 'bad';
    const member = await openStore({ storage: 'memory', listen: { port: 0 }, validate });
    await member.batch(() => [
      member.register('locked').set(1),
      collection(member, tasks).insert({ id: 't', title: 'old' }),
    ]);
    const options = { join: [member.address as string], w: 1 };
    const openTab = async (): Promise<Store> => {
      const tab = await openPage({ name: place, ...options });
      later(() => tab.close());
      return tab;
    };
    if (place === 'a follower tab') await openTab();
    const store = await (place === 'a leaf' ? openStore({ storage: 'memory', role: 'leaf', ...options }) : openTab());
    const rows = collection(store, tasks);
    await until(() => rows.get('t') !== undefined);
    const ends = [
      rows.update('t', { title: 'bad' }),
      store.delete('locked'),
      rows.update('t', { title: 'bad', note: 'a' }),
      store.batch(() => [rows.update('t', { title: 'bad' }), store.register('other').set(1)]),
      store.batch(() => [store.delete('locked'), store.register('other').set(2)]),
      rows.update('t', { note: 'b' }),
    ].map(endOf);
    expect(await Promise.all(ends)).toEqual([
      'WriteRefused',
      'WriteRefused',
      ...Array(3).fill('QuorumNotReached'),
      'reached',
    ]);
  },
);

test('the retry of an update needs the same quorum at another member', async () => {
  const [a, b] = (await openHiddenCluster(2, {})) as [Store, Store];
  const store = await openStore({ storage: 'memory', join: [a, b].map(({ address }) => address as string), w: 'all' });
  await store.synced();
  const rows = collection(store, tasks);
  await rows.insert({ id: 't', title: 'old' });
  await b.close();
  await collection(a, tasks).update('t', { title: 'new' });
  await until(() => rows.get('t')?.title === 'new');
  expect(await endOf(rows.update('t', { title: 'new' }))).toBe('QuorumNotReached');
});

test('a write that relies on a refused one is neither confirmed nor reported as refused', async () => {
  const member = await openStore({ storage: 'memory', listen: { port: 0 }, validate: ({ key }) => key !== 'locked' });
  await member.register('locked').set(1);
  const leaf = await openStore({ storage: 'memory', role: 'leaf', join: [member.address as string], w: 1 });
  await leaf.synced();
  const ends = [
    leaf.delete('locked'),
    leaf.delete('locked'),
    leaf.batch(() => [leaf.delete('locked'), leaf.register('other').set(1)]),
  ].map(endOf);
  expect(await Promise.all(ends)).toEqual(['WriteRefused', 'QuorumNotReached', 'QuorumNotReached']);
  expect([member.register('other').get(), await endOf(leaf.delete('absent'))]).toEqual([1, 'reached']);
});

test('a receipt does not confirm a write that relies on a refused one, also after the refusal', async () => {
  const member = await openStore({ storage: 'memory', listen: { port: 0 }, validate: ({ key }) => key !== 'locked' });
  await member.register('locked').set(1);
  const leaf = await openStore({ storage: 'memory', role: 'leaf', join: [member.address as string] });
  await leaf.synced();
  const receipts = await Promise.all([
    leaf.delete('locked'),
    leaf.delete('locked'),
    leaf.batch(() => [leaf.delete('locked'), leaf.register('other').set(1)]),
  ]);
  await until(() => leaf.register('locked').get() === 1 && member.register('other').get() === 1);
  const ends = receipts.map((receipt) => endOf(receipt.replicated()));
  expect(await Promise.all(ends)).toEqual(['WriteRefused', 'QuorumNotReached', 'QuorumNotReached']);
});

test("a receipt covers another node's delete that the write has skipped", async () => {
  const [a, b, c] = (await openHiddenCluster(3, {})) as [Store, Store, Store];
  await a.with({ w: 'all' }).batch(() => [a.register('k').set(1), a.set('s').add(1)]);
  await b.with({ w: 'all' }).register('other').set(1);
  await c.close();
  await a.with({ w: 2 }).batch(() => [a.delete('k'), a.set('s').remove(1)]);
  for (const receipt of [await b.delete('k'), await b.set('s').remove(1)]) {
    expect.soft(await endOf(receipt.replicated({ copies: 'all', timeoutMs: 200 }))).toBe('QuorumNotReached');
    expect(await endOf(receipt.replicated({ copies: 2 }))).toBe('reached');
  }
});

test('a large delete covers the earlier deletes of all its records', async () => {
  const [a, b, c] = (await openHiddenCluster(3, {})) as [Store, Store, Store];
  await a.with({ w: 'all' }).batch(() => {
    for (let element = 0; element < 300; element++) void a.set('large').add(element);
  });
  await c.close();
  await a.with({ w: 2 }).set('large').clear();
  const receipt = await b.set('large').clear();
  expect(await endOf(receipt.replicated({ copies: 'all', timeoutMs: 200 }))).toBe('QuorumNotReached');
});

test('a large delete is not confirmed if the delete of its last record is refused', async () => {
  let isFirst = true;
  const validate: Rule = () => !isFirst || (isFirst = false);
  const member = await openStore({ storage: 'memory', listen: { port: 0 }, validate });
  await member.batch(() => {
    for (let element = 0; element < 300; element++) void member.set('large').add(element);
  });
  const leaf = await openStore({ storage: 'memory', role: 'leaf', join: [member.address as string] });
  await leaf.synced();
  void leaf.set('large').remove(299);
  const end = endOf(leaf.with({ w: 1 }).set('large').clear());
  expect([await end, member.set('large').has(299)]).toEqual(['QuorumNotReached', true]);
});

test('a delete covers the large delete in progress that hides its records', async () => {
  const [a, b] = (await openHiddenCluster(2, {})) as [Store, Store];
  await a.with({ w: 'all' }).batch(() => {
    for (let element = 0; element < 2_000; element++) void a.set('large').add(element);
  });
  await b.close();
  void a.set('large').clear();
  const repeated = a.with({ w: 'all', timeoutMs: 200 }).batch(() => void a.set('large').clear());
  expect(await endOf(repeated)).toBe('QuorumNotReached');
});

test('a guest counts for a sloppy retry', async () => {
  const members = await openHiddenCluster(3, { copies: 2 });
  const [up, down] = holdersOf(members, 'team:7').holders as [Store, Store];
  const space = await up.space('team:7');
  await space.with({ w: 'all' }).batch(() => ['a', 'b'].map((key) => space.register(key).set(1)));
  await down.close();
  expect(await endOf(space.with({ w: 2, timeoutMs: 200 }).delete('a'))).toBe('QuorumNotReached');
  for (const key of ['a', 'absent'])
    expect(await space.with({ w: 2, sloppy: true }).delete(key)).toMatchObject({ isSloppy: true });
});
