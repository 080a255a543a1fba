/** `POST /v1/batch`, through `hearsay/client` and from Python. */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { type BatchOperation, Client } from '../../../../src/api/client/index.ts';
import { collection, counter, defineCollection, rowRules, set } from '../../../../src/app/collections/index.ts';
import { generateKey, issueToken, type OpenOptions, type Store } from '../../../../src/index.ts';
import { holdersOf, openCluster, openMember } from '../../../support/features/spaces.ts';
import { afterEachTidy, openStore, until } from '../../../support/stores.ts';
import { findTool } from '../../../support/tools.ts';

afterEachTidy();

const orders = defineCollection('orders', { item: '', count: counter(), tags: set<string>() }, { isOrdered: true });
const ADD: BatchOperation = { key: 'n', type: 'counter', op: 'add', amount: 2 };
const ROW: BatchOperation = { key: 'orders/1', type: 'row', op: 'insert', edits: [] };

const urlOf = ({ port }: Store): string => `http://127.0.0.1:${port}`;

async function node(options: OpenOptions = {}): Promise<{ store: Store; client: Client }> {
  const store = await openMember(options);
  return { store, client: new Client(urlOf(store)) };
}

test('a batch writes every type in order, and later operations see earlier ones', async () => {
  const { store, client } = await node();
  await store.register('old').set(1);
  await client.batch([
    { key: 'r', op: 'set', value: { at: new Date(0), big: 1n }, ttlMs: 60_000 },
    { key: 'f', type: 'flag', op: 'set', value: true },
    ADD,
    { key: 'm', type: 'map', op: 'set', value: { a: 1, b: 2 } },
    { key: 'm', fields: ['b'], op: 'delete' },
    { key: 'm', fields: ['tags'], type: 'set', op: 'add', value: 'x' },
    { key: 'm', type: 'map', op: 'set', value: { tags: ['y'] }, merge: true },
    { key: 'l', type: 'list', op: 'insert', value: 'a' },
    { key: 'l', type: 'list', op: 'insert', value: 'b' },
    { key: 'l', type: 'list', op: 'move', index: 1, to: 0 },
    { key: 'old', op: 'delete' },
  ]);
  expect(store.register('r').get()).toEqual({ at: new Date(0), big: 1n });
  expect([store.flag('f').get(), store.counter('n').get(), store.has('old')]).toEqual([true, 2, false]);
  expect(store.map('m').toObject()).toEqual({ a: 1, tags: ['y'] });
  expect([...store.map('m').field('tags').set()]).toEqual(['y']);
  expect(store.list('l').slice()).toEqual(['b', 'a']);
  expect(await client.batch([])).toEqual({ dots: [] });
});

test("a collection's operations validate, and write the rows that a store reads", async () => {
  const { store, client } = await node();
  const rows = collection(client, orders);
  for (const id of ['a', 'b']) await rows.insert({ id });
  const inserts = [];
  for (const item of ['x', 'y', 'z']) inserts.push(await rows.toInsert({ item, count: 2, tags: ['new'] }));
  await client.batch([...inserts, await rows.toUpdate('a', { count: { add: 3 } }), rows.toDelete('b')]);
  expect(collection(store, orders).query().get()).toEqual([
    { id: 'a', item: '', count: 3, tags: [] },
    ...inserts.map(({ id }, at) => ({ id, item: 'xyz'[at], count: 2, tags: ['new'] })),
  ]);
  await expect(rows.toInsert({ item: 3 as never })).rejects.toMatchObject({ code: 'InvalidRow' });
  await expect(rows.toUpdate('b', {})).rejects.toMatchObject({ code: 'NotFound' });
  for (const wrong of [() => {}, [Promise.resolve(ADD)]])
    await expect(client.batch(wrong as never)).rejects.toMatchObject({ code: 'InvalidOption' });
});

