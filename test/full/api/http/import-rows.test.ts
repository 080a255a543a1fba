/** A row item of `POST /v1/import` means exactly its cells. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { Client, type Json } from '../../../../src/api/client/index.ts';
import { collection, counter, defineCollection, set } from '../../../../src/app/collections/index.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { open, type Store } from '../../../../src/index.ts';

const node = (): Promise<Store> => open({ storage: 'memory', listen: { port: 0, console: false } });

async function post(store: Store, body: object): Promise<object> {
  const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
  const response = await fetch(`http://127.0.0.1:${store.port}/v1/import`, init);
  const { error, ...counts } = (await response.json()) as { error?: { code: string; message: string } };
  return error === undefined ? counts : { code: error.code, message: error.message };
}

async function exported(store: Store, prefix = ''): Promise<object[]> {
  const items: object[] = [];
  for await (const item of store.export({ prefix })) items.push(item);
  return items;
}

const mostly = <T>(usual: T[], rare: T[]): fc.Arbitrary<T> =>
  fc.oneof({ arbitrary: fc.constantFrom(...usual), weight: 15 }, fc.constantFrom(...rare));

const ID = fc.constantFrom('a', 'b', 'ab', 'é');
const NAME = mostly(['x', 'y', '2020'], ['', '$x', '__proto__', 'ü\0', '~stock:1', 'n'.repeat(1_100)]);
const VALUE = mostly<Json>([1, 2, 'text'], [null, '[1]', [1], { a: 1 }, { $bigint: '7' }, { $bad: 1 }, '\ud800']);
const ROW = fc.tuple(ID, fc.uniqueArray(fc.tuple(NAME, VALUE), { maxLength: 3, selector: ([name]) => name }));
const STORED = fc.constantFrom<object | 'deleted'>(
  'deleted',
  { fields: ['x'], type: 'register', value: 1, expiresMs: 4e12 },
  { fields: ['x'], type: 'counter', value: 1 },
  { fields: ['y'], type: 'stock', value: 1 },
  { fields: ['y'], type: 'set', element: 1 },
  { fields: ['x'], type: 'flag' },
  { fields: ['x', 'y'], type: 'register', value: 1 },
  { type: 'register', value: 1 },
);
const STEP = fc.record({
  before: fc.array(fc.tuple(ID, STORED), { maxLength: 1 }),
  rows: fc.array(ROW, { minLength: 1, maxLength: 3 }),
  keep: mostly(['types'], ['expiry', undefined]),
});

test('rows and their cells give the same counts, errors and data, also when repeated', async () => {
  await using byRow = await node();
  await using byCell = await node();
  let runCount = 0;
  const property = fc.asyncProperty(fc.array(STEP, { minLength: 2, maxLength: 4 }), async (steps) => {
    const prefix = `table${runCount++}/`;
    for (const { before, rows, keep } of steps) {
      for (const store of [byRow, byCell])
        for (const [id, item] of before)
          await (item === 'deleted'
            ? store.map(prefix + id).delete('x')
            : post(store, { items: [{ key: prefix + id, ...item }] }));
      const items = rows.map(([id, fields]) => ({
        key: prefix + id,
        type: 'row',
        names: [...fields.map(([name]) => name), 'id'],
        values: [...fields.map(([, value]) => value), id],
      }));
      const cells = items.flatMap(({ key, names, values }) =>
        names.map((name, at) => ({ key, fields: [name], type: 'register', value: values[at] })),
      );
      for (let i = 0; i < 2; i++)
        expect(await post(byRow, { items, keep })).toEqual(await post(byCell, { items: cells, keep }));
      expect(await exported(byRow, prefix)).toEqual(await exported(byCell, prefix));
    }
  });
  await fc.assert(property, { numRuns: 50 });
}, 120_000);

test('rows with two faults get the same error as their cells', async () => {
  await using store = await node();
  await post(store, { items: [{ key: 't/a', type: 'row', names: ['id'], values: ['a'] }] });
  await post(store, { items: [{ key: 't/a', fields: ['y'], type: 'set', element: 1 }] });
  const rows = [
    { key: 't/b', type: 'row', names: ['n'.repeat(1_100), 'id'], values: [1, 'b'] },
    { key: 't/c', type: 'row', names: ['y', 'id'], values: [1, 'c'] },
  ];
  const cells = rows.flatMap(({ key, names, values }) =>
    names.map((name, at) => ({ key, fields: [name], type: 'register', value: values[at] })),
  );
  for (const items of [rows, cells])
    expect(await post(store, { items, keep: 'types' })).toMatchObject({ code: 'TypeMismatch' });
});

test('a malformed row or too many values refuse the whole request', async () => {
  await using store = await node();
  const row = { key: 'a', type: 'row', names: ['x'], values: [1] };
  const names = Array.from({ length: 1_000 }, (_, i) => `${i}`);
  for (const change of [
    { names: undefined },
    { values: [1, 2] },
    { names: [1] },
    { names: [], values: [] },
    { names: ['x', 'x'], values: [1, 2] },
    { expiresMs: 4e12 },
    { type: 'register', value: 1 },
    { names, values: names },
  ])
    expect(await post(store, { items: [row, { ...row, key: 'b', ...change }] })).toMatchObject({
      code: 'InvalidRequest',
    });
  expect(await exported(store)).toEqual([]);
  expect(await post(store, { items: [{ ...row, names, values: names }] })).toMatchObject({ written: 1_000 });
});

test('a new counter counts once if two members import it while apart', async () => {
  await using mine = await node();
  await using theirs = await node();
  for (const store of [mine, theirs]) {
    await store.import([{ key: 'hits', type: 'counter', value: 5 }]);
    collection(store, defineCollection('birds', { count: counter() }));
    await post(store, {
      keep: 'types',
      items: [{ key: 'birds/a', type: 'row', names: ['id', 'count'], values: ['a', -4] }],
    });
  }
  await theirs.counter('hits').add(1);
  mine.join(String(theirs.address));
  await mine.synced();
  expect([mine.counter('hits').get(), mine.map('birds/a').field('count').counter().get()]).toEqual([6, -4]);
});

test('an imported counter can be undone, and a batch takes 10,000', async () => {
  await using store = await node();
  const history = undoHistory(store);
  await store.import([{ key: 'hits', type: 'counter', value: 5 }]);
  await history.undo();
  expect(store.counter('hits').get()).toBe(0);
  const items = Array.from({ length: 10_000 }, (_, at) => ({ key: `n${at}`, type: 'counter', value: 1 }) as const);
  expect(await store.import(items)).toMatchObject({ written: 10_000 });
});

test("a new field gets its type from a collection of the member's program", async () => {
  await using store = await node();
  const rows = collection(store, defineCollection('birds', { count: counter(), tags: set() }));
  const value = { id: 'a', count: 4, tags: ['black'] };
  await new Client(`http://127.0.0.1:${store.port}`).request('PUT', '/v1/keys/birds/a', {
    query: { type: 'map' },
    body: { value },
  });
  expect([rows.get('a'), rows.problems.get()]).toEqual([value, []]);
});
