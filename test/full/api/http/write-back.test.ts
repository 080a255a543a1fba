/** Writing back what was read changes nothing, and an edit of it changes only what was edited. */
import { expect, test } from 'vitest';
import { Client, fromJson, type Json } from '../../../../src/api/client/index.ts';
import { collection, counter, defineCollection, rowRules, set } from '../../../../src/app/collections/index.ts';
import { cellDraftOf, valueOfDraft } from '../../../../src/console/data/table/drafts.ts';
import { readRow, type Row } from '../../../../src/console/data/table/rows.ts';
import { isEditable, saveCell } from '../../../../src/console/data/table/save.ts';
import { generateKey, issueToken, type OpenOptions, type Store } from '../../../../src/index.ts';
import { Random } from '../../../../src/testing/kit/random.ts';
import { runs } from '../../../support/effort.ts';
import { nextSeed } from '../../../support/seeds.ts';
import { openCluster, holdersOf } from '../../../support/features/spaces.ts';
import { afterEachTidy, openStore } from '../../../support/stores.ts';
import { fill, KINDS, recordsOf } from '../../../support/replicas/typed-data.ts';

afterEachTidy();

const products = defineCollection('products', { price: 0, stock: counter(), tags: set<string>() });
const CUP = 'products/cup?type=map';
const HOUR = { ttlMs: 3_600_000 };

function over({ port }: Store, { base = 'keys', headers = {} } = {}) {
  const url = `http://127.0.0.1:${port}`;
  const ask = async (path: string, init?: RequestInit) => {
    const response = await fetch(`${url}/v1/${base}/${path}`, {
      ...init,
      headers: { 'content-type': 'application/json', ...headers },
    });
    return (await response.json()) as { value: Record<string, Json>; dots?: string[]; code?: string; ttlMs?: number };
  };
  return {
    url,
    ask,
    get: async (path: string) => (await ask(path)).value,
    put: (path: string, value: unknown, more = {}) =>
      ask(path, { method: 'PUT', body: JSON.stringify({ value, ...more }) }),
  };
}

async function node(options: OpenOptions = {}) {
  const store = await openStore({ storage: 'memory', listen: { port: 0 }, ...options });
  const rows = collection(store, products);
  await rows.insert({ id: 'cup', price: 6, stock: 20, tags: ['red'] });
  return { store, rows, ...over(store) };
}

test('a PUT of what GET returned writes nothing, for any nesting of types', async () => {
  const { store, ask, put } = await node();
  const random = new Random(nextSeed());
  for (let run = 0; run < runs(60); run++) {
    const key = `k${run}`;
    await store.batch(() => fill(store.key(key), random, random.pick(['counter', 'set', 'list', 'map', 'map'])));
    const [{ type } = { type: '' }] = store.key(key).things();
    const { value, ttlMs } = await ask(`${key}?type=${type}`);
    // Such a map is written like a register, and has its own test.
    if (ttlMs !== undefined) continue;
    const others = type !== 'map' ? [] : Array.isArray(value) ? ['type=list'] : ['type=map&merge'];
    for (const query of ['', `type=${type}`, ...others])
      expect(await put(`${key}?${query}`, value), `${key}?${query}`).toMatchObject({ dots: [] });
  }
});

test('a PUT with one changed field writes only that field, for any other fields', async () => {
  const { store, get, put } = await node();
  const random = new Random(nextSeed());
  for (let run = 0; run < runs(30); run++) {
    const key = `k${run}:`;
    await store.batch(() => {
      store.map(key).set('price', 6);
      for (const kind of ['map', random.pick(KINDS)] as const) fill(store.key(key), random, kind);
    });
    const before = await recordsOf(store, key);
    expect((await put(`${key}?type=map`, { ...(await get(`${key}?type=map`)), price: 7 })).dots).toHaveLength(1);
    expect(await recordsOf(store, key)).toEqual(
      before.map((item) => (item.fields?.[0] === 'price' ? { ...item, value: 7 } : item)),
    );
  }
});

test('the client and the table of the console write nothing for what they have read', async () => {
  const { store, rows, url } = await node();
  const [client, random] = [new Client(url), new Random(nextSeed())];
  const ids = Array.from({ length: runs(20) }, (_, run) => `p${run}`);
  for (const id of ids) {
    await rows.insert({ id, price: random.next(), stock: random.int(3), tags: ['b', 'a'].slice(random.int(3)) });
    await store.batch(() => fill(store.key(`products/${id}`), random, 'map'));
  }
  const { fingerprint } = store.status();
  const remote = collection(client, products);
  for (const id of ids) {
    const { price, stock, tags } = (await remote.get(id))!;
    await remote.update(id, { price, stock, tags });
    const row = (await readRow(client, `products/${id}`)) as Row;
    const off = { field: 'off', type: 'flag-disable-wins', value: false } as const;
    for (const column of [...row.fields, off].filter((cell) => isEditable(row, cell) && cell.value !== null)) {
      const shown = fromJson(column.value);
      const value = valueOfDraft(cellDraftOf(column.type === 'counter' ? BigInt(shown as number) : shown));
      await saveCell(client, { row, column, value, operationId: id });
    }
  }
  expect(store.status().fingerprint).toBe(fingerprint);
});