test('an operation that fails cancels the batch, and the error names it', async () => {
  const { store, client } = await node();
  await client.batch([ROW]);
  const { fingerprint } = store.status();
  const wrong: [string, object][] = [
    ['RowExists', ROW],
    ['NotFound', { ...ROW, key: 'orders/2', op: 'update' }],
    ['ItemUnknown', { key: 'l', type: 'list', op: 'move', index: 3, to: 0 }],
    ['InvalidAmount', { ...ADD, amount: 0.5 }],
    ['InvalidTtl', { key: 'r', op: 'set', value: 1, ttlMs: -1 }],
    ['InvalidRequest', { key: 'r', op: 'set' }],
    ['InvalidRequest', { key: 'r', op: 'add' }],
    ['InvalidRequest', { ...ADD, value: 1 }],
    ['InvalidRequest', { ...ROW, op: 'set' }],
    ['InvalidRequest', { key: 'r', op: 'delete', value: 1 }],
  ];
  for (const [code, operation] of wrong) {
    for (const idempotencyKey of [undefined, 'k'])
      await expect(client.batch([ADD, operation as never], { idempotencyKey })).rejects.toMatchObject({
        code,
        facts: { operation: 1 },
      });
  }
  expect(store.status().fingerprint).toBe(fingerprint);
});

test('a batch has limits on its operations and on what they read', async () => {
  const { store, client } = await node();
  await expect(client.batch(Array(1_001).fill(ADD))).rejects.toThrow('1000 items');
  await client.batch(Array(1_000).fill(ADD));
  await store.batch(() => {
    for (let i = 0; i < 300; i++) void store.map('m').field('large').set().add(i);
  });
  const clear: BatchOperation = { key: 'm', fields: ['large'], type: 'set', op: 'delete' };
  await expect(client.batch([ADD, ...Array(999).fill(clear)])).rejects.toThrow('records that the batch reads');
  expect(store.counter('n').get()).toBe(2_000);
});

test('the delete of a row that is gone keeps the edits that a device has yet to get back', async () => {
  const { store, client } = await node();
  const device = await openStore({ storage: 'memory', role: 'leaf', join: [String(store.address)] });
  await device.batch(() => {
    void device.map('orders/1').field('~edited').flag().enable();
    for (let i = 0; i < 300; i++) void device.map('orders/1').set(`f${i}`, i);
  });
  await until(() => store.map('orders/1').get('f0') === 0);
  const remove = collection(client, orders).toDelete('1');
  await client.batch([remove]);
  expect(store.map('orders/1').get('f0')).toBe(0);
});

test('a token must cover every key, and a rule validates the batch as a whole', async () => {
  const key = generateKey();
  const validate = rowRules(orders, { insert: ({ after }) => after.item !== 'bad' || 'That is bad.' });
  const { store } = await node({ key, validate });
  const client = new Client(urlOf(store), {
    token: issueToken(key, { user: 'ann', write: ['orders/'], read: ['n'] }),
  });
  const rows = collection(client, orders);
  const [good, bad] = [await rows.toInsert({ item: 'tea' }), await rows.toInsert({ item: 'bad' })];
  await expect(client.batch([good, ADD])).rejects.toMatchObject({ code: 'NotPermitted', facts: { operation: 1 } });
  for (const idempotencyKey of [undefined, 'k'])
    await expect(client.batch([good, bad], { idempotencyKey })).rejects.toMatchObject({ code: 'WriteRefused' });
  expect([...store.keys('')]).toEqual([]);
  const first = await client.batch([good], { idempotencyKey: 'k' });
  expect(await client.batch([good], { idempotencyKey: 'k' })).toEqual(first);
  await expect(client.batch([good], { idempotencyKey: 'other' })).rejects.toMatchObject({ code: 'RowExists' });
});

test('a retry is applied once by any member that has the first attempt, also through a forwarder', async () => {
  const stores = await openCluster(3, { copies: 2 });
  const { holders, others } = holdersOf(stores, 'shop');
  const batch = [ADD, ROW, { key: 'l', type: 'list', op: 'insert', value: 1 } as const];
  const options = { w: 'all', idempotencyKey: 'sale' } as const;
  for (const spaceOf of [(client: Client) => client, (client: Client) => client.space('shop')]) {
    const [first, ...rest] = [...others, ...holders].map((store) => spaceOf(new Client(urlOf(store))));
    const session = first!.session();
    const { dots, acknowledged } = await session.batch(batch, options);
    expect(session.token).toBeDefined();
    expect(acknowledged).toHaveLength(first instanceof Client ? 3 : 2);
    for (const space of rest) {
      expect(await space.batch(batch, options)).toMatchObject({ dots });
      expect([await space.counter('n').get(), await space.list('l').get()]).toEqual([2, [1]]);
    }
  }
});

