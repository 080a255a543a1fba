/** References, includes, searches and unique fields in one store. relation-property.test.ts compares their results with a model. */
import { describe, expect, expectTypeOf, test } from 'vitest';
import { z } from 'zod';
import {
  childCount,
  children,
  collection,
  counter,
  defineCollection,
  parent,
  ref,
  rowRules,
  set,
  storedAs,
  unique,
} from '../../../../src/app/collections/index.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { indexed, reading } from '../../../support/features/indexes.ts';
import { afterEachTidy, codeThrown, openStore } from '../../../support/stores.ts';

afterEachTidy();

const people = defineCollection('people', { email: unique(z.string().toLowerCase().optional()) });
const tasks = defineCollection(
  'tasks',
  { title: '', tags: set<string>(), rank: 0, assignee: ref(people, { onDelete: 'clear' }) },
  { indexes: ['rank'], search: ['title', 'tags'], documents: ['body'], files: ['files'] },
);
const comments = defineCollection('comments', { task: storedAs('on', ref(tasks, { onDelete: 'cascade' })), text: '' });

async function setUp(taskCount = 2) {
  const store = await openStore();
  const [p, t, c] = [collection(store, people), collection(store, tasks), collection(store, comments)];
  void p.insert({ id: 'ann', email: 'Ann@example.org' });
  for (let rank = 0; rank < taskCount; rank++) {
    void t.insert({ id: `t${rank}`, title: `Task number${rank}`, rank, assignee: 'ann' });
    for (const text of ['first', 'second']) void c.insert({ task: `t${rank}`, text });
  }
  await indexed(store);
  return { store, p, t, c };
}

