/** "Saved" in a page: storage that is away or full, the work of other tabs, and signing out. In Chromium: e2e/browser/quota.test.ts. */
import 'fake-indexeddb/auto';
import { createElement } from 'react';
import { renderToString } from 'react-dom/server';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import * as Y from 'yjs';
import { refusedWrites } from '../../../src/app/accounts/index.ts';
import { HearsayProvider } from '../../../src/app/documents/yjs.ts';
import { filesOf } from '../../../src/app/files/index.ts';
import { ROLL_CALL_MS } from '../../../src/browser/spaces/spaces-leader.ts';
import { StoreProvider, useIsSaved } from '../../../src/app/react/index.ts';
import { open } from '../../../src/browser/open.ts';
import { generateKey, issueToken, type OpenOptions, type Space, type Store } from '../../../src/index.ts';
import { parseToken } from '../../../src/platform/auth/token.ts';
import { Database } from '../../../src/platform/storage/indexeddb/indexeddb-frames.ts';
import { eventually } from '../../support/eventually.ts';
import { openProxied } from '../../support/features/files.ts';
import { openMember } from '../../support/features/spaces.ts';
import { fakeLocalStorage } from '../../support/browser/local-storage.ts';
import { FakeLocks } from '../../support/browser/locks.ts';
import { afterEachTidy, later, until } from '../../support/stores.ts';
import { STALL_CHECK_MS } from '../../../src/browser/storage/stall-limit.ts';
import { liveStatus } from '../../../src/app/live/index.ts';

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
vi.stubGlobal('navigator', { locks: new FakeLocks() });
afterEachTidy();
afterEach(() => void vi.restoreAllMocks());

const key = generateKey();
const token = issueToken(key, { user: 'a', write: [''], spaces: [{ prefix: 'team', mode: 'write' }] });
let pageCount = 0;

async function setUp(memberOptions: OpenOptions = {}) {
  const { member, proxy } = await openProxied({ key, ...memberOptions });
  await member.spaces.enable({ copies: 1 });
  const name = `saved ${++pageCount}.`;
  const newTab = async (options: OpenOptions = {}): Promise<Store> => {
    const tab = await open({ name, join: [proxy.url], token, ...options });
    later(() => (tab.status().state === 'closed' ? undefined : tab.close()));
    return tab;
  };
  const databases = async (): Promise<unknown[]> =>
    (await indexedDB.databases()).filter((each) => each.name?.includes(name));
  return { member, proxy, newTab, databases };
}

const throwing = (name: string) => (): never => {
  throw new DOMException('injected', name);
};
const FAULTS = {
  StorageFull: () => vi.spyOn(IDBObjectStore.prototype, 'put').mockImplementation(throwing('QuotaExceededError')),
  StorageFailed: () => vi.spyOn(IDBDatabase.prototype, 'transaction').mockImplementation(throwing('UnknownError')),
};

describe.each(['StorageFull', 'StorageFailed'] as const)('during %s', (code) => {
  const shows = (tab: Store): Promise<void> =>
    eventually(() =>
      expect(tab.status()).toMatchObject({
        state: 'open',
        failure: { code, isRetrying: true },
        device: { isSaved: false },
      }),
    );

  test('edits of a space are kept, and the store of every tab shows the failure', async () => {
    const { member, newTab } = await setUp();
    const tabs = [await newTab(), await newTab()] as const;
    const teams = await Promise.all(tabs.map((tab) => tab.space('team')));
    await tabs[0].device.saved();
    const fault = FAULTS[code]();
    const writes = teams.map((team) => team.counter('n').add(1));
    for (const tab of tabs) {
      await shows(tab);
      await expect(tab.device.saved({ timeoutMs: 1 })).rejects.toMatchObject({ code: 'Timeout' });
      await expect(tab.device.drop('team')).rejects.toMatchObject({ code: 'WritesUnsent' });
      await expect(tab.destroy()).rejects.toMatchObject({ code: 'WritesUnsent' });
      expect(tab.status().device?.failure).toMatchObject({ code, space: 'team' });
    }
    const closed = teams.map((team) => team.close());
    fault.mockRestore();
    await Promise.all([...writes, ...closed, tabs[1].device.saved()]);
    expect((await member.space('team')).counter('n').get()).toBe(2);
    await until(() => tabs.every((tab) => tab.status().failure === null));
  });

  test('the leader closes, and the next one applies the edits once', async () => {
    const { member, newTab } = await setUp();
    const [leader, follower] = [await newTab(), await newTab()];
    const team = await follower.space('team');
    await follower.device.saved();
    const fault = FAULTS[code]();
    const writes = [follower, team].map((each) => each.counter('n').add(1));
    await shows(leader);
    await leader.close();
    const { length } = fault.mock.calls;
    await until(() => fault.mock.calls.length > length + 2);
    await shows(follower);
    fault.mockRestore();
    await Promise.all([...writes, follower.device.saved()]);
    expect([member, await member.space('team')].map((each) => each.counter('n').get())).toEqual([1, 1]);
  });
});

