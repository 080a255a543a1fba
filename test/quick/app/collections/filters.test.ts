/** The filters of `where`, and sums. test/daily/app/collections/filter-property.test.ts compares them with plain arrays. */
import fc from 'fast-check';
import { createElement } from 'react';
import { renderToString } from 'react-dom/server';
import { expect, test } from 'vitest';
import { z } from 'zod';
import {
  childCount,
  collection,
  counter,
  defineCollection,
  field,
  has,
  isEmpty,
  not,
  oneOf,
  set,
  startsWith,
} from '../../../../src/app/collections/index.ts';
import { ExactSum } from '../../../../src/app/collections/queries/sum.ts';
import { StoreProvider, useSum } from '../../../../src/app/react/index.ts';
import { runs } from '../../../support/effort.ts';
import { indexed, reading } from '../../../support/features/indexes.ts';
import { afterEachTidy, codeThrown, openStore } from '../../../support/stores.ts';

afterEachTidy();

const fields = {
  state: z.enum(['open', 'busy', 'done']).default('open'),
  title: '',
  size: 0,
  owner: z.string().nullish(),
  tags: set(z.string()),
  votes: counter(),
  steps: z.array(z.string()).default([]),
  words: z
    .string()
    .default('')
    .transform((text) => text.split(' ')),
  site: z
    .string()
    .default('http://a/')
    .transform((text) => new URL(text)),
  due: z.date().optional(),
  any: field<object | null>(null) as never,
};

async function openTasks() {
  const tasks = collection(await openStore(), defineCollection('tasks', fields));
  void tasks.insert({ id: 'a' } as never);
  void tasks.insert({ id: 'b', state: 'busy', title: 'Tea', owner: null, tags: ['ui', 'bug'], size: 0.1 } as never);
  const more = { steps: ['x'], words: 'green tea', site: 'http://c/', any: { gt: 1 } };
  void tasks.insert({ id: 'c', state: 'done', title: 'tea', owner: 'ann', tags: ['bug'], size: 0.2, ...more } as never);
  return tasks;
}

test('each filter selects its rows', async () => {
  const { query } = await openTasks();
  const ids = (where: NonNullable<Parameters<typeof query>[0]>['where']): string => query({ where }).ids.get().join('');
  expect([
    ids({ state: oneOf(['open', 'busy']) }),
    ids({ state: oneOf([]) }),
    ids({ owner: not('ann') }),
    ids({ owner: isEmpty() }),
    ids({ owner: null }),
    ids({ title: not(isEmpty()) }),
    ids({ title: startsWith('T') }),
    ids({ id: oneOf(new Set(['c', 'a', 'z', 'x/y', 'x'.repeat(5_000)])) }),
  ]).toEqual(['ab', '', 'ab', 'ab', 'b', 'bc', 'b', 'ac']);
  expect([
    ids({ tags: has('bug') }),
    ids({ tags: has('bug', 'ui') }),
    ids({ tags: has(oneOf(['ui', 'docs'])) }),
    ids({ tags: not(has('ui')) }),
    ids({ tags: isEmpty() }),
    ids({ tags: ['ui', 'bug'] }),
    ids({ tags: ['bug', 'ui'] }),
    ids({ tags: ['bug'] }),
    ids({ steps: has('x') }),
  ]).toEqual(['bc', 'b', 'b', 'ac', 'a', 'b', 'b', 'c', 'c']);
  expect(ids('' as never)).toBe('abc');
  expect(query({ where: { tags: has('bug') } })).toBe(query({ where: { tags: has('bug') } }));
  expect(query({ where: { title: not('a') } })).not.toBe(query({ where: { title: startsWith('a') } }));
});

test('an array, an object or an instance still equals the value of a field that shows one', async () => {
  const { count } = await openTasks();
  const wheres = [{ steps: ['x'] }, { words: ['green', 'tea'] }, { site: new URL('http://c/') }, { any: { gt: 1 } }];
  expect(wheres.map((where) => count({ where } as never).get())).toEqual([1, 1, 1, 1]);
  expect(count({ where: { any: { operator: 'not', operand: 1 } } } as never).get()).toBe(0);
});

test('a function that would match every row throws, and so does an order as an object', async () => {
  const { query, count, sum } = await openTasks();
  for (const read of [query, count, (options: never) => sum('size', options)]) {
    expect(() => read((() => false) as never)).toThrow('Pass a function as the option where');
    expect(() => read({ where: async () => false } as never)).toThrow('where must not be async');
  }
  const include = { notes: childCount(defineCollection('notes', { text: '' }), (() => false) as never) };
  expect(() => query({ include })).toThrow('Pass a function as the option where');
  expect(() => query({ orderBy: { size: 'desc' } } as never)).toThrow("['title', 'desc']");
});

