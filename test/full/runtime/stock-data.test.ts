/** Stocks in exports, imports, moves, feeds and backups. No amount is lost or added twice. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, test, vi } from 'vitest';
import { Client, type MoveOptions } from '../../../src/api/client/index.ts';
import { transferOf } from '../../../src/api/http/data/transfer.ts';
import { collection, defineCollection, stock } from '../../../src/app/collections/index.ts';
import { expiringKey } from '../../../src/app/expiry/index.ts';
import { compact, type ExportedItem, restore, type Space, type Store } from '../../../src/index.ts';
import { collect } from '../../support/collect.ts';
import { drain } from '../../support/features/feeds.ts';
import { openCluster } from '../../support/features/spaces.ts';
import { afterEachTidy, openStore, temporaryDir, until } from '../../support/stores.ts';

afterEachTidy();

const PRODUCTS = defineCollection('products', { left: stock() });
/** A holder that never answers. */
const AWAY = 'abc';

const openOne = async (): Promise<Store> => (await openCluster(1))[0] as Store;
const clientOf = (store: Store): Client => new Client(String(store.address));

describe('export and import', () => {
  const ITEMS: ExportedItem[] = [
    { key: 'pot', type: 'stock', value: 3 },
    { key: 'products/a', fields: ['id'], type: 'register', value: 'a' },
    { key: 'products/a', fields: ['left'], type: 'stock', value: 0 },
  ];

  test('a stock is one item, and a repeated import does not bring back what was sold', async () => {
    const store = await openStore();
    await store.stock('gone').add(1);
    await store.delete('gone');
    expect(await store.import(ITEMS)).toEqual({ written: 3, unchanged: 0, expired: 0 });
    await store.stock('pot').give(AWAY, 1);
    expect(await collect(store.export())).toEqual(ITEMS);
    await store.stock('pot').take(2);
    expect(await store.import(ITEMS)).toEqual({ written: 0, unchanged: 2, expired: 0, keptStocks: 1 });
    expect(store.stock('pot').get()).toBe(1);
    for (const item of [{ value: -1 }, { value: '3' }, { type: 'counter', fields: ['~stock:1:ab+'] }] as const)
      await expect(store.import([{ key: 'x', type: 'stock', value: 1, ...item }])).rejects.toMatchObject({
        code: 'InvalidItem',
      });
  });

  test('a shortfall is kept, so the next addition covers it', async () => {
    const [store, other] = [await openOne(), await openOne()];
    await store.stock('pot').allowShortfall();
    await store.stock('pot').take(2, { hasHappened: true });
    const items = await collect(store.export());
    expect(items).toEqual([{ key: 'pot', type: 'stock', value: 0, allowsShortfall: true, shortfall: 2 }]);
    for (const _ of [1, 2]) await clientOf(other).import(items);
    await other.stock('pot').add(5);
    expect(other.stock('pot').get()).toBe(3);
  });

  test.each(['an absent member has a share', 'it allowed a shortfall'])(
    'a deleted stock does not start again unasked if %s',
    async (reason) => {
      const [store, other] = (await openCluster(3)) as [Store, Store];
      const isAbsent = reason.includes('absent');
      await (isAbsent ? store.stock('pot').add(5) : store.stock('pot').allowShortfall());
      const { holder } = other.stock('pot');
      if (isAbsent) await other.close();
      await until(() => store.status().members.some(({ peer }) => peer?.link === null) === isAbsent);
      await store.stock('pot').give(holder, store.stock('pot').share);
      await store.delete('pot');
      await expect(clientOf(store).import(ITEMS)).rejects.toMatchObject({ code: 'ShareUnreachable' });
      expect([...store.keys()]).toEqual([]);
    },
  );

  test('a late addition to a deleted row does not bring its stock into the imported one', async () => {
    const store = await openOne();
    await collection(store, PRODUCTS).insert({ id: 'a', left: 10 });
    const till = await openStore({ storage: 'memory', role: 'leaf', join: [String(store.address)] });
    await till.synced();
    await till.pauseSync();
    await collection(till, PRODUCTS).update('a', { left: { add: 5 } });
    await collection(store, PRODUCTS).delete('a');
    await store.import(ITEMS.slice(1));
    await till.resumeSync();
    await till.synced();
    expect(collection(store, PRODUCTS).get('a')).toEqual({ id: 'a', left: 0 });
  });

  test('the same import on each member adds once, and a plain column follows the stocks of other rows', async () => {
    const stores = await openCluster(3);
    for (const store of stores) await clientOf(store).import(ITEMS);
    const [store] = stores as [Store];
    const items = ['a', 'b'].flatMap((id) => [
      { key: `products/${id}`, fields: ['left'], type: 'register', value: 4 },
      { key: `products/${id}`, fields: ['id'], type: 'register', value: id },
    ]);
    const { json: result } = await clientOf(store).request('POST', '/v1/import', { body: { items, keep: 'types' } });
    expect(result).toMatchObject({ written: 2, keptStocks: 1 });
    await store.synced();
    expect(store.stock('pot').get()).toBe(3);
    expect(collection(store, PRODUCTS).query().get()).toEqual([
      { id: 'a', left: 0 },
      { id: 'b', left: 4 },
    ]);
  });
});

