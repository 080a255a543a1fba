/** `liveCatchUp` and `pauseSync`, in Node and in two tabs. */
import 'fake-indexeddb/auto';
import { describe, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { collection, defineCollection } from '../../../src/app/collections/index.ts';
import { filesOf } from '../../../src/app/files/index.ts';
import { liveCatchUp } from '../../../src/app/live/index.ts';
import { open as openPage } from '../../../src/browser/open.ts';
import { generateKey, issueToken, type Space, type Store } from '../../../src/index.ts';
import { eventually } from '../../support/eventually.ts';
import { contentsOf, openProxied } from '../../support/features/files.ts';
import { fakeLocalStorage } from '../../support/browser/local-storage.ts';
import { FakeLocks } from '../../support/browser/locks.ts';
import { afterEachTidy, codeOf, later, openStore, temporaryDir, until } from '../../support/stores.ts';

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
vi.stubGlobal('navigator', { locks: new FakeLocks() });
afterEachTidy();

const key = generateKey();
const token = issueToken(key, { user: 'ann', write: [''], spaces: [{ name: 'team', mode: 'write' }] });
const tasks = defineCollection('tasks', { title: '' });
let pageCount = 0;

test('a page that was used without an account uploads its space after sign-up', async () => {
  const { member, proxy } = await openProxied({ key });
  await member.spaces.enable({ copies: 1 });
  const trial = await openPage({ name: 'trial' });
  const before = await trial.space('team');
  await collection(before, tasks).insert({ id: 'a', title: 'Rent' });
  await until(() => liveCatchUp(before).get().state === 'offline');
  await trial.close();
  const store = await openPage({ name: 'trial', join: [proxy.url], user: 'ann', token: async () => token });
  later(() => store.close());
  await store.device.saved();
  expect(collection(await member.space('team'), tasks).get('a')?.title).toBe('Rent');
});

describe.each([
  { place: 'Node', space: undefined },
  { place: 'Node', space: 'team' },
  { place: 'a follower tab', space: undefined },
  { place: 'a follower tab', space: 'team' },
])('in $place, with the space $space', ({ place, space }) => {
  async function setUp() {
    const { member, proxy } = await openProxied({ key });
    await member.spaces.enable({ copies: 1 });
    const hub = space ? await member.space(space) : member;
    const [name, dir] = [`catch-up ${++pageCount}`, temporaryDir()];
    const options = { token, join: [proxy.url] };
    const visit = async () => {
      const stores: Store[] = [];
      if (place === 'Node') stores.push(await openStore({ ...options, role: 'leaf', dir }));
      else for (let i = 0; i < 2; i++) stores.unshift(await openPage({ ...options, name }));
      const leave = async (): Promise<void> => {
        for (const each of stores) await each.close();
      };
      later(leave);
      const store = stores[0]!;
      const here: Store | Space = space ? await store.space(space) : store;
      const state = liveCatchUp(here);
      later(state.subscribe(() => {}));
      return {
        store,
        leader: stores.at(-1)!,
        here,
        state,
        leave,
        is: (wanted: string) => until(() => state.get().state === wanted),
      };
    };
    return { hub, proxy, visit };
  }

  test('a row that the member has is never missing while the state is caught up, also on a later visit', async () => {
    const { hub, proxy, visit } = await setUp();
    for (const id of ['first', 'second']) {
      await hub.batch(() => {
        for (let i = 0; i < 300; i++) collection(hub, tasks).insert({ title: 'x'.repeat(500) });
        collection(hub, tasks).insert({ id, title: 'Rent' });
      });
      proxy.cut();
      const { here, state, leave, is } = await visit();
      const row = collection(here, tasks).row(id);
      const shown = new Set<string>();
      const render = (): void => void shown.add(row.get()?.title ?? state.get().state);
      for (const live of [row, state]) later(live.subscribe(render));
      await is('offline');
      render();
      expect(state.get().asOfMs === null).toBe(id === 'first');
      proxy.mend();
      await is('caught up');
      expect([shown.has('caught up'), row.get()?.title]).toEqual([false, 'Rent']);
      await leave();
    }
  });

  test('offline, it has the time at which it was last caught up, also after a restart', async () => {
    const { proxy, visit } = await setUp();
    const beganMs = Date.now();
    const first = await visit();
    await first.is('caught up');
    proxy.cut();
    await first.is('offline');
    const { asOfMs } = first.state.get();
    expect(asOfMs).toBeGreaterThanOrEqual(beganMs - 1);
    expect(asOfMs).toBeLessThanOrEqual(Date.now());
    await first.leave();
    const second = await visit();
    await second.is('offline');
    expect(second.state.get().asOfMs).toBe(asOfMs);
  });

  test('a pause closes every connection, ends a download, and outlasts a restart', async () => {
    const { hub, proxy, visit } = await setUp();
    await filesOf(hub).put('large', new Blob([contentsOf(30_000_000)]));
    const first = await visit();
    await until(() => first.here.has('large'));
    const download = filesOf(first.here).get('large', { timeoutMs: 200 }).catch(codeOf);
    await until(() => proxy.byteCount > 100_000);
    await first.leader.pauseSync();
    expect(await download).toBe('FileUnavailable');
    await until(() => proxy.openCount === 0 && first.here.status().peers.isPaused === true);
    await first.here.register('a').set(1);
    await first.leave();

    const { connectionCount } = proxy;
    const second = await visit();
    await second.is('offline');
    await expect(second.here.synced({ timeoutMs: 500 })).rejects.toMatchObject({ code: 'Timeout' });
    expect([proxy.connectionCount, hub.has('a')]).toEqual([connectionCount, false]);
    await second.store.resumeSync();
    expect(second.store.status().peers.isPaused).toBeUndefined();
    await eventually(() => expect(hub.register('a').get()).toBe(1));
  });
});
