/** Stocks in rows, live values, undo and rules. */
import { createCollection } from '@tanstack/db';
import { createElement } from 'react';
import { renderToString } from 'react-dom/server';
import { describe, expect, expectTypeOf, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { refusedActions, refusedWrites } from '../../../../src/app/accounts/index.ts';
import { collection, defineCollection, rowRules, schemaRule, stock } from '../../../../src/app/collections/index.ts';
import { hearsayCollectionOptions } from '../../../../src/app/collections/tanstack.ts';
import { live, undoHistory } from '../../../../src/app/live/index.ts';
import { useValue } from '../../../../src/app/react/index.ts';
import { generateKey, issueToken, type OpenOptions, type Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { indexed } from '../../../support/features/indexes.ts';
import { openPair } from '../../../support/features/pair.ts';
import { afterEachTidy, codeThrown, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const PRODUCTS = defineCollection('products', { name: '', left: stock() }, { indexes: [['left']] });
const ORDERS = defineCollection('orders', { product: '', note: '' });
/** A holder that never answers. */
const AWAY = 'abc';

function shopIn(store: Store) {
  const [products, orders] = [collection(store, PRODUCTS), collection(store, ORDERS)];
  const sell = (id: string, take = 1) =>
    store.withStock(() => {
      void orders.insert({ id, product: 'pot' });
      void products.update('pot', { left: { take } });
    });
  return { store, products, orders, sell, left: () => products.get('pot')?.left };
}

async function openShop(options?: OpenOptions) {
  const shop = shopIn(await openStore(options));
  await shop.products.insert({ id: 'pot', left: 5 });
  return shop;
}

describe('a stock field', () => {
  test('is sold with its order, or neither is written', async () => {
    const { products, orders, sell, left } = await openShop();
    expectTypeOf(left()).toEqualTypeOf<number | undefined>();
    await sell('a', 4);
    await expect(sell('b', 2)).rejects.toMatchObject({ code: 'SoldOut' });
    await expect(products.update('pot', { name: 'Pot', left: { take: 2 } })).rejects.toMatchObject({ code: 'SoldOut' });
    await expect(products.update('none', { left: { take: 1 } })).rejects.toMatchObject({ code: 'SoldOut' });
    expect([products.get('pot'), orders.count().get()]).toEqual([{ id: 'pot', name: '', left: 1 }, 1]);
  });

  test('cannot be set, so a row that was read before a sale adds nothing', async () => {
    const { products, sell, left } = await openShop();
    const row = products.get('pot');
    await products.update('pot', { ...row, name: 'Pot' });
    await sell('a');
    for (const changes of [{ ...row }, { left: { add: -1 } }, { left: { take: 0.5 } }, { left: undefined }])
      expect(codeThrown(() => products.update('pot', changes))).toBe('InvalidRow');
    expect(codeThrown(() => products.insert({ left: -1 }))).toBe('InvalidRow');
    expect(left()).toBe(4);
  });

  test('moves in an index, and live values follow takes but not transfers', async () => {
    const { store, products, sell } = await openShop();
    await products.insert({ id: 'cup', left: 3 });
    await indexed(store);
    const low = products.query({ range: { left: { lt: 4 } }, orderBy: ['left'] });
    const [amounts, maps]: [number[], unknown[]] = [[], []];
    live(products.stock('pot', 'left')).subscribe((amount) => amounts.push(amount));
    live(store.map('products/pot')).subscribe((map) => maps.push(map['left']));
    expect(low.get().map(({ id }) => id)).toEqual(['cup']);
    await sell('a', 3);
    const rows = low.get();
    await products.stock('pot', 'left').give(AWAY, 1);
    expect(rows.map(({ id }) => id)).toEqual(['pot', 'cup']);
    expect(low.get()).toBe(rows);
    expect(products.count({ where: { left: 2 } }).get()).toBe(1);
    await products.delete('pot');
    expect([amounts, maps]).toEqual([
      [5, 2, 0],
      [5, 2, undefined],
    ]);
  });

  test('is a number in React, also before it exists', async () => {
    const { products, sell } = await openShop();
    const Left = ({ id }: { id: string }): string => JSON.stringify(useValue(products.stock(id, 'left')));
    const shown = () => ['pot', 'none'].map((id) => renderToString(createElement(Left, { id })));
    expect(shown()).toEqual(['5', '0']);
    await sell('a', 2);
    expect(shown()).toEqual(['3', '0']);
  });

  test.each([
    ['update', 'store'],
    ['handle', 'store'],
    ['update', 'client'],
    ['handle', 'client'],
  ])('starts anew, although an addition by %s has met the delete (insert by a %s)', async (way, inserter) => {
    const { a, b, sync } = await openPair();
    const [here, there] = [shopIn(a), shopIn(b)];
    await here.products.insert({ id: 'pot', left: 5 });
    await sync();
    void here.products.delete('pot');
    void (way === 'update'
      ? there.products.update('pot', { left: { add: 2 } })
      : there.products.stock('pot', 'left').add(2));
    await sync();
    expect([here.left(), here.products.problems.get()]).toEqual([undefined, []]);
    const products = inserter === 'store' ? here.products : collection(new Client(String(a.address)), PRODUCTS);
    await products.insert({ id: 'pot', left: 1 });
    await sync();
    expect([here.left(), there.left()]).toEqual([1, 1]);
  });

  test('starts anew while a large delete is still running', async () => {
    const { store } = await openShop();
    const nested = store.map('shelf').field('z').stock();
    await store.batch(() => {
      void nested.add(5);
      for (let i = 0; i < 3_000; i++) void store.map('shelf').set(`f${i}`, i);
    });
    await Promise.all([store.delete('shelf'), nested.add(1)]);
    expect(nested.get()).toBe(1);
  });

  test('is taken from by a TanStack mutation and by a client', async () => {
    const { store, left } = await openShop({ storage: 'memory', listen: { port: 0 } });
    const rows = createCollection(hearsayCollectionOptions(store, PRODUCTS));
    await rows.preload();
    await rows.update('pot', (draft) => void ((draft as { left: number }).left -= 2)).isPersisted.promise;
    const remote = collection(new Client(String(store.address)), PRODUCTS);
    await remote.update('pot', { left: { take: 1 } });
    await remote.insert({ id: 'cup', left: 7 });
    await expect(remote.update('pot', { left: { take: 3 } })).rejects.toMatchObject({ code: 'SoldOut' });
    for (const options of [{}, { idempotencyKey: 'sale' }])
      await expect(remote.update('gone', { left: { take: 1 } }, options)).rejects.toMatchObject({ code: 'SoldOut' });
    await expect(remote.update('gone', { left: { add: 1 } }, { idempotencyKey: 'in' })).rejects.toMatchObject({
      code: 'NotFound',
    });
    expect([left(), (await remote.query()).map((row) => row.left)]).toEqual([2, [7, 2]]);
  });
});

describe('undo', () => {
  test('reverts and repeats an insert, a sale, a delivery and a delete', async () => {
    const { store, products, orders, sell, left } = shopIn(await openStore());
    const { undo, redo } = undoHistory(store);
    const state = () => [left(), orders.count().get()];
    const states = [state()];
    for (const step of [
      () => products.insert({ id: 'pot', left: 5 }),
      () => sell('a', 2),
      () => products.update('pot', { left: { add: 4 } }),
      () => products.update('pot', { left: { take: 7 } }),
      () => products.delete('pot'),
      () => products.insert({ id: 'pot', left: 1 }),
    ]) {
      await step();
      states.push(state());
    }
    for (let pass = 0; pass < 2; pass++) {
      for (const expected of states.slice(0, -1).reverse()) expect([(await undo()) && state()]).toEqual([expected]);
      for (const expected of states.slice(1)) expect([(await redo()) && state()]).toEqual([expected]);
    }
  });

  test('writes nothing and keeps the step while the share is too small', async () => {
    const { store, products, orders, sell, left } = await openShop();
    const { undo, redo, canRedo } = undoHistory(store);
    await sell('a', 2);
    await undo();
    await products.stock('pot', 'left').give(AWAY, 4);
    expect(codeThrown(redo)).toBe('ShareTooSmall');
    expect([left(), orders.count().get(), canRedo.get()]).toEqual([5, 0, true]);
  });

  test('takes back the first addition to a plain stock', async () => {
    const store = await openStore();
    const { undo, redo } = undoHistory(store);
    await store.stock('pot').add(5);
    expect([(await undo()) && store.stock('pot').get(), (await redo()) && store.stock('pot').get()]).toEqual([0, 5]);
  });

  test('returns the items once, although two histories have the sale', async () => {
    const { store, products, left } = await openShop();
    const histories = [undoHistory(store), undoHistory(store)];
    await products.update('pot', { left: { take: 2 } });
    for (const { undo } of histories) await undo();
    expect(left()).toBe(5);
  });

  test('leaves a sale whose order somebody has changed, and a product that somebody has sold', async () => {
    const { a, b, sync } = await openPair();
    const [here, there] = [shopIn(a), shopIn(b)];
    const { undo } = undoHistory(a);
    await here.products.insert({ id: 'cup', left: 2 });
    await there.products.insert({ id: 'pot', left: 5 });
    await sync();
    await here.sell('a');
    await sync();
    await there.orders.update('a', { note: 'paid' });
    await there.products.update('cup', { left: { take: 1 } });
    await sync();
    for (const key of ['orders/a', 'products/cup']) expect(undo()?.skipped).toContain(key);
    expect([here.left(), here.orders.count().get(), here.products.get('cup')?.left]).toEqual([4, 1, 1]);
  });
});

describe('rules', () => {
  const key = generateKey();
  const token = issueToken(key, { user: 'ann', write: [''] });

  async function openTill() {
    const seen: unknown[] = [];
    const rule = rowRules(PRODUCTS, {
      update: ({ before, after, changed }) => seen.push([changed, before.left, after.left]) > 0 && after.left < 9,
    });
    const validate = [rule, schemaRule(PRODUCTS, { isStrict: true })];
    const member = await openShop({ storage: 'memory', key, listen: { port: 0 }, validate });
    const options = { role: 'leaf', dir: temporaryDir(), join: [String(member.store.address)], token } as const;
    const till = shopIn(await openStore(options));
    await till.store.synced();
    return { seen, member, till, options };
  }

  test('see takes and additions as updates, and no transfers', async () => {
    const { seen, member, till } = await openTill();
    await till.products.stock('pot', 'left').reserve(3);
    await till.sell('a', 2);
    await till.products.stock('pot', 'left').release();
    await till.store.synced();
    expect(seen).toEqual([[['left'], 5, 3]]);
    await till.products.update('pot', { left: { add: 20 } });
    const refused = refusedActions(till.store, [PRODUCTS]);
    await eventually(() => expect(refused.get()).toMatchObject([{ rows: [{ values: { left: { add: 20 } } }] }]));
    await until(() => till.left() === 3);
    expect(member.left()).toBe(3);
  });

  test('of the schema keep other types out of a stock field, and say what a row is', async () => {
    const { store, left } = await openShop({ storage: 'memory', listen: { port: 0 }, validate: schemaRule(PRODUCTS) });
    const client = new Client(`http://127.0.0.1:${store.port}`);
    const key = 'products/pot';
    const counted = client.batch([{ key, fields: ['left'], type: 'counter', op: 'add', amount: 5 }]);
    await expect(counted).rejects.toThrow('left: it is a stock, not a counter');
    await expect(client.batch([{ key, fields: ['left'], op: 'set', value: 9, type: 'register' }])).rejects.toThrow(
      'stock',
    );
    const whole = client.batch([{ key: 'products/cup', op: 'set', value: { id: 'cup' } }]);
    await expect(whole).rejects.toThrow('a row is a map, not a register');
    await client.batch([{ key, fields: ['views'], type: 'counter', op: 'add', amount: 1 }]);
    expect(left()).toBe(5);
  });

  test('keep an offline sale of a product that was deleted meanwhile', async () => {
    const { member, till, options } = await openTill();
    await till.products.stock('pot', 'left').reserve(2);
    await till.store.close();
    const away = shopIn(await openStore({ role: 'leaf', dir: options.dir, user: 'ann', token: () => null }));
    await away.sell('a', 2);
    await away.store.close();
    const { undo } = undoHistory(member.store);
    await member.products.delete('pot');
    const back = await openStore(options);
    await until(() => member.orders.count().get() === 1);
    await undo();
    expect([member.left(), refusedWrites(back).get()]).toEqual([3, []]);
  });
});