describe('a move', () => {
  const move = (store: Store, options: Partial<MoveOptions> = {}) =>
    clientOf(store).spaces.move({ prefix: 't/', to: 't', ...options });

  /** Makes all writes from number `failAt` on fail. Returns whether the move has succeeded. */
  async function moveUntilWrite(failAt: number, store: Store, space: Space): Promise<boolean> {
    let count = 0;
    const spies = [store, space as unknown as Store].map((each) => {
      const { node } = transferOf(each);
      const original = node.write.bind(node);
      return vi.spyOn(node, 'write').mockImplementation((...values) => {
        if (++count >= failAt) throw new Error('killed');
        return original(...values);
      });
    });
    const isDone = await move(store, { to: space.name }).then(
      () => true,
      () => false,
    );
    for (const spy of spies) spy.mockRestore();
    return isDone;
  }

  test.each([0, 1, 5])('keeps a shortfall of 2 if any write fails, and the source then gets %i more', async (added) => {
    const store = await openOne();
    for (let failAt = 1, isDone = false; !isDone; failAt++) {
      const [source, space] = [store.stock('t/pot'), await store.space(`t${failAt}`)];
      await source.allowShortfall();
      await source.take(2, { hasHappened: true });
      isDone = await moveUntilWrite(failAt, store, space);
      if (added > 0) await source.add(added);
      expect(await move(store, { to: space.name })).toMatchObject({ leftCount: 0 });
      const pot = space.stock('pot');
      expect([pot.get() - pot.shortfall, source.exists], `write ${failAt}`).toEqual([added - 2, false]);
    }
  });

  test('collects the shares of all members, and leaves nothing to sell', async () => {
    const stores = await openCluster(3, { copies: 2 });
    for (const store of stores) await store.stock('t/pot').add(4);
    const [first] = stores as [Store];
    await collection(first, PRODUCTS.under('t/')).insert({ id: 'a', left: 2 });
    for (const store of stores) await store.synced();
    expect(await move(first)).toMatchObject({ moved: 3, leftCount: 0 });
    for (const store of stores) {
      await store.synced();
      await expect(store.stock('t/pot').take(1)).rejects.toMatchObject({ code: 'SoldOut' });
    }
    const space = await first.space('t');
    await space.refresh('pot', { r: 'all' });
    await space.stock('pot').take(12);
    expect([space.stock('pot').get(), collection(space, PRODUCTS).get('a')?.left]).toEqual([0, 2]);
    await first.stock('t/pot').add(1);
    await move(first);
    expect(await clientOf(first).space('t').stock('pot').get({ r: 'all' })).toBe(1);
  });

  test('is refused while a share is unreachable, and spends nothing', async () => {
    const store = await openOne();
    await store.stock('t/cup').add(1);
    await store.stock('t/pot').add(3);
    await store.stock('t/pot').give(AWAY, 1);
    await expect(move(store)).rejects.toMatchObject({
      code: 'ShareUnreachable',
      message: expect.stringMatching(/t\/pot.*abc/),
    });
    expect([store.stock('t/cup').share, store.stock('t/pot').share]).toEqual([1, 2]);
    expect([...(await store.space('t')).keys()]).toEqual([]);
  });

  test.each([false, true])(
    'can be repeated after any write fails, while the target sells (TTL: %s)',
    async (hasTtl) => {
      const store = await openOne();
      let movingCount = 0;
      for (let failAt = 1; ; failAt++) {
        await store.stock('t/pot').add(5);
        if (hasTtl) await expiringKey(store, 't/pot').expire(3_600_000);
        const [to, space] = [`t${failAt}`, await store.space(`t${failAt}`)];
        const isDone = await moveUntilWrite(failAt, store, space);
        const sold = space.stock('pot').get();
        expect(store.stock('t/pot').share + sold, `write ${failAt}`).toBeLessThanOrEqual(5);
        for (const { holder, state } of (await store.inspect().stock('t/pot'))?.shares ?? []) {
          if (state === 'self') continue;
          // The target may have this share already, so reclaiming it would double the amount.
          expect(state).toBe('moving');
          await expect(store.reclaimStock(holder)).rejects.toMatchObject({ code: 'InvalidOption' });
          await expect(clientOf(store).reclaimStock(holder)).rejects.toMatchObject({ status: 400 });
          if (movingCount++ === 0) await expect(move(store, { to: 'other' })).rejects.toThrow('Repeat that move first');
        }
        await space.stock('pot').take(sold);
        expect(await move(store, { to })).toMatchObject({ leftCount: 0 });
        expect([sold + space.stock('pot').get(), [...store.keys('t/')]], `write ${failAt}`).toEqual([5, []]);
        expect(expiringKey(space, 'pot').ttlMs() !== undefined).toBe(hasTtl);
        if (isDone) return expect([failAt > 4, movingCount > 1]).toEqual([true, true]);
      }
    },
  );

  test.each([
    [{ prefer: 'source' }, 5],
    [{ prefer: 'target' }, 2],
    [{ addsCounters: true }, 7],
  ] as const)('into another stock is a conflict, which %j settles', async (options, amount) => {
    const store = await openOne();
    const space = await store.space('t');
    await Promise.all([store.stock('t/pot').add(5), space.stock('pot').add(2)]);
    expect((await move(store)).left).toEqual([{ key: 't/pot', type: 'stock', reason: 'conflict' }]);
    expect(store.stock('t/pot').share).toBe(5);
    await move(store, options);
    expect([space.stock('pot').get(), store.stock('t/pot').get()]).toEqual([amount, 0]);
  });
});

