/** Stocks on running stores: waiting takes, rules, the end of a device, and named spaces that move. */
import { cp, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, test, vi } from 'vitest';
import { Place } from '../../../../crdts/handles/handles.ts';
import type { LocalStocks } from '../../../../src/api/store/space/local-stocks.ts';
import { refusedActions, refusedWrites } from '../../../../src/app/accounts/index.ts';
import { type OpenOptions, type ProposedWrite, restore, type Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { openProxied } from '../../../support/features/files.ts';
import { startProxy } from '../../../support/network/proxy.ts';
import { allSettled, holdersOf, openCluster, openMember, PATIENT } from '../../../support/features/spaces.ts';
import { afterEachTidy, codeOf, codeThrown, later, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

async function openLeaf(member: Store, options: OpenOptions = { storage: 'memory' }): Promise<Store> {
  const leaf = await openStore({ role: 'leaf', join: [member.address as string], ...PATIENT, ...options });
  await leaf.synced();
  return leaf;
}

async function stockedMember(options: OpenOptions = {}): Promise<Store> {
  const member = await openMember(options);
  await member.batch(() => [member.stock('teapot').add(5), member.stock('cup').add(2)]);
  return member;
}

const stocksOf = (store: Store): LocalStocks =>
  (Place.hostOf(store.key('')) as unknown as { stocks: LocalStocks }).stocks;

test('an order is written with all its takes or not at all', async () => {
  const member = await stockedMember();
  const leaf = await openLeaf(member);
  const order = (id: string, cups: number) => () => {
    leaf.register(id).set(cups);
    leaf.stock('teapot').take();
    for (let at = 0; at < cups; at++) leaf.stock('cup').take();
  };
  expect(codeThrown(() => leaf.batch(order('o1', 1)))).toBe('ShareTooSmall');
  await expect(leaf.withStock(order('o2', 3))).rejects.toMatchObject({ code: 'SoldOut', facts: { key: 'cup' } });
  const { acknowledged } = await leaf.withStock(order('o3', 2), { w: 'one' });
  expect([acknowledged, [...member.keys()]]).toEqual([[member.status().node], ['cup', 'o3', 'teapot']]);
  await until(() => member.stock('teapot').share === 4);
});

test('a connected leaf takes what the same batch adds, and returns the rest', async () => {
  const member = await stockedMember();
  const leaf = await openLeaf(member);
  await leaf.withStock(() => [leaf.stock('jug').add(5), leaf.stock('jug').take(2)], { w: 'one' });
  await leaf.withStock(() => [leaf.stock('cup').add(1), leaf.stock('cup').take(3)], { w: 'one' });
  await until(() => member.stock('jug').share === 3);
  expect(member.stock('cup').get()).toBe(0);
  await leaf.withStock(() => [leaf.stock('cup').add(4), leaf.stock('teapot').take()]);
  expect([leaf.stock('cup').get(), leaf.stock('cup').share]).toEqual([4, 0]);
});

test('concurrent takes of a leaf sell each item once', async () => {
  const leaf = await openLeaf(await stockedMember());
  const takes = Array.from({ length: 8 }, () =>
    leaf
      .stock('teapot')
      .take()
      .then(() => 'sold', codeOf),
  );
  expect((await Promise.all(takes)).join()).toBe('sold,sold,sold,sold,sold,SoldOut,SoldOut,SoldOut');
});

test('a take with an operation id is not repeated, also if it took the last items', async () => {
  const member = await stockedMember();
  const view = (await openLeaf(member)).with({ operationId: 'once' });
  const [first, second] = await Promise.all([view.stock('teapot').take(5), view.stock('teapot').take(5)]);
  const later = [await view.stock('teapot').take(5), await view.batch(() => view.stock('teapot').take(5))];
  expect([second, ...later].map(({ dots }) => dots)).toEqual([first.dots, first.dots, first.dots]);
});

test('a take names an unreachable holder, and an operator reclaims its share', async () => {
  const member = await stockedMember();
  const leaf = await openLeaf(member, { dir: temporaryDir(), name: 'till' });
  await leaf.stock('teapot').reserve(3);
  const { holder } = leaf.stock('teapot');
  await expect(member.reclaimStock(holder)).rejects.toMatchObject({ code: 'MemberAlive' });
  await leaf.close();
  await until(() => member.status().links.length === 0);
  await expect(member.stock('teapot').take(4)).rejects.toMatchObject({
    code: 'ShareUnreachable',
    message: expect.stringMatching(/^Cannot take 4 of "teapot".*: till has 3\.$/),
    facts: { holders: [holder], shares: [{ holder, name: 'till', share: 3 }] },
  });
  const { items, next } = await member.inspect().stocks({ limit: 1 });
  const rest = await member.inspect().stocks({ after: next ?? '' });
  expect([items[0]?.key, rest.next]).toEqual(['cup', null]);
  expect(rest.items[0]?.shares).toContainEqual(
    expect.objectContaining({ name: 'till', state: 'unreachable', share: 3 }),
  );
  for (const dryRun of [true, false])
    expect(await member.reclaimStock(holder, { dryRun })).toMatchObject({ amount: 3, stocks: [{ key: 'teapot' }] });
  await member.stock('teapot').take(5);
});

test('a take that waits ends with its signal, its timeout and its store', async () => {
  const member = await stockedMember();
  const leaf = await openLeaf(member);
  await member.close();
  const controller = new AbortController();
  const takes = [{ signal: controller.signal }, { timeoutMs: 1 }, {}].map((options) =>
    leaf.with(options).stock('cup').take().catch(codeOf),
  );
  controller.abort({ code: 'aborted' });
  await takes[1];
  await leaf.close();
  expect(await Promise.all(takes)).toEqual(['aborted', 'ShareUnreachable', 'StorageClosed']);
});

test('a fetch without needs leaves the manager idle, even if its caller never ends it', async () => {
  const stocks = stocksOf(await stockedMember());
  await stocks.fetch('closed tab', [], { sinceMs: Date.now(), isReserving: false });
  expect(stocks.manager.requests.isIdle).toBe(true);
});

test('a rule sees one write for a take, refuses it with its order, and is not asked about shares', async () => {
  const seen: ProposedWrite[] = [];
  const member = await stockedMember({ validate: (write) => seen.push(write) > 0 && write.type !== 'stock' });
  const leaf = await openLeaf(member);
  const refused = leaf.withStock(() => [leaf.register('order').set(1), leaf.stock('teapot').take(2)], { w: 'one' });
  await expect(refused).rejects.toMatchObject({ code: 'WriteRefused' });
  await until(() => member.stock('teapot').share === 5);
  expect(member.has('order')).toBe(false);
  expect(seen).toMatchObject([
    { key: 'order' },
    { key: 'teapot', fields: [], oldValue: 5, newValue: 3, added: 0, taken: 2 },
  ]);
  await expect(leaf.with({ w: 'one' }).stock('cup').add(4)).rejects.toMatchObject({ code: 'WriteRefused' });
  await until(() => refusedActions(leaf).get().length === 2);
  const [take, addition] = [
    { key: 'teapot', value: -2 },
    { key: 'cup', value: 4 },
  ].map((each) => ({ ...each, fields: [], type: 'stock' }));
  expect(refusedActions(leaf).get()).toMatchObject([{ writes: [{ key: 'order' }, take] }, { writes: [addition] }]);
  expect(refusedWrites(leaf).get()[1]).toMatchObject(take as object);
});

test.each(['destroy', 'close'] as const)('a device returns its shares in all spaces at %s', async (end) => {
  const [member] = (await openCluster(1)) as [Store];
  const leaf = await openLeaf(member, end === 'close' ? { storage: 'memory' } : { dir: temporaryDir() });
  const [there, here] = [await member.space('shop'), await leaf.space('shop')];
  for (const place of [member, there]) await place.stock('teapot').add(5);
  for (const place of [leaf, here]) await until(() => place.stock('teapot').get() === 5);
  for (const place of [leaf, here]) await place.stock('teapot').reserve(2);
  if (end === 'destroy') await here.close();
  await leaf[end]();
  expect([member.stock('teapot').share, there.stock('teapot').share]).toEqual([5, 5]);
});

test('a device that is offline sells its reserved share after a restart, and does not sign out with the rest', async () => {
  const member = await stockedMember();
  const dir = temporaryDir();
  const leaf = await openLeaf(member, { dir });
  await leaf.stock('teapot').reserve(2);
  await leaf.synced();
  await Promise.all([leaf.close(), member.close()]);
  const again = await openStore({ role: 'leaf', dir });
  await expect(again.destroy()).rejects.toMatchObject({ code: 'WritesUnsent', facts: { stocks: 1 } });
  await again.stock('teapot').take(2);
  expect(again.stock('teapot').get()).toBe(3);
});

test('a member that closes hands over what it has not reserved, also in a space', async () => {
  // A space that looks idle closes its channels, and then does not even out. A busy machine must not cause that.
  const stores = await openCluster(3, { copies: 3, limits: { idleMs: 600_000 } });
  const [office, counter] = stores as [Store, Store];
  const [there, here] = [await office.space('shop'), await counter.space('shop')];
  const shelf = Array.from({ length: 250 }, (_, at) => `vase ${at}`);
  await office.batch(() => [...shelf, 'kept'].map((key) => office.stock(key).add(3)));
  await office.stock('kept').reserve(1);
  await there.stock('cup').add(24);
  await until(() => here.stock('cup').share > 0 && counter.stock('kept').get() === 3);
  const { holder } = office.stock('kept');
  // All three members share this process. On a busy machine, they would not finish within the hand-over's 3 s.
  const timeout = AbortSignal.timeout.bind(AbortSignal);
  const slowed = vi.spyOn(AbortSignal, 'timeout').mockImplementation((ms) => timeout(10 * ms));
  await office.close().finally(() => slowed.mockRestore());
  await counter.withStock(() => counter.stock('kept').take(2));
  await Promise.all([here.stock('cup').take(24), counter.stock('vase 0').take(3)]);
  await eventually(() => expect(shelf.filter((key) => holder in counter.stock(key).shares())).toEqual([]));
  expect(counter.stock('kept').shares()).toEqual({ [holder]: 1 });
});

test('a standing reserve is refilled after takes, deliveries and a restart, until it is released', async () => {
  const member = await stockedMember();
  const dir = temporaryDir();
  let leaf = await openLeaf(member, { dir });
  await leaf.stock('teapot').reserve(2, { isStanding: true });
  await leaf.stock('cup').reserve(3, { isStanding: true });
  await leaf.stock('teapot').take(2);
  await until(() => leaf.stock('teapot').share === 2 && leaf.stock('cup').share === 2);
  await leaf.synced();
  await leaf.close();
  await member.stock('cup').add(4);
  leaf = await openLeaf(member, { dir });
  await until(() => leaf.stock('cup').share === 3);
  await member.stock('cup').take(6);
  await member.stock('cup').add(4);
  await until(() => leaf.stock('cup').share === 3);
  await leaf.stock('cup').release();
  await until(() => member.stock('cup').share === 4);
  await expect(member.stock('cup').reserve(1, { isStanding: true })).rejects.toMatchObject({ code: 'InvalidOption' });
});

test('a stocktake raises, lowers and creates a stock, and a repeat writes nothing', async () => {
  const member = await stockedMember();
  const leaf = await openLeaf(member);
  const shelf = { teapot: 1, cup: 7, vase: 0 };
  for (const [key, amount] of Object.entries(shelf)) await leaf.stock(key).recount(amount);
  await leaf.synced();
  for (const [key, amount] of Object.entries(shelf)) {
    expect([member.has(key), member.stock(key).get()]).toEqual([true, amount]);
    expect((await member.stock(key).recount(amount)).dots).toEqual([]);
  }
  expect(codeThrown(() => member.stock('cup').recount(-1))).toBe('InvalidAmount');
});

test('a member that does not hold a space takes from it, and one that leaves hands over its shares', async () => {
  const stores = await openCluster(3, { copies: 2 });
  const { holders, others } = holdersOf(stores, 'shop');
  const [leaver, stayer, guest] = [...holders, ...others] as [Store, Store, Store];
  const first = await leaver.space('shop');
  await first.stock('teapot').add(10);
  await until(() => first.stock('teapot').share === 5);
  await first.close();
  const visit = await guest.space('shop');
  await visit.stock('teapot').take(2);
  await visit.close();
  const id = leaver.status().node;
  await leaver.leave();
  await allSettled([stayer, guest]);
  const last = await stayer.space('shop');
  await last.synced();
  expect(last.stock('teapot').shares()).not.toHaveProperty(id);
  await last.stock('teapot').take(8);
});

async function reservedInSpace(dir: string): Promise<[member: Store, leaf: Store]> {
  const [member] = (await openCluster(1)) as [Store];
  const leaf = await openLeaf(member, { dir });
  const [there, here] = [await member.space('shop'), await leaf.space('shop')];
  await there.stock('teapot').add(5);
  await until(() => here.stock('teapot').get() === 5);
  await here.stock('teapot').reserve(2);
  await here.synced();
  await leaf.flush();
  return [member, leaf];
}

test('a device returns its share before it drops a space', async () => {
  const [member, leaf] = await reservedInSpace(temporaryDir());
  await leaf.device.drop('shop');
  expect((await member.space('shop')).stock('teapot').share).toBe(5);
});

test.each(['destroy', 'drop'])('a device keeps its reservations if a refused write makes %s fail', async (end) => {
  const [member] = (await openCluster(1, { validate: ({ key }) => key !== 'bad' })) as [Store];
  const leaf = await openLeaf(member, { dir: temporaryDir() });
  const [there, here] = [await member.space('shop'), await leaf.space('shop')];
  for (const place of [member, there]) await place.stock('teapot').add(5);
  for (const place of [leaf, here]) await until(() => place.stock('teapot').get() === 5);
  for (const place of [leaf, here]) await place.stock('teapot').reserve(2);
  await here.register('bad').set(1);
  await until(() => refusedWrites(here).get().length === 1);
  const ended = end === 'drop' ? leaf.device.drop('shop') : leaf.destroy();
  await expect(ended).rejects.toMatchObject({ code: 'WritesUnsent', facts: { count: 1 } });
  expect([leaf.stock('teapot').share, here.stock('teapot').share]).toEqual([2, 2]);
});

describe.each([
  ['destroy', undefined],
  ['destroy', 'shop'],
  ['drop', 'shop'],
] as const)('a device whose %s fails has its share in the space %s', (end, space) => {
  async function setUp() {
    const { member, proxy } = await openProxied({ validate: ({ key }) => key !== 'bad' });
    await member.spaces.enable({ copies: 1 });
    const leaf = await openLeaf(member, { dir: temporaryDir(), join: [proxy.url] });
    const [there, here] = space ? [await member.space(space), await leaf.space(space)] : [member, leaf];
    await there.stock('teapot').add(5);
    await until(() => here.stock('teapot').get() === 5);
    await here.stock('teapot').reserve(2);
    await leaf.device.saved();
    const tryEnd = (): Promise<unknown> => (end === 'drop' ? leaf.device.drop('shop') : leaf.destroy()).catch(codeOf);
    return { proxy, here: here as Store, tryEnd };
  }

  test('if the connection has broken without notice', async () => {
    const { proxy, here, tryEnd } = await setUp();
    proxy.freeze();
    expect([await tryEnd(), here.stock('teapot').share]).toEqual(['WritesUnsent', 2]);
  });

  test('if a write is refused during the return', async () => {
    const { here, tryEnd } = await setUp();
    const writeLate = (): void => {
      if (here.stock('teapot').share > 0) return;
      here.off('status', writeLate);
      void here.register('bad').set(1);
    };
    here.on('status', writeLate);
    expect([await tryEnd(), here.stock('teapot').share]).toEqual(['WritesUnsent', 2]);
  });
});

describe.each([
  ['destroy', undefined],
  ['destroy', 'shop'],
  ['drop', 'shop'],
] as const)('a standing reserve during %s, in the space %s,', (end, space) => {
  /** With a `delayMs` of 150, a round trip takes longer than the delay of a review. */
  async function setUp(delayMs: number) {
    const proxy = await startProxy(0, { bytesPerS: 1e7, delayMs });
    later(() => proxy.close());
    const member = await openMember({ addresses: [proxy.url], validate: ({ key }) => key !== 'bad' });
    proxy.targetPort = member.port as number;
    await member.spaces.enable({ copies: 1 });
    const leaf = await openLeaf(member, { dir: temporaryDir(), join: [proxy.url] });
    const [there, here] = space ? [await member.space(space), await leaf.space(space)] : [member, leaf];
    await there.stock('teapot').add(5);
    await until(() => here.stock('teapot').get() === 5);
    await here.stock('teapot').reserve(2, { isStanding: true });
    const tryEnd = (): Promise<unknown> => (end === 'drop' ? leaf.device.drop('shop') : leaf.destroy()).catch(codeOf);
    return { there, here: here as Store, tryEnd };
  }

  test('is not refilled over a slow connection', async () => {
    const { there, tryEnd } = await setUp(150);
    expect(await tryEnd()).toBeUndefined();
    expect(there.stock('teapot').share).toBe(5);
  });

  test('returns the gift of a refill that is under way', async () => {
    const { there, here, tryEnd } = await setUp(150);
    await here.stock('teapot').take(2);
    await until(() => there.stock('teapot').share === 1);
    expect(await tryEnd()).toBeUndefined();
    expect(there.stock('teapot').share).toBe(3);
  });

  test('is refilled again if the device stays', async () => {
    const { here, tryEnd } = await setUp(0);
    const writeLate = (): void => {
      if (here.stock('teapot').share > 0) return;
      here.off('status', writeLate);
      void here.register('bad').set(1);
    };
    here.on('status', writeLate);
    expect(await tryEnd()).toBe('WritesUnsent');
    await here.stock('teapot').take(2);
    await until(() => here.stock('teapot').share === 2);
  });
});

test.each(['destroy', 'drop'])('after a crash, %s does not discard the share in a space', async (end) => {
  const [dir, crashed] = [temporaryDir(), temporaryDir()];
  const [member] = await reservedInSpace(dir);
  await member.close();
  await cp(dir, crashed, { recursive: true, filter: (path) => !/lock|sock/.test(path.slice(dir.length)) });
  const leaf = await openStore({ role: 'leaf', dir: crashed });
  const ended = end === 'drop' ? leaf.device.drop('shop') : leaf.destroy();
  await expect(ended).rejects.toMatchObject({ code: 'WritesUnsent', facts: { stocks: 1 } });
});

test('a device that is restored with its id does not sell again what it sold after the backup', async () => {
  const member = await stockedMember();
  const [file, dir] = [join(temporaryDir(), 'backup'), temporaryDir()];
  const leaf = await openLeaf(member, { dir: temporaryDir() });
  await leaf.stock('teapot').reserve(3);
  await writeFile(file, leaf.backup());
  await leaf.with({ w: 'one' }).stock('teapot').take(2);
  await leaf.close();
  await restore({ dir, files: [file], keepId: true });
  const offline = await openStore({ role: 'leaf', dir });
  expect(await offline.stock('teapot').reserve(3, { timeoutMs: 1 }).catch(codeOf)).toBe('ShareUnreachable');
  expect(offline.stock('teapot').share).toBe(0);
  await offline.close();
  const online = await openLeaf(member, { dir });
  await online.stock('teapot').take(3);
  expect(await online.stock('teapot').take().catch(codeOf)).toBe('SoldOut');
});

test('a member that is restored with its id sells from its spaces', async () => {
  const limits = { slotCount: 1024 };
  const [file, dir] = [join(temporaryDir(), 'backup'), temporaryDir()];
  const [member] = (await openCluster(1, { limits })) as [Store];
  await (await member.space('shop')).stock('teapot').add(5);
  await writeFile(file, member.backup());
  await member.close();
  await restore({ dir, files: [file], keepId: true });
  const [again] = (await openCluster(1, { dir, limits })) as [Store];
  const teapot = (await again.space('shop')).stock('teapot');
  await teapot.take(2);
  expect(teapot.share).toBe(3);
});

test('a member returns its shares in the spaces that move to new members', { timeout: 90_000 }, async () => {
  const [first] = (await openCluster(1, { copies: 2 })) as [Store];
  const names = Array.from({ length: 24 }, (_, i) => `shop:${i}`);
  for (const name of names) {
    await using space = await first.space(name);
    await space.stock('jam').add(1);
  }
  const all = [first, await openMember({}, [first]), await openMember({}, [first])];
  // A copy with a share in it is not erased, so this waits for the shares too.
  await allSettled(all);
  for (const name of names) {
    await using space = await (all[2] as Store).space(name);
    await space.synced();
    await space.stock('jam').take(1);
    expect(space.stock('jam').get()).toBe(0);
  }
});
