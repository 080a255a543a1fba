/** The named spaces of a store in the tabs of a page. In Chromium: test/daily/e2e/browser/spaces.test.ts. */
import 'fake-indexeddb/auto';
import { setMaxListeners } from 'node:events';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { parseToken } from '../../../src/platform/auth/token.ts';
import { answered } from '../../../src/platform/storage/indexeddb/indexeddb-frames.ts';
import { open } from '../../../src/browser/open.ts';
import { nameInSpace, spacesAmong } from '../../../src/browser/spaces/space-names.ts';
import { type Files, filesOf } from '../../../src/app/files/index.ts';
import { live } from '../../../src/app/live/index.ts';
import { withheldWrites } from '../../../src/app/accounts/index.ts';
import { generateKey, issueToken, type OpenOptions, type Rule, type Store } from '../../../src/index.ts';
import { eventually } from '../../support/eventually.ts';
import { openProxied } from '../../support/features/files.ts';
import { fakeLocalStorage } from '../../support/browser/local-storage.ts';
import { FakeLocks } from '../../support/browser/locks.ts';
import { afterEachTidy, codeThrown, later, until } from '../../support/stores.ts';

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
const useLocks = (): void => void vi.stubGlobal('navigator', { locks: new FakeLocks() });
useLocks();
afterEach(() => {
  vi.useRealTimers();
  useLocks();
});
afterEachTidy();

const key = generateKey();
const tokenOf = (user: string, prefix = 'team:'): string =>
  issueToken(key, { user, write: [`${user}/`], spaces: [{ prefix, mode: 'write' }] });
let pageCount = 0;

async function setUp(memberOptions: OpenOptions = {}) {
  const { member, proxy } = await openProxied({ key, ...memberOptions });
  await member.spaces.enable({ copies: 1 });
  const name = `spaces ${++pageCount}.`;
  const token = tokenOf('a');
  const newTab = async (options: OpenOptions = { token }): Promise<Store> => {
    const tab = await open({ name, join: [proxy.url], ...options });
    later(() => tab.close());
    return tab;
  };
  /** The databases and the keys of `localStorage` that belong to this page. */
  const traces = async (): Promise<string[]> =>
    [...(await indexedDB.databases()).map((each) => each.name ?? ''), ...Object.keys(localStorage)].filter((each) =>
      each.includes(name),
    );
  const stored = async (): Promise<string[]> => spacesAmong(name, await traces()).toSorted();
  /** Resolves when the member has that value in the space's counter `n`. */
  const arrives = async (space: string, count: number): Promise<void> => {
    await using copy = await member.space(space);
    await eventually(() => expect(copy.counter('n').get()).toBe(count));
  };
  /** Resolves when the member has that many connections of spaces. */
  const attached = (count: number): Promise<void> =>
    eventually(() => expect(member.status().spaceLeaves?.attached).toBe(count));
  return { member, proxy, name, token, newTab, traces, stored, arrives, attached };
}

test('a space is found by the name of its database, whatever the names contain', () => {
  const spaces = ['a', 'a...', '"', '\\', 'a" (unsaved) b', '\u2028', 'x'.repeat(200)];
  const places = spaces.map((space) => `hearsay files: ${nameInSpace('app', space)}`);
  const others = ['hearsay: app', `hearsay: ${nameInSpace('app2', 'b')}`, 'hearsay: "app", space "c"', 'x'];
  expect(spacesAmong('app', [...others, ...places])).toEqual(spaces);
});

const namesIn = async (tab: Store): Promise<string[]> => (await tab.device.list()).map(({ name }) => name);

test.each(['with', 'without'])(
  '%s locks, spaces share the token and the connection, and outlive leaders',
  async (locks) => {
    if (locks === 'without') vi.stubGlobal('navigator', {});
    const { proxy, newTab, arrives } = await setUp();
    const token = vi.fn(() => tokenOf('a'));
    const tabs = [
      await newTab({ token, user: 'a' }),
      await newTab({ token, user: 'a' }),
      await newTab({ token, user: 'a' }),
    ] as const;
    const [leader, second, third] = tabs;
    const ones = await Promise.all(tabs.map((tab) => tab.space('team:1')));
    const two = await third.space('team:2');
    for (const space of [...ones, two]) await space.counter('n').add(1);
    await Promise.all([arrives('team:1', 3), arrives('team:2', 1)]);
    expect([token.mock.calls.length, proxy.connectionCount, leader.has('n')]).toEqual([1, 1, false]);

    const shown = live(two.counter('n'));
    for (const [index, closing] of [leader, second].entries()) {
      const writes = [...ones.slice(index), two].map((space) => space.counter('n').add(1));
      await Promise.all([closing.close(), ...writes, two.counter('n').add(10)]);
    }
    await Promise.all([arrives('team:1', 8), arrives('team:2', 23)]);
    await until(() => shown.get() === 23 && ones[2]?.counter('n').get() === 8);
    expect([token.mock.calls.length, codeThrown(() => ones[0]?.counter('n').add(1))]).toEqual([1, 'StorageClosed']);
  },
);

