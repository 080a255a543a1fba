/** What a leaf still knows after it is reopened, in Node and in the tabs of a page. */
import 'fake-indexeddb/auto';
import { cpSync } from 'node:fs';
import { describe, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { open as openPage } from '../../../../src/browser/open.ts';
import { decodePosition } from '../../../../src/core/replica/data/feed.ts';
import { generateKey, issueToken, type Space, type Store } from '../../../../src/index.ts';
import { openProxied } from '../../../support/features/files.ts';
import { fakeLocalStorage } from '../../../support/browser/local-storage.ts';
import { FakeLocks } from '../../../support/browser/locks.ts';
import { openCluster } from '../../../support/features/spaces.ts';
import { afterEachTidy, later, openStore, temporaryDir, until } from '../../../support/stores.ts';

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
vi.stubGlobal('navigator', { locks: new FakeLocks() });
afterEachTidy();

const key = generateKey();
const WIDE = issueToken(key, { user: 'ann', write: ['ann/', 'note'], spaces: [{ prefix: 'team:', mode: 'write' }] });
const NARROW = issueToken(key, { user: 'ann', write: ['ann/'] });
let pageCount = 0;

/** Expects a listing. Returns its keys, and the cursors of its first and last item. */
async function listingOf(space: Space | Store, since: string, prefix = '') {
  await using watch = space.watch(prefix, { since });
  const first = (await watch.next()).value;
  expect(first?.type).toBe('listing-begins');
  const keys: string[] = [];
  for await (const item of watch) {
    if (!('key' in item)) return { keys, begin: first?.clock as string, end: item.clock };
    keys.push(item.key);
  }
  return expect.unreachable();
}

describe.each([
  ['Node', 'default'],
  ['Node', 'team:1'],
  ['the leader tab', 'default'],
  ['a follower tab', 'default'],
  ['a follower tab', 'team:1'],
])('in %s, in the space %s', (where, spaceName) => {
  const spaceOf = async (store: Store): Promise<Space | Store> =>
    spaceName === 'default' ? store : store.space(spaceName);

  async function setUp() {
    const { member, proxy } = await openProxied({ key });
    await member.spaces.enable({ copies: 1 });
    const [dir, name] = [temporaryDir(), `reopened ${++pageCount}`];
    const stores: Store[] = [];
    const close = async (): Promise<void> => {
      for (const store of stores.splice(0).toReversed()) await store.close();
    };
    later(close);
    const reopen = async (token = WIDE): Promise<Space | Store> => {
      await close();
      const options = { join: [proxy.url], token };
      if (where === 'a follower tab') stores.push(await openPage({ name, ...options }));
      const store = await (where === 'Node'
        ? openStore({ dir, role: 'leaf', ...options })
        : openPage({ name, ...options }));
      stores.push(store);
      return spaceOf(store);
    };
    return { member, proxy, close, reopen };
  }

  test('it knows since when it is offline, and where its writes are', async () => {
    const { proxy, close, reopen } = await setUp();
    const online = await reopen();
    await online.counter('note').add(1);
    await until(() => online.status().leaf?.savedOn === 1);
    const closingMs = Date.now();
    await close();
    const closedMs = Date.now();
    proxy.cut();
    const { leaf } = (await reopen()).status();
    expect(leaf).toMatchObject({ onlyHere: 0, savedOn: 1 });
    expect(leaf?.offlineSinceMs).toBeGreaterThanOrEqual(closingMs);
    expect(leaf?.offlineSinceMs).toBeLessThanOrEqual(closedMs);
    await (await reopen()).counter('note').add(1);
    expect((await reopen()).status().leaf).toEqual({ ...leaf, onlyHere: 1, savedOn: 0 });
  });

  test('a resumed watch learns of an eviction', async () => {
    const { member, proxy, reopen } = await setUp();
    const held = await spaceOf(member);
    await Promise.all(['ann/a', 'note'].map((each) => held.register(each).set(1)));
    const wide = await reopen();
    await wide.synced();
    const before = await listingOf(wide, 'start');
    expect(before.keys).toEqual(['ann/a', 'note']);
    const narrow = await reopen(NARROW);
    await until(() => !narrow.has('note'));
    const after = await listingOf(narrow, before.end);
    expect(after.keys).toEqual(spaceName === 'default' ? ['ann/a'] : []);
    // A reader that stops during the listing gets it again.
    expect((await listingOf(narrow, after.begin)).keys).toEqual(after.keys);
    if (spaceName !== 'default') return;

    // Older releases have only this decoder.
    expect(() => decodePosition(Buffer.from(after.end, 'base64url'))).not.toThrow();
    // Until a member is known to have the key, the leaf keeps a hidden copy.
    await narrow.synced();
    proxy.cut();
    const again = await reopen(NARROW);
    const unaffected = [again.watch('', { since: after.end }), again.watch('ann/', { since: before.end })];
    await again.register('ann/b').set(1);
    for (const watch of unaffected) expect((await watch.next()).value).toMatchObject({ key: 'ann/b' });
    expect((await listingOf(await reopen(), before.end, 'note')).keys).toEqual([]);
  });
});

test('a member that has missed a write stops counting, also after a crash', async () => {
  const [first, second] = (await openCluster(2)) as [Store, Store];
  const options = {
    dir: temporaryDir(),
    role: 'leaf',
    join: [first.address as string, second.address as string],
  } as const;
  const before = await openStore(options);
  await before.counter('n').add(1);
  await until(() => before.status().leaf?.savedOn === 2);
  await before.close();
  await second.close();
  const leaf = await openStore(options);
  expect(leaf.status().leaf?.savedOn).toBe(2);
  await leaf.counter('n').add(1);
  await leaf.synced();
  await first.close();
  await leaf.flush();
  const dir = temporaryDir();
  cpSync(options.dir, dir, { recursive: true, filter: (path) => !/lock|\.sock$/.test(path.slice(options.dir.length)) });
  const copiedMs = Date.now();
  const status = (await openStore({ ...options, dir })).status().leaf;
  expect(status).toMatchObject({ onlyHere: 0, savedOn: 1 });
  expect(status?.offlineSinceMs).toBeLessThanOrEqual(copiedMs);
});
