/** A delete that reaches the default space after its key has moved takes effect in the space, with the next move. */
import { expect, test, vi } from 'vitest';
import { endOfPrefix, keysPrefix } from '../../../../crdts/encoding/path.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import { Client, type MoveOptions } from '../../../../src/api/client/index.ts';
import { transferOf } from '../../../../src/api/http/data/transfer.ts';
import { collection, defineCollection, rowRules } from '../../../../src/app/collections/index.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import type { Space, Store } from '../../../../src/index.ts';
import { type ClusterOptions, openCluster, openMember } from '../../../support/features/spaces.ts';
import { afterEachTidy, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const move = (store: Store, options: Partial<MoveOptions> = {}) =>
  new Client(String(store.address)).spaces.move({ prefix: 't/', to: 't', stopsAtRules: false, ...options });

const openOne = async (options?: ClusterOptions): Promise<Store> => (await openCluster(1, options))[0] as Store;

async function offlineCopyOf(store: Store): Promise<Store> {
  const leaf = await openStore({ storage: 'memory', role: 'leaf', join: [String(store.address)] });
  await leaf.synced();
  await leaf.pauseSync();
  return leaf;
}

/** Resolves when the member has the leaf's writes, and no tombstone of them. */
async function arrive(leaf: Store, store: Store): Promise<void> {
  await leaf.resumeSync();
  await leaf.synced();
  const records = () => [...transferOf(store).records.scan(keysPrefix('t/'), endOfPrefix(keysPrefix('t/')))];
  await until(() => records().every(([, entries]) => entries.every(({ kind }) => kind === 'live')));
}

async function fill(store: Store): Promise<void> {
  void store.register('t/title').set('Kitchen');
  void store.counter('t/visits').add(10);
  void store.flag('t/on').enable();
  void store.flag('t/strict', { wins: 'off' }).enable();
  void store.set('t/tags').add('red');
  void store.set('t/users', { wins: 'off' }).add('ann');
  void store.list('t/list').push('a');
  void store.register('t/kept').set(1);
  await filesOf(store).put('t/photo', new Uint8Array(9));
}

async function empty(store: Store): Promise<void> {
  for (const key of ['t/title', 't/visits', 't/list', 't/photo']) void store.delete(key);
  void store.flag('t/on').disable();
  void store.flag('t/strict', { wins: 'off' }).disable();
  void store.set('t/tags').remove('red');
  await store.set('t/users', { wins: 'off' }).remove('ann');
}

const keysOf = (space: Space): string[] => [...space.keys()];

test("a leaf's deletes of every type are carried, once", async () => {
  const store = await openOne();
  await fill(store);
  const leaf = await offlineCopyOf(store);
  await empty(leaf);
  await move(store);
  await arrive(leaf, store);
  expect(await move(store)).toMatchObject({ moved: 8, leftCount: 0, isStillWritten: false });
  const space = await store.space('t');
  expect(keysOf(space)).toEqual(['kept']);
  await space.register('title').set('Kitchen');
  expect(await move(store)).toMatchObject({ moved: 0, leftCount: 0 });
  expect(keysOf(space)).toEqual(['kept', 'title']);
});

test('the deletes of a member that was cut off are carried', async () => {
  const dir = temporaryDir();
  const [a, b, c] = (await openCluster(3, { copies: 1, each: (i) => (i === 2 ? { dir } : {}) })) as [
    Store,
    Store,
    Store,
  ];
  const to = 'abcdefghijklmnop'.split('').find((name) => a.spaces.where(name).holders[0]?.node === a.status().node)!;
  await fill(a);
  await Promise.all([a.synced(), b.synced(), c.synced()]);
  await c.close();
  await move(a, { to });
  const back = await openMember({ dir }, [a]);
  // It has yet to connect.
  await empty(back);
  await until(() => back.register('t/kept').get() === undefined);
  await back.synced();
  await move(a, { to });
  expect(keysOf(await a.space(to))).toEqual(['kept']);
});

test('a late delete spares what its writer has not seen', async () => {
  const store = await openOne();
  await fill(store);
  const leaf = await offlineCopyOf(store);
  await store.register('t/title').set('Bath');
  await store.counter('t/visits').add(5);
  await empty(leaf);
  await move(store);
  const space = await store.space('t');
  await space.counter('visits').add(100);
  await space.set('tags').add('red');
  await arrive(leaf, store);
  await move(store);
  expect(keysOf(space)).toEqual(['kept', 'tags', 'title', 'visits']);
  expect([space.register('title').get(), space.counter('visits').get()]).toEqual(['Bath', 105]);
});

test('a delete that was undone is not carried', async () => {
  const store = await openOne();
  await fill(store);
  const leaf = await offlineCopyOf(store);
  const history = undoHistory(leaf);
  await leaf.batch(() => [leaf.delete('t/title'), leaf.delete('t/visits')]);
  await move(store);
  await arrive(leaf, store);
  // While the leaf still has the move's reset of the counter, that overrides the undo, like any other writer's.
  const { engine } = hostOf(leaf).context!.observed!;
  await until(() => [...engine.records(keysPrefix('t/visits'), endOfPrefix(keysPrefix('t/visits')))].length === 0);
  await history.undo();
  await leaf.synced();
  expect(await move(store)).toMatchObject({ leftCount: 0 });
  const space = await store.space('t');
  expect([space.register('title').get(), space.counter('visits').get()]).toEqual(['Kitchen', 10]);
});

test('a delete during an interrupted move is carried, but not that of a later value', async () => {
  const store = await openOne();
  const space = await store.space('t');
  await fill(store);
  vi.spyOn(transferOf(space as unknown as Store), 'replicated').mockRejectedValueOnce(new Error('killed'));
  await expect(move(store)).rejects.toThrow();
  await empty(store);
  await move(store);
  expect(keysOf(space)).toEqual(['kept']);

  await store.register('t/kept').set(2);
  await store.delete('t/kept');
  await move(store);
  expect(space.register('kept').get()).toBe(1);
});

test('under write rules, a late delete waits for the operator, and a refused edit deletes nothing', async () => {
  const tasks = defineCollection('t/tasks', { title: '' });
  const yes = (): true => true;
  const store = await openOne({ validate: [rowRules(tasks, { insert: yes, update: yes, delete: yes })] });
  for (const id of ['deleted', 'edited']) await collection(store, tasks).insert({ id, title: 'Tea' });
  const leaf = await offlineCopyOf(store);
  await collection(leaf, tasks).delete('deleted');
  await collection(leaf, tasks).update('edited', { title: 'Coffee' });
  await move(store);
  await arrive(leaf, store);
  const { left } = await move(store);
  expect(new Set(left.map(({ key, reason }) => `${key} ${reason}`))).toEqual(
    new Set(['t/tasks/deleted unvalidated-delete']),
  );
  expect(await move(store, { prefer: 'source' })).toMatchObject({ leftCount: 0 });
  const space = await store.space('t');
  expect([keysOf(space), space.map('tasks/edited').toObject()]).toEqual([
    ['tasks/edited'],
    { id: 'edited', title: 'Tea' },
  ]);
});