describe.each(['leader', 'follower', 'memory'])('in a %s tab', (role) => {
  async function setUpTab() {
    const page = await setUp();
    const { token, newTab } = page;
    if (role === 'follower') await newTab();
    return { ...page, tab: await newTab(role === 'memory' ? { token, storage: 'memory' } : { token }) };
  }

  test('a space can be closed while its store closes', async () => {
    const { tab } = await setUpTab();
    const team = await tab.space('team:1');
    const written = team.counter('n').add(1);
    const closed = tab.close();
    await expect(Promise.all([written, team.close(), closed])).resolves.toBeDefined();
  });

  test('a file counts as unsent until a member has it', async () => {
    const { proxy, tab } = await setUpTab();
    const team = await tab.space('team:1');
    await Promise.all([tab.synced(), team.synced()]);
    proxy.cut();
    const puts = [tab, team].map((each) => filesOf(each).put('a/photo', new Uint8Array(5), { timeoutMs: 60_000 }));
    await until(() => tab.status().device?.unsent === 2);
    proxy.mend();
    await Promise.all(puts);
    await until(() => tab.status().device?.isSaved === true);
  });

  test('the files of several spaces share one connection', async () => {
    const { proxy, tab } = await setUpTab();
    const spaces = await Promise.all(['team:1', 'team:2', 'team:3'].map((name) => tab.space(name)));
    await Promise.all(spaces.map((space) => space.synced()));
    const before = proxy.connectionCount;
    await Promise.all(spaces.map((space) => filesOf(space).put('photo', new Uint8Array(5))));
    await Promise.all(spaces.map((space) => filesOf(space).uploaded()));
    // The leader may upload what a follower has stored.
    expect(proxy.connectionCount - before).toBeLessThanOrEqual(role === 'follower' ? 2 : 1);
  });

  test('a closed space uploads its writes, and then is unloaded', async () => {
    const { proxy, tab, arrives, attached } = await setUpTab();
    proxy.cut();
    const [team, again] = [await tab.space('team:1'), await tab.space('team:1')];
    await again.close();
    const written = team.counter('n').add(1);
    expect(tab.status().device).toMatchObject({ isSaved: false, unsent: 1 });
    await written;
    expect(tab.status().device).toMatchObject({ isSaved: false, unsent: 1 });
    expect(codeThrown(() => tab.batch(() => team.counter('n').add(1)))).toBe('CrossSpaceBatch');
    expect(codeThrown(() => team.batch(() => tab.counter('a/n').add(1)))).toBe('CrossSpaceBatch');
    await team.close();
    const [listed] = await tab.device.list();
    expect(listed).toMatchObject({ name: 'team:1', unsent: 1, isOpen: false });
    expect(listed?.bytes).toBeGreaterThan(0);
    await expect(tab.device.saved({ timeoutMs: 10 })).rejects.toMatchObject({ code: 'Timeout' });
    await expect(tab.destroy()).rejects.toMatchObject({ code: 'WritesUnsent', facts: { count: 1 } });
    proxy.mend();
    await tab.device.saved();
    expect(tab.status().device).toMatchObject({ isSaved: true, spaces: 1 });
    await Promise.all([arrives('team:1', 1), attached(0)]);
  });

  test('drop refuses to lose a write, and otherwise empties the space', async () => {
    const { proxy, tab, stored } = await setUpTab();
    proxy.cut();
    const team = await tab.space('team:1');
    await team.counter('n').add(1);
    await expect(tab.device.drop('team:1')).rejects.toMatchObject({ code: 'WritesUnsent' });
    await tab.device.drop('team:1', { isForced: true });
    expect([team.counter('n').get(), codeThrown(() => team.counter('n').add(1))]).toEqual([0, 'StorageClosed']);
    await team.close();
    expect([await namesIn(tab), await stored()]).toEqual([[], []]);
    expect((await tab.space('team:1')).counter('n').get()).toBe(0);
    await expect(tab.space('')).rejects.toMatchObject({ code: 'InvalidSpace' });
  });

  test('destroy empties open and closed spaces, and the next user starts afresh', async () => {
    const { proxy, tab, newTab, traces } = await setUpTab();
    const [open, closed] = [await tab.space('team:1'), await tab.space('team:2')];
    const keys = live(open, '');
    for (const space of [open, closed]) await space.counter('n').add(1);
    await closed.close();
    await tab.device.saved();
    await tab.destroy();
    expect([keys.get(), open.has('n'), await traces()]).toEqual([[], false, []]);
    await open.close();
    await expect(tab.space('team:1')).rejects.toMatchObject({ code: 'StorageClosed' });
    proxy.cut();
    const next = await newTab({ token: tokenOf('b') });
    expect([await namesIn(next), (await next.space('team:2')).has('n')]).toEqual([[], false]);
  });
});

