/** A tab reports the end of a first sync only when it shows the data, however late that reaches it. */
import 'fake-indexeddb/auto';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { collection, defineCollection, queryAcross } from '../../../src/app/collections/index.ts';
import { CauseWait } from '../../../src/app/live/cause-wait.ts';
import { FIRST_CONTACT_MS } from '../../../src/app/live/first-sync.ts';
import { liveStatus } from '../../../src/app/live/index.ts';
import { open } from '../../../src/browser/open.ts';
import { TabStatus } from '../../../src/browser/status/tab-status.ts';
import { generateKey, issueToken, type Space, type StoreStatus } from '../../../src/index.ts';
import { Database } from '../../../src/platform/storage/indexeddb/indexeddb-frames.ts';
import { openProxied } from '../../support/features/files.ts';
import { fakeLocalStorage } from '../../support/browser/local-storage.ts';
import { FakeLocks } from '../../support/browser/locks.ts';
import { afterEachTidy, later, until } from '../../support/stores.ts';

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
vi.stubGlobal('navigator', { locks: new FakeLocks() });
afterEachTidy();
beforeEach(() => void vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'], shouldAdvanceTime: true }));
afterEach(() => {
  vi.restoreAllMocks();
  vi.useRealTimers();
});

const key = generateKey();
const tasks = defineCollection('tasks', { title: '' });
let pageCount = 0;

/** Two tabs that have never reached the member, which has `rowCount` rows. */
async function setUp(space: string | undefined, rowCount = 1) {
  const { member, proxy } = await openProxied({ key });
  await member.spaces.enable({ copies: 1 });
  const hub = space ? await member.space(space) : member;
  if (rowCount > 0) await collection(hub, tasks).insert({ title: 'from the member' });
  proxy.cut();
  const token = issueToken(key, { user: 'ann', write: [''], spaces: [{ name: 'team', mode: 'write' }] });
  const name = `first sync ${++pageCount}`;
  const newTab = async (): Promise<Space> => {
    const tab = await open({ name, token, join: [proxy.url] });
    later(() => tab.close());
    return space ? tab.space(space) : (tab as unknown as Space);
  };
  return { proxy, hub, leader: await newTab(), follower: await newTab() };
}

/** Delays the calls of a method while `isDue` is true. Returns a function that ends the delay. */
function hold(method: 'read' | 'append', isDue = (): boolean => true): () => void {
  let release = (): void => {};
  const released = new Promise<void>((resolve) => (release = resolve));
  const real = Database.prototype[method];
  vi.spyOn(Database.prototype, method).mockImplementation(async function (this: Database, ...values: unknown[]) {
    if (isDue()) await released;
    return Reflect.apply(real, this, values);
  });
  later(release);
  return release;
}

function loseMessages(isLost: (message: { type?: string; status?: StoreStatus }) => boolean): void {
  const real = Reflect.get(BroadcastChannel.prototype, 'postMessage');
  vi.spyOn(BroadcastChannel.prototype, 'postMessage').mockImplementation(function (this: BroadcastChannel, message) {
    if (!isLost(message ?? {})) real.call(this, message);
  });
}

/** Makes followers read each frame from the database, as one does that has just opened. */
const loseFrames = (): void => loseMessages(({ type }) => type === 'frames');

/** Resolves when a follower has received such a status of the leader. */
function reported(leader: Space, isAwaited: (status: StoreStatus) => boolean): Promise<void> {
  const { mock } = vi.spyOn(TabStatus.prototype, 'save');
  const isNamed = leader.status().space !== undefined;
  return until(() => mock.calls.some(([status]) => (status.space !== undefined) === isNamed && isAwaited(status)));
}

/** Lets the live values check their waits, as if `laterMs` had passed. */
function poll(laterMs = 0): void {
  const nowMs = performance.now() + laterMs;
  const clock = vi.spyOn(performance, 'now').mockReturnValue(nowMs);
  vi.advanceTimersByTime(250);
  clock.mockRestore();
}

/** Collects the counts that `queryAcross` gives as complete. */
function completeCounts(space: Space): number[] {
  const counts: number[] = [];
  const answer = queryAcross([space], tasks);
  later(answer.subscribe(({ count, isLoading, missing }) => isLoading || missing.length > 0 || counts.push(count)));
  return counts;
}

describe.each([undefined, 'team'])('a follower of the space %s', (space) => {
  test.each([
    ['read', 0],
    ['read', 1],
    ['append', 1],
  ] as const)('is loading during a slow %s of %i rows', async (method, rowCount) => {
    const { proxy, leader, follower } = await setUp(space, rowCount);
    const status = liveStatus(follower);
    later(status.subscribe(() => {}));
    if (method === 'read') loseFrames();
    const release = hold(method, () => method === 'read' || [...leader.keys()].length > 0);
    const isOver = reported(
      leader,
      ({ sync, hasSynced }) => sync === 'in sync' && (method === 'append' || hasSynced !== false),
    );
    proxy.mend();
    await isOver;
    for (const laterMs of [0, FIRST_CONTACT_MS]) {
      poll(laterMs);
      const { sync, isLoading, hasSynced = false } = status.get();
      expect([sync, isLoading, hasSynced, [...follower.keys()]]).toEqual(['catching up', true, false, []]);
    }
    release();
    await until(() => status.get().sync === 'in sync' && !status.get().isLoading && status.get().hasSynced !== false);
    expect(collection(follower, tasks).count().get()).toBe(rowCount);
  });

  test('is catching up if the leader has caught up again between two reports', async () => {
    const { proxy, hub, leader, follower } = await setUp(space);
    proxy.mend();
    await follower.synced();
    await until(() => follower.status().sync === 'in sync');
    // The leader merges the changes of one turn into one report, so a follower can miss any state.
    loseMessages(({ type, status }) => type === 'frames' || (type === 'leads' && status?.sync !== 'in sync'));
    const release = hold('read');
    proxy.cut();
    await until(() => leader.status().links.length === 0);
    await collection(hub, tasks).insert({ title: 'meanwhile' });
    const rowCountIn = (tab: Space): number => [...tab.keys()].length;
    const isOver = reported(leader, ({ sync }) => sync === 'in sync' && rowCountIn(leader) === 2);
    proxy.mend();
    await isOver;
    expect([follower.status().sync, rowCountIn(follower)]).toEqual(['catching up', 1]);
    release();
    await until(() => follower.status().sync === 'in sync');
    expect(rowCountIn(follower)).toBe(2);
  });

  test.each([0, 1])('is in sync and has loaded %i rows when synced() resolves', async (rowCount) => {
    const { proxy, follower } = await setUp(space, rowCount);
    loseFrames();
    proxy.mend();
    await follower.synced();
    expect(liveStatus(follower).get()).toMatchObject({ sync: 'in sync', isReady: true, isLoading: false });
    expect(collection(follower, tasks).count().get()).toBe(rowCount);
  });
});

test('queryAcross is not complete in a follower that still reads the rows', async () => {
  const { proxy, leader, follower } = await setUp('team');
  const counts = completeCounts(follower);
  loseFrames();
  const release = hold('read');
  const isOver = reported(leader, ({ sync, hasSynced }) => sync === 'in sync' && hasSynced === true);
  proxy.mend();
  await isOver;
  poll();
  release();
  await until(() => counts.includes(1));
  expect(counts).toEqual([1]);
});

test.each(['leader', 'follower'] as const)(
  'a %s without subscribers shows the rows once it has synced',
  async (role) => {
    const { proxy, [role]: tab } = await setUp('team');
    await until(() => {
      poll(FIRST_CONTACT_MS);
      return !liveStatus(tab).get().isLoading;
    });
    vi.spyOn(CauseWait.prototype, 'mayShow').mockImplementation((_store, _isMidEviction, mustShow) => mustShow);
    const count = collection(tab, tasks).count();
    const shown = new Promise((resolve) => tab.on('status', ({ hasSynced }) => hasSynced && resolve(count.get())));
    proxy.mend();
    expect(await shown).toBe(1);
  },
);

test.each(['leader', 'follower'] as const)('queryAcross is not complete while the view of a %s waits', async (role) => {
  const { proxy, ...tabs } = await setUp('team');
  const counts = completeCounts(tabs[role]);
  await until(() => {
    poll(FIRST_CONTACT_MS);
    return !liveStatus(tabs[role]).get().isLoading;
  });
  // The view waits like this if a write that is newer than the sync lacks a cause.
  vi.spyOn(CauseWait.prototype, 'mayShow').mockImplementation((_store, _isMidEviction, mustShow) => mustShow);
  proxy.mend();
  await until(() => counts.length > 0);
  expect(counts).toEqual([1]);
});