/** Makes a stall look long. Nothing else may wait for a timeout meanwhile. */
function hurry(): void {
  const real = setTimeout;
  const quick = (run: () => void, ms?: number): unknown => real(run, ms === STALL_CHECK_MS ? 10 : ms);
  vi.spyOn(globalThis, 'setTimeout').mockImplementation(quick as typeof setTimeout);
}

describe.each([
  ['leader', 'default'],
  ['leader', 'named'],
  ['follower', 'default'],
  ['follower', 'named'],
])('when the storage stays full, in the %s and a %s space', (role, kind) => {
  const kept = { code: 'StorageFull', facts: { isRetrying: true } };
  const spaceOf = async (store: Store) => (kind === 'named' ? store.space('team') : store);
  async function setUpFull() {
    const { member, newTab } = await setUp();
    const first = await newTab();
    const tab = role === 'leader' ? first : await newTab();
    const space = await spaceOf(tab);
    await Promise.all([space.synced(), tab.device.saved()]);
    hurry();
    return { theirs: await spaceOf(member), first, tab, space, newTab, fault: FAULTS.StorageFull() };
  }

  test('waits reject, the store emits one error, and the edits are stored later', async () => {
    const { theirs, tab, space, fault } = await setUpFull();
    const errors: unknown[] = [];
    tab.on('error', (error) => errors.push(error));
    const provider = new HearsayProvider(space, 'doc', new Y.Doc());
    provider.doc.getText().insert(0, 'x');
    const write = space.counter('n').add(1);
    const waits = [write, space.flush(), space.synced(), tab.device.saved(), provider.saved()];
    await Promise.all(waits.map((wait) => expect(wait).rejects.toMatchObject(kept)));
    await expect(write).rejects.toMatchObject(kept);
    expect(errors).toMatchObject([kept]);
    expect([space.counter('n').get(), space.status().state]).toEqual([1, 'open']);
    fault.mockRestore();
    await until(() => tab.status().failure === null && space.status().failure === null);
    await Promise.all([write, provider.saved(), tab.device.saved()]);
    expect([theirs.counter('n').get(), theirs.has('doc')]).toEqual([1, true]);
  });

  test('export() has the edits that are not stored yet', async () => {
    const { space, fault } = await setUpFull();
    const writes = Promise.allSettled([space.counter('n').add(1), space.register('r').set('text')]);
    const items: unknown[] = [];
    for (const prefix of ['', 'r']) for await (const item of space.export({ prefix })) items.push(item);
    const text = { key: 'r', type: 'register', value: 'text' };
    expect(items).toEqual([{ key: 'n', type: 'counter', value: 1 }, text, text]);
    fault.mockRestore();
    await writes;
    await until(() => space.status().failure === null);
  });

  test('close() rejects, and the next visit applies the edit once', async () => {
    const { theirs, first, tab, space, newTab, fault } = await setUpFull();
    void space.counter('n').add(1);
    if (space !== tab) await expect(space.close()).rejects.toMatchObject(kept);
    if (first !== tab) await first.close();
    await expect(tab.close()).rejects.toMatchObject({ ...kept, facts: { isRetrying: true, lost: 0 } });
    fault.mockRestore();
    await (await newTab()).device.saved();
    expect(theirs.counter('n').get()).toBe(1);
  });
});

