/** A tab with a newer app takes the lead. For tabs of earlier releases, see test/daily/e2e/browser/released-tabs.test.ts. */
import 'fake-indexeddb/auto';
import { beforeEach, describe, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { filesOf } from '../../../src/app/files/index.ts';
import { reloadApp } from '../../../src/app/live/index.ts';
import { hostOf } from '../../../crdts/handles/host-owner.ts';
import { open } from '../../../src/browser/open.ts';
import { type FromLeader, tabChannel, tabVersionOf } from '../../../src/browser/tabs/tabs.ts';
import { generateKey, issueToken, type OpenOptions, type Store } from '../../../src/index.ts';
import { eventually } from '../../support/eventually.ts';
import { fakeLocalStorage } from '../../support/browser/local-storage.ts';
import { FakeLocks } from '../../support/browser/locks.ts';
import { afterEachTidy, later, openStore, until } from '../../support/stores.ts';

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
afterEachTidy();

const key = generateKey();
const newToken = (): string => issueToken(key, { user: 'ann', write: [''], spaces: [{ prefix: '', mode: 'write' }] });
let pageCount = 0;

async function setUp(minAppVersion: number) {
  const member = await openStore({ storage: 'memory', key, listen: { port: 0 }, minAppVersion });
  await member.spaces.enable({ copies: 1 });
  const shared = { name: `newer ${++pageCount}`, token: newToken(), join: [member.address as string] };
  async function newTab(options: OpenOptions): Promise<Store> {
    const tab = await open({ ...shared, ...options });
    later(() => tab.close());
    return tab;
  }
  return { member, newTab, name: shared.name };
}

test('a leader answers its own tab protocol, refuses an older one, and leaves a newer one to take the lead', async () => {
  const { newTab, name } = await setUp(1);
  await newTab({ appVersion: 1 });
  const answers: Extract<FromLeader, { type: 'answer' }>[] = [];
  const channel = tabChannel(name, (message) => message.type === 'answer' && answers.push(message));
  later(() => channel.close());
  const own = tabVersionOf(1);
  const versions = [{ ...own, protocol: own.protocol + 1 }, { app: 0, protocol: own.protocol + 1 }, undefined, own];
  for (const [id, version] of versions.entries())
    channel.send({ type: 'question', tab: 'other', version, question: { id, method: 'sessionToken', values: [] } });
  await until(() => answers.some(({ id }) => id === 3));
  expect(answers.map(({ id, error }) => [id, error?.code])).toEqual([
    [1, 'VersionMismatch'],
    [2, 'VersionMismatch'],
    [3, undefined],
  ]);
});

describe.each([true, false])('with Web Locks: %s', { timeout: 30_000 }, (hasLocks) => {
  beforeEach(() => void vi.stubGlobal('navigator', hasLocks ? { locks: new FakeLocks() } : {}));

  test('the newer tab sends the work of outdated tabs, which keep writing, exactly once', async () => {
    const { member, newTab } = await setUp(2);
    const olds = [await newTab({ appVersion: 1 }), await newTab({ appVersion: 1 })] as const;
    const told = olds.map((tab) => {
      const reasons: string[] = [];
      tab.on('updateRequired', ({ reason }) => reasons.push(reason));
      return reasons;
    });
    await eventually(() => expect(told).toEqual([['member'], ['member']]));
    await filesOf(await olds[0].space('team')).put('photo', Uint8Array.of(1, 2, 3));
    let count = 0;
    let isWriting = true;
    const writers = olds.map(async (tab) => {
      const team = await tab.space('team');
      for (; isWriting; count++) await Promise.all([tab.counter('n').add(1), team.counter('n').add(1)]);
    });
    await until(() => count > 4);

    const news = await Promise.all([newTab({ appVersion: 2 }), newTab({ appVersion: 2 })]);
    const copy = await member.space('team');
    await until(() => copy.counter('n').get() > 0);
    isWriting = false;
    await Promise.all(writers);
    await news[0].device.saved();
    expect([member.counter('n').get(), copy.counter('n').get()]).toEqual([count, count]);
    expect((await filesOf(copy).get('photo'))?.size).toBe(3);
    expect(told.map((reasons) => reasons.at(-1))).toEqual(['tab', 'tab']);
    expect(news.map((tab) => tab.status().updateRequired)).toEqual([undefined, undefined]);

    await Promise.all(news.map((tab) => tab.close()));
    await eventually(() => expect(olds[0].status().updateRequired).toEqual({ reason: 'member', appVersion: 2 }));
  });

  test('the newer tab sets its prefixes, and leads again after an older one has brought a new token', async () => {
    const { member, newTab } = await setUp(2);
    await newTab({ appVersion: 1, interests: ['a/'] });
    const newer = await newTab({ appVersion: 2, interests: ['a/', 'b/'], token: newToken() });
    await newer.counter('b/n').add(1);
    const older = await newTab({ appVersion: 1, token: newToken() });
    await older.counter('b/n').add(1);
    await eventually(() => expect(member.counter('b/n').get()).toBe(2));
    await eventually(() => expect(older.status().updateRequired).toEqual({ reason: 'tab', appVersion: 2 }));
  });

  test('a write that waits for a member is confirmed under the newer tab', async () => {
    const { member, newTab } = await setUp(2);
    const old = await newTab({ appVersion: 1, w: 1 });
    const write = old.counter('n').add(1);
    await old.flush();
    await newTab({ appVersion: 2 });
    await write;
    expect(member.counter('n').get()).toBe(1);
  });
});

describe.each(['leader', 'follower'])('reloadApp in a %s', { timeout: 30_000 }, (role) => {
  async function outdatedTab() {
    vi.stubGlobal('navigator', { locks: new FakeLocks() });
    const { newTab } = await setUp(2);
    if (role === 'follower') await newTab({ appVersion: 1 });
    const tab = await newTab({ appVersion: 1 });
    const team = await tab.space('team');
    const events: string[] = [];
    vi.stubGlobal('location', { reload: () => events.push('reloaded') });
    later(() => void vi.stubGlobal('location', undefined));
    return { tab, team, events };
  }

  test.each(['write', 'file'])('waits for a %s in a named space', async (kind) => {
    const { tab, team, events } = await outdatedTab();
    const work: PromiseLike<unknown> =
      kind === 'file' ? filesOf(team).put('photo', Uint8Array.of(1)) : team.counter('n').add(1);
    await Promise.all([work.then(() => events.push('durable')), reloadApp(tab)]);
    expect(events).toEqual(['durable', 'reloaded']);
  });

  test('does not reload while work stays in memory', async () => {
    const { tab, team, events } = await outdatedTab();
    const now = performance.now.bind(performance);
    const clock = vi.spyOn(performance, 'now');
    later(() => clock.mockRestore());
    const release = hostOf(team).context?.unwritten.hold(() => clock.mockImplementation(() => now() + 11_000));
    await expect(reloadApp(tab)).rejects.toMatchObject({ code: 'WritesUnsent' });
    release?.();
    expect(events).toEqual([]);
  });
});