test('a filter that is not supported throws', async () => {
  const { query, sum } = await openTasks();
  for (const where of [
    { tags: 'bug' },
    { tags: startsWith('b') },
    { tags: [oneOf(['bug'])] },
    { state: ['open', 'busy'] },
    { state: new Set(['open']) },
    { state: { in: ['open'] } },
    { state: has('open') },
    { title: /tea/ },
    { title: has('t') },
    { title: () => true },
    { size: { gt: 1 } },
    { size: startsWith('1') },
    { id: ['a'] },
    { owner: { not: null } },
    { owner: not(['ann']) },
    { owner: has(oneOf(['ann'])) },
    { steps: 'x' },
    { any: { a: oneOf([1]) } },
    { due: { gt: new Date() } },
    'open',
    ['open'],
    isEmpty(),
  ])
    expect(
      codeThrown(() => query({ where } as never)),
      JSON.stringify(where),
    ).toBe('InvalidOption');
  const others = [
    () => query({ range: { tags: { gt: 'a' } } } as never),
    () => oneOf('ab' as never),
    () => not(undefined),
    () => Reflect.apply(not, null, [1, 2]),
    () => Reflect.apply(isEmpty, null, [false]),
    () => has(),
    () => startsWith(undefined as never),
    ...['title', 'owner', 'tags', 'id', 'nope'].map((name) => () => sum(name as never)),
  ];
  expect(others.map(codeThrown)).toEqual(others.map(() => 'InvalidOption'));
});

test('a live sum does not drift', async () => {
  const { sum, update, insert, delete: remove } = await openTasks();
  const size = sum('size', { where: { tags: has('bug') } });
  expect(size.get()).toBe(0.1 + 0.2);
  void insert({ id: 'd', tags: ['bug'], size: 1e20 } as never);
  expect(size.get()).toBe(1e20);
  void [remove('d'), update('c', { tags: [] })];
  expect(size.get()).toBe(0.1);
});

test('React renders a sum', async () => {
  const [store, hours] = [await openStore(), defineCollection('hours', { count: 0 })];
  for (const count of [1, 2, 4]) void collection(store, hours).insert({ count });
  const Total = (): number => useSum(hours, 'count', { where: { count: not(2) } });
  expect(renderToString(createElement(StoreProvider, { store }, createElement(Total)))).toBe('5');
});

test('an exact sum of two numbers is their sum, whatever was added and taken out meanwhile', () => {
  const number = fc.oneof(fc.double({ noNaN: true }), fc.integer(), fc.double({ min: -9, max: 9, noNaN: true }));
  fc.assert(
    fc.property(number, number, fc.array(number), (a, b, others) => {
      const sum = new ExactSum();
      for (const each of [a, ...others, b, null, Number.NaN, '1']) sum.add(each);
      for (const each of others) sum.add(each, -1);
      expect(sum.get() + 0).toBe(a + b + 0);
    }),
    { numRuns: runs(300) },
  );
});

test('an index serves the filters, and reads only the rows of the result', async () => {
  const store = await openStore();
  const indexes = [['state', 'size'], ['owner', 'size'], ['tags', 'size'], 'title'] as const;
  const open = () => collection(store, defineCollection('tasks', fields, { indexes }));
  const { insert } = open();
  for (let i = 0; i < 60; i++) {
    const [state, tags] = [['open', 'busy', 'done'][i % 3], i % 2 === 0 ? ['even', `n${i % 10}`] : []];
    void insert({ id: `${i}`, title: `t${i}`, size: i, state, owner: i < 57 ? 'ann' : null, tags } as never);
  }
  await indexed(store);
  const first = (where: object): unknown[] =>
    Object.values(reading(store, open().query({ where, orderBy: ['size', 'desc'], limit: 3 }).ids.get));
  expect([
    first({ state: oneOf(['open', 'busy']) }),
    first({ owner: isEmpty() }),
    first({ tags: has(oneOf(['n4', 'even'])) }),
    first({ tags: isEmpty() }),
    first({ id: oneOf(['1', '2']) }),
    first({ title: startsWith('t58') }),
  ]).toEqual([
    [['58', '57', '55'], 3],
    [['59', '58', '57'], 3],
    [['58', '56', '54'], 3],
    [['59', '57', '55'], 3],
    [['2', '1'], 2],
    [['58'], 1],
  ]);
  const totals = [open().count({ where: { state: not('done') } }), open().sum('size', { where: { tags: has('n4') } })];
  expect(totals.map(({ get }) => Object.values(reading(store, get)))).toEqual([
    [40, 0],
    [174, 0],
  ]);
});
