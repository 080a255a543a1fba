/** Under a used operation id, a repeat writes nothing and another write fails. */
import { expect, test } from 'vitest';
import { z } from 'zod';
import { collection, counter, defineCollection, stock } from '../../../../src/app/collections/index.ts';
import type { View } from '../../../../src/api/store/space/view.ts';
import { afterEachTidy, openStore } from '../../../support/stores.ts';

afterEachTidy();

const fields = { title: '', parent: '', votes: counter(), left: stock(), luck: z.number().default(Math.random) };
const todos = defineCollection('todos', fields, { isOrdered: true });
const rows = (view: View) => collection(view, todos);

const WRITES: Record<string, (view: View) => unknown> = {
  addition: (view) => view.counter('c').add(1),
  'larger addition': (view) => view.counter('c').add(2),
  'addition elsewhere': (view) => view.counter('d').add(1),
  value: (view) => view.register('r').set('paid', { ttlMs: 60_000 }),
  'other value': (view) => view.register('r').set('sent'),
  element: (view) => view.set('s').add('new'),
  removal: (view) => view.set('s').remove('old'),
  delete: (view) => view.delete('s'),
  push: (view) => view.list('l').push('c'),
  'other push': (view) => view.list('l').push('d'),
  'edit of an item': (view) => view.list('l').set(0, 'c'),
  'edit of another item': (view) => view.list('l').set(1, 'c'),
  delivery: (view) => view.stock('t').add(5),
  take: (view) => view.stock('t').take(1),
  'take of all': (view) => view.stock('t').take(5),
  'batch that takes most': (view) => view.batch(() => view.stock('t').take(4)),
  insert: (view) => rows(view).insert({ title: 'Tea', votes: 1, left: 2 }),
  'other insert': (view) => rows(view).insert({ title: 'Milk', votes: 1, left: 2 }),
  'insert with a child': (view) => view.batch(() => rows(view).insert({ parent: rows(view).insert({}).id })),
  update: (view) => rows(view).update('a', { title: 'Tea', votes: 3 }),
  move: (view) => rows(view).move('a', { after: 'b' }),
  'delete of a row': (view) => rows(view).delete('c'),
};

async function filledStore() {
  const store = await openStore({ storage: 'memory' });
  await store.batch(() => {
    store.set('s').add('old');
    for (const item of ['a', 'b']) store.list('l').push(item);
    for (const id of ['a', 'b', 'c']) collection(store, todos).insert({ id });
    store.stock('t').add(5);
  });
  return store;
}

test.each(Object.keys(WRITES))('after the %s, a repeat writes nothing and any other write fails', async (first) => {
  const store = await filledStore();
  const view = store.with({ operationId: 'order-17' });
  await WRITES[first]!(view);
  const before = JSON.stringify([...store.scan()]);
  for (const [name, write] of Object.entries(WRITES)) {
    const outcome = await (async () => write(view))().then(
      () => 'resolved',
      (error: { code: string }) => error.code,
    );
    expect([name, outcome]).toEqual([name, name === first ? 'resolved' : 'IdempotencyKeyReused']);
  }
  expect(JSON.stringify([...store.scan()])).toEqual(before);
});

test.each([{}, { left: 2 }])('a repeated insert of %o returns the id of the first', async (values) => {
  const store = await filledStore();
  const insert = () => rows(store.with({ operationId: 'order-17' })).insert({ title: 'Tea', ...values });
  const { id } = insert();
  expect(collection(store, todos).get(id)?.title).toBe('Tea');
  expect(insert().id).toBe(id);
  await collection(store, todos).update(id, { title: 'Mate' });
  expect(insert().id).toBe(id);
});
