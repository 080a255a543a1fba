/** The named spaces of a store in the tabs of a page. In Chromium: test/e2e/browser/spaces.test.ts. */
import 'fake-indexeddb/auto';
import { describe, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { open } from '../../src/browser/open.ts';
import { nameInSpace, spacesAmong } from '../../src/browser/space-names.ts';
import { generateKey, issueToken, type OpenOptions, type Store } from '../../src/index.ts';
import { openProxied } from '../support/files.ts';
import { fakeLocalStorage } from '../support/local-storage.ts';
import { FakeLocks } from '../support/locks.ts';
import { afterEachTidy, later, until } from '../support/stores.ts';

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
vi.stubGlobal('navigator', { locks: new FakeLocks() });
afterEachTidy();

const key = generateKey();
const tokenOf = (user: string, prefix = 'team:'): string =>
  issueToken(key, { user, write: [`${user}/`], spaces: [{ prefix, mode: 'write' }] });
let pageCount = 0;

async function setUp() {
  const { member, proxy } = await openProxied({ key });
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
  return { member, proxy, name, token, newTab, traces, stored };
}

test('a space is found by the name of its database, whatever the names contain', () => {
  const spaces = ['a', 'a...', '"', '\\', 'a" (unsaved) b', '\u2028', 'x'.repeat(200)];
  const places = spaces.map((space) => `hearsay files: ${nameInSpace('app', space)}`);
  const others = ['hearsay: app', `hearsay: ${nameInSpace('app2', 'b')}`, 'hearsay: "app", space "c"', 'x'];
  expect(spacesAmong('app', [...others, ...places])).toEqual(spaces);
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