test('the failure of a space is an error of its store, which stays usable', async () => {
  const { newTab } = await setUp();
  const tabs = [await newTab(), await newTab()] as const;
  const team = await tabs[1].space('team');
  const errors = tabs.map((tab) => new Promise((resolve) => tab.on('error', resolve)));
  const put = Reflect.get(IDBObjectStore.prototype, 'put');
  vi.spyOn(IDBObjectStore.prototype, 'put').mockImplementation(function (this: IDBObjectStore, ...values) {
    if (this.transaction.db.name.includes('"team"')) throw new Error('broken');
    return put.apply(this, values);
  });
  void team.counter('n').add(1);
  for (const error of errors) expect(await error).toMatchObject({ code: 'StorageFailed', facts: { space: 'team' } });
  await (await tabs[1].space('team:2')).counter('n').add(1);
});

test('the failure of a store ends its spaces in every tab', async () => {
  const { newTab } = await setUp();
  const tabs = [await newTab(), await newTab()];
  const teams: Space[] = [];
  for (const tab of tabs) teams.push((await tab.on('error', () => {}).space('team')).on('error', () => {}));
  const watched = Promise.allSettled(teams.map((team) => team.watch().next()));
  const put = Reflect.get(IDBObjectStore.prototype, 'put');
  vi.spyOn(IDBObjectStore.prototype, 'put').mockImplementation(function (this: IDBObjectStore, ...values) {
    if (!this.transaction.db.name.includes('"team"')) throw new Error('broken');
    return put.apply(this, values);
  });
  const failure = { code: 'StorageFailed' };
  await expect(tabs[0]?.counter('n').add(1)).rejects.toMatchObject(failure);
  await until(() => teams.every((team) => team.status().state === 'failed'));
  expect(await watched).toMatchObject([{ reason: failure }, { reason: failure }]);
  for (const team of teams) await expect(async () => team.counter('n').add(1)).rejects.toMatchObject(failure);
});

test('a store that has failed or was destroyed is cut off in every tab', async () => {
  for (const ending of ['failed', 'closed']) {
    const { newTab, databases } = await setUp();
    const tabs = [await newTab(), await newTab()] as const;
    for (const tab of tabs) await tab.on('error', () => {}).synced();
    await until(() => tabs.every((tab) => tab.status().sync === 'in sync'));
    if (ending === 'closed') await tabs[0].destroy();
    else for (const { name } of (await databases()) as { name: string }[]) indexedDB.deleteDatabase(name);
    await until(() => tabs.every((tab) => tab.status().state === ending));
    for (const tab of tabs) expect(tab.status()).toMatchObject({ sync: 'cut off', links: [] });
    for (const tab of tabs) await tab.close();
    for (const tab of tabs) expect(tab.status()).toMatchObject({ state: 'closed', sync: 'cut off', links: [] });
  }
});

test("a space's write that is being stored when its store fails still resolves", async () => {
  const { newTab } = await setUp();
  // Without a member, only the writes below cause commits of the space.
  const tab = (await newTab({ join: [] })).on('error', () => {});
  const takeOver = vi.spyOn(Database.prototype, 'takeOver');
  const team = (await tab.space('team')).on('error', () => {});
  await team.counter('n').add(1);
  const ofTeam = takeOver.mock.contexts.at(-1);
  const append = Reflect.get(Database.prototype, 'append');
  const resumes: (() => void)[] = [];
  const spy = vi.spyOn(Database.prototype, 'append').mockImplementation(async function (this: Database, frames) {
    if (this === ofTeam) await new Promise<void>((resolve) => resumes.push(resolve));
    else if (resumes.length > 0) throw new Error('broken');
    return append.call(this, frames);
  });
  const written = Promise.allSettled([team.counter('n').add(1)]);
  await until(() => resumes.length > 0);
  await expect(async () => tab.counter('n').add(1)).rejects.toMatchObject({ code: 'StorageFailed' });
  await until(() => team.status().state === 'failed');
  spy.mockRestore();
  for (const resume of resumes) resume();
  expect(await written).toMatchObject([{ status: 'fulfilled' }]);
  await tab.close();
  expect((await (await newTab()).space('team')).counter('n').get()).toBe(2);
});

test('over the quota, tabs open, read, drop a space and sign out', async () => {
  const { newTab, databases } = await setUp();
  const before = await newTab();
  for (const name of ['team:1', 'team:2']) await (await before.space(name)).counter('n').add(1);
  await before.device.saved();
  await before.close();
  FAULTS.StorageFull();
  const tabs = [await newTab(), await newTab()] as const;
  for (const tab of tabs) expect((await tab.space('team:1')).counter('n').get()).toBe(1);
  for (const name of ['team:1', 'team:2']) await tabs[1].device.drop(name);
  expect(await databases()).toHaveLength(1);
  await tabs[1].destroy();
  expect(await databases()).toEqual([]);
});

