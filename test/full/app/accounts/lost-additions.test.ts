/** A leaf gets back what it has added to the stock of a row that somebody has deleted concurrently. */
import { expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { refusedActions } from '../../../../src/app/accounts/index.ts';
import { collection, defineCollection, rowRules, stock } from '../../../../src/app/collections/index.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { generateKey, issueToken, type OpenOptions, type ProposedWrite, type Store } from '../../../../src/index.ts';
import { engineOf } from '../../../../src/testing/app/ledger.ts';
import { eventually } from '../../../support/eventually.ts';
import { afterEachTidy, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const PRODUCTS = defineCollection('products', { name: '', left: stock() });
const key = generateKey();

function shopIn(store: Store) {
  const products = collection(store, PRODUCTS);
  const refused = refusedActions(store, [PRODUCTS]);
  return {
    store,
    products,
    refused,
    add: (add: number) => products.update('pot', { left: { add } }),
    left: () => products.get('pot')?.left,
    listed: () =>
      refused.get().map(({ reason, rows, writes }) => [reason, ...rows.map((row) => row.values), ...writes]),
  };
}

const lost = (add: number) => ['The row was deleted.', { left: { add } }];

const storedAdditions = (store: Store) => [...engineOf(store).store.range('h\0\0sa\0', 'h\0\0sb')].length;

/** A member with five pots, and a device that can start again, online or offline. */
async function openShop(options?: OpenOptions) {
  const member = shopIn(await openStore({ storage: 'memory', key, listen: { port: 0 }, ...options }));
  await member.products.insert({ id: 'pot', left: 5 });
  const device = (user: string) => {
    const dir = temporaryDir();
    let store: Store | undefined;
    return async (state: 'online' | 'offline') => {
      await store?.close();
      const online = { join: [String(member.store.address)], token: issueToken(key, { user, write: [''] }) };
      store = await openStore({ role: 'leaf', dir, ...(state === 'online' ? online : { user, token: () => null }) });
      const shop = shopIn(store);
      if (state === 'online') await store.synced();
      return shop;
    };
  };
  return { member, device, start: device('ann') };
}

test('the additions of several offline runs are one item, without the saved ones', async () => {
  const { member, start } = await openShop();
  let till = await start('online');
  await till.add(100);
  await till.store.synced();
  for (const amount of [3, 4]) {
    till = await start('offline');
    await till.add(amount);
    await till.add(10);
  }
  await member.products.delete('pot');
  till = await start('online');
  expect(till.listed()).toEqual([lost(27)]);

  await till.refused.dismiss(till.refused.get()[0]!.id);
  till = await start('online');
  expect([till.left(), till.listed()]).toEqual([undefined, []]);
  await until(() => !member.products.stock('pot', 'left').exists);
  await member.products.purge('pot', { force: true });
  await until(() => storedAdditions(till.store) === 0);
  expect(till.listed()).toEqual([]);
});

test.each([
  ['add', 2],
  ['recount', 7],
] as const)(
  "a handle's %s is listed as unsaved too, and does not return once it is dismissed",
  async (name, amount) => {
    const { member, start } = await openShop();
    await start('online');
    await (await start('offline')).products.stock('pot', 'left')[name](amount);
    await member.products.delete('pot');
    const till = await start('online');
    expect(till.listed()).toEqual([lost(2)]);
    await till.refused.dismiss(till.refused.get()[0]!.id);
    expect((await start('online')).listed()).toEqual([]);
  },
);

test('an addition that the delete has seen is not listed, although another edit is', async () => {
  const { member, start } = await openShop();
  let till = await start('online');
  await till.add(2);
  await till.store.synced();
  await (await start('offline')).products.update('pot', { name: 'Pot' });
  await member.products.delete('pot');
  till = await start('online');
  expect(till.listed()).toEqual([['The row was deleted.', { name: 'Pot' }]]);
});

test('a delete that arrives while the till is off leaves the addition to it', async () => {
  const { member, device, start } = await openShop();
  const startOffice = device('bob');
  await startOffice('online');
  await (await startOffice('offline')).products.delete('pot');
  const till = await start('online');
  await till.add(2);
  await till.store.synced();
  await start('offline');
  await startOffice('online');
  expect(member.left()).toBeUndefined();
  const back = await start('online');
  expect(back.listed()).toEqual([lost(2)]);
});

test('the item disappears if the delete is undone', async () => {
  const { member, start } = await openShop();
  await start('online');
  await (await start('offline')).add(2);
  const { undo } = undoHistory(member.store);
  await member.products.delete('pot');
  const till = await start('online');
  expect(till.listed()).toEqual([lost(2)]);
  await undo();
  await eventually(() => expect([member.left(), till.left(), till.listed()]).toEqual([7, 7, []]));
});

test('the item stays if the id is inserted again, because that row has its own amount', async () => {
  const { member, start } = await openShop();
  await start('online');
  await (await start('offline')).add(2);
  await member.products.delete('pot');
  const till = await start('online');
  await member.products.insert({ id: 'pot', left: 1 });
  await until(() => till.left() === 1);
  await eventually(() => expect([member.left(), till.listed()]).toEqual([1, [lost(2)]]));
});

const INSERTS = {
  store: (store: Store) => collection(store, PRODUCTS).insert({ id: 'pot', left: 100 }),
  client: (store: Store) => {
    const client = new Client(String(store.address), { token: issueToken(key, { user: 'bob', write: [''] }) });
    return collection(client, PRODUCTS).insert({ id: 'pot', left: 100 });
  },
};

test.each([
  ['store', undefined],
  ['client', undefined],
  ['store', rowRules(PRODUCTS, { update: () => true })],
] as const)(
  'an addition that arrives after a new insert by a %s does not bring the old stock back',
  async (name, validate) => {
    const { member, start } = await openShop({ validate });
    await start('online');
    await (await start('offline')).add(2);
    await member.products.delete('pot');
    await INSERTS[name](member.store);
    let till = await start('online');
    await eventually(() => expect([member.left(), till.left(), till.listed()]).toEqual([100, 100, [lost(2)]]));

    await till.refused.dismiss(till.refused.get()[0]!.id);
    till = await start('online');
    await till.add(1);
    await till.store.synced();
    expect([member.left(), till.listed()]).toEqual([101, []]);
  },
);

test('neither does one that arrives after a redo, or after several generations, and the insert can still be undone', async () => {
  const { member, start } = await openShop();
  await start('online');
  await (await start('offline')).add(2);
  await member.products.delete('pot');
  await member.products.stock('pot', 'left').add(1);
  const { undo, redo } = undoHistory(member.store);
  await INSERTS.store(member.store);
  await undo();
  expect(member.products.stock('pot', 'left').exists).toBe(false);
  await redo();
  const till = await start('online');
  expect([member.left(), till.listed()]).toEqual([100, [lost(2)]]);
  await undo();
  expect(member.left()).toBeUndefined();
});

test('if the last addition is refused, the earlier ones are still listed', async () => {
  const validate = ({ type, added }: ProposedWrite) => type !== 'stock' || added !== 50 || 'Too many.';
  const { member, start } = await openShop({ validate });
  await start('online');
  const away = await start('offline');
  for (const amount of [1, 50]) await away.add(amount);
  await member.products.delete('pot');
  const till = await start('online');
  await eventually(() => expect(till.listed()).toEqual([lost(1), ['Too many.', { left: { add: 50 } }]]));
});

// In about a third of the runs, the member still has compensating writes to send after the refusal. `synced` must wait for them.
test('a refused addition is not in the sum', { repeats: 7 }, async () => {
  const validate = ({ type, added }: ProposedWrite) => type !== 'stock' || added !== 50 || 'Too many.';
  const { member, start } = await openShop({ validate });
  await start('online');
  const away = await start('offline');
  for (const amount of [1, 50, 2]) await away.add(amount);
  await member.products.delete('pot');
  const till = await start('online');
  expect(till.listed()).toEqual([['Too many.', { left: { add: 50 } }], lost(3)]);
});

test('a stock in a plain map outlives a concurrent delete, so nothing is listed', async () => {
  const { member, start } = await openShop();
  const shelf = ({ store }: { store: Store }) => store.map('shelf/1').field('left').stock();
  await member.store.batch(() => [member.store.map('shelf/1').set('id', 'A'), shelf(member).add(5)]);
  await start('online');
  await shelf(await start('offline')).add(2);
  await member.store.delete('shelf/1');
  const till = await start('online');
  expect([shelf(till).get(), till.listed()]).toEqual([7, []]);
});

test('a leaf stores one addition per stock while it is online, and none for an insert', async () => {
  const { start } = await openShop();
  const till = await start('online');
  await till.products.insert({ id: 'cup', left: 3 });
  for (let i = 0; i < 5; i++) {
    await till.add(1);
    await till.store.synced();
  }
  expect(storedAdditions(till.store)).toBe(1);
});
