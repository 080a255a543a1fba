/** What the readers of a member's records make of a deleted row: feeds, watches, exports, backups, undelete, moves and inspection. */
import { join } from 'node:path';
import { describe, expect, test, vi } from 'vitest';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import { Client, type Undeleted } from '../../../../src/api/client/index.ts';
import { collection, counter, defineCollection, ref, stock } from '../../../../src/app/collections/index.ts';
import { restoreCluster, type Space, type Store } from '../../../../src/index.ts';
import { all } from '../../../contract/feature.ts';
import { drain, linesOf } from '../../../support/features/feeds.ts';
import { openCluster, openMember } from '../../../support/features/spaces.ts';
import { findingsIn, findingsInDir } from '../../../support/storage/findings.ts';
import { afterEachTidy, later, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const shelves = defineCollection('shelves', { name: '', note: '', views: counter() });
const products = defineCollection('products', { left: stock(), shelf: ref(shelves, { onDelete: 'cascade' }) });

const tablesOf = (data: Store | Space, prefix = '') => ({
  shelves: collection(data, prefix ? shelves.under(prefix) : shelves),
  products: collection(data, prefix ? products.under(prefix) : products),
});

async function fill(data: Store | Space, prefix = '') {
  const tables = tablesOf(data, prefix);
  await tables.shelves.insert({ id: 's', name: 'Drinks', views: 5 });
  await tables.products.insert({ id: 'tea', shelf: 's', left: 7 });
  return tables;
}

function shownIn(data: Store | Space, prefix = ''): string {
  const tables = tablesOf(data, prefix);
  return [
    ...tables.shelves
      .query()
      .get()
      .map(({ name, views }) => `${name} ${views}`),
    ...tables.products
      .query()
      .get()
      .map(({ id, left }) => `${id} ${left}`),
  ].join(', ');
}

const WHOLE = 'Drinks 5, tea 7';

const engineOf = (store: Store) => hostOf(store).context!.observed!.engine;
const collected = (store: Store) => until(() => engineOf(store).tombstones(1).length === 0);

async function offlineCopyOf(store: Store): Promise<Store> {
  const leaf = await openStore({ storage: 'memory', role: 'leaf', join: [String(store.address)] });
  await leaf.synced();
  await leaf.pauseSync();
  return leaf;
}

async function arrive(leaf: Store): Promise<void> {
  await leaf.resumeSync();
  await leaf.synced();
}

/** Returns a function that resumes a watch until it has seen the latest write, and gives the fields that are present. */
function watcherOf(store: Store, prefix: string): () => Promise<string[]> {
  const present = new Set<string>();
  let since = 'start';
  let count = 0;
  return async () => {
    await store.register(`${prefix}~end`).set(++count);
    const watch = store.watch(prefix, { since });
    let [isListing, endCount] = [false, 0];
    for await (const item of watch) {
      since = item.clock;
      if (item.type === 'listing-begins') present.clear();
      if (!('key' in item)) isListing = item.type === 'listing-begins';
      else if (item.key.endsWith('~end')) endCount++;
      else present[item.isPresent ? 'add' : 'delete'](`${item.key} ${item.fields.join()}`);
      // The second write is reported after all that the watch had to catch up with.
      if (endCount === 1 && !isListing) void store.register(`${prefix}~end`).set(++count);
      if (endCount > 1) break;
    }
    return [...present].filter((each) => !/~(edited|trashed)/.test(each)).sort();
  };
}

describe('a feed and a watch', () => {
  test('a feed reports the row and its child as deleted, and whole again after a restore', async () => {
    const store = await openMember();
    const tables = await fill(store);
    await using feed = store.feed('all');
    await drain(feed);
    await tables.shelves.delete('s');
    expect(linesOf(await drain(feed))).toEqual(['delete shelves/s', 'delete products/tea']);
    await tables.shelves.restore('s');
    expect(await drain(feed)).toMatchObject([
      { key: 'shelves/s', value: { name: 'Drinks', views: 5 }, fieldTypes: { views: ['counter'] } },
      { key: 'products/tea', value: { left: 7 } },
    ]);
    await tables.shelves.delete('s');
    await tables.shelves.insert({ id: 's', name: 'Food', views: 1 });
    await tables.shelves.purge('s', { force: true });
    await until(() => [...engineOf(store).marks.keysUnder('')].length === 0);
    const last = new Map((await drain(feed)).map((change) => ['key' in change && change.key, change]));
    expect(last.get('products/tea')?.type).toBe('delete');
    expect(last.get('shelves/s')).toHaveProperty('value', { id: 's', name: 'Food', note: '', views: 1 });
  });

  test('a resumed watch learns of a delete, and of a restore whose tombstones are gone', async () => {
    const store = await openMember();
    const tables = await fill(store);
    const look = watcherOf(store, 'products/');
    const whole = ['id', 'left', 'shelf'].map((field) => `products/tea ${field}`);
    expect(await look()).toEqual(whole);
    await tables.shelves.delete('s');
    expect(await look()).toEqual([]);
    await tables.shelves.restore('s');
    await collected(store);
    expect(await look()).toEqual(whole);
  });

  test('both learn of a child that a late move has saved', async () => {
    const store = await openMember();
    const tables = await fill(store);
    await tables.shelves.insert({ id: 'other' });
    const leaf = await offlineCopyOf(store);
    await tablesOf(leaf).products.update('tea', { shelf: 'other' });
    await tables.shelves.delete('s');
    const look = watcherOf(store, 'products/');
    await using feed = store.feed('typed', { collection: products });
    await drain(feed as never);
    expect(await look()).toEqual([]);
    await arrive(leaf);
    expect(await drain(feed as never)).toContainEqual(
      expect.objectContaining({ row: { id: 'tea', left: 7, shelf: 'other' } }),
    );
    expect(await look()).toHaveLength(3);
  });
});

test('an export has only what no delete covers, and an import over the deleted ids adds nothing old', async () => {
  const store = await openMember();
  const tables = await fill(store);
  const before = await all(store.export());
  const leaf = await offlineCopyOf(store);
  await tablesOf(leaf).shelves.delete('s');
  await tables.shelves.update('s', { views: { add: 2 } });
  await arrive(leaf);
  expect((await all(store.export())).filter(({ fields }) => fields?.[0] !== '~edited')).toEqual([
    { key: 'shelves/s', fields: ['views'], type: 'counter', value: 2 },
  ]);
  await store.import(before);
  expect(shownIn(store)).toBe(WHOLE);
  expect(await store.import(before)).toMatchObject({ written: 0 });
});

test('after the restore of backups, a deleted row is still in the trash and a restored one shows', async () => {
  const [dirs, limits] = [[temporaryDir(), temporaryDir()], { slotCount: 1024 }];
  const [ann, bob] = (await openCluster(2, { limits, each: (at) => ({ backups: { dir: dirs[at]! } }) })) as [
    Store,
    Store,
  ];
  const [kept, gone] = [await fill(ann, 'kept/'), await fill(ann, 'gone/')];
  await kept.shelves.delete('s');
  await ann.synced();
  for (const store of [ann, bob]) await store.backups.take();
  await kept.shelves.restore('s');
  await gone.shelves.delete('s');
  await collected(ann);
  await ann.backups.take();
  for (const store of [ann, bob]) await store.close();
  const dir = join(temporaryDir(), 'restored');
  await restoreCluster({ dir, from: dirs });
  const store = await openMember({ dir, limits });
  expect([shownIn(store, 'kept/'), shownIn(store, 'gone/')]).toEqual([WHOLE, '']);
  expect(tablesOf(store, 'gone/').shelves.trashed.get()).toHaveLength(1);
  await tablesOf(store, 'gone/').shelves.restore('s');
  expect(shownIn(store, 'gone/')).toBe(WHOLE);
  await store.close();
  expect(await findingsInDir(dir)).toEqual([]);
});

describe('undelete', () => {
  async function shop() {
    const store = await openMember({ backups: { dir: temporaryDir() } });
    const tables = await fill(store);
    const backup = await store.backups.take();
    const undelete = async (prefix: string, more: object = {}) =>
      (
        await new Client(String(store.address)).request<Undeleted>('POST', '/v1/undelete', {
          body: { prefix, ...more },
        })
      ).json;
    return { store, tables, backup, undelete };
  }

  test.each(['', 'shelves/'])(
    'under "%s" takes a row out of the trash, with its children and later edits',
    async (prefix) => {
      const { store, tables, undelete } = await shop();
      await tables.shelves.update('s', { views: { add: 1 } });
      await tables.shelves.delete('s');
      for (const _ of [1, 2]) await store.backups.take();
      const plan = await undelete(prefix, { dryRun: true });
      expect([plan.restored.keys.toSorted(), shownIn(store)]).toEqual([['products/tea', 'shelves/s'], '']);
      expect(await undelete(prefix)).toEqual(plan);
      expect([shownIn(store), tables.shelves.trashed.get()]).toEqual(['Drinks 6, tea 7', []]);
      expect((await undelete(prefix)).restored.count).toBe(0);
    },
  );

  test('copies a purged row, and its child survives the end of the purge', async () => {
    const { store, tables, undelete } = await shop();
    await tables.shelves.delete('s');
    await tables.shelves.purge('s');
    expect((await undelete('')).restored.count).toBe(2);
    expect(shownIn(store)).toBe(WHOLE);
    await tables.shelves.purge('s', { force: true });
    await until(() => [...engineOf(store).marks.keysUnder('')].length === 0);
    expect(shownIn(store)).toBe(WHOLE);
  });

  test('copies a row if the trash has a later one with its id, and the copy can be deleted and restored', async () => {
    const { store, tables, undelete } = await shop();
    await tables.shelves.delete('s');
    await tables.shelves.insert({ id: 's', name: 'Food', views: 1 });
    await tables.shelves.delete('s');
    await undelete('');
    expect(shownIn(store)).toBe(WHOLE);
    await tables.shelves.delete('s');
    await tables.shelves.restore('s');
    expect(shownIn(store)).toBe(WHOLE);
  });
});

describe('a move', () => {
  async function moving() {
    const [store] = (await openCluster(1)) as [Store];
    const move = () => new Client(String(store.address)).spaces.move({ prefix: 't/', to: 't' });
    return { store, tables: await fill(store, 't/'), space: await store.space('t'), move };
  }

  test('leaves a deleted row whole in the trash, says so, and takes it after a restore', async () => {
    const { store, tables, space, move } = await moving();
    const leaf = await offlineCopyOf(store);
    await tablesOf(leaf, 't/').shelves.update('s', { name: 'Teas' });
    await tables.shelves.delete('s');
    await arrive(leaf);
    expect(await move()).toMatchObject({ moved: 0, leftCount: 0, trashed: 1 });
    await tables.shelves.restore('s');
    expect(await move()).toMatchObject({ leftCount: 0 });
    expect([shownIn(space), [...store.keys('t/')]]).toEqual(['Teas 5, tea 7', []]);
  });

  test('takes a row with a reused id, without what its predecessor had', async () => {
    const { store, tables, space, move } = await moving();
    await tables.shelves.delete('s');
    await tables.shelves.insert({ id: 's', name: 'Food', views: 1 });
    for (const _ of [1, 2]) expect(await move()).toMatchObject({ leftCount: 0, isStillWritten: false });
    expect([shownIn(space), [...store.keys('t/')]]).toEqual(['Food 1', []]);
  });

  test("carries a late delete to the space's trash once, and hides nothing that was written there", async () => {
    const { store, space, move } = await moving();
    const leaf = await offlineCopyOf(store);
    await tablesOf(leaf, 't/').shelves.delete('s');
    await move();
    await tablesOf(space).shelves.update('s', { note: 'Cold', views: { add: 2 } });
    await arrive(leaf);
    expect(await move()).toMatchObject({ moved: 2, leftCount: 0, isStillWritten: false });
    expect([shownIn(space), [...space.keys()]]).toEqual(['', ['shelves/s']]);
    expect(space.map('shelves/s').toObject()).toMatchObject({ note: 'Cold', views: 2 });
    await tablesOf(space).shelves.restore('s');
    expect(await move()).toMatchObject({ moved: 0, leftCount: 0 });
    expect(shownIn(space)).toBe('Drinks 7, tea 7');
  });

  test('carries a late delete and a new row with the same id', async () => {
    const { store, space, move } = await moving();
    const leaf = await offlineCopyOf(store);
    await tablesOf(leaf, 't/').shelves.delete('s');
    await tablesOf(leaf, 't/').shelves.insert({ id: 's', name: 'Food', views: 1 });
    await move();
    await arrive(leaf);
    expect(await move()).toMatchObject({ leftCount: 0 });
    expect(shownIn(space)).toBe('Food 1');
  });
});

test('inspection lists a deleted value as hidden, and not as data or a conflict', async () => {
  const store = await openMember({ name: 'shop' });
  const tables = await fill(store);
  await tables.shelves.delete('s');
  await tables.shelves.insert({ id: 's', name: 'Food' });
  await tables.shelves.delete('s');
  const client = new Client(String(store.address));
  const get = async (path: string, query = {}) =>
    (await client.request<{ items: unknown[] }>('GET', path, { query })).json.items;
  expect([
    await get('/v1/keys'),
    await get('/v1/find', { what: 'conflicts' }),
    await get('/v1/find', { what: 'large', bytes: 1 }),
  ]).toEqual([[], [], []]);
  const why = 'hidden by the delete of "shelves/s" by shop; it can be restored';
  expect(await get('/v1/explain/shelves%2Fs', { field: 'name' })).toMatchObject([
    { isPresent: false, dots: ['Drinks', 'Food'].map((value) => ({ value, outcome: 'hidden', why })) },
  ]);
  expect(await get('/v1/explain/shelves%2Fs', { field: '~d' })).toMatchObject([
    { isPresent: false, dots: [{ outcome: 'remembered' }, { outcome: 'remembered' }] },
  ]);
  await store.flush();
  expect(findingsIn(engineOf(store).store)).toEqual([]);
});

test("a deleted row's value that expires is removed, and the row can still be restored", async () => {
  const store = await openMember();
  const tables = await fill(store);
  await store.map('shelves/s').field('note').register().set('brief', { ttlMs: 60_000 });
  await tables.shelves.delete('s');
  vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + 600_000, shouldAdvanceTime: true });
  later(() => vi.useRealTimers());
  await until(() => engineOf(store).expired(Date.now(), 1).length === 0);
  await tables.shelves.restore('s');
  expect(shownIn(store)).toBe(WHOLE);
});