test('a full page resumes although the browser notices free room only after a commit', async () => {
  const { member, newTab } = await setUp();
  const tab = await newTab();
  await tab.device.saved();
  const fault = FAULTS.StorageFull();
  const write = tab.counter('n').add(1);
  await until(() => tab.status().failure?.code === 'StorageFull');
  const remove = Reflect.get(IDBObjectStore.prototype, 'delete');
  vi.spyOn(IDBObjectStore.prototype, 'delete').mockImplementation(function (this: IDBObjectStore, query) {
    this.transaction.addEventListener('complete', () => fault.mockRestore());
    return remove.call(this, query);
  });
  await Promise.all([write, tab.device.saved()]);
  expect(member.counter('n').get()).toBe(1);
});

test.each([0, 1])('saved() in tab %i covers the write, disconnected document and file of the other', async (index) => {
  const { member, newTab } = await setUp();
  const tabs = [await newTab(), await newTab()];
  const [waiter, writer] = (index === 0 ? tabs : tabs.toReversed()) as [Store, Store];
  const [team, theirs] = [await writer.space('team'), await member.space('team')];
  const doc = new Y.Doc();
  new HearsayProvider(team, 'doc', doc).disconnect();
  await waiter.device.saved();
  doc.getText().insert(0, 'x');
  expect(writer.status().device?.isSaved).toBe(false);
  await until(() => waiter.status().device?.isSaved === false);
  await waiter.device.saved();
  expect(theirs.has('doc')).toBe(true);
  void team.counter('n').add(1);
  await waiter.device.saved();
  expect(theirs.has('n')).toBe(true);
  const put = filesOf(team).put('file', new Uint8Array(100_000));
  await waiter.device.saved();
  expect(theirs.has('file')).toBe(true);
  await put;
});

test('storing a file does not read the outboxes of other spaces', async () => {
  const tab = await (await setUp()).newTab();
  const [team] = [await tab.space('team'), await tab.space('team-idle')];
  await tab.device.saved();
  const opened = vi.spyOn(indexedDB, 'open');
  for (const name of ['a', 'b', 'c']) await filesOf(team).put(name, new Uint8Array(10));
  await until(() => tab.status().device?.isSaved === true);
  expect(opened.mock.calls.filter(([name]) => /files.*team-idle/.test(name))).toEqual([]);
});

describe.each(['leader', 'follower', 'memory'])('in a %s tab', (role) => {
  async function setUpTab(options?: OpenOptions) {
    const { member, newTab } = await setUp(options);
    if (role === 'follower') await newTab();
    const tab = await newTab(role === 'memory' ? { storage: 'memory' } : {});
    await tab.synced();
    return { member, tab };
  }

  test('drop() and destroy() wait for the upload of an online write', async () => {
    const { member, tab } = await setUpTab();
    void (await tab.space('team')).counter('n').add(1);
    await tab.device.drop('team');
    for (const each of [await tab.space('team'), tab]) void each.counter('n').add(1);
    await tab.destroy();
    expect([member, await member.space('team')].map((each) => each.counter('n').get())).toEqual([1, 2]);
  });

  test.each(['default', 'named'])('destroy() keeps a refused write of a %s space', async (kind) => {
    const { tab } = await setUpTab({ validate: () => 'No.' });
    await (kind === 'named' ? await tab.space('team') : tab).register('x').set(1);
    await expect(tab.destroy()).rejects.toMatchObject({ code: 'WritesUnsent' });
    await expect(tab.device.saved()).rejects.toMatchObject({ code: 'WritesUnsent' });
    await expect(tab.destroy()).rejects.toMatchObject({ code: 'WritesUnsent', facts: { count: 1 } });
    await tab.destroy({ isForced: true });
  });
});

test.each(['option', 'closed'])('a revoked token that omits a space removes its rows (%s)', async (how) => {
  const { member, newTab, databases } = await setUp();
  await (await member.space('team')).register('x').set(1);
  const options = how === 'option' ? { space: 'team' } : {};
  const before = await newTab(options);
  const team = how === 'option' ? before : await before.space('team');
  await until(() => team.has('x'));
  await before.close();
  const next = issueToken(key, { user: 'a', write: [''] });
  await member.revokeToken(parseToken(next).claims.id);
  const after = await newTab({ ...options, token: next });
  if (how === 'option') await until(() => !after.has('x'));
  else await eventually(async () => expect(await databases()).toHaveLength(1));
});