test('after a reload, the writes and files of closed spaces are uploaded without the app asking', async () => {
  const { member, proxy, newTab, arrives, attached } = await setUp();
  proxy.cut();
  const [leader, follower] = [await newTab(), await newTab()];
  await (await follower.space('team:1')).counter('n').add(1);
  await filesOf(await follower.space('team:2')).put('photo', new Uint8Array(5));
  expect(await leader.device.list()).toMatchObject([{ unsent: 1 }, { unsent: 1 }]);
  await Promise.all([leader.close(), follower.close()]);

  const reloaded = await newTab();
  expect(reloaded.status().device?.isSaved).toBe(false);
  proxy.mend();
  await until(() => reloaded.status().device?.isSaved === true);
  await using two = await member.space('team:2');
  expect((await filesOf(two).get('photo'))?.size).toBe(5);
  await Promise.all([arrives('team:1', 1), attached(0)]);
});

test('while a file is being stored, leaving the page needs consent, and closing its space does not lose it', async () => {
  const { member, newTab, attached } = await setUp();
  const tab = await newTab();
  const team = await tab.space('team:1');
  const page = new EventTarget();
  for (const method of ['addEventListener', 'removeEventListener'] as const)
    vi.stubGlobal(method, page[method].bind(page));
  later(() => void vi.unstubAllGlobals());
  const mayLeave = (): boolean => page.dispatchEvent(new Event('beforeunload', { cancelable: true }));
  const stored = filesOf(team).put('film', new Uint8Array(3_000_000));
  expect(mayLeave()).toBe(false);
  await team.close();
  await stored;
  expect(mayLeave()).toBe(true);
  await tab.device.saved();
  await attached(0);
  await using copy = await member.space('team:1');
  expect((await filesOf(copy).get('film'))?.size).toBe(3_000_000);
});

test('the leader releases the spaces of a tab that has gone, and loads them again if it was only stalled', async () => {
  const { name, newTab, arrives, attached } = await setUp();
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  const [leader, follower] = [await newTab(), await newTab()];
  const team = await follower.space('team:1');
  await attached(1);
  // oxlint-disable-next-line typescript/unbound-method -- it is called with `call`
  const post = BroadcastChannel.prototype.postMessage;
  const silence = vi.spyOn(BroadcastChannel.prototype, 'postMessage').mockImplementation(function (
    this: BroadcastChannel,
    message,
  ) {
    if (this.name !== `hearsay: ${name} (leader)`) post.call(this, message);
  });
  vi.advanceTimersByTime(30_000);
  await attached(0);
  expect(await leader.device.list()).toMatchObject([{ name: 'team:1', isOpen: false }]);
  silence.mockRestore();
  const written = team.counter('n').add(1);
  vi.advanceTimersByTime(2_000);
  await Promise.all([written, arrives('team:1', 1)]);
});

test.each(['open', 'closed'])('a write that a closed tab has left counts while the space is %s', async (state) => {
  const { proxy, name, newTab, arrives, attached } = await setUp();
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  const listeners = new EventTarget();
  setMaxListeners(0, listeners);
  vi.stubGlobal('addEventListener', listeners.addEventListener.bind(listeners));
  later(() => void vi.stubGlobal('addEventListener', undefined));
  const [leader, follower] = [await newTab(), await newTab()];
  if (state === 'open') await leader.space('team:1');
  const team = await follower.space('team:1');
  const written = team.counter('n').add(1);
  listeners.dispatchEvent(new Event('beforeunload'));
  const [[place, copy]] = Object.entries(localStorage).filter(([each]) => each.includes(name)) as [[string, string]];
  await Promise.all([written, follower.device.saved()]);
  await follower.close();
  if (state === 'closed') await attached(0);
  proxy.cut();
  // The same write, from a tab whose message never arrived.
  const [[storeId], ...orders] = JSON.parse(copy) as [[unknown], ...unknown[]];
  localStorage.setItem(`${place}0`, JSON.stringify([[storeId, 'gone'], ...orders]));
  await expect(leader.device.drop('team:1')).rejects.toMatchObject({ code: 'WritesUnsent' });
  proxy.mend();
  await arrives('team:1', 2);
});

