import {
  BasicIndex,
  collectionOptions,
  count,
  createCollection,
  createLiveQueryCollection,
  createTransaction,
  DbClient,
  eq,
  localOnlyCollectionOptions,
  sum,
} from '@tanstack/db';
import { expect, expectTypeOf, test, vi } from 'vitest';
import { z } from 'zod';
import { collection, counter, defineCollection, set } from '../../../../src/app/collections/index.ts';
import { hearsayCollectionOptions, writeTransaction } from '../../../../src/app/collections/tanstack.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { sourceOf } from '../../../../src/app/live/source.ts';
import { eventually } from '../../../support/eventually.ts';
import { afterEachTidy, later, openStore } from '../../../support/stores.ts';

afterEachTidy();

const projects = defineCollection('projects', { name: z.string() });
const todos = defineCollection('todos', {
  project: z.string(),
  title: z.string().min(1),
  done: false,
  votes: counter(),
  tags: set<string>(),
  due: z.iso
    .date()
    .transform((text) => new Date(text))
    .optional(),
});

async function setUp(options?: Parameters<typeof openStore>[0]) {
  const store = await openStore(options);
  const indexed = { autoIndex: 'eager', defaultIndexType: BasicIndex<string> } as const;
  const todoRows = createCollection({ ...hearsayCollectionOptions(store, todos), ...indexed });
  const projectRows = createCollection({ ...hearsayCollectionOptions(store, projects), ...indexed });
  const joined = createLiveQueryCollection((q) =>
    q
      .from({ todo: todoRows })
      .innerJoin({ project: projectRows }, ({ todo, project }) => eq(todo.project, project.id))
      .orderBy(({ todo }) => todo.title)
      .select(({ todo, project }) => ({ title: todo.title, project: project.name })),
  );
  await joined.preload();
  const lines = (): string[] => joined.toArray.map(({ title, project }) => `${project}: ${title}`);
  return { store, todoRows, projectRows, joined, lines, stored: collection(store, todos) };
}

test('a join and an aggregate follow local and remote changes', async () => {
  const remote = await openStore({ storage: 'memory', listen: { host: '127.0.0.1', port: 0 } });
  const { store, todoRows, lines, stored } = await setUp({ storage: 'memory', join: [remote.address as string] });
  void collection(store, projects).insert({ id: 'home', name: 'Home' });
  void stored.insert({ id: '1', project: 'home', title: 'tea', votes: 2 });
  const totals = createLiveQueryCollection((q) =>
    q
      .from({ todo: todoRows })
      .groupBy(({ todo }) => todo.project)
      .select(({ todo }) => ({ project: todo.project, count: count(todo.id), votes: sum(todo.votes) })),
  );
  await totals.preload();
  expectTypeOf(totals.toArray.map(({ project }) => project)).toEqualTypeOf<string[]>();
  expect(lines()).toEqual(['Home: tea']);
  expect(totals.toArray).toMatchObject([{ project: 'home', count: 1, votes: 2 }]);

  await eventually(() => expect(collection(remote, todos).get('1')).toBeDefined());
  void remote.batch(() => {
    void collection(remote, projects).insert({ id: 'work', name: 'Work' });
    void collection(remote, projects).update('home', { name: 'House' });
    void collection(remote, todos).insert({ id: '2', project: 'work', title: 'mail' });
    void collection(remote, todos).insert({ id: '3', project: 'home', title: 'milk', votes: 1 });
  });
  await eventually(() => expect(lines()).toEqual(['Work: mail', 'House: milk', 'House: tea']));
  expect(totals.get('home')).toMatchObject({ count: 2, votes: 3 });

  void stored.delete('1');
  expect(lines()).toEqual(['Work: mail', 'House: milk']);
  expect(totals.get('home')).toMatchObject({ count: 1, votes: 1 });
});

test('an insert, an update and a delete are written to the store', async () => {
  const { todoRows, stored } = await setUp();
  const inserting = todoRows.insert({ project: 'home', title: 'tea', tags: ['x'], due: '2030-01-02' });
  const id = inserting.mutations[0]?.key as string;
  expect(todoRows.get(id)).toMatchObject({ done: false, votes: 0 });
  await inserting.isPersisted.promise;
  const row = { id, project: 'home', title: 'tea', done: false, votes: 0, tags: ['x'], due: new Date('2030-01-02') };
  expect(stored.get(id)).toEqual(row);
  expect(todoRows.get(id)).toMatchObject(row);

  await todoRows.update(id, (draft) => {
    draft.done = true;
    draft.tags?.push('y');
  }).isPersisted.promise;
  expect(stored.get(id)).toEqual({ ...row, done: true, tags: ['x', 'y'] });

  await todoRows.delete(id).isPersisted.promise;
  expect([stored.get(id), todoRows.size]).toEqual([undefined, 0]);
});