test('a member that lacks the first attempt applies a retry again, and it counts once when they meet', async () => {
  const [a, b] = [await node(), await node()];
  for (const { client } of [a, b]) await client.batch([ADD], { idempotencyKey: 'sale' });
  const sums = (): number[] => [a, b].map(({ store }) => store.counter('n').get());
  expect(sums()).toEqual([2, 2]);
  // Both attempts count only for a moment. This addition tells the final sum from the one before the members meet.
  await b.store.counter('n').add(10);
  b.store.join(a.store.address as string);
  await until(() => sums().every((sum) => sum === 12));
});

test('the quorum of a batch covers the values that it found already stored', async () => {
  const { store, client } = await node();
  const other = await openMember({}, [store]);
  await other.ready();
  await store.with({ w: 'all' }).register('met').set(true);
  await other.close();
  const batch: BatchOperation[] = [{ key: 'm', type: 'map', op: 'set', value: { a: 1 } }];
  for (const _ of [1, 2])
    await expect(client.batch(batch, { w: 'all', timeoutMs: 20 })).rejects.toMatchObject({ code: 'QuorumNotReached' });
  expect(store.map('m').get('a')).toBe(1);
});

test('without a holder, a sloppy batch is stored only if every operation can be a hint', async () => {
  const { holders, others } = holdersOf(await openCluster(2, { copies: 1 }), 'shop');
  await holders[0]?.close();
  const space = new Client(urlOf(others[0] as Store)).space('shop');
  await expect(space.batch([ADD, ROW], { sloppy: true })).rejects.toMatchObject({ code: 'SpaceUnavailable' });
  expect(await space.batch([ADD, { key: 'r', op: 'set', value: 1 }], { sloppy: true })).toMatchObject({
    isSloppy: true,
  });
});

test('`types` gives the first row of a collection its counters and sets', async () => {
  const { store, client } = await node();
  const value = { id: '1', item: 'tea', count: 2, tags: ['new'] };
  const put = (key: string, body: object): Promise<unknown> =>
    client.request('PUT', `/v1/keys/${key}`, { query: { type: 'map' }, body });
  const types = { count: 'counter', tags: 'set' };
  for (const _ of [1, 2]) await put('orders/1', { value, types });
  expect(collection(store, orders).get('1')).toEqual(value);
  for (const wrong of [{ item: 'counter' }, { count: 'register' }])
    await expect(put('orders/1', { value, types: wrong })).rejects.toMatchObject({ code: 'TypeMismatch' });
  await expect(put('orders/1', { value, types: { count: 'int' } })).rejects.toMatchObject({ code: 'InvalidRequest' });
});

const python = findTool('python3');

test.skipIf(python === undefined)('the Python example reads, writes a batch once, and watches', async () => {
  const key = generateKey();
  const { store } = await node({ key });
  await store.counter('shop/takings').add(30);
  const script = fileURLToPath(new URL('../../../../examples/python/orders.py', import.meta.url));
  const token = issueToken(key, { user: 'till', write: ['shop/'] });
  const env = { ...process.env, HEARSAY_URL: urlOf(store), HEARSAY_TOKEN: token, no_proxy: '127.0.0.1' };
  const { stdout } = await promisify(execFile)(python as string, [script], { env, timeout: 30_000 });
  const [order] = store.keys('shop/orders/');
  expect(stdout.trim().split(/\r?\n/).sort()).toEqual([
    `changed: ${order} {'item': 'teapot', 'price': 12}`,
    'changed: shop/takings 42',
    'takings after: 42',
    'takings before: 30',
  ]);
});
