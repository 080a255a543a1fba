/** Starter rows on real leaves and a member, with and without rules. */
import { describe, expect, test } from 'vitest';
import { z } from 'zod';
import { refusedActions, refusedWrites, withheldWrites } from '../../../../src/app/accounts/index.ts';
import {
  clearable,
  collection,
  counter,
  defineCollection,
  defineRules,
  defineSchema,
  ref,
  seed,
  set,
  stock,
  unique,
} from '../../../../src/app/collections/index.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { generateKey, issueToken, type Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { openLeaf, openProxied } from '../../../support/features/files.ts';
import { afterEachTidy, openStore, QUICK } from '../../../support/stores.ts';

afterEachTidy();

const key = generateKey();
const fields = { name: z.string(), note: clearable(z.string().optional()), uses: counter(), left: stock() };
const categories = defineCollection('categories', fields, { isOrdered: true, trash: false });
const boards = defineCollection('boards', { name: z.string() }, { trash: { retentionMs: 86_400_000 } });
const cards = defineCollection('cards', { board: ref(boards, { onDelete: 'cascade' }) });
const schema = defineSchema({ categories, boards, cards });

const STARTERS = [
  { id: 'food', name: 'Food', note: 'Weekly', uses: 5 },
  { id: 'car', name: 'Car', uses: -2 },
  { id: 'home', name: 'Home' },
];
const start = (store: Store): Promise<string[][]> =>
  Promise.all([
    seed(store, categories, STARTERS),
    seed(store, boards, [{ id: 'main', name: 'Main' }]),
    seed(store, cards, [{ id: 'hello', board: 'main' }]),
  ]);
const rowsOf = (store: Store) => collection(store, categories);
const idsIn = (store: Store): string[] =>
  rowsOf(store)
    .query()
    .get()
    .map(({ id }) => id);

/** Bob is offline until `settle`. `denied` has entries such as 'bob update'. */
async function setUp(hasRules: boolean) {
  const denied = new Set<string>();
  const may =
    (operation: string) =>
    ({ user }: { user: string | null }): boolean =>
      !denied.has(`${user} ${operation}`);
  const rules = { insert: may('insert'), update: may('update'), delete: may('delete') };
  const validate = defineRules(schema, { categories: rules, boards: rules, cards: rules });
  const { member, proxy } = await openProxied({ key, pace: QUICK, ...(hasRules && { validate }) });
  if (!hasRules) collection(member, cards);
  const as = (user: string) => ({ token: issueToken(key, { user, write: [''] }) });
  const address = `ws://127.0.0.1:${member.port}`;
  const openOffline = (): Promise<Store> => openStore({ storage: 'memory', role: 'leaf', ...as('ann') });
  const [ann, bob] = [await openLeaf(address, as('ann')), await openLeaf(proxy.url, as('bob'))];
  proxy.cut();
  const all = [member, ann, bob];
  /** Runs `check` on every store, once all have synced. */
  const settle = async (check: (store: Store) => void): Promise<void> => {
    proxy.mend();
    for (const _ of [1, 2]) {
      for (const store of [ann, bob, ann, bob]) await store.synced();
      await eventually(() => all.forEach(check));
    }
  };
  const expectNoRefusals = (): void => expect([ann, bob].flatMap((each) => refusedWrites(each).get())).toEqual([]);
  return { address, openOffline, ann, bob, proxy, denied, settle, expectNoRefusals };
}

