/** `decodeRow` and `decodeFields` give the row that a store's collection shows. */
import { expect, expectTypeOf, test, vi } from 'vitest';
import { z } from 'zod';
import {
  collection,
  counter,
  decodeFields,
  decodeRow,
  defineCollection,
  type RowOf,
  set,
  storedAs,
} from '../../src/app/collections/index.ts';
import type { Store } from '../../src/index.ts';
import type { FeedCollection } from '../../src/runtime/feed/contract.ts';
import { afterEachTidy, openStore } from '../support/stores.ts';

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

function decodedBothWays(store: Store, key: string): unknown[] {
  const map = store.map(key);
  const fields = [...map.keys()].flatMap((field) =>
    Array.from(map.field(field).things(), ({ type, value }) => ({ field, type, value: value() })),
  );
  return [decodeRow(tasks, key, map.toObject()), decodeFields(tasks, key, fields)];
}

test('each kind of stored map decodes as in a collection', async () => {
  vi.spyOn(console, 'warn').mockImplementation(() => {});
  const store = await openStore();
  const rows = collection(store, tasks);
  const map = (id: string): ReturnType<Store['map']> => store.map(`tasks/${id}`);
  const statuses = {
    plain: 'valid',
    twoTypes: 'valid',
    repaired: 'invalid',
    badElement: 'invalid',
    unusable: 'invalid',
    noId: 'invalid',
    leftovers: 'absent',
    none: 'absent',
  };
  for (const id of Object.keys(statuses).slice(0, 5)) rows.insert({ id, title: 'tea', votes: 2, tags: ['b', 'a'] });
  map('twoTypes').field('price').counter().add(9);
  map('twoTypes').set('tags', ['old']);
  map('repaired').set('price', 'free');
  map('badElement').field('tags').set().add(7);
  map('unusable').set('name', '');
  map('noId').set('name', 'tea');
  map('leftovers').set('name', 'tea');
  map('leftovers').field('~edited').flag().enable();
  for (const [id, status] of Object.entries(statuses)) {
    const problem = rows.problems.get().find((each) => each.id === id);
    const shown = status === 'absent' ? {} : { row: rows.get(id), position: map(id).get('~order') ?? '', ...problem };
    for (const decoded of decodedBothWays(store, `tasks/${id}`)) expect(decoded).toEqual({ status, id, ...shown });
  }
  expect(rows.get('twoTypes')).toMatchObject({ price: 500, tags: ['a', 'b'] });
});

test('a key of another or a nested collection is foreign', () => {
  for (const key of ['tasks', 'tasks/', 'tasks2/a', 'tasks/a/comments/b', 'x/tasks/a'])
    expect(decodeRow(tasks, key, { id: 'a', name: 'tea' })).toEqual({ status: 'foreign' });
  expect(decodeRow(tasks.under('x/'), 'x/tasks/a', { id: 'a', name: 'tea' }).status).toBe('valid');
  expect(decodeRow(tasks, 'tasks/a', undefined)).toEqual({ status: 'absent', id: 'a' });
});

test('only typed fields tell a register from the counter that replaced it', async () => {
  const store = await openStore();
  collection(store, tasks).insert({ id: 'a', title: 'tea' });
  store.map('tasks/a').set('votes', 7);
  expect(collection(store, tasks).get('a')?.votes).toBe(0);
  expect(decodedBothWays(store, 'tasks/a')).toMatchObject([{ row: { votes: 7 } }, { row: { votes: 0 } }]);
});

test('a feed gets the row that a collection shows, or the reason why it shows none', () => {
  const rowOf = <Row>(each: FeedCollection<Row>): Row | undefined => each.fromFeed('tasks/a', undefined)?.row;
  expectTypeOf(rowOf(tasks)).toEqualTypeOf<RowOf<typeof tasks> | undefined>();
  expect(tasks.fromFeed('other/a', {})).toBeNull();
  expect(tasks.fromFeed('tasks/a', { name: 'tea', '~edited': true })).toEqual({ id: 'a' });
  expect(tasks.fromFeed('tasks/a', { id: 'a', name: 'tea', price: 'free' })).toEqual({
    id: 'a',
    row: { id: 'a', title: 'tea', price: 500, votes: 0, tags: [] },
  });
  expect(tasks.fromFeed('tasks/a', { id: 'a' })).toEqual({ id: 'a', reason: expect.stringMatching(/^title: /) });
});