test('a row keeps its counter and its set, and refuses a value that they cannot hold', async () => {
  const { store, rows, get, put } = await node();
  await put(CUP, { ...(await get(CUP)), price: 7 });
  expect(rows.get('cup')).toEqual({ id: 'cup', price: 7, stock: 20, tags: ['red'] });
  await put(CUP, { id: 'cup', price: 7, stock: 15, tags: ['blue'] });
  for (const wrong of [{ stock: '15' }, { stock: 1.5 }, { stock: null }, { tags: 'blue' }])
    expect(await put(`${CUP}&merge`, { price: 9, ...wrong })).toMatchObject({ code: 'TypeMismatch', status: 409 });
  expect(await put(`${CUP}&merge`, { price: 9, stock: 1 }, HOUR)).toMatchObject({ code: 'InvalidTtl' });
  expect(rows.get('cup')).toEqual({ id: 'cup', price: 7, stock: 15, tags: ['blue'] });
  // As after `update`, a concurrent delete leaves no partial row.
  expect(store.map('products/cup').field('~edited').flag().get()).toBe(true);
});

test('a rule sees only the changed fields, and a retry does not count again', async () => {
  const key = generateKey();
  const validate = rowRules(products, { update: ({ changed }) => !changed.includes('price') || 'It is fixed.' });
  const { store, rows } = await node({ key, validate });
  const authorization = `Bearer ${issueToken(key, { user: 'ann', write: [''] })}`;
  const { get, put } = over(store, { headers: { authorization, 'idempotency-key': 'once' } });
  const cup = await get(CUP);
  expect(await put(CUP, { ...cup, price: 1 })).toMatchObject({ code: 'WriteRefused' });
  await put(CUP, { ...cup, stock: 25 });
  await rows.update('cup', { stock: { add: -1 } });
  await put(CUP, { ...cup, stock: 25 });
  expect(rows.get('cup')).toMatchObject({ price: 6, stock: 24 });
});

test('a list reads as any array that is written to it', async () => {
  const { store, put } = await node();
  const random = new Random(nextSeed());
  const list = store.map('m').field('steps').list();
  await list.push(0);
  for (let run = 0; run < runs(100); run++) {
    const steps = Array.from({ length: random.between(1, 8) }, () => random.int(8));
    await put('m?type=map', { steps });
    expect([...list]).toEqual(steps);
  }
});

test('list items keep their ids and types, or the write is refused', async () => {
  const { store, put } = await node();
  const list = store.list('l');
  for (const n of [1, 2, 3]) await list.add().map().field('n').counter().add(n);
  const items = () => Array.from(list.items(), (item) => [item.id, item.map().field('n').counter().get()]);
  const [a, b, c] = items().map(([id]) => id);
  expect((await put('l?type=map', [{ n: 3 }, { n: 1 }, { n: 5 }])).dots).toHaveLength(3);
  expect(await put('l?type=map', [{ n: 3 }, { n: 6 }])).toMatchObject({ code: 'TypeMismatch' });
  expect(items().flat()).toEqual([c, 3, a, 1, b, 5]);
});

test('a stale copy of a document does not replace its later edits', async () => {
  const { store, get, put } = await node();
  const chunk = store.map('note').field('~doc:yjs:writer.0').register();
  await chunk.set(Uint8Array.of(1));
  const stale = await get('note?type=map');
  await chunk.set(Uint8Array.of(2));
  expect((await put('note?type=map', { ...stale, title: 'Tea' })).dots).toHaveLength(1);
  expect(chunk.get()).toEqual(Uint8Array.of(2));
});

test('a map that expires as a whole does so until a PUT omits the time to live that a read has', async () => {
  const { store, ask, put } = await node();
  for (const [b, more, expiringCount] of [
    [2, {}, 0],
    [2, HOUR, 2],
    [3, {}, 0],
    [2, { ttlMs: null }, 0],
  ] as const) {
    await put('m?type=map', { a: 1, b: 2 }, HOUR);
    await put('m?type=map', { a: 1, b }, more);
    expect((await recordsOf(store, 'm')).filter(({ expiresMs }) => expiresMs)).toHaveLength(expiringCount);
  }
  await put('m?type=map&merge', { a: 1 }, HOUR);
  await put('m?type=map&merge', { a: 1 });
  expect((await ask('m?type=register&field=a')).ttlMs).toBeUndefined();
  await put('m?type=map', { a: 1, b: 2 }, HOUR);
  const { value, ttlMs } = await ask('m?type=map');
  await put('m?type=map', value, { ttlMs });
  expect((await ask('m?type=map')).ttlMs).toBeGreaterThan(0);
});