describe.each([false, true])('with rules: %s', (hasRules) => {
  test.each(['before', 'after'])('a seed from %s the first one beats no edit, and counts once', async (when) => {
    const { ann, bob, denied, settle, expectNoRefusals } = await setUp(hasRules);
    denied.add('bob update');
    if (when === 'before') await start(bob);
    await start(ann);
    await rowsOf(ann).update('food', { name: 'Groceries', note: undefined, uses: { add: 1 }, left: { add: 3 } });
    await rowsOf(ann).move('home', { after: 'food' });
    await ann.synced();
    await start(bob);
    await settle((store) => {
      expect(rowsOf(store).query().get()).toEqual([
        { id: 'food', name: 'Groceries', note: undefined, uses: 6, left: 3 },
        { id: 'home', name: 'Home', note: undefined, uses: 0, left: 0 },
        { id: 'car', name: 'Car', note: undefined, uses: -2, left: 0 },
      ]);
      expect(rowsOf(store).conflicts('food').get()).toEqual({});
    });
    expectNoRefusals();
  });

  test('the edits of the later device count', async () => {
    const { ann, bob, settle, expectNoRefusals } = await setUp(hasRules);
    await Promise.all([start(ann), start(bob)]);
    await rowsOf(bob).update('food', { name: 'Meals', uses: { add: 2 } });
    await ann.synced();
    await settle((store) =>
      expect(rowsOf(store).get('food')).toMatchObject({ name: 'Meals', note: 'Weekly', uses: 7 }),
    );
    expectNoRefusals();
  });

  test.each(['ann', 'bob'] as const)('a delete by %s holds, also after the next start', async (user) => {
    const scene = await setUp(hasRules);
    const { ann, bob, denied, settle, expectNoRefusals } = scene;
    denied.add(user === 'ann' ? 'bob delete' : 'ann delete');
    await Promise.all([start(ann), start(bob)]);
    await rowsOf(scene[user]).delete('food');
    await ann.synced();
    await settle((store) => {
      expect(idsIn(store)).toEqual(['car', 'home']);
      expect(store.map('categories/food').toObject()).toEqual({});
    });
    for (const store of [ann, bob]) expect(await start(store)).toEqual([[], [], []]);
    expectNoRefusals();
  });

  test('a delete by the later device lists as unsaved the edits that it has not seen', async () => {
    const { ann, bob, denied, settle, expectNoRefusals } = await setUp(hasRules);
    denied.add('ann delete');
    await start(bob);
    await rowsOf(bob).delete('food');
    await start(ann);
    await rowsOf(ann).update('car', { name: 'Bike' });
    await rowsOf(bob).delete('car');
    await ann.synced();
    await settle((store) => expect(idsIn(store)).toEqual(['home']));
    await eventually(() => expect(refusedActions(ann, schema).get()).toMatchObject([{ rows: [{ id: 'car' }] }]));
    for (const { id } of refusedWrites(ann).get()) await refusedWrites(ann).dismiss(id);
    await eventually(expectNoRefusals);
  });

  test('a delete holds against a seed that the member has accepted first', async () => {
    const { address, openOffline, bob, proxy, denied, settle, expectNoRefusals } = await setUp(hasRules);
    denied.add('ann delete').add('bob update');
    await start(bob);
    await settle((store) => expect(idsIn(store)).toHaveLength(3));
    proxy.cut();
    await rowsOf(bob).delete('food');
    const late = await openOffline();
    await start(late);
    late.join(address);
    await late.synced();
    await settle((store) => expect(idsIn(store)).toEqual(['car', 'home']));
    await eventually(() => expect(idsIn(late)).toEqual(['car', 'home']));
    expectNoRefusals();
  });

  test.each([['ann'], ['ann', 'bob']] as const)(
    'a row that %s has deleted can be restored after a late seed',
    async (...users) => {
      const scene = await setUp(hasRules);
      const { ann, bob, settle, expectNoRefusals } = scene;
      await Promise.all([start(ann), start(bob)]);
      for (const user of users) await rowsOf(scene[user]).delete('food');
      await ann.synced();
      await settle((store) => expect(rowsOf(store).trashed.get()).toHaveLength(1));
      await rowsOf(ann).restore('food');
      await settle((store) => expect(rowsOf(store).get('food')).toMatchObject({ name: 'Food', uses: 5 }));
      expect(rowsOf(ann).conflicts('food').get()).toEqual({});
      expectNoRefusals();
    },
  );

  test('a row stays in the trash, and returns with its children', async () => {
    const { ann, bob, settle, expectNoRefusals } = await setUp(hasRules);
    await Promise.all([start(ann), start(bob)]);
    await collection(ann, boards).delete('main');
    await ann.synced();
    await settle((store) => expect(collection(store, boards).trashed.get()).toHaveLength(1));
    await collection(bob, boards).restore('main');
    await settle((store) => expect(collection(store, cards).get('hello')).toBeDefined());
    expectNoRefusals();
  });

  test.each(['ann', 'bob'] as const)('a purge by %s holds, and takes the children', async (user) => {
    const scene = await setUp(hasRules);
    const { ann, bob, settle, expectNoRefusals } = scene;
    await Promise.all([start(ann), start(bob)]);
    await collection(scene[user], boards).delete('main');
    await collection(scene[user], boards).purge('main');
    await ann.synced();
    await settle((store) =>
      expect(['boards/main', 'cards/hello'].map((each) => store.map(each).toObject())).toEqual([{}, {}]),
    );
    for (const store of [ann, bob]) expect(await start(store)).toEqual([[], [], []]);
    expectNoRefusals();
  });

  test.each(['undo', 'insert'])('a deleted row that returns by an %s stays, and counts once', async (how) => {
    const { ann, bob, settle, expectNoRefusals } = await setUp(hasRules);
    await Promise.all([start(ann), start(bob)]);
    const history = undoHistory(ann);
    await rowsOf(ann).delete('food');
    await (how === 'undo' ? history.undo() : rowsOf(ann).insert({ id: 'food', name: 'Mine' }));
    await ann.synced();
    const row = how === 'undo' ? { name: 'Food', uses: 5 } : { name: 'Mine' };
    await settle((store) => expect(rowsOf(store).get('food')).toMatchObject(row));
    expectNoRefusals();
  });

  test('a row that was inserted before its first seed keeps its values, and stays deleted', async () => {
    const { ann, bob, settle, expectNoRefusals } = await setUp(hasRules);
    await rowsOf(ann).insert({ id: 'food', name: 'Mine' });
    await rowsOf(ann).insert({ id: 'car', name: 'Mine' });
    expect(await seed(ann, categories, STARTERS)).toEqual(['home']);
    await rowsOf(ann).delete('car');
    await ann.synced();
    await start(bob);
    await settle((store) =>
      expect(['food', 'car'].map((id) => rowsOf(store).get(id)?.name)).toEqual(['Mine', undefined]),
    );
    expect(await seed(ann, categories, STARTERS)).toEqual([]);
    expectNoRefusals();
  });
});

