/** Token functions, users and `destroy` in the tabs of a page. In Chromium: test/full/e2e/browser/sign-out.test.ts. */
import 'fake-indexeddb/auto';
import { describe, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { issueToken } from '../../../src/platform/auth/issuer.ts';
import { parseToken } from '../../../src/platform/auth/token.ts';
import { open } from '../../../src/browser/open.ts';
import { filesOf } from '../../../src/app/files/index.ts';
import { generateKey, type OpenOptions, type Store, type TokenFunction } from '../../../src/index.ts';
import { live, undoHistory } from '../../../src/app/live/index.ts';
import { openProxied } from '../../support/features/files.ts';
import { fakeLocalStorage } from '../../support/browser/local-storage.ts';
import { FakeLocks } from '../../support/browser/locks.ts';
import { afterEachTidy, codeThrown, later, until } from '../../support/stores.ts';

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
vi.stubGlobal('navigator', { locks: new FakeLocks() });
afterEachTidy();

const key = generateKey();
const tokenOf = (user: string): string => issueToken(key, { user, write: [`${user}/`] });
let pageCount = 0;

async function setUp() {
  const { member, proxy } = await openProxied({ key });
  const name = `sign-in ${++pageCount}.`;
  const newTab = async (options: OpenOptions): Promise<Store> => {
    const tab = await open({
      name,
      join: [proxy.url],
      ...(typeof options.token === 'function' && { user: 'a' }),
      ...options,
    });
    later(() => tab.close());
    return tab;
  };
  const traces = async (): Promise<unknown[]> =>
    [...(await indexedDB.databases()).map((each) => each.name), ...Object.keys(localStorage)].filter((each) =>
      each?.includes(name),
    );
  return { member, proxy, name, newTab, traces };
}

const tokenIdIn = (tab: Store): string | null | undefined => tab.status().signIn?.tokenId;

test('one call serves all tabs, their files and the next leader', async () => {
  const { member, newTab } = await setUp();
  const token = vi.fn(async () => tokenOf('a'));
  const [leader, follower] = [await newTab({ token }), await newTab({ token })];
  await follower.synced();
  await filesOf(follower).put('a/one', new Uint8Array(3));
  await filesOf(follower).uploaded();
  expect(token).toHaveBeenCalledTimes(1);
  const first = tokenIdIn(leader) as string;
  await member.revokeToken(first);
  await until(() => tokenIdIn(follower) !== first);
  await filesOf(follower).put('a/two', new Uint8Array(3));
  await filesOf(follower).uploaded();
  await leader.close();
  await follower.register('a/k').set(1);
  await until(() => member.has('a/k'));
  expect(token).toHaveBeenCalledTimes(2);
});

test('every tab learns that a string token was revoked, and a tab with a function then renews it', async () => {
  const { member, newTab } = await setUp();
  const token = tokenOf('a');
  const tabs = [await newTab({ token }), await newTab({})];
  const heard: unknown[] = [];
  for (const tab of tabs) tab.on('signInNeeded', ({ reason }) => heard.push(reason));
  await member.revokeToken(parseToken(token).claims.id);
  await until(() => heard.length === 2);
  expect(tabs.map((tab) => tab.status().signIn?.isNeeded)).toEqual([true, true]);
  expect(heard).toEqual(['TokenRevoked', 'TokenRevoked']);
  await newTab({ token: () => tokenOf('a') });
  await tabs[0]?.register('a/k').set(1);
  await until(() => member.has('a/k') && tabs.every((tab) => tab.status().signIn?.isNeeded === false));
});

test.each(['calls renewToken', 'opens'])('after a sign-in, the function of the tab that %s is used', async (how) => {
  const { newTab } = await setUp();
  const signedOut = vi.fn<TokenFunction>(() => null);
  let token: string | null = null;
  const leader = await newTab({ token: signedOut });
  await new Promise((resolve) => leader.once('signInNeeded', resolve));
  if (how === 'opens') token = tokenOf('a');
  const follower = await newTab({ token: () => token });
  if (how !== 'opens') {
    await new Promise((resolve) => follower.once('signInNeeded', resolve));
    token = tokenOf('a');
    await follower.renewToken();
  }
  expect(follower.status().signIn?.isNeeded).toBe(false);
  await leader.synced();
  expect(signedOut).toHaveBeenCalledTimes(1);
});

test("another user's tab is refused, and the open tabs keep working", async () => {
  const { member, newTab } = await setUp();
  const tab = await newTab({ token: tokenOf('a') });
  const others = [{ token: tokenOf('b') }, { token: () => tokenOf('b'), user: 'b' }];
  for (const options of others) await expect(newTab(options)).rejects.toMatchObject({ code: 'UserMismatch' });
  await tab.register('a/k').set(1);
  await until(() => member.has('a/k'));
  await tab.close();
  for (const options of others) await expect(newTab(options)).rejects.toMatchObject({ code: 'UserMismatch' });
});

test('a tab without a token sees the data only while another tab is signed in, and can destroy it', async () => {
  const { newTab, traces } = await setUp();
  const tabs = [await newTab({ token: tokenOf('a') })];
  await tabs[0]!.register('a/diary').set('private');
  tabs.push(await newTab({}));
  expect([...tabs[1]!.keys()]).toEqual(['a/diary']);
  for (const tab of tabs.toReversed()) await tab.close();
  const [leader, follower] = [await newTab({}), await newTab({})];
  for (const tab of [leader, follower]) expect(codeThrown(() => live(tab, 'a/'))).toBe('UserMismatch');
  await follower.destroy({ isForced: true });
  expect(await traces()).toEqual([]);
});

describe.each([0, 1])('destroy in tab %i', (index) => {
  test('empties all tabs and the disk, and the next user starts afresh', async () => {
    const { name, newTab, traces } = await setUp();
    const token = tokenOf('a');
    const tabs = [await newTab({ token }), await newTab({ token }), await newTab({ token })];
    const events: string[] = [];
    const views = tabs.map((tab) => {
      tab.on('destroyed', () => events.push('destroyed')).on('error', ({ code }) => events.push(code));
      return { keys: live(tab, 'a/'), history: undoHistory(tab), files: filesOf(tab).live() };
    });
    for (const tab of tabs) await tab.counter('a/n').add(1);
    const tab = tabs[index] as Store;
    await filesOf(tab).put('a/file', new Uint8Array(3));
    await filesOf(tab).uploaded();
    await tab.synced();
    await until(() => tab.status().leaf?.onlyHere === 0 && views.every(({ keys }) => keys.get().length === 2));
    localStorage.setItem(`hearsay: ${name} (token)`, token);
    await tab.destroy();
    expect(await traces()).toEqual([]);
    await until(() => events.length === 3);
    for (const { keys, history, files } of views)
      expect([keys.get(), history.canUndo.get(), files.get()]).toEqual([[], false, []]);
    for (const each of tabs) {
      expect([[...each.keys()], codeThrown(() => each.counter('a/n').add(1))]).toEqual([[], 'StorageClosed']);
      await each.close();
      expect(each.status()).toMatchObject({ state: 'closed', failure: null });
    }
    expect([await traces(), events]).toEqual([[], ['destroyed', 'destroyed', 'destroyed']]);
    expect([...(await newTab({ token: tokenOf('b') })).keys()]).toEqual([]);
  });

  test.each(['write', 'file'])("refuses while another tab's %s is unsent, unless forced", async (what) => {
    const { proxy, name, newTab, traces } = await setUp();
    proxy.cut();
    const token = tokenOf('a');
    const tabs = [await newTab({ token }), await newTab({ token })];
    const [tab, other] = (index === 0 ? tabs : tabs.toReversed()) as [Store, Store];
    await (what === 'file' ? filesOf(other).put('a/k', new Uint8Array(3)) : other.register('a/k').set(1));
    await expect(tab.destroy()).rejects.toMatchObject({ code: 'WritesUnsent', facts: { count: 1 } });
    await tab.register('a/more').set(1);
    localStorage.setItem(`hearsay: ${name} (unsaved) gone 1`, '[]');
    await Promise.all([tab.destroy({ isForced: true }), new Promise<void>((done) => other.once('destroyed', done))]);
    expect([await traces(), filesOf(other).live().get()]).toEqual([[], []]);
  });
});
