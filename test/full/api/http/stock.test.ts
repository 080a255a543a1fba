/** Stocks over HTTP and `hearsay/client`, and in watches. */
import { expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { collection, defineCollection, stock } from '../../../../src/app/collections/index.ts';
import { generateKey, issueToken, type OpenOptions, type Store } from '../../../../src/index.ts';
import { holdersOf, openCluster } from '../../../support/features/spaces.ts';
import { shopWithLostMember } from '../../../support/features/stock-cluster.ts';
import { afterEachTidy, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const products = defineCollection('products', { name: '', left: stock() });

const clientOf = ({ port }: Store, token?: string): Client => new Client(`http://127.0.0.1:${port}`, { token });

async function node(options: OpenOptions = {}) {
  const store = await openStore({ name: 'till', storage: 'memory', listen: { port: 0 }, ...options });
  const ask = async (method: string, path: string, body?: unknown) => {
    const init = { method, headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
    const response = await fetch(`http://127.0.0.1:${store.port}/v1/${path}`, body === undefined ? { method } : init);
    return (await response.json()) as Record<string, unknown>;
  };
  return { store, ask, client: clientOf(store) };
}

test('a take is all or nothing, and its retry succeeds although it took the last item', async () => {
  const { client } = await node();
  const teapot = client.stock('teapot');
  expect([await teapot.get(), await teapot.report()]).toEqual([0, undefined]);
  expect(await teapot.add(3)).toMatchObject({ value: 3 });
  await expect(teapot.take(4)).rejects.toMatchObject({ code: 'SoldOut', status: 409, facts: { wanted: 4, left: 3 } });
  for (const amount of [-1, 0.5, Number.NaN])
    await expect(teapot.take(amount)).rejects.toMatchObject({ code: 'InvalidAmount' });
  const takeTwo = { key: 'teapot', type: 'stock', op: 'take', amount: 2 } as const;
  await expect(client.batch([takeTwo, takeTwo])).rejects.toMatchObject({ code: 'SoldOut' });
  const first = await teapot.take(3, { idempotencyKey: 'sale' });
  expect(await teapot.take(3, { idempotencyKey: 'sale' })).toEqual(first);
  await expect(teapot.take(1, { idempotencyKey: 'next' })).rejects.toMatchObject({ code: 'SoldOut' });
  await teapot.delete();
  expect(await client.key('teapot').things()).toEqual([]);
});

test('reads and listings show a stock as its amount', async () => {
  const { store, ask } = await node();
  await store.stock('cup').add(5);
  await store.stock('cup').take(2);
  await store.map('mixed').set('zz', 1);
  await store.map('mixed').set('~zz', 2);
  await store.stock('mixed').add(7);
  await store.map('row').field('left').stock().add(0);
  const cup = { type: 'map', kinds: ['stock'], value: 3 };
  expect(await ask('GET', 'keys/cup')).toEqual({ key: 'cup', values: [cup] });
  expect((await ask('GET', 'keys?values'))['items']).toEqual([
    { key: 'cup', ...cup },
    { key: 'mixed', type: 'map', kinds: ['map', 'stock'], value: { zz: 1, '~zz': 2, '~stock': 7 } },
    { key: 'row', type: 'map', value: { left: 0 } },
  ]);
  expect((await ask('GET', 'keys/cup?type=map&limit=5'))['items']).toEqual([]);
  expect((await ask('GET', 'rows/row'))['fields']).toEqual([{ ...cup, field: 'left', value: 0 }]);
  expect((await ask('GET', 'find?what=large&bytes=1&prefix=cup'))['items']).toMatchObject([{ type: 'stock' }]);
  expect((await ask('GET', 'explain/cup?type=stock'))['items']).toMatchObject([
    { type: 'stock', value: 3, accounts: [{ name: 'till', added: 5, taken: 2, share: 3, overdrawn: 0 }] },
  ]);
  const first = await ask('GET', 'explain/mixed?limit=2');
  expect(first['items']).toMatchObject([{ fields: ['zz'] }, { type: 'stock', value: 7 }]);
  expect((await ask('GET', `explain/mixed?after=${String(first['next'])}`))['items']).toMatchObject([{ value: 2 }]);
  await ask('DELETE', 'keys/mixed?type=stock');
  expect(store.map('mixed').toObject()).toEqual({ zz: 1, '~zz': 2 });
});

test('writing back what was read changes nothing, and is refused after a sale', async () => {
  const { store, ask } = await node();
  await collection(store, products).insert({ id: 'cup', name: 'Cup', left: 5 });
  await store.stock('plain').add(5);
  await store.map('mixed').set('a', 1);
  await store.stock('mixed').add(5);
  const stocks = [store.map('products/cup').field('left').stock(), store.stock('plain'), store.stock('mixed')];
  const paths = ['products/cup', 'products/cup?field=left', 'plain', 'plain?type=stock', 'mixed'];
  const writes: (readonly [string, unknown])[] = [['plain', { value: 5 }]];
  for (const path of paths) writes.push([path, await ask('GET', `keys/${path}`)]);
  for (const [path, body] of writes) expect(await ask('PUT', `keys/${path}`, body), path).toMatchObject({ dots: [] });
  for (const each of stocks) await each.take();
  for (const [path, body] of writes)
    expect(await ask('PUT', `keys/${path}`, body), path).toMatchObject({ code: 'TypeMismatch' });
  const edits = [{ field: 'left', type: 'register', op: 'set', value: 5 }];
  expect(await ask('POST', 'rows/products/cup', { op: 'update', edits })).toMatchObject({ code: 'TypeMismatch' });
  await ask('PUT', 'keys/products/cup?type=map&merge', { value: { name: 'Mug' } });
  expect(collection(store, products).get('cup')).toEqual({ id: 'cup', name: 'Mug', left: 4 });
  expect(stocks.map((each) => each.get())).toEqual([4, 4, 4]);

  await ask('PUT', 'keys/products/jug?type=map', { value: { id: 'jug', name: 'Jug', left: 2 } });
  await ask('PUT', 'keys/named?type=map', { value: { left: 6 }, types: { left: 'stock' } });
  expect(['products/jug', 'named'].map((key) => store.map(key).field('left').stock().get())).toEqual([2, 6]);
});

test('no route writes a record of a stock', async () => {
  const { store, ask } = await node();
  await store.stock('cup').add(5);
  await store.stock('cup').take(2);
  const line = `~stock:1:${store.stock('cup').holder}-`;
  const at = `cup?field=${encodeURIComponent(line)}`;
  const answers = [
    await ask('POST', `keys/${at}&type=counter`, { op: 'add', amount: -2 }),
    await ask('DELETE', `keys/${at}&type=counter`),
    await ask('PUT', 'keys/cup?field=~stock:2&type=flag', { value: true }),
    await ask('PUT', 'keys/cup?type=map&merge', { value: { [line]: 0 }, types: { [line]: 'counter' } }),
    await ask('POST', `resolve/${at}`, { seen: [], value: 0 }),
    await ask('POST', 'batch', { operations: [{ key: 'cup', fields: [line], type: 'counter', op: 'delete' }] }),
    await ask('POST', 'import', { items: [{ key: 'cup', fields: [line], type: 'counter', value: 0 }] }),
  ];
  expect(answers.map(({ status }) => status)).toEqual(answers.map(() => 400));
  expect(store.stock('cup').get()).toBe(3);
});

test('tokens limit who takes, lists and reclaims', async () => {
  const key = generateKey();
  const { store } = await node({ key });
  await store.stock('shop/cup').add(5);
  await store.stock('other').add(5);
  const as = (mode: 'read' | 'write') => clientOf(store, issueToken(key, { user: 'ann', [mode]: ['shop/'] }));
  const refused = { code: 'NotPermitted' };
  await expect(as('read').stock('shop/cup').take()).rejects.toMatchObject(refused);
  await expect(as('write').stock('other').take()).rejects.toMatchObject(refused);
  await expect(as('write').stock('other').report()).rejects.toMatchObject(refused);
  await expect(as('write').stocks().next()).rejects.toMatchObject(refused);
  await expect(as('write').reclaimStock('ab', { dryRun: true })).rejects.toMatchObject(refused);
  expect(await as('write').stock('shop/cup').take()).toMatchObject({ value: 4 });
});

test('a batch writes an order with takes from other members, or nothing, through any member of a space', async () => {
  const stores = await openCluster(3, { copies: 2 });
  const { holders, others } = holdersOf(stores, 'shop');
  const [first, second, outside] = [...holders, ...others].map((each) => clientOf(each).space('shop'));
  await collection(first!, products).insert({ id: 'cup', name: 'Cup', left: 4 }, { w: 'all' });
  await outside!.stock('teapot').add(3, { w: 'all' });
  const order = (id: string, teapots: number) =>
    second!.batch(
      [
        { key: `order:${id}`, op: 'set', value: 'paid' },
        {
          key: 'products/cup',
          type: 'row',
          op: 'update',
          edits: [{ field: 'left', type: 'stock', op: 'take', value: 4 }],
        },
        { key: 'teapot', type: 'stock', op: 'take', amount: teapots },
      ],
      { idempotencyKey: id, w: 'all' },
    );
  await expect(order('1', 4)).rejects.toMatchObject({ code: 'SoldOut', facts: { key: 'teapot' } });
  expect(await second!.register('order:1').get()).toBeUndefined();
  const { dots } = await order('2', 3);
  expect(await order('2', 3)).toMatchObject({ dots });
  expect(await collection(outside!, products).get('cup')).toEqual({ id: 'cup', name: 'Cup', left: 0 });
  const listed = [];
  for await (const { key, amount } of outside!.stocks()) listed.push([key, amount]);
  expect(listed).toEqual([
    ['products/cup', 0],
    ['teapot', 0],
  ]);
});

test('the share of a lost member is unreachable until it is reclaimed', async () => {
  const { till, cellar, lost } = await shopWithLostMember();
  const client = clientOf(till);
  const teapot = client.stock('teapot');
  await expect(teapot.take(10, { timeoutMs: 50 })).rejects.toMatchObject({
    code: 'ShareUnreachable',
    status: 409,
    message: expect.stringContaining(`cannot be reached: cellar has ${lost}.`),
    facts: { holders: [cellar], shares: [{ holder: cellar, name: 'cellar', share: lost }] },
  });
  expect((await teapot.report())?.shares).toContainEqual(
    expect.objectContaining({ name: 'cellar', state: 'unreachable', share: lost }),
  );
  expect(await client.reclaimStock(cellar, { dryRun: true })).toMatchObject({ amount: lost, isDryRun: true });
  expect(await client.reclaimStock(cellar)).toMatchObject({ amount: lost, stocks: [{ key: 'teapot' }] });
  expect(await teapot.take(10)).toMatchObject({ value: 0 });
});

test('a watch reports each new amount once, and no transfer', async () => {
  const { store, client } = await node();
  const cup = store.map('row').field('left').stock();
  await cup.add(5);
  await cup.take(1);
  const items = client.watch('', { since: 'start' });
  const next = async (): Promise<unknown> => (await items.next()).value;
  const change = { event: 'change', key: 'row', fields: ['left'], type: 'stock' };
  expect([await next(), await next(), await next()]).toMatchObject([
    { event: 'listing-begins' },
    { ...change, isPresent: true, value: 4 },
    { event: 'listing-ends' },
  ]);
  await store.batch(() => [cup.add(3), cup.take(1)]);
  expect(await next()).toMatchObject({ ...change, isPresent: true, value: 6 });
  await cup.give('ab', 2);
  await store.register('marker').set(1);
  expect(await next()).toMatchObject({ key: 'marker' });
  await store.delete('row');
  expect(await next()).toMatchObject({ ...change, isPresent: false });
  await items.return();
});

test("a member's status and metrics count the overdrafts of named spaces, also after a restart", async () => {
  const dir = temporaryDir();
  let [store] = (await openCluster(1, { dir })) as [Store];
  const space = await store.space('shop');
  await space.stock('cup').add(1);
  // The line of a holder that has spent a share twice.
  await space.map('cup').field('~stock:1:ab-').counter().add(3);
  await until(() => store.status().stock !== undefined);
  await space.close();
  await until(() => store.spaces.placement().local.loaded === 0);
  await store.close();
  [store] = (await openCluster(1, { dir })) as [Store];
  expect((await clientOf(store).status()).stock).toEqual({ overdrawn: 1, unpaid: 1, stranded: 0, spaces: ['shop'] });
  expect(await store.metrics()).toMatch(/^hearsay_stocks_unpaid 1$/m);
  await clientOf(store).space('shop').stock('cup').delete();
  await until(() => store.status().stock === undefined);
});