describe('under rules', () => {
  test('a first seed is an insert, and its refusal names only the row', async () => {
    const { ann, denied } = await setUp(true);
    denied.add('ann insert');
    await seed(ann, boards, [{ id: 'main', name: 'Main' }]);
    const refused = [{ rows: [{ id: 'main', kind: 'insert' }], writes: [] }];
    await eventually(() => expect(refusedActions(ann, schema).get()).toMatchObject(refused));
    denied.clear();
    await eventually(async () => expect(await seed(ann, boards, [{ id: 'main', name: 'Main' }])).toEqual(['main']));
  });

  test('a later seed changes nothing, whatever it holds and whoever sends it', async () => {
    const { ann, bob, denied, settle, expectNoRefusals } = await setUp(true);
    denied.add('bob insert').add('bob update');
    await seed(bob, categories, [{ id: 'food', name: 'Essen', uses: 9 }]);
    await start(ann);
    await ann.synced();
    await settle((store) => expect(rowsOf(store).get('food')).toMatchObject({ name: 'Food', uses: 5 }));
    expectNoRefusals();
  });

  test('a refused delete, or a write to the marker, removes no row', async () => {
    const { ann, bob, denied, settle } = await setUp(true);
    denied.add('bob delete');
    await Promise.all([start(ann), start(bob)]);
    await ann.synced();
    await rowsOf(bob).delete('food');
    await bob.register('categories/car/~seed').set('other');
    await settle((store) => expect(idsIn(store)).toEqual(['food', 'car', 'home']));
    expect(rowsOf(ann).get('food')).toMatchObject({ name: 'Food', uses: 5 });
  });
});