test('a lost right removes closed spaces, empties open ones in every tab, and hands back unsent writes', async () => {
  const { proxy, newTab, stored } = await setUp();
  let token = tokenOf('a');
  const tabs = [
    await newTab({ user: 'a', token: () => token }),
    await newTab({ user: 'a', token: () => token }),
  ] as const;
  const [leader, follower] = tabs;
  const lost = tabs.map((tab) => {
    const names: string[] = [];
    tab.on('spaceLost', ({ name }) => names.push(name));
    return names;
  });
  const [open, closed, kept] = await Promise.all([
    follower.space('team:open'),
    follower.space('team:closed'),
    follower.space('team:kept'),
  ]);
  for (const space of [open, closed, kept]) await space.counter('n').add(1);
  await filesOf(closed).put('photo', new Uint8Array(5));
  await Promise.all([closed.close(), kept.close(), follower.device.saved()]);
  proxy.cut();
  await open.register('draft').set('unsent');
  token = tokenOf('a', 'team:kept');
  await leader.renewToken();
  await until(() => leader.status().signIn?.tokenId === parseToken(token).claims.id);
  proxy.mend();
  await eventually(async () => {
    expect(lost.map((names) => names.toSorted())).toEqual(tabs.map(() => ['team:closed', 'team:open']));
    expect([await stored(), [...open.keys()]]).toEqual([['team:kept', 'team:open'], []]);
    expect(withheldWrites(open).get()).toContainEqual(expect.objectContaining({ key: 'draft' }));
  });
});

describe('a file that cannot be saved', () => {
  const validate: Rule = ({ newValue }) => (newValue as { name?: string } | undefined)?.name !== 'bad' || 'No.';
  const textOf = async (files: Files): Promise<string | undefined> => (await files.get('a/photo'))?.text();

  async function setUpTab(role: string) {
    let right: 'write' | 'read' | undefined = 'write';
    const page = await setUp({ validate, authorize: () => right });
    const token = issueToken(key, { user: 'a', write: ['a/'] });
    if (role === 'follower') await page.newTab({ token });
    const tab = await page.newTab({ token });
    const team = await tab.space('team:1');
    await team.counter('n').add(1);
    await tab.device.saved();
    const allow = (next: typeof right): Promise<unknown> => (
      (right = next), page.member.spaces.reauthorize({ user: 'a' })
    );
    const needsAttention = async (count: number): Promise<void> => {
      await eventually(() => expect(tab.status().device).toMatchObject({ unsent: 0, withheld: count, refused: 0 }));
      for (const call of [() => tab.device.saved(), () => tab.destroy()])
        await expect(call()).rejects.toMatchObject({ code: 'WritesUnsent', facts: { count } });
    };
    return { ...page, tab, team, allow, needsAttention };
  }

  test.each([
    ['default', 'follower'],
    ['named', 'leader'],
  ])('is withheld if a rule of the %s space refuses it, in a %s tab', async (where, role) => {
    const { tab, team, needsAttention } = await setUpTab(role);
    const files = filesOf(where === 'named' ? team : tab);
    await files.put('a/photo', new Blob(['old']));
    await files.dismiss('a/photo');
    await files.uploaded();
    await files.put('a/photo', new Blob(['new']), { name: 'bad' });
    await needsAttention(1);
    expect(await files.withheld()).toMatchObject([{ key: 'a/photo', upload: { error: { code: 'WriteRefused' } } }]);
    expect(await textOf(files)).toBe('new');
    await files.dismiss('a/photo');
    await tab.device.saved();
    expect(await textOf(files)).toBe('old');
  });

  test('lets a closed read-only space unload, and is sent when it is opened with the right', async () => {
    const { proxy, tab, team, allow, needsAttention, attached } = await setUpTab('leader');
    proxy.cut();
    await filesOf(team).put('a/photo', new Blob(['new']));
    await Promise.all([team.close(), allow('read')]);
    proxy.mend();
    await needsAttention(1);
    await attached(0);
    await allow('write');
    await tab.space('team:1');
    await until(() => tab.status().device?.isSaved === true);
  });

  test.each([
    ['lost', 'leader', 'NotPermitted'],
    ['deleted', 'follower', 'SpaceDeleted'],
  ])('is handed back with the writes of a %s space, in a %s tab', async (state, role, code) => {
    const { member, proxy, tab, team, allow, needsAttention, traces } = await setUpTab(role);
    proxy.cut();
    await team.register('draft').set('unsent');
    for (const name of ['a/photo', 'b', 'cancelled']) await filesOf(team).put(name, new Blob(['new']));
    await filesOf(team).delete('cancelled');
    await team.close();
    await (state === 'lost' ? allow(undefined) : member.spaces.delete('team:1'));
    proxy.mend();
    await needsAttention(3);

    const space = await tab.space('team:1');
    const [files, writes] = [filesOf(space), withheldWrites(space)];
    expect(writes.get()).toMatchObject([{ key: 'draft', isFinal: state === 'deleted' }]);
    expect([await files.withheld(), await textOf(files)]).toMatchObject([[{ key: 'a/photo' }, { key: 'b' }], 'new']);
    for (const { id } of writes.get()) await writes.dismiss(id);
    await files.delete('b');
    await needsAttention(1);
    await expect(files.uploaded()).rejects.toMatchObject({ code });
    await files.dismiss('a/photo');
    await tab.device.saved();
    if (state === 'lost') {
      await space.close();
      await eventually(async () => expect(await namesIn(tab)).toEqual([]));
    }
    await tab.destroy();
    expect(await traces()).toEqual([]);
  });
});