describe('references', () => {
  test('a cascade is one step for undo, with the keys that the row declares', async () => {
    const { store, t, c } = await setUp();
    for (const key of ['body', 'files/a', 'other']) await store.register(`tasks/t0/${key}`).set(key);
    const before = c.query().get();
    const history = undoHistory(store);
    const counts: number[] = [];
    c.count().subscribe((count) => counts.push(count));
    await t.delete('t0');
    expect([...store.keys('tasks/t0'), [...store.keys('comments/')].length]).toEqual(['tasks/t0/other', 2]);
    await history.undo();
    expect([c.query().get(), counts, history.canUndo.get()]).toEqual([before, [4, 2, 4], false]);
    expect([...store.keys('tasks/t0/')]).toHaveLength(3);
  });

  test('a delete clears the references to its row in the store, and undo restores them', async () => {
    const { store, p, t } = await setUp();
    const history = undoHistory(store);
    await p.delete('ann');
    expect(store.map('tasks/t0').has('assignee')).toBe(false);
    await history.undo();
    expect(t.get('t0')?.assignee).toBe('ann');
  });

  test('a row whose parent has not arrived is kept, listed, and shown once it has', async () => {
    const { store, t, c } = await setUp(0);
    await collection(store, defineCollection('comments', { on: '' })).insert({ id: 'early', on: 'late' });
    expect([c.get('early'), c.problems.get()]).toMatchObject([undefined, [{ id: 'early', stored: { on: 'late' } }]]);
    await t.delete('late');
    await t.insert({ id: 'late' });
    expect([c.get('early')?.task, c.problems.get()]).toEqual(['late', []]);
  });

  test('a cascade also deletes a child that does not fit the schema', async () => {
    const { store, t } = await setUp(1);
    const notes = defineCollection('notes', { task: ref(tasks, { onDelete: 'cascade' }), text: z.string() });
    await collection(store, defineCollection('notes', { task: '' })).insert({ task: 't0' });
    collection(store, notes).problems.get();
    await indexed(store);
    await t.delete('t0');
    expect([...store.keys('notes/')]).toEqual([]);
  });

  test('saving a row that shows a cleared reference writes nothing', async () => {
    const { store, t } = await setUp();
    await store.delete('people/ann');
    expect(t.editable('t0', 'assignee').get()).toBeUndefined();
    expect((await t.update('t0', { ...t.get('t0') })).dots).toEqual([]);
  });

  test('a cascade that does not fit one batch takes several', async () => {
    const { store, t, c } = await setUp(1);
    for (let i = 0; i < 3_400; i++) void c.insert({ task: 't0' });
    await t.delete('t0');
    expect([t.get('t0'), [...store.keys('comments/')]]).toEqual([undefined, []]);
  });

  test('under a prefix, references lead to rows under that prefix', async () => {
    const { store, c } = await setUp();
    const [ownTasks, ownComments] = [collection(store, tasks.under('u/')), collection(store, comments.under('u/'))];
    expect(codeThrown(() => ownComments.insert({ task: 't0' }))).toBe('InvalidRow');
    await store.batch(() => [ownTasks.insert({ id: 't0' }), ownComments.insert({ task: 't0' })]);
    const include = { count: childCount(comments.under('u/')) };
    expect(ownTasks.query({ include }).get()).toMatchObject([{ count: 1 }]);
    await ownTasks.delete('t0');
    expect([[...store.keys('u/')], c.count().get()]).toEqual([[], 4]);
  });

  test('a wrong declaration or include is an error', async () => {
    const { t } = await setUp(0);
    const cascade = { onDelete: 'cascade' } as const;
    const links = defineCollection('links', { from: ref(tasks, cascade), to: ref(tasks, cascade) });
    const attempts = [
      () => ref(tasks, undefined as never),
      () => ref('self', { ...cascade, isOptional: false }),
      () => defineCollection('a', { b: ref(undefined as never, cascade) }),
      () => defineCollection('a', { b: set(ref(tasks, cascade)) }),
      () => defineCollection('a', { b: unique(counter() as never) }),
      () => defineCollection('a', { b: counter() }, { search: ['b'] }),
      () => t.query({ include: { title: childCount(comments) } }),
      () => t.query({ include: { a: childCount(people) } }),
      () => t.query({ include: { a: childCount(links) } }),
      () => t.query({ include: { a: parent(people, { limit: 1 } as never) } }),
      () => t.query({ include: { a: comments as never } }),
      () => t.getBy('title' as never, '' as never),
    ];
    expect(attempts.map(codeThrown)).toEqual(attempts.map(() => 'InvalidOption'));
    expect(t.query({ include: { a: childCount(links, { by: 'to' }) } }).get()).toEqual([]);
  });
});

test('a query reads only its rows and the included ones, and a new comment replaces one row', async () => {
  const { store, t, c } = await setUp(100);
  await store.flush();
  const include = { owner: parent(people), count: childCount(comments) };
  const query = t.query({ orderBy: 'rank', limit: 5, include });
  const { result: before, rowCount } = reading(store, query.get);
  expect(rowCount).toBeLessThanOrEqual(6);
  expect(before[1]).toMatchObject({ id: 't1', owner: { email: 'ann@example.org' }, count: 2 });
  const latest = t.query({ orderBy: 'rank', limit: 5, include: { last: children(comments, { limit: 1 }) } });
  const lists = latest.get();
  await c.insert({ task: 't1', text: 'third' });
  expect(query.get().map((row, at) => row === before[at])).toEqual([true, false, true, true, true]);
  expect(latest.get()).toBe(lists);
});

