/** `decodeRow` and a feed give the row that a store's collection shows. */
import { expect, expectTypeOf, test, vi } from 'vitest';
import { z } from 'zod';
import { Client } from '../../../../src/api/client/index.ts';
import {
  collection,
  counter,
  decodeRow,
  defineCollection,
  type RowOf,
  set,
  storedAs,
} from '../../../../src/app/collections/index.ts';
import type { KeySet, Store } from '../../../../src/index.ts';
import { drain } from '../../../support/features/feeds.ts';
import { afterEachTidy, openStore } from '../../../support/stores.ts';

afterEachTidy();

const tasks = defineCollection(
  'tasks',
  {
    title: storedAs('name', z.string().min(1)),
    price: z
      .number()
      .default(5)
      .transform((euros) => euros * 100),
    votes: counter(),
    tags: set(z.string()),
  },
  { isOrdered: true },
);

const openNode = (): Promise<Store> => openStore({ storage: 'memory', listen: { port: 0 } });

async function mapsIn(store: Store): Promise<Map<string, KeySet>> {
  await store.flush();
  await using feed = store.feed('maps', { defaultSpace: true });
  return new Map((await drain(feed)).flatMap((change) => (change.type === 'set' ? [[change.key, change]] : [])));
}

test('each kind of stored map decodes as in a collection', async () => {
  vi.spyOn(console, 'warn').mockImplementation(() => {});
  const store = await openNode();
  const rows = collection(store, tasks);
  const map = (id: string): ReturnType<Store['map']> => store.map(`tasks/${id}`);
  const statuses = {
    plain: 'valid',
    twoTypes: 'valid',
    repaired: 'invalid',
    badElement: 'invalid',
    unusable: 'invalid',
    noId: 'invalid',
    plainVotes: 'invalid',
    plainTags: 'invalid',
    plainEmpty: 'valid',
    recounted: 'valid',
    leftovers: 'absent',
    none: 'absent',
  };
  for (const id of Object.keys(statuses).slice(0, 5)) rows.insert({ id, title: 'tea', votes: 2, tags: ['b', 'a'] });
  map('twoTypes').field('price').counter().add(9);
  map('twoTypes').set('tags', ['old']);
  map('repaired').set('price', 'free');
  map('badElement').field('tags').set().add(7);
  map('unusable').set('name', '');
  for (const id of ['plainVotes', 'plainTags', 'plainEmpty', 'recounted']) rows.insert({ id, title: 'tea' });
  map('plainVotes').set('votes', 5);
  map('plainTags').set('tags', ['a']);
  map('plainEmpty').set('votes', 0);
  map('plainEmpty').set('tags', []);
  map('recounted').set('votes', 5);
  for (const votes of [5, 0]) rows.update('recounted', { votes });
  map('noId').set('name', 'tea');
  map('leftovers').set('name', 'tea');
  map('leftovers').field('~edited').flag().enable();
  const maps = await mapsIn(store);
  for (const [id, status] of Object.entries(statuses)) {
    const problem = rows.problems.get().find((each) => each.id === id);
    const shown = status === 'absent' ? {} : { row: rows.get(id), position: map(id).get('~order') ?? '', ...problem };
    const change = maps.get(`tasks/${id}`);
    expect(decodeRow(tasks, `tasks/${id}`, change?.value, change?.fieldTypes)).toEqual({ status, id, ...shown });
  }
  expect(rows.get('twoTypes')).toMatchObject({ price: 500, tags: ['a', 'b'] });
});

test('a key of another or a nested collection is foreign', () => {
  for (const key of ['tasks', 'tasks/', 'tasks2/a', 'tasks/a/comments/b', 'x/tasks/a'])
    expect(decodeRow(tasks, key, { id: 'a', name: 'tea' }, {})).toEqual({ status: 'foreign' });
  expect(decodeRow(tasks.under('x/'), 'x/tasks/a', { id: 'a', name: 'tea' }, {}).status).toBe('valid');
  expect(decodeRow(tasks, 'tasks/a', undefined, undefined)).toEqual({ status: 'absent', id: 'a' });
});