describe('beside open({ space })', () => {
  test.each(['first', 'second'])('a tab that has opened it %s shares the data, and either may close', async (order) => {
    const { token, newTab, arrives } = await setUp();
    const openOld = (): Promise<Store> => newTab({ token, space: 'team:1' });
    const first = order === 'first' ? await openOld() : undefined;
    const [leader, follower] = [await newTab(), await newTab()];
    const team = await follower.space('team:1');
    const old = first ?? (await openOld());
    await Promise.all([old.counter('n').add(1), team.counter('n').add(1)]);
    await arrives('team:1', 2);
    await Promise.all([old.counter('n').add(1), old.close(), team.counter('n').add(1)]);
    await arrives('team:1', 4);
    const again = await openOld();
    await Promise.all([team.counter('n').add(1), follower.close(), leader.close(), again.counter('n').add(1)]);
    await arrives('team:1', 6);
  });

  test.each(['now', 'after a reload'])('its writes to a listed space count and are uploaded %s', async (when) => {
    const { proxy, token, newTab, arrives, attached } = await setUp();
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
    let tab = await newTab();
    await (await tab.space('team:1')).close();
    await Promise.all([tab.device.saved(), attached(0)]);
    if (when !== 'now') await tab.close();
    proxy.cut();
    const old = await newTab({ token, space: 'team:1' });
    await old.counter('n').add(1);
    await old.close();
    if (when === 'now') vi.advanceTimersByTime(10_000);
    else tab = await newTab();
    await until(() => tab.status().device?.unsent === 1);
    proxy.mend();
    await arrives('team:1', 1);
  });

  test('its data is found in a new store before the token function has answered', async () => {
    const { proxy, token, newTab } = await setUp();
    proxy.cut();
    for (const space of ['team:1', 'team:2']) {
      const old = await newTab({ user: 'a', token: () => token, space });
      await until(() => old.status().signIn?.user === 'a');
      await old.counter('n').add(1);
      await old.close();
    }
    let answer = (_: string): void => {};
    const answered = new Promise<string>((resolve) => (answer = resolve));
    const tab = await newTab({ user: 'a', token: () => answered });
    const opening = tab.space('team:1');
    await (await tab.space('team:3')).close();
    expect(tab.status().device?.isSaved).toBe(false);
    answer(token);
    expect((await opening).counter('n').get()).toBe(1);
    expect(await tab.device.list()).toMatchObject([{ unsent: 1 }, { unsent: 1 }, { name: 'team:3' }]);
  });

  test("its unsent writes are adopted, and an earlier user's space gives way unless it has some", async () => {
    const { proxy, token, newTab, arrives } = await setUp();
    const leave = async (space: string, owner: string, isSent: boolean): Promise<void> => {
      const old = await newTab({ token: owner, space });
      await old.counter('n').add(1);
      if (isSent) await old.synced();
      await old.close();
    };
    await leave('team:sent', tokenOf('c'), true);
    proxy.cut();
    await leave('team:own', token, false);
    await leave('team:unsent', tokenOf('c'), false);
    const tab = await newTab();
    expect(await tab.device.list()).toMatchObject([{ name: 'team:own', unsent: 1 }]);
    expect((await tab.space('team:sent')).has('n')).toBe(false);
    await expect(tab.space('team:unsent')).rejects.toMatchObject({ code: 'UserMismatch' });
    await tab.device.drop('team:unsent', { isForced: true });
    expect((await tab.space('team:unsent')).has('n')).toBe(false);
    proxy.mend();
    await arrives('team:own', 1);
  });
});