test('an update keeps the additions that TanStack DB does not show yet', async () => {
  const { todoRows, stored } = await setUp();
  void stored.insert({ id: '1', project: 'home', title: 'tea', votes: 1, tags: ['old'] });
  const transaction = createTransaction({ mutationFn: writeTransaction, autoCommit: false });
  transaction.mutate(() => todoRows.update('1', (draft) => Object.assign(draft, { votes: 2, tags: ['mine'] })));
  void stored.update('1', { title: 'milk', votes: { add: 10 }, tags: { add: ['theirs'] } });
  await transaction.commit();
  const row = { title: 'milk', votes: 12, tags: ['mine', 'theirs'] };
  expect([stored.get('1'), todoRows.get('1')]).toMatchObject([row, row]);
});

test('an invalid row is refused at once, and an unknown field rolls the mutation back', async () => {
  const { todoRows, stored } = await setUp();
  void stored.insert({ id: '1', project: 'home', title: 'tea' });
  expect(() => todoRows.insert({ project: 'home', title: '' })).toThrow(/title/);
  expect(() => todoRows.update('1', (draft) => (draft.title = ''))).toThrow(/title/);
  // @ts-expect-error: there is no such field
  const inserting = todoRows.insert({ project: 'home', title: 'milk', titel: 'milk' });
  await expect(inserting.isPersisted.promise).rejects.toMatchObject({ code: 'InvalidRow' });
  expect(todoRows.toArray).toMatchObject([{ id: '1', title: 'tea' }]);
});

test('a transaction across two collections is one batch', async () => {
  const { store, todoRows, projectRows, lines } = await setUp();
  const history = undoHistory(store);
  const transaction = createTransaction({ mutationFn: writeTransaction });
  transaction.mutate(() => {
    projectRows.insert({ id: 'home', name: 'Home' });
    todoRows.insert({ project: 'home', title: 'tea' });
  });
  expect(lines()).toEqual(['Home: tea']);
  await transaction.isPersisted.promise;
  expect([lines(), [...store.keys()].length]).toEqual([['Home: tea'], 2]);
  void history.undo();
  expect([lines(), [...store.keys()]]).toEqual([[], []]);
});

test('a transaction writes nothing if one mutation fails or belongs elsewhere', async () => {
  const { store, todoRows, projectRows } = await setUp();
  const other = await setUp();
  const local = createCollection(localOnlyCollectionOptions<{ id: string }, string>({ getKey: ({ id }) => id }));
  for (const [code, second] of [
    ['InvalidRow', () => todoRows.insert({ id: 'a/b', project: 'home', title: 'tea' })],
    ['InvalidOption', () => other.todoRows.insert({ project: 'home', title: 'tea' })],
    ['InvalidOption', () => local.insert({ id: '1' })],
  ] as const) {
    const transaction = createTransaction({ mutationFn: writeTransaction });
    transaction.mutate(() => [projectRows.insert({ id: 'home', name: 'Home' }), second()]);
    await expect(transaction.isPersisted.promise).rejects.toMatchObject({ code });
    expect([[...store.keys()], projectRows.size]).toEqual([[], 0]);
  }
});

test('a collection stops following when TanStack DB cleans it up, and can start again', async () => {
  const store = await openStore();
  const validate = vi.fn((value: unknown) => ({ value }));
  const notes = defineCollection('notes', { text: { '~standard': { version: 1, vendor: 'test', validate } } as const });
  const noteRows = createCollection(hearsayCollectionOptions(store, notes));
  await noteRows.preload();
  await noteRows.cleanup();
  void store.batch(() => [store.map('notes/1').set('id', '1'), store.map('notes/1').set('text', 'tea')]);
  expect(validate).not.toHaveBeenCalled();
  await noteRows.preload();
  expect(noteRows.toArray).toMatchObject([{ id: '1', text: 'tea' }]);
});

test('a collection is not ready while the store is loading', async () => {
  const store = await openStore();
  const source = sourceOf(store);
  let isLoading = true;
  Object.defineProperty(source, 'isLoading', { get: () => isLoading });
  const todoRows = createCollection({ ...hearsayCollectionOptions(store, todos), startSync: true });
  later(() => todoRows.cleanup());
  void collection(store, todos).insert({ project: 'home', title: 'tea' });
  expect([todoRows.status, todoRows.size]).toEqual(['loading', 1]);
  isLoading = false;
  void collection(store, todos).insert({ project: 'home', title: 'milk' });
  expect([todoRows.status, todoRows.size]).toEqual(['ready', 2]);
});