describe('search', () => {
  test.each([
    ['Crème brûlée', 'BRULEE crem', true],
    ['Straße in Łódź', 'strasse lodz', true],
    ['İstanbul ΟΔΟΣ', 'istanbul οδος', true],
    ['soft\u00adware, ｆｕｌｌ', 'software full', true],
    ['東京都の天気予報', '京都 天気', true],
    ['東京都の天気予報', '東京天気', false],
    ['iPhone用ｹｰｽ', 'ケース iph', true],
    ['がっこう', 'かっこう', false],
    ['バグ', 'ばぐ', true],
    ['ภาษาไทยง่าย', 'ไทย', true],
    ['한국어 검색', '검', true],
    ['Done 🎉', '🎉', true],
    ['teapot', 'pot', false],
    ['teapot', '!?', false],
    ['teapot', ' ', true],
    [`${'a'.repeat(30)}b`, `${'a'.repeat(30)}c`, false],
    [Array.from({ length: 5_000 }, (_, i) => `w${i}`).join(' '), 'w4999', true],
  ])('case %#', async (title, search, isFound) => {
    const { store, t } = await setUp(0);
    await t.insert({ title });
    await indexed(store);
    expect(t.count({ search }).get()).toBe(+isFound);
  });

  test('it reads only the rows that it returns, also beside a filter or in another order', async () => {
    const { store, t } = await setUp(2_500);
    await t.update('t7', { tags: ['Urgent'] });
    await indexed(store);
    const read = (options: object) => reading(store, t.query(options).ids.get);
    expect(read({ search: 'task urg' })).toMatchObject({ result: ['t7'] });
    for (const options of [{}, { orderBy: ['rank', 'desc'] }, { where: { assignee: 'ann' } }] as object[]) {
      for (const search of ['task', 'task number2']) {
        const { result, rowCount } = read({ ...options, search, limit: 3 });
        const where = ({ title }: { title: string }) => title.toLowerCase().startsWith(search);
        expect([result.length, rowCount <= 3]).toEqual([3, true]);
        expect(result).toEqual(
          collection(store, defineCollection('tasks', { title: '', rank: 0 }))
            .query({ ...options, where, limit: 3 })
            .ids.get(),
        );
      }
    }
  });
});

test('a unique value is compared as shown, also within a batch, and is free again once its row lets it go', async () => {
  const { store, p } = await setUp(0);
  expect(() => p.insert({ email: 'ANN@example.org' })).toThrow('email: another row has this value');
  expect(codeThrown(() => store.batch(() => [p.insert({ email: 'b' }), p.insert({ email: 'B' })]))).toBe('InvalidRow');
  await store.batch(() => [
    p.insert({}),
    p.insert({}),
    p.update('ann', { email: 'b' }),
    p.insert({ id: 'new', email: 'ann@example.org' }),
  ]);
  expect([p.getBy('email', 'b')?.id, p.getBy('email', 'ann@example.org')?.id, p.duplicates.get()]).toEqual([
    'ann',
    'new',
    [],
  ]);
});

test('included values, references and the changes that a rule gets are typed', async () => {
  const { t, c } = await setUp(1);
  const include = { on: parent(tasks, { include: { all: children(comments), count: childCount(comments) } }) };
  const [row] = c.query({ include }).get();
  expectTypeOf(row!.task).toEqualTypeOf<string>();
  expectTypeOf(row!.on?.assignee).toEqualTypeOf<string | undefined>();
  expectTypeOf(row!.on!.all[0]!.text).toEqualTypeOf<string>();
  expectTypeOf(row!.on!.count).toEqualTypeOf<number>();
  // @ts-expect-error: a cascading reference is required.
  expect(codeThrown(() => c.insert({}))).toBe('InvalidRow');
  // @ts-expect-error: comments have no rank.
  expect(codeThrown(() => t.query({ include: { a: children(comments, { orderBy: 'rank' }) } }))).toBe('InvalidOption');
  const name: string = 'title';
  rowRules(tasks, {
    update: ({ changed }) => [changed.includes('title'), changed.includes(name), changed[0] === '/body'].some(Boolean),
  });
  // @ts-expect-error: tasks have no such field.
  rowRules(tasks, { update: ({ changed }) => !changed.includes('name') });
  // @ts-expect-error: tasks have no such field.
  rowRules(tasks, { update: ({ changed }) => changed.every((each) => each !== 'name') });
});