describe('destroy and the databases of open({ space })', () => {
  test("it removes the user's, open or closed, and leaves another user's", async () => {
    const { token, newTab, stored } = await setUp();
    const [store, opened, closed, foreign] = [
      await newTab(),
      await newTab({ token, space: 'team:open' }),
      await newTab({ token, space: 'team:closed' }),
      await newTab({ token: tokenOf('c'), space: 'team:foreign' }),
    ];
    for (const team of [foreign, closed, opened]) {
      await team.register('k').set(1);
      await team.synced();
    }
    await closed.close();
    await Promise.all([store.destroy(), new Promise<void>((done) => opened.once('destroyed', done))]);
    expect([await stored(), opened.has('k'), foreign.has('k')]).toEqual([['team:foreign'], false, true]);
    await newTab({ token: tokenOf('b'), space: 'team:closed' });
  });

  test.each(['leader', 'follower'])("in the %s, it leaves another user's that cannot be read", async (role) => {
    const { name, token, newTab, stored, traces } = await setUp();
    for (const [space, given] of [
      ['team:own', token],
      ['team:foreign', tokenOf('c')],
    ] as const) {
      const team = await newTab({ token: given, space });
      await team.synced();
      await team.close();
      // As a later release might.
      (await answered(indexedDB.open(`hearsay: ${nameInSpace(name, space)}`, 1_000))).close();
    }
    if (role === 'follower') await newTab();
    const store = await newTab();
    await expect(store.destroy()).rejects.toMatchObject({ code: 'WritesUnsent', facts: { count: 1 } });
    await store.destroy({ isForced: true });
    expect(await stored()).toEqual(['team:foreign']);
    await (await newTab({ token: tokenOf('c') })).destroy({ isForced: true });
    expect(await traces()).toEqual([]);
  });

  test('it refuses while one has unsent writes, also in a store that was opened without a user', async () => {
    const { proxy, token, newTab, traces } = await setUp();
    proxy.cut();
    await (await newTab()).close();
    const team = await newTab({ token, space: 'team:1' });
    await team.counter('n').add(1);
    await team.counter('n').add(1);
    await team.close();
    const store = await newTab({});
    await expect(store.destroy()).rejects.toMatchObject({ code: 'WritesUnsent', facts: { count: 2 } });
    await store.destroy({ isForced: true });
    expect(await traces()).toEqual([]);
    await until(() => store.status().state === 'closed');
  });
});

test('the option journal applies in a page and its spaces, and a page without it erases the journal', async () => {
  const { token, newTab } = await setUp();
  const replacedIn = async (data: Pick<Store, 'inspect'>): Promise<number | undefined> =>
    (await data.inspect().explain('a/k')).items[0]?.replaced.length;
  const tab = await newTab({ token, journal: { entries: 5 } });
  for (const data of [tab, await tab.space('team:1')]) {
    for (const value of [1, 2]) await data.register('a/k').set(value);
    expect(await replacedIn(data)).toBe(1);
  }
  await tab.close();
  const plain = await newTab();
  expect(await replacedIn(plain)).toBe(0);
  await plain.close();
  expect(await replacedIn(await newTab({ token, journal: { entries: 5 } }))).toBe(0);
});

test('closing a handle ends all its watches, while another handle keeps the space open', async () => {
  const tab = await (await setUp()).newTab();
  const [closed] = [await tab.space('team:1'), await tab.space('team:1')];
  const items = ['a', 'b'].map((prefix) => closed.watch(prefix).next());
  await closed.close();
  expect(await Promise.all(items)).toMatchObject([{ done: true }, { done: true }]);
});