describe.each(['leader', 'follower'])('in a %s that was opened with `space`', (role) => {
  async function setUpSpace(options?: OpenOptions) {
    const { member, newTab } = await setUp(options);
    const home = await newTab();
    await home.device.saved();
    const first = await newTab({ space: 'team' });
    const tab = role === 'leader' ? first : await newTab({ space: 'team' });
    await tab.synced();
    const status = liveStatus(tab);
    later(status.subscribe(() => {}));
    const shows = (counts: object): Promise<void> =>
      eventually(() => expect(status.get().unsaved).toMatchObject(counts));
    await shows({ unsent: 0, refused: 0 });
    return { member, home, first, tab, shows };
  }

  test('useIsSaved is false for a refusal, a file and a disconnected document', async () => {
    const { member, tab, shows } = await setUpSpace({ validate: ({ key }) => key !== 'x' });
    const Badge = (): string => String(useIsSaved());
    const badge = (): string => renderToString(createElement(StoreProvider, { store: tab }, createElement(Badge)));
    expect(badge()).toBe('true');
    const provider = new HearsayProvider(tab, 'doc', new Y.Doc());
    provider.disconnect();
    provider.doc.getText().insert(0, 'x');
    await until(() => badge() === 'false');
    await provider.saved();
    await until(() => badge() === 'true');
    await tab.register('x').set(1);
    await shows({ unsent: 0, refused: 1 });
    expect(badge()).toBe('false');
    for (const { id } of refusedWrites(tab).get()) await refusedWrites(tab).dismiss(id);
    await until(() => badge() === 'true');
    await member.close();
    await filesOf(tab).put('file', new Uint8Array(10));
    await shows({ unsent: 1 });
    expect(badge()).toBe('false');
  });

  test('the status counts a refusal, and a disconnected document of any tab', async () => {
    const { home, first, tab, shows } = await setUpSpace({ validate: ({ key }) => key !== 'x' });
    const provider = new HearsayProvider(first, 'doc', new Y.Doc());
    provider.disconnect();
    provider.doc.getText().insert(0, 'x');
    await shows({ unsent: 1 });
    await until(() => home.status().device?.isSaved === false);
    await home.device.saved();
    await tab.register('x').set(1);
    await shows({ unsent: 0, refused: 1 });
  });

  test.each(['file', 'write'])('the status counts an unsent %s, and so does that of the device', async (kind) => {
    // The store must not depend on its periodic look.
    const real = setInterval;
    const rare = (run: () => void, ms: number): unknown => real(run, ms === ROLL_CALL_MS ? 1e9 : ms);
    vi.spyOn(globalThis, 'setInterval').mockImplementation(rare as typeof setInterval);
    const { member, home, tab, shows } = await setUpSpace();
    await home.device.saved();
    await member.close();
    await (kind === 'file' ? filesOf(tab).put('file', new Uint8Array(10)) : tab.register('x').set(1));
    expect(tab.status().unsaved?.unsent).toBe(1);
    await shows({ unsent: 1 });
    await until(() => home.status().device?.unsent === 1);
    expect(await home.device.list()).toMatchObject([{ unsent: 1 }]);
  });
});

test('[history-kept] a closed space is unsaved after the server has started on an empty disk, also after a reload', async () => {
  const { member, proxy, newTab } = await setUp();
  const first = await newTab();
  {
    await using team = await first.space('team');
    await team.register('task').set(1);
    await Promise.all([first.synced(), first.device.saved()]);
  }
  await member.close();
  const empty = await openMember({ key, addresses: [proxy.url] });
  proxy.targetPort = empty.port as number;
  await until(() => first.status().device?.isSaved === false);
  await first.close();
  const tabs = [await newTab(), await newTab()] as const;
  await expect(tabs[1].destroy()).rejects.toMatchObject({ code: 'WritesUnsent' });
  for (const tab of tabs) await tab.close();
  await empty.spaces.enable({ copies: 1 });
  const last = await newTab();
  await last.device.saved();
  expect([...(await empty.space('team')).keys()]).toEqual(['task']);
  await last.destroy();
});
