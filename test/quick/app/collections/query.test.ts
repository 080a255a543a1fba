/** Live queries on a collection. */
import fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import {
  collection,
  counter,
  defineCollection,
  field,
  type RowOf,
  anything,
} from '../../../../src/app/collections/index.ts';
import { runs } from '../../../support/effort.ts';
import { openPair } from '../../../support/features/pair.ts';
import { afterEachTidy, codeThrown, later, openStore } from '../../../support/stores.ts';

afterEachTidy();

const todos = defineCollection('todos', { title: '', done: false, votes: counter(), due: field<Date | null>(null) });
type Todo = RowOf<typeof todos>;

test('filters, sorts as people expect, and limits', async () => {
  const c = collection(await openStore(), todos);
  for (const [i, title] of ['banana', 'Cherry', 'Äpfel', 'date'].entries())
    c.insert({ id: `${i}`, title, done: i === 3, votes: i % 2, due: i === 0 ? null : new Date(10 - i) });
  const ids = (options: Parameters<typeof c.query>[0]): string => c.query(options).ids.get().join('');
  expect(ids({ orderBy: 'title' })).toBe('2013');
  expect(ids({ where: { done: false }, orderBy: ['title', 'desc'], limit: 2 })).toBe('10');
  expect(ids({ orderBy: [['votes', 'desc'], 'due'] })).toBe('3102');
  expect(ids({ where: { due: new Date(8), done: anything() } })).toBe('2');
  expect(ids({ range: { votes: { gte: 1, lt: anything() }, due: anything() } })).toBe('13');
  expect(ids({ where: ({ title }) => title.includes('e'), orderBy: (a, b) => a.title.length - b.title.length })).toBe(
    '321',
  );
  expect(c.query({ where: { done: true }, limit: 1 })).toBe(c.query({ limit: 1, where: { done: true } }));
  for (const bad of [
    { where: { titel: 1 } },
    { where: { title: undefined } },
    { range: { votes: undefined } },
    { range: { votes: { lt: undefined } } },
    { orderBy: 'x' },
    { orderBy: [['title', 'up']] },
    { limit: -1 },
    { sort: 1 },
  ])
    expect(codeThrown(() => c.query(bad as never))).toBe('InvalidOption');
});

test('one change tests one row, wakes one row, and leaves the ids alone', async () => {
  const store = await openStore();
  const c = collection(store, todos);
  store.batch(() => {
    for (let i = 0; i < 1_000; i++) c.insert({ id: `${i}`, title: `t${i}` });
  });
  const where = vi.fn(({ done }: Todo) => !done);
  const query = c.query({ where, orderBy: 'title' });
  const [onRows, onIds, onRow, onTop] = [vi.fn(), vi.fn(), vi.fn(), vi.fn()];
  query.subscribe(onRows);
  query.ids.subscribe(onIds);
  c.query({ orderBy: 'title', limit: 3 }).subscribe(onTop);
  for (const id of query.ids.get()) c.row(id).subscribe(onRow);
  const before = query.get();
  vi.clearAllMocks();
  await c.update('500', { votes: { add: 1 } });
  expect([where, onRows, onRow, onIds, onTop].map(({ mock }) => mock.calls.length)).toEqual([1, 1, 1, 0, 0]);
  expect(query.get().filter((row, i) => row !== before[i])).toEqual([c.get('500')]);
});

test('a long result stays sorted while rows are added, moved and deleted', async () => {
  const store = await openStore();
  const c = collection(store, todos);
  const { ids } = c.query({ orderBy: 'votes' });
  later(ids.subscribe(() => {}));
  const all = Array.from({ length: 2_000 }, (_, i) => i);
  store.batch(() => all.slice(0, 1_000).map((i) => c.insert({ id: `${i}`, votes: (i * 7) % 2_000 })));
  store.batch(() => all.slice(1_000).map((i) => c.insert({ id: `${i}`, votes: (i * 7) % 2_000 })));
  const sorted = all.toSorted((a, b) => ((a * 7) % 2_000) - ((b * 7) % 2_000)).map(String);
  expect(ids.get()).toEqual(sorted);
  store.batch(() => sorted.slice(0, 1_200).map(c.delete));
  c.update(sorted.at(-1)!, { votes: -1 });
  expect(ids.get()).toEqual([sorted.at(-1), ...sorted.slice(1_200, -1)]);
});

test('a query recovers after its function has thrown', async () => {
  const c = collection(await openStore(), todos);
  const query = c.query({ where: ({ title }) => JSON.parse(title) as boolean });
  c.insert({ id: 'a', title: 'true' });
  expect(query.get()).toHaveLength(1);
  c.insert({ id: 'b', title: '{' });
  c.insert({ id: 'c', title: 'true' });
  expect(query.get).toThrow(SyntaxError);
  c.delete('b');
  expect(query.ids.get()).toEqual(['a', 'c']);
});

const operation = fc.tuple(fc.boolean(), fc.nat(5), fc.nat(5), fc.nat(4));

test('after any history of two replicas, each query equals a fresh read of the store', async () => {
  await fc.assert(
    fc.asyncProperty(
      fc.array(fc.array(operation, { maxLength: 15 }), { minLength: 2, maxLength: 6 }),
      async (rounds) => {
        const { a, b, sync } = await openPair();
        const sides = [a, b].map((store) => {
          const c = collection(store, todos);
          const top = c.query({ where: { done: false }, orderBy: [['votes', 'desc'], 'title'], limit: 4 });
          const copy = new Map<string, Todo>();
          // One side is polled and the other subscribes.
          if (store === a) later(top.subscribe(() => {}));
          later(c.onChange((changes) => changes.forEach(({ id, row }) => (row ? copy.set(id, row) : copy.delete(id)))));
          const check = (): void => {
            const fresh = [...store.keys('todos/')]
              .map((key) => store.map(key).toObject() as Todo)
              .filter(({ id }) => id !== undefined)
              .map(({ id, title, done, votes, due }) => ({ id, title, done, votes: votes ?? 0, due }));
            expect(c.query().get()).toEqual(fresh);
            expect(Object.fromEntries(copy)).toEqual(Object.fromEntries(fresh.map((row) => [row.id, row])));
            const open = fresh.filter(({ done }) => !done);
            const best = open.sort((x, y) => y.votes - x.votes || x.title.localeCompare(y.title)).slice(0, 4);
            expect([top.get(), top.ids.get()]).toEqual([best, best.map(({ id }) => id)]);
          };
          return { store, c, check };
        });
        for (const round of rounds) {
          for (const [isA, kind, n, value] of round) {
            const { store, c, check } = sides[isA ? 0 : 1]!;
            const id = `${n}`;
            if (kind === 0) c.delete(id);
            else if (c.get(id) === undefined) c.insert({ id, title: `${value}` });
            else if (kind < 5)
              c.update(id, [{ title: `${value}` }, { done: value < 2 }, { votes: value }, {}][kind - 1]!);
            else
              store.batch(() => {
                if (value % 2 === 1) for (let i = 0; i < 70; i++) c.delete(`m${i}`);
                if (value % 2 === 0)
                  for (let i = 0; i < 70; i++) if (!c.get(`m${i}`)) c.insert({ id: `m${i}`, votes: i % 3 });
              });
            check();
          }
          await sync();
          for (const { check } of sides) check();
        }
        await Promise.all([a.close(), b.close()]);
      },
    ),
    { numRuns: runs(4) },
  );
});
