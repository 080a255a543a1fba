/** The tabs of a page have one share of a stock, and the leader decides their takes. */
import 'fake-indexeddb/auto';
import { expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { refusedWrites } from '../../../src/app/accounts/index.ts';
import { undoHistory } from '../../../src/app/live/index.ts';
import { open } from '../../../src/browser/open.ts';
import type { Store } from '../../../src/index.ts';
import { FakeLocks } from '../../support/browser/locks.ts';
import { openCluster, PATIENT } from '../../support/features/spaces.ts';
import { afterEachTidy, codeOf, codeThrown, later, until } from '../../support/stores.ts';

Object.assign(globalThis, { WebSocket });
vi.stubGlobal('navigator', { locks: new FakeLocks() });
afterEachTidy();

let count = 0;

async function openTabs(): Promise<[member: Store, leader: Store, ...followers: [Store, Store]]> {
  const [member] = (await openCluster(1, { validate: ({ key }) => key !== 'bad' })) as [Store];
  await member.stock('teapot').add(5);
  const options = { name: `stock ${++count}`, join: [member.address as string], ...PATIENT };
  const tabs = [await open(options), await open(options), await open(options)] as const;
  for (const tab of tabs) later(() => tab.close());
  for (const tab of tabs) await tab.synced();
  return [member, ...tabs];
}

const sell = (tab: Store, id: string, timeoutMs = 5_000): Promise<unknown> =>
  tab
    .withStock(() => [tab.stock('teapot').take(), tab.set('orders').add(id)], { timeoutMs })
    .then(() => 'sold', codeOf);

test('tabs that count on the same share fetch more, until the stock is sold out', async () => {
  const [member, ...tabs] = await openTabs();
  await tabs[1].stock('teapot').reserve(2);
  const results = await Promise.all([...tabs, ...tabs].map((tab, at) => sell(tab, `o${at}`)));
  expect(results.map(String).toSorted().join()).toBe('SoldOut,sold,sold,sold,sold,sold');
  await tabs[0].synced();
  expect([member.stock('teapot').get(), [...member.set('orders').values()].length]).toEqual([0, 5]);
});

test('offline, the last item of the share is sold once, also if the leader closes meanwhile', async () => {
  const [member, leader, ...followers] = await openTabs();
  await leader.stock('teapot').reserve(1);
  for (const tab of followers) await tab.synced();
  await member.close();
  const closed = leader.close();
  const results = await Promise.all(followers.map((tab, at) => sell(tab, `o${at}`, 5_000)));
  await closed;
  expect(results.map(String).toSorted().join()).toMatch(/^Share(Unreachable|TooSmall),sold$/);
});

test("a follower's standing reserve is refilled, and offline its take that has happened needs no share", async () => {
  const [member, , follower] = await openTabs();
  const teapot = follower.stock('teapot');
  await member.stock('teapot').allowShortfall();
  await teapot.reserve(1, { isStanding: true });
  await teapot.take();
  await until(() => teapot.share === 1 && teapot.allowsShortfall);
  await member.close();
  await teapot.take(6, { hasHappened: true });
  expect([teapot.get(), teapot.shortfall]).toEqual([0, 2]);
});

test("a follower's take with an operation id is not repeated", async () => {
  const [, , follower, other] = await openTabs();
  const takeAll = (tab: Store) => tab.with({ operationId: 'all' }).stock('teapot').take(5);
  const { dots } = await takeAll(follower);
  expect([(await takeAll(follower)).dots, (await takeAll(other)).dots]).toEqual([dots, dots]);
});

test("a follower's batch with an operation id is not repeated, also if it took the last items", async () => {
  const [, , follower, other] = await openTabs();
  await follower.stock('teapot').reserve(5);
  await until(() => follower.stock('teapot').share === 5);
  const takeAll = (tab: Store, operationId = 'all') =>
    tab.with({ operationId }).batch((view) => view.stock('teapot').take(5));
  const [first, atOnce] = await Promise.all([takeAll(follower), takeAll(follower)]);
  const later = [await takeAll(follower), await takeAll(other)];
  expect([atOnce, ...later].map(({ dots }) => dots)).toEqual([first.dots, first.dots, first.dots]);
  await expect(takeAll(follower, 'another')).rejects.toMatchObject({ code: 'SoldOut' });
});

test('a follower undoes and redoes a sale, but not one that the leader has rejected', async () => {
  const [member, leader, follower] = await openTabs();
  const { undo, redo, canUndo } = undoHistory(follower);
  const state = async (): Promise<number[]> => {
    await follower.synced();
    return [member.stock('teapot').get(), member.set('orders').size];
  };
  await follower.stock('teapot').reserve(2);
  expect(await sell(follower, 'a')).toBe('sold');
  await undo();
  expect(await state()).toEqual([5, 0]);
  await follower.stock('teapot').reserve(1);
  await redo();
  expect(await state()).toEqual([4, 1]);
  await undo();

  await follower.stock('teapot').reserve(5);
  await follower.synced();
  const [all, late] = [leader.stock('teapot').take(5), sell(follower, 'b')];
  expect(codeThrown(undo)).toBe('Overloaded');
  await all;
  expect([await late, canUndo.get(), undo(), await state()]).toEqual(['SoldOut', false, undefined, [0, 0]]);
});

test.each([false, true])(
  'signing out in a follower returns the shares of all spaces (forced: %s)',
  async (isForced) => {
    const [member, , follower] = await openTabs();
    const [there, here] = [await member.space('shop'), await follower.space('shop')];
    await there.stock('teapot').add(5);
    for (const place of [follower, here]) await until(() => place.stock('teapot').get() === 5);
    for (const place of [follower, here]) await place.stock('teapot').reserve(2);
    await follower.destroy({ isForced });
    expect([member.stock('teapot').share, there.stock('teapot').share]).toEqual([5, 5]);
  },
);

test('a sign-out that fails keeps the reservations of all spaces', async () => {
  const [member, leader, follower] = await openTabs();
  const [there, here] = [await member.space('shop'), await leader.space('shop')];
  await there.stock('teapot').add(5);
  for (const place of [leader, here]) await place.synced().then(() => place.stock('teapot').reserve(2));
  await leader.register('bad').set(1);
  await until(() => refusedWrites(leader).get().length === 1);
  await expect(follower.destroy()).rejects.toMatchObject({ code: 'WritesUnsent' });
  expect([leader.stock('teapot').share, here.stock('teapot').share]).toEqual([2, 2]);
});

test('a sign-out that fails after it has returned the shares fetches them back', async () => {
  const [member, leader, follower] = await openTabs();
  const [there, here] = [await member.space('shop'), await leader.space('shop')];
  await there.stock('teapot').add(5);
  await until(() => here.stock('teapot').get() === 5);
  for (const place of [leader, here]) await place.stock('teapot').reserve(2);
  const writeLate = (): void => {
    if (leader.stock('teapot').share > 0) return;
    leader.off('status', writeLate);
    void leader.register('bad').set(1);
  };
  leader.on('status', writeLate);
  await expect(follower.destroy()).rejects.toMatchObject({ code: 'WritesUnsent' });
  expect([leader.stock('teapot').share, here.stock('teapot').share]).toEqual([2, 2]);
});