test('a PUT that changes nothing still needs its quorum, also in a named space and on a leaf', async () => {
  const stores = await openCluster(3, { copies: 2 });
  const { holders, others } = holdersOf(stores, 'shop');
  const [holder, second, other] = [...holders, ...others] as [Store, Store, Store];
  const leaf = await openStore({ storage: 'memory', role: 'leaf', listen: { port: 0 }, join: [over(holder).url] });
  await leaf.ready();
  const routes = [over(other, { base: 'spaces/shop/keys' }), over(holder), over(leaf)];
  for (const { put } of routes) {
    await put('m?type=map&w=all&timeoutMs=60000', { a: 1 });
    expect(await put('m?type=map&w=all&timeoutMs=60000', { a: 1 })).toMatchObject({
      dots: [],
      acknowledged: expect.arrayContaining([second.status().node]),
    });
  }
  await second.close();
  for (const { put } of routes.with(0, over(holder, { base: 'spaces/shop/keys' })))
    for (const value of [{ a: 2 }, { a: 2 }, {}, {}])
      expect(await put('m?type=map&w=all&timeoutMs=20', value)).toMatchObject({ code: 'QuorumNotReached' });
});

test('a first value becomes a counter or set if the collection has one there, through PUT and import', async () => {
  const { store, rows, url, get, put } = await node();
  const values = { price: 2, stock: 5, tags: ['new'] };
  for (const id of ['a', 'b', 'c']) await rows.insert({ id });
  await put('products/a?type=map&merge', values);
  for (const id of ['b', 'new']) await put(`products/${id}?type=map`, { id, ...values });
  const items = ['c', 'imported'].flatMap((id) =>
    Object.entries({ id, ...values }).map(([name, value]) => ({
      key: `products/${id}`,
      fields: [name],
      type: 'register',
      value,
    })),
  );
  const body = JSON.stringify({ items, keep: 'types' });
  await fetch(`${url}/v1/import`, { method: 'POST', headers: { 'content-type': 'application/json' }, body });
  for (const id of ['a', 'b', 'c', 'new', 'imported']) expect(rows.get(id)).toEqual({ id, ...values });
  await put('products/zero?type=map', { id: 'zero', stock: 0 });
  expect(await get('products/zero?type=map')).toEqual({ id: 'zero', stock: 0 });
  await put('products/no-row?type=map', values);
  expect(store.map('products/no-row').field('stock').register().get()).toBe(5);
});

test('a PUT takes the whole response of a GET, and still refuses unknown fields', async () => {
  const { store, rows, ask } = await node();
  const send = (path: string, body: object) => ask(path, { method: 'PUT', body: JSON.stringify(body) });
  await store.key('list').list().push('a');
  for (const path of [CUP, 'products/cup', 'products/cup?field=stock', 'products/cup?field=tags&type=set', 'list']) {
    const read = await ask(path);
    expect(await send(path, read), path).toMatchObject({ dots: [] });
    expect(await send(path, { ...read, ttlms: 5 }), path).toMatchObject({ code: 'InvalidRequest' });
  }
  const cup = await ask(CUP);
  await send('products/cup', { ...cup, value: { ...cup.value, stock: 3 } });
  expect(rows.get('cup')?.stock).toBe(3);
  await store.register('r').set('x', HOUR);
  for (const path of ['r', 'r?type=register']) {
    expect((await send(path, await ask(path))).code).toBeUndefined();
    expect(await ask('r?type=register')).toMatchObject({ value: 'x', ttlMs: expect.any(Number) });
  }
  await store.counter('r').add(1);
  expect(await send('r?type=counter', await ask('r'))).toMatchObject({ dots: [] });
  for (const body of [await ask('r'), { ...cup, type: 'mop' }, { key: 'r', values: [null] }])
    expect(await send('r', body)).toMatchObject({ code: 'InvalidRequest' });
  expect(await send('r?type=register', cup)).toMatchObject({ code: 'InvalidRequest' });
});

test('a PUT of a new row is refused if a counter or set of the collection cannot hold a value', async () => {
  const { store, put } = await node();
  for (const wrong of [{ stock: 1.5 }, { tags: 5 }])
    expect(await put('products/n?type=map', { id: 'n', ...wrong })).toMatchObject({ code: 'TypeMismatch' });
  expect(store.has('products/n')).toBe(false);
});