describe('on one store', () => {
  const open = (): Promise<Store> => openStore({ storage: 'memory' });

  test('rows show at once, are no undo step, and a later version adds only its new ones', async () => {
    const store = await open();
    const history = undoHistory(store);
    const added = seed(store, categories, STARTERS);
    expect(idsIn(store)).toEqual(['food', 'car', 'home']);
    expect(await added).toEqual(['food', 'car', 'home']);
    await history.undo();
    const next = [{ id: 'food', name: 'Other' }, ...STARTERS.slice(1), { id: 'pets', name: 'Pets' }];
    expect(await seed(store, categories, next)).toEqual(['pets']);
    expect([idsIn(store), rowsOf(store).get('food')?.name]).toEqual([['food', 'car', 'home', 'pets'], 'Food']);
  });

  test('a row is skipped if its parent is missing or its unique value is taken', async () => {
    const store = await open();
    const labels = defineCollection('labels', { name: unique('') });
    await collection(store, labels).insert({ name: 'Red' });
    const starters = ['Red', 'Blue'].map((name) => ({ id: name, name }));
    expect(await seed(store, labels, starters)).toEqual(['Blue']);
    expect(await seed(store, cards, [{ id: 'hello', board: 'main' }])).toEqual([]);
  });

  test.each<[object, string]>([
    [{ id: 'b', tags: ['x'] }, 'a set cannot be seeded'],
    [{ id: 'b', left: 1 }, 'a stock cannot be seeded'],
    [{ id: 'b', due: 1 }, 'clearable()'],
    [{ id: 'b', other: 1 }, 'no such field'],
    [{ id: 'a' }, 'given twice'],
    [{}, 'id'],
  ])('%j is refused before anything is written', async (row, message) => {
    const store = await open();
    const things = defineCollection(
      'things',
      { tags: set<string>(), left: stock(), due: z.number().optional() },
      { trash: false },
    );
    expect(() => seed(store, things, [{ id: 'a' }, row as { id: string }])).toThrow(message);
    expect(collection(store, things).count().get()).toBe(0);
  });

  test('it cannot be part of a batch', async () => {
    const store = await open();
    expect(() => store.batch(() => void start(store))).toThrow('inside a batch');
  });
});

test('a user who may only read gets no error and no unsaved work from a seed', async () => {
  const { member, proxy } = await openProxied({ key, pace: QUICK, authorize: () => 'read' });
  await member.spaces.enable({ copies: 1 });
  await start((await member.space('home')) as never);
  proxy.cut();
  const token = issueToken(key, { user: 'bob' });
  const device = await openStore({ storage: 'memory', role: 'leaf', join: [proxy.url], token, pace: QUICK });
  const home = await device.space('home');
  expect(await seed(home, categories, STARTERS)).toHaveLength(3);
  void collection(home, categories).update('car', { name: 'Bike', uses: { add: 4 } });
  void collection(home, categories).insert({ id: '~seed', name: 'Mine' });
  const history = undoHistory(home, { groupMs: 0 });
  void collection(home, categories).update('food', { uses: { add: 40 } });
  void collection(home, categories).delete('food');
  await history.undo();
  proxy.mend();
  await eventually(() => expect(collection(home, categories).get('car')).toMatchObject({ name: 'Car', uses: -2 }));
  const withheld = () => withheldWrites(home).get();
  expect(new Set(withheld().map(({ key }) => key))).toEqual(
    new Set(['car', 'food', '~seed'].map((id) => `categories/${id}`)),
  );
  expect(withheld().map(({ value }) => value)).toEqual(expect.arrayContaining(['Bike', 4, 'Mine', 40]));
  expect(await seed(home, categories, [{ id: 'new', name: 'New' }])).toEqual([]);
});

test('a seed resolves only when the rows of a peer show, also in the middle of a catch-up', async () => {
  const member = await openStore({ storage: 'memory', listen: { port: 0 } });
  const starters = Array.from({ length: 20 }, (_, at) => ({ id: `b${at}`, name: 'x'.repeat(200_000) }));
  await seed(member, boards, starters);
  const leaf = await openStore({ storage: 'memory', role: 'leaf' });
  const rows = collection(leaf, boards);
  await leaf.register('own').set(1);
  const watch = leaf.watch('boards/');
  leaf.join(String(member.address));
  for await (const _ of watch) if (leaf.has('boards/b0')) break;
  await seed(leaf, boards, starters.slice(0, 1));
  expect(rows.get('b0')?.id).toBe('b0');
});
