/** Takes that have already happened: what allows them, how members settle them, and what is reported. */
import { expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { refusedActions } from '../../../../src/app/accounts/index.ts';
import { collection, defineCollection, rowRules, schemaRule, stock } from '../../../../src/app/collections/index.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { generateKey, issueToken, type OpenOptions, type ProposedWrite, type Store } from '../../../../src/index.ts';
import { collect } from '../../../support/collect.ts';
import { openLeaf, openProxied } from '../../../support/features/files.ts';
import { openCluster } from '../../../support/features/spaces.ts';
import { afterEachTidy, codeThrown, openStore, until } from '../../../support/stores.ts';

afterEachTidy();

const HAPPENED = { hasHappened: true };

const sell = (store: Store, order: string, amount: number) =>
  store.batch(() => [store.stock('teapot').take(amount, HAPPENED), store.register(order).set(amount)]);

const validated = (store: Store, compose: () => unknown) => store.with({ w: 'one' }).batch(compose);

async function shop(options: OpenOptions = {}, ofTill: OpenOptions = {}) {
  const { member, proxy } = await openProxied(options);
  await member.batch(() => [member.stock('teapot').add(5), member.stock('teapot').allowShortfall()]);
  await member.stock('ticket').add(5);
  return { member, proxy, till: await openLeaf(proxy.url, ofTill) };
}

test('an offline till sells without a share, and only a real shortfall is reported, with its orders', async () => {
  const { member, proxy, till } = await shop();
  proxy.cut();
  await sell(till, 'order:1', 2);
  proxy.mend();
  await until(() => member.stock('teapot').get() === 3);
  await until(() => member.stock('teapot').shares()[member.stock('teapot').holder] === 3);
  expect(member.status().stock).toBeUndefined();

  await sell(member, 'order:2', 3);
  const soldMs = Date.now();
  await until(() => Date.now() > soldMs);
  await sell(till, 'order:3', 1);
  await until(() => member.status().stock?.short === 1 && till.stock('teapot').shortfall === 1);
  const { holder } = till.stock('teapot');
  expect(await member.inspect().stock('teapot')).toMatchObject({
    amount: 0,
    shares: [],
    shortfall: { amount: 1, takes: [{ holder, amount: 1, keys: ['order:3'] }] },
  });
  expect([member.status().stock?.overdrawn, refusedActions(till).get()]).toEqual([0, []]);
  await expect(member.stock('teapot').take()).rejects.toMatchObject({ code: 'SoldOut' });

  await member.stock('teapot').add(4);
  await until(() => member.status().stock === undefined);
  await till.stock('teapot').take(3);
});

test('a shortfall lists the latest 20 takes, and a stocktake ends it', async () => {
  const { member } = await shop();
  for (let at = 0; at < 30; at++) {
    await sell(member, `order:${at}`, 1);
    const soldMs = Date.now();
    await until(() => Date.now() > soldMs);
  }
  const { amount, takes = [] } = (await member.inspect().stock('teapot'))?.shortfall ?? {};
  expect([amount, takes.length, takes[0]?.keys]).toEqual([25, 20, ['order:29']]);
  await member.stock('teapot').recount(0);
  expect([member.stock('teapot').get(), member.stock('teapot').shortfall]).toEqual([0, 0]);
});

test('a stocktake needs no share either, and an undo returns a sale', async () => {
  const { proxy, till } = await shop();
  const history = undoHistory(till);
  proxy.cut();
  await till.stock('teapot').recount(2);
  await sell(till, 'order:1', 3);
  expect(till.stock('teapot').shortfall).toBe(1);
  await history.undo();
  expect([till.stock('teapot').get(), till.has('order:1')]).toEqual([2, false]);
});

test('a stock that has two open generations has one amount and one shortfall', async () => {
  const store = await openStore();
  const teapot = store.stock('teapot');
  await teapot.add(5);
  await store.delete('teapot');
  await store.batch(() => [teapot.add(1), teapot.allowShortfall()]);
  await store.map('teapot').field('~stock:1').flag().enable();
  for (const amount of [2, 2, 7, 1]) {
    await teapot.recount(amount);
    expect([teapot.get(), teapot.shortfall]).toEqual([amount, 0]);
  }
  await expect(teapot.take(2)).rejects.toMatchObject({ code: 'SoldOut' });
  await teapot.take(3, HAPPENED);
  expect([teapot.get(), teapot.shortfall]).toEqual([0, 2]);
});

test('any member can take all that a shortfall in another open generation leaves', async () => {
  const members = await openCluster(3);
  const first = members[0] as Store;
  for (const [i, taker] of members.entries()) {
    const key = `teapot${i}`;
    const all = first.with({ w: 'all' });
    await all.stock(key).add(9);
    await until(() => Object.keys(first.stock(key).shares()).length === 3);
    await all.delete(key);
    await all.batch(() => [first.stock(key).allowShortfall(), first.stock(key).take(4, HAPPENED)]);
    await all.map(key).field('~stock:1').flag().enable();
    await taker.with({ w: 'all' }).stock(key).take(5);
    expect(members.map((each) => [each.stock(key).share, each.stock(key).shortfall])).toEqual(
      members.map(() => [0, 0]),
    );
  }
});

test('a batch sees its own takes, also after it has read the stock', async () => {
  const { member } = await shop();
  const ticket = member.stock('ticket');
  await member.batch(() => {
    for (const left of [5, 4, 3]) {
      expect(ticket.get()).toBe(left);
      ticket.take();
    }
  });
  expect(codeThrown(() => member.batch(() => [ticket.take(2), ticket.take()]))).toBe('SoldOut');
  expect(ticket.get()).toBe(2);
});

test('a stock keeps its guarantee against a device, unless that device creates it', async () => {
  const { member, till } = await shop();
  const ticket = till.with({ w: 'one' }).stock('ticket');
  expect(codeThrown(() => ticket.take(9, HAPPENED))).toBe('NotPermitted');
  await expect(ticket.allowShortfall()).rejects.toThrow('Only a member can allow');
  await until(() => !ticket.allowsShortfall);
  const line = (name: string) => till.map('ticket').field(`~stock:1:${name}`).counter();
  const { holder } = ticket;
  const forged = validated(till, () => [line(`${holder}-`).add(9), line(`${holder}>${holder}`).add(9)]);
  await expect(forged).rejects.toThrow('does not allow');
  const beside = (name: string) => till.map('ticket').field(`~stock:2:${name}`).counter();
  await expect(validated(till, () => beside(`${holder}<${holder}`).add(1))).rejects.toThrow('Only a member can allow');
  const vase = till.stock('vase');
  await validated(till, () => vase.add(0));
  await till.with({ w: 'one' }).delete('vase');
  const unopened = till.map('vase').field(`~stock:2:${holder}<${holder}`).counter();
  await expect(validated(till, () => unopened.add(1))).rejects.toThrow('Only a member can allow');
  await validated(till, () => [vase.add(1), vase.allowShortfall(), vase.take(2, HAPPENED)]);
  expect([member.stock('ticket').get(), member.stock('vase').shortfall]).toEqual([5, 1]);
});

test('rules see the mark, also beside row rules, and a refusal takes the sale back', async () => {
  const products = defineCollection('products', { left: stock() });
  const seen: ProposedWrite[] = [];
  const marks: unknown[] = [];
  const noting = ({ happened }: { happened?: unknown }) => marks.push(happened) > 0;
  const validate = [
    (write: ProposedWrite) => write.type !== 'stock' || (seen.push(write) > 0 && Number(write.taken) < 9),
    schemaRule(products),
    rowRules(products, { insert: noting, update: noting }),
  ];
  const { member, till } = await shop({ validate });
  const rows = collection(till, products);
  const left = rows.stock('cup', 'left');
  await validated(till, () => [rows.insert({ id: 'cup', left: 1 }), left.allowShortfall()]);
  await validated(till, () => left.take(2, HAPPENED));
  expect(seen.at(-1)).toMatchObject({ taken: 2, oldValue: 1, newValue: 0, hasHappened: true, allowsShortfall: true });
  expect(marks).toEqual([undefined, ['left']]);
  await expect(validated(till, () => left.take(9, HAPPENED))).rejects.toMatchObject({ code: 'WriteRefused' });
  await until(() => left.shortfall === 1);
  expect(collection(member, products).stock('cup', 'left').shortfall).toBe(1);
});

test('a device cannot pass a rule by sending the mark before its take', async () => {
  const validate = ({ type, hasHappened, taken }: ProposedWrite) =>
    type !== 'stock' || !hasHappened || Number(taken) < 5 || 'Too many.';
  const { member, till } = await shop({ validate });
  const { holder } = till.stock('teapot');
  const line = (name: string) => till.map('teapot').field(`~stock:1:${name}`).counter();
  await validated(till, () => line(`${holder}>${holder}`).add(100));
  const take = validated(till, () => [line(`${holder}>${holder}`).add(0), line(`${holder}-`).add(100)]);
  await expect(take).rejects.toThrow('Too many');
  expect(member.stock('teapot').get()).toBe(5);
});

test('over HTTP, only an admin allows a shortfall, and a reader sees only the orders that it may read', async () => {
  const key = generateKey();
  const { member } = await shop({ key }, { token: issueToken(key, { user: 'till', write: [''] }) });
  const ask = async (prefixes: string[], path: string, body?: object) => {
    const authorization = `Bearer ${issueToken(key, { user: 'ann', write: prefixes })}`;
    const headers = { authorization, 'content-type': 'application/json' };
    const init = body && { method: 'POST', body: JSON.stringify(body) };
    return (await fetch(`http://127.0.0.1:${member.port}/v1/${path}`, { headers, ...init })).json();
  };
  expect(JSON.stringify(await ask([''], 'keys/ticket?type=stock', { op: 'allowShortfall' }))).toContain('NotPermitted');
  const operations = [
    { key: 'teapot', type: 'stock', op: 'take', amount: 6, hasHappened: true },
    { key: 'order:1', op: 'set', value: 6 },
  ];
  await ask([''], 'batch', { operations });
  expect(await ask([''], 'stocks/teapot')).toMatchObject({ shortfall: { takes: [{ keys: ['order:1'] }] } });
  expect(await ask(['teapot'], 'stocks/teapot')).toMatchObject({ shortfall: { takes: [{ keys: [] }] } });
});

test('an export and a move into a space keep the permission', async () => {
  const [member] = (await openCluster(1)) as [Store];
  await member.batch(() => [member.stock('shop/teapot').add(5), member.stock('shop/teapot').allowShortfall()]);
  const copy = await openStore();
  await copy.import(await collect(member.export()));
  await new Client(String(member.address)).spaces.move({ prefix: 'shop/', to: 'shop' });
  const stocks = [copy.stock('shop/teapot'), (await member.space('shop')).stock('teapot')];
  expect(stocks.map((each) => [each.get(), each.allowsShortfall])).toEqual([
    [5, true],
    [5, true],
  ]);
});