test('a feed follows takes, but not transfers', async () => {
  const store = await openStore();
  const products = collection(store, PRODUCTS);
  await products.insert({ id: 'a', left: 5 });
  await using feed = store.feed('till');
  await drain(feed);
  await products.stock('a', 'left').give(AWAY, 1);
  await store.stock('pot').add(3);
  expect(await drain(feed)).toEqual([
    { type: 'set', space: null, key: 'pot', valueType: 'stock', value: 3, writer: expect.anything() },
  ]);
  await products.update('a', { left: { take: 2 } });
  const [change] = await drain(feed);
  expect(PRODUCTS.fromFeed('products/a', change as never)?.row).toEqual({ id: 'a', left: 3 });
});

test('a backup and a compaction keep the ledger, and a restored store holds no share', async () => {
  const [dir, other] = [temporaryDir(), temporaryDir()];
  const store = await openStore({ dir });
  await store.stock('pot').add(5);
  await store.stock('pot').take(2);
  await store.stock('gone').add(9);
  await store.delete('gone');
  const shares = store.stock('pot').shares();
  await writeFile(join(other, 'backup'), store.backup());
  await store.close();
  await compact({ dir, salvage: true });
  await restore({ dir: join(other, 'data'), files: [join(other, 'backup')] });
  for (const [each, share] of [
    [dir, 3],
    [join(other, 'data'), 0],
  ] as const) {
    const opened = await openStore({ dir: each });
    await opened.stock('gone').add(1);
    expect([opened.stock('pot').shares(), opened.stock('pot').share, opened.stock('gone').get()]).toEqual([
      shares,
      share,
      1,
    ]);
    expect((await collect(opened.inspect().verify())).at(-1)).toMatchObject({ data: { isGood: true } });
  }
});