test('a feed shows the row of a collection after fields have changed their types, also over HTTP', async () => {
  const store = await openNode();
  const rows = collection(store, tasks);
  await rows.insert({ id: 'a', title: 'tea' });
  const map = store.map('tasks/a');
  await store.batch(() => [
    map.set('votes', 7),
    map.set('tags', ['old']),
    map.delete('price'),
    map.field('price').counter().add(9),
  ]);
  await rows.insert({ id: 'b', title: 'registers only' });
  await rows.insert({ id: 'c', title: 'a removed element', tags: ['x'] });
  await store.map('tasks/c').field('tags').set().clear();
  expect(rows.get('a')).toEqual({ id: 'a', title: 'tea', price: 500, votes: 0, tags: [] });
  for (const [i, source] of [store, new Client(`http://127.0.0.1:${store.port}`)].entries()) {
    await using feed = source.feed(`rows${i}`, { defaultSpace: true, collection: tasks });
    const delivered = (await drain(feed)).flatMap((change) => (change.type === 'set' ? [change.row] : []));
    expectTypeOf(delivered).toEqualTypeOf<RowOf<typeof tasks>[]>();
    expect(delivered).toEqual(rows.query().get());
  }
  const types = Array.from((await mapsIn(store)).values(), ({ fieldTypes }) => fieldTypes);
  expect(types).toEqual([{ price: ['counter'] }, undefined, undefined]);
});

test('a feed gets the row that a collection shows, or the reason why it shows none', () => {
  expect(tasks.fromFeed('other/a', undefined)).toBeNull();
  const leftovers = { value: { name: 'tea', '~edited': true }, fieldTypes: { '~edited': ['flag'] } } as const;
  expect(tasks.fromFeed('tasks/a', leftovers)).toEqual({ id: 'a' });
  expect(tasks.fromFeed('tasks/a', { value: { id: 'a', name: 'tea', price: 'free' } })).toEqual({
    id: 'a',
    row: { id: 'a', title: 'tea', price: 500, votes: 0, tags: [] },
  });
  expect(tasks.fromFeed('tasks/a', { value: { id: 'a' } })).toEqual({
    id: 'a',
    reason: expect.stringMatching(/^title: /),
  });
});

test('a feed reports a row in the trash as deleted, and delivers it again after a restore', async () => {
  const notes = defineCollection('notes', { title: '' }, { trash: { retentionMs: 86_400_000 } });
  const store = await openNode();
  const rows = collection(store, notes);
  await using feed = store.feed('notes', { defaultSpace: true, collection: notes });
  await rows.insert({ id: 'a', title: 'tea' });
  await drain(feed);
  const next = async (write: PromiseLike<unknown>) => (await write, (await feed.next()).value?.changes);
  expect(await next(rows.delete('a'))).toMatchObject([{ type: 'delete', id: 'a' }]);
  expect(await next(rows.restore('a'))).toMatchObject([{ type: 'set', row: { id: 'a', title: 'tea' } }]);
});

test('the remains of a purge are absent, and the mark counts only with a trash', () => {
  const trashing = defineCollection('tasks', { name: '' }, { trash: { retentionMs: 86_400_000 } });
  for (const definition of [tasks, trashing] as (typeof trashing)[]) {
    expect(decodeRow(definition, 'tasks/a', { '~purged': true }, { '~purged': ['flag'] }).status).toBe('absent');
    for (const mark of [1, false])
      expect(decodeRow(definition, 'tasks/a', { '~trashed': mark }, undefined).status).toBe('absent');
  }
  const marked = { id: 'a', name: 'tea', '~trashed': 1 };
  expect(decodeRow(tasks, 'tasks/a', marked, undefined).status).toBe('valid');
  expect(decodeRow(trashing, 'tasks/a', { ...marked, name: 7 }, undefined).status).toBe('absent');
});