const offers = defineCollection('offers', {
  title: '',
  price: z
    .number()
    .default(5)
    .transform((euros) => euros * 100),
  made: z
    .number()
    .default(Math.random)
    .transform((share) => new Date(share * 1e12)),
  link: z
    .string()
    .transform((text) => new URL(text))
    .optional(),
  size: z.object({ metres: z.number().transform((metres) => metres * 100), note: z.string() }).optional(),
  tags: set(z.string().trim().toLowerCase()),
});

test('an optimistic row shows what the store will show, and the store gets the inputs', async () => {
  const store = await openStore();
  const copy = createCollection(hearsayCollectionOptions(store, offers));
  await copy.preload();
  async function shows(mutate: () => unknown, expected: object): Promise<void> {
    const transaction = createTransaction({ mutationFn: writeTransaction, autoCommit: false });
    transaction.mutate(() => void mutate());
    const optimistic = copy.get('x');
    expect(optimistic).toMatchObject(expected);
    // Another mutation makes the adapter forget the inputs of finished transactions.
    await copy.insert({}).isPersisted.promise;
    await transaction.commit();
    expect(optimistic).toMatchObject(collection(store, offers).get('x')!);
  }
  await shows(
    () => {
      copy.insert({ id: 'x', link: 'http://a.test', size: { metres: 2, note: '' }, tags: ['Shop ', 'shop'] });
      copy.update('x', (draft) => void (draft.size!.note = 'new'));
    },
    { price: 500, link: new URL('http://a.test'), size: { metres: 200, note: 'new' }, tags: ['shop'] },
  );
  await shows(() => copy.update('x', (draft) => void (draft.size!.note = 'old')), { size: { metres: 200 } });
  await shows(() => copy.update('x', (draft) => Object.assign(draft, { price: 7, tags: ['Home'] })), {
    price: 700,
    tags: ['home'],
  });
  expect(store.map('offers/x').toObject()).toMatchObject({ price: 7, size: { metres: 2 }, tags: ['Home'] });
  await shows(() => copy.update('x', (draft) => Object.assign(draft, { price: undefined, tags: [] })), { price: 500 });
});

test('an update keeps what only a newer version knows', async () => {
  const store = await openStore();
  const copy = createCollection(hearsayCollectionOptions(store, offers));
  await copy.preload();
  collection(store, offers).problems.get();
  void collection(store, offers).insert({ id: 'x' });
  const map = store.map('offers/x');
  void map.set('size', { metres: 2, note: '', colour: 'red' });
  void map.field('tags').set().add(7);
  await copy.update('x', (draft) => {
    draft.size!.note = 'old';
    draft.tags = ['home'];
  }).isPersisted.promise;
  expect(map.toObject()).toMatchObject({ size: { metres: 2, note: 'old', colour: 'red' }, tags: [7, 'home'] });
});

test('one definition in two stores gives two collections', async () => {
  const stores = [await openStore(), await openStore()] as const;
  const client = new DbClient();
  const copies = stores.map((store) => client.collection(collectionOptions(hearsayCollectionOptions(store, projects))));
  await copies[1]?.preload();
  await copies[1]?.insert({ id: 'x', name: 'Home' }).isPersisted.promise;
  expect(stores.map((store) => [...store.keys()])).toEqual([[], ['projects/x']]);
  expect(hearsayCollectionOptions(stores[1], projects).id).toBe(copies[1]?.id);
});

test('one definition in two spaces has two ids', async () => {
  const store = await openStore({ storage: 'memory', alone: true });
  await store.spaces.enable();
  await using a = await store.space('a');
  await using b = await store.space('b');
  expect(new Set([store, a, b].map((each) => hearsayCollectionOptions(each, projects).id)).size).toBe(3);
});

test.each([false, true])('a join shows a batch whole (a mutation is under way: %s)', async (isMutating) => {
  const { store, todoRows, joined, lines, stored } = await setUp();
  const parents = collection(store, projects);
  await parents.insert({ id: 'home', name: 'Home' });
  for (const id of ['1', '2']) await stored.insert({ id, project: id === '1' ? 'home' : 'none', title: 'tea' });
  const mutation = isMutating ? todoRows.update('2', (row) => void (row.done = true)) : undefined;
  const seen = new Set<string>();
  const subscription = joined.subscribeChanges(() => seen.add(lines().join()), { includeInitialState: false });
  later(() => subscription.unsubscribe());
  void store.batch(() => [parents.update('home', { name: 'Work' }), stored.update('1', { title: 'ink' })]);
  expect([...seen]).toEqual(['Work: ink']);
  await mutation?.isPersisted.promise;
  expect([[...seen], todoRows.size, todoRows.get('2')?.done]).toEqual([['Work: ink'], 2, isMutating]);
});
