/** Unique groups of fields in a store, over HTTP and under rules, and the recipe for many-to-many in RELATIONS.md. */
import { describe, expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { refusedActions } from '../../../../src/app/accounts/index.ts';
import {
  collection,
  counter,
  defineCollection,
  parent,
  ref,
  rowRules,
  storedAs,
  unique,
} from '../../../../src/app/collections/index.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { generateKey, issueToken, type OpenOptions, type Store } from '../../../../src/index.ts';
import { testApp } from '../../../../src/testing/index.ts';
import { openProxied } from '../../../support/features/files.ts';
import { indexed, reading } from '../../../support/features/indexes.ts';
import { afterEachTidy, openStore, QUICK, until } from '../../../support/stores.ts';

afterEachTidy();

const fields = { hall: storedAs('room', ''), seat: 0, note: '' };
const seats = defineCollection('seats', fields, { unique: [['hall', 'seat']] });
const unchecked = defineCollection('seats', fields);
const TAKEN = 'another row has the same hall and seat';
const yes = (): true => true;
const ANY = { insert: yes, update: yes, delete: yes };

async function openNode(): Promise<{ store: Store; client: Client }> {
  const store = await openStore({ storage: 'memory', listen: { port: 0 } });
  return { store, client: new Client(`http://127.0.0.1:${store.port}`) };
}

/** `proxy` can cut Ann off. */
async function openDevices(validate: OpenOptions['validate']) {
  const key = generateKey();
  const { member, proxy } = await openProxied({ key, validate, pace: QUICK });
  const openAs = (user: string, url: string): Promise<Store> =>
    openStore({ storage: 'memory', role: 'leaf', join: [url], token: issueToken(key, { user, write: [''] }) });
  const [ann, bob] = [await openAs('ann', proxy.url), await openAs('bob', `ws://127.0.0.1:${member.port}`)];
  const sync = async (): Promise<void> => {
    for (const store of [ann, bob]) await store.synced();
    await member.counter('syncs').add(1);
    await until(() => [ann, bob].every((store) => store.counter('syncs').get() === member.counter('syncs').get()));
  };
  await sync();
  /** Bob's writes reach the member first. */
  const concurrently = async (write: () => unknown): Promise<void> => {
    proxy.cut();
    await write();
    await bob.synced();
    proxy.mend();
    await sync();
  };
  return { ann, bob, sync, concurrently };
}

test('a definition lists each group once, and adds only the indexes that it lacks', () => {
  const all = { a: '', b: unique(''), c: ref('self', { onDelete: 'clear' }), n: counter() };
  const define = (options: object) => defineCollection('x', all, options);
  const indexesOf = (options: object): string[] =>
    define(options)
      .under('p/')
      .indexes.map((sorts) => sorts.map(([name]) => name).join(''));
  expect(define({ unique: [['c', 'a'], ['a', 'c'], ['b']] }).uniqueGroups).toEqual([['b'], ['c', 'a']]);
  expect(indexesOf({})).toEqual(['b', 'c']);
  expect(indexesOf({ unique: [['c', 'a']] })).toEqual(['ca', 'b']);
  expect(indexesOf({ unique: [['c', 'a']], indexes: [['a', 'c', 'n']] })).toEqual(['acn', 'b', 'c']);
  expect(() => define({ unique: ['a', 'b'] })).toThrow('an array of arrays');
  expect(() => define({ unique: [['a', 'z']] })).toThrow('z, which is not one of its fields');
  expect(() => define({ unique: [['a', 'a']] })).toThrow('a twice');
  expect(() => define({ unique: [['a', 'n']] })).toThrow('n is a counter');
});

describe.each([
  ['an implied index', seats],
  [
    'a declared index',
    defineCollection('seats', fields, { unique: [['hall', 'seat']], indexes: [[['seat', 'desc'], 'hall', 'note']] }),
  ],
  ['a prefix', seats.under('user:7/')],
])('with %s', (_, definition) => {
  test.each(['store', 'client'])('a %s refuses only the whole combination', async (place) => {
    const { store, client } = await openNode();
    const local = collection(store, definition);
    const rows = place === 'store' ? local : collection(client, definition);
    const long = 'x'.repeat(3_000);
    await collection(store, definition.under('other/')).insert({ hall: 'A' });
    await rows.insert({ id: 'a0', hall: 'A' });
    await rows.insert({ id: 'a1', hall: 'A', seat: 1 });
    await rows.insert({ id: 'b0', hall: 'B' });
    for (const hall of ['', '', long]) await rows.insert({ hall });
    await indexed(store);
    for (const hall of ['A', long]) await expect(async () => rows.insert({ hall })).rejects.toThrow(`hall: ${TAKEN}`);
    await expect(async () => rows.update('b0', { hall: 'A' })).rejects.toThrow(`hall: ${TAKEN}`);
    for (const seat of [0, undefined])
      await expect(async () => rows.update('a1', { seat })).rejects.toThrow(`seat: ${TAKEN}`);
    await expect(async () => rows.update('absent', { hall: 'A', seat: 1 })).rejects.toThrow('has no row absent');
    await rows.update('b0', { hall: 'A', seat: 2 });
    expect(local.getBy({ seat: 2, hall: 'A' })?.id).toBe('b0');
    expect((await collection(client, definition).getBy({ seat: 2, hall: 'A' }))?.id).toBe('b0');
    expect(local.getBy({ hall: '', seat: 0 })).toBeUndefined();
    expect(() => local.getBy({ hall: 'A', note: '' })).toThrow('[hall, note] is not a unique group');
  });
});

test('a check sees the earlier writes of its batch, and does not read the rows that share one field', async () => {
  const { store, client } = await openNode();
  const [local, remote] = [collection(store, seats), collection(client, seats)];
  for (let seat = 0; seat < 100; seat++) void local.insert({ id: `a${seat}`, hall: 'A', seat });
  await indexed(store);
  expect(reading(store, () => local.insert({ hall: 'A', seat: 100 })).rowCount).toBeLessThan(3);
  expect(() => store.batch(() => ['a1', 'a2'].map((id) => local.update(id, { seat: 500 })))).toThrow(TAKEN);

  const earlier = [
    await remote.toUpdate('a1', { hall: 'B' }),
    remote.toDelete('a2'),
    await remote.toInsert({ hall: 'B', seat: 7 }),
  ];
  await expect(remote.toInsert({ hall: 'B', seat: 1 }, { earlier })).rejects.toThrow(TAKEN);
  await expect(remote.toUpdate('a1', { seat: 7 }, { earlier })).rejects.toThrow(TAKEN);
  for (const [hall, seat] of [
    ['A', 1],
    ['A', 2],
    ['B', 3],
  ] as const)
    earlier.push(await remote.toInsert({ hall, seat }, { earlier }));
  await client.batch(earlier);
  expect(await remote.duplicates()).toEqual([]);
});

test('a query prefers the index of a whole group to that of a reference, but not that of its first field', async () => {
  const store = await openStore({ storage: 'memory' });
  const shows = defineCollection('shows', { title: '' });
  const withShow = { ...fields, show: ref(shows, { onDelete: 'clear' }) };
  const cold = () => collection(store, defineCollection('seats', withShow, { unique: [['hall', 'seat']] }));
  for (const id of ['early', 'late']) await collection(store, shows).insert({ id });
  const { insert } = cold();
  for (let seat = 0; seat < 50; seat++)
    void insert({ id: `a${seat}`, hall: 'A', seat, show: seat === 0 ? 'early' : 'late' });
  await indexed(store);
  const find = (where: object) => reading(store, cold().query({ where }).ids.get);
  expect(find({ hall: 'A', show: 'early' })).toEqual({ result: ['a0'], rowCount: 1 });
  expect(find({ hall: 'A', seat: 7, show: 'late' })).toEqual({ result: ['a7'], rowCount: 1 });
});

test('duplicates stay visible and editable, and the lowest id wins', async () => {
  const { store, client } = await openNode();
  const rows = collection(store, seats);
  for (const [id, seat] of [
    ['b', 1],
    ['a', 1],
    ['c', 2],
  ] as const)
    await collection(store, unchecked).insert({ id, hall: 'A', seat });
  await rows.update('b', { note: 'late' });
  expect(rows.duplicates.get()).toMatchObject([{ fields: ['hall', 'seat'], winner: { id: 'a' }, row: { id: 'b' } }]);
  expect(await collection(client, seats).duplicates()).toEqual(rows.duplicates.get());
  expect(rows.getBy({ hall: 'A', seat: 1 })?.id).toBe('a');
  await rows.update('b', { seat: 3 });
  expect(rows.duplicates.get()).toEqual([]);
});

test('a member refuses a combination that arises from two concurrent updates, and a device one from an undo', async () => {
  const { ann, bob, sync, concurrently } = await openDevices(rowRules(seats, ANY));
  const [ofAnn, ofBob] = [collection(ann, seats), collection(bob, seats)];
  const reasons = (): unknown[] =>
    refusedActions(ann, [seats])
      .get()
      .map(({ reason }) => reason);
  await ofBob.insert({ id: 'a', hall: 'A', seat: 1 });
  await ofBob.insert({ id: 'b', hall: 'B', seat: 2 });
  await sync();
  await concurrently(() => Promise.all([ofBob.update('b', { hall: 'A' }), ofAnn.update('b', { seat: 1 })]));
  expect(reasons()).toEqual([`Invalid row for seats: seat: ${TAKEN}.`]);

  const history = undoHistory(ann);
  await ofAnn.delete('a');
  await sync();
  await ofBob.update('b', { seat: 1 });
  await sync();
  // The device has the other row, so it refuses the restore itself.
  await expect(async () => history.undo()).rejects.toThrow(TAKEN);
});

test.each([
  ['rules', rowRules(seats, ANY), 1],
  ['no rules', undefined, 2],
])('testApp checks groups with %s', async (_, rules, members) => {
  let refusalCount = 0;
  await testApp({
    collections: { seats },
    rules,
    members,
    users: { ann: {}, bob: {} },
    seed: 1,
    runs: 1,
    actions: {
      book({ collections: { seats: rows }, random }) {
        const [hall, seat] = [random.pick(['A', 'B']), random.int(2)];
        const id = random.pick(rows.query().get())?.id;
        try {
          return id && random.chance(0.5)
            ? rows.update(id, random.pick([{ hall }, { seat }]))
            : rows.insert({ hall, seat });
        } catch (error) {
          if (!String(error).includes(TAKEN)) throw error;
          return refusalCount++;
        }
      },
    },
  });
  expect(refusalCount).toBeGreaterThan(0);
});

describe.each([true, false])('many-to-many, with rules: %s', (hasRules) => {
  const tasks = defineCollection('tasks', { title: '' });
  const labels = defineCollection('labels', { name: '' });
  const taskLabels = defineCollection(
    'taskLabels',
    { task: ref(tasks, { onDelete: 'cascade' }), label: ref(labels, { onDelete: 'cascade' }) },
    { unique: [['task', 'label']] },
  );
  const rules = [rowRules(tasks, ANY), rowRules(labels, ANY), rowRules(taskLabels, { insert: yes, delete: yes })];
  const link = (store: Store) => collection(store, taskLabels).insert({ id: 't:l', task: 't', label: 'l' });
  const unlink = (store: Store) => collection(store, taskLabels).delete('t:l');
  const refusedOn = (store: Store) => refusedActions(store, [tasks, labels, taskLabels]).get();

  async function setUp() {
    const devices = await openDevices(hasRules ? rules : undefined);
    const { ann, bob, sync } = devices;
    await collection(bob, tasks).insert({ id: 't', title: 'Tea' });
    await collection(bob, labels).insert({ id: 'l', name: 'Urgent' });
    await sync();
    const views = [ann, bob].map((store) => {
      const tasksWith = collection(store, taskLabels).query({
        where: { label: 'l' },
        include: { item: parent(tasks) },
      });
      const labelsOf = collection(store, taskLabels).query({ where: { task: 't' }, include: { item: parent(labels) } });
      return () => [...tasksWith.get().map(({ item }) => item?.title), ...labelsOf.get().map(({ item }) => item?.name)];
    });
    const bothShow = async (...texts: string[]): Promise<void> => {
      await sync();
      await expect.poll(() => views.map((view) => view())).toEqual([texts, texts]);
    };
    return { ...devices, bothShow };
  }

  test('two users add one link, one removal takes it, and an addition beats a concurrent removal', async () => {
    const { ann, bob, concurrently, bothShow } = await setUp();
    await concurrently(() => Promise.all([link(ann), link(bob)]));
    await bothShow('Tea', 'Urgent');
    await collection(bob, labels).update('l', { name: 'Soon' });
    await bothShow('Tea', 'Soon');
    await unlink(ann);
    await bothShow();
    await link(bob);
    await bothShow('Tea', 'Soon');
    await concurrently(async () => [await unlink(bob), await link(bob), await unlink(ann)]);
    await bothShow('Tea', 'Soon');
    expect([ann, bob].flatMap(refusedOn)).toEqual([]);
  });

  test("the undo of a link leaves the other user's", async () => {
    const { ann, bob, concurrently, bothShow } = await setUp();
    const history = undoHistory(ann);
    await concurrently(async () => [await link(bob), await link(ann), await history.undo()]);
    await bothShow('Tea', 'Urgent');
    expect([ann, bob].flatMap(refusedOn)).toEqual([]);
  });

  test.each([
    ['task', (store: Store) => collection(store, tasks).delete('t'), 'labels/l'],
    ['label', (store: Store) => collection(store, labels).delete('l'), 'tasks/t'],
  ])('deleting the %s takes its links, also one that is added offline', async (_, remove, otherSide) => {
    const { ann, bob, concurrently, bothShow } = await setUp();
    await link(ann);
    await bothShow('Tea', 'Urgent');
    const history = undoHistory(bob);
    await remove(bob);
    await bothShow();
    expect([ann.has(otherSide), ann.has('taskLabels/t:l')]).toEqual([true, false]);
    await history.undo();
    await bothShow('Tea', 'Urgent');
    await unlink(ann);
    await bothShow();
    await concurrently(() => Promise.all([link(ann), remove(bob)]));
    await bothShow();
    await until(() => refusedOn(ann).length === 1);
  });
});

describe('two offline users insert one id, under rules without update', () => {
  const labels = defineCollection('labels', { name: unique(''), color: '', uses: counter() });
  const links = defineCollection('links', { label: ref(labels, { onDelete: 'cascade' }) });
  const rules = [rowRules(labels, { insert: yes }), rowRules(links, { insert: yes })];
  const BUG = { id: 'bug', name: 'Bug' };
  const reasonsOn = (store: Store): string[] =>
    refusedActions(store)
      .get()
      .map(({ reason }) => reason);

  test('equal labels become one, with the links of both', async () => {
    const { ann, bob, concurrently } = await openDevices(rules);
    await concurrently(async () => {
      for (const store of [ann, bob]) await collection(store, labels).insert(BUG);
      for (const store of [ann, bob]) await collection(store, links).insert({ label: 'bug' });
    });
    const countsOn = (store: Store) => [
      collection(store, labels).count().get(),
      collection(store, links).count().get(),
    ];
    await expect.poll(() => [ann, bob].flatMap(countsOn)).toEqual([1, 2, 1, 2]);
    expect([ann, bob].flatMap(reasonsOn)).toEqual([]);
  });

  test.each([
    ['another value', { color: 'red' }, { color: 'blue' }],
    ['a value in place of a default', {}, { color: 'blue' }],
    ['a default that loses', { color: 'red' }, {}],
    ['an equal addition', { uses: 1 }, { uses: 1 }],
  ])('%s is an update', async (_, first, second) => {
    const { ann, bob, concurrently } = await openDevices(rules);
    await concurrently(async () => {
      await collection(bob, labels).insert({ ...BUG, ...first });
      await collection(ann, labels).insert({ ...BUG, ...second });
    });
    expect([ann, bob].map(reasonsOn)).toEqual([['The rows of labels cannot be changed.'], []]);
  });

  test('an equal row still needs the right to insert', async () => {
    const { ann, bob, concurrently } = await openDevices([
      rowRules(labels, { insert: ({ user }) => user === 'bob' || 'No.' }),
    ]);
    await concurrently(() => Promise.all([ann, bob].map((store) => collection(store, labels).insert(BUG))));
    expect([ann, bob].map(reasonsOn)).toEqual([['No.'], []]);
  });
});
