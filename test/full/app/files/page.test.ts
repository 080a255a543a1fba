/** `hearsay/files` in the tabs of a page, over an IndexedDB in memory. In Chromium: test/full/e2e/browser/files.test.ts. */
import 'fake-indexeddb/auto';
import { expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { open } from '../../../../src/browser/open.ts';
import { BLOCK_BYTES } from '../../../../src/app/files/blocks.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { PageDatabase, resultOf } from '../../../../src/app/files/page-database.ts';
import { generateKey, type OpenOptions, type Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { contentsOf, digestOf, digestOfBlob, fileRecordsIn, openProxied } from '../../../support/features/files.ts';
import { fakeLocalStorage } from '../../../support/browser/local-storage.ts';
import { afterEachTidy, later, QUICK } from '../../../support/stores.ts';
import { useVirtualClock } from '../../../support/virtual-clock.ts';

useVirtualClock();

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
afterEachTidy();

let pageCount = 0;

/** A member, and a page that reaches it only through a proxy. */
async function setUp(options: OpenOptions = {}) {
  const { member, proxy } = await openProxied(options);
  const name = `files ${++pageCount}`;
  const database = new PageDatabase(name);
  later(() => database.close());
  const newTab = async (given: OpenOptions = {}): Promise<Store> => {
    const tab = await open({ name, join: [proxy.url], ...given });
    later(() => tab.close());
    return tab;
  };
  const blockCount = (): Promise<number> => database.run('read', ({ blocks }) => resultOf(blocks.count()));
  return { member, proxy, database, newTab, blockCount };
}

const read = async (store: Store, key: string): Promise<string | undefined> =>
  digestOfBlob(await filesOf(store).get(key, { timeoutMs: 0 }));

/** Moves the wall clock forward, without firing timers. */
function skip(ms: number): void {
  vi.setSystemTime(Date.now() + ms);
}

test('a file stored offline shows in every tab, and reaches others only once it is uploaded', async () => {
  const { member, proxy, newTab } = await setUp();
  proxy.cut();
  const [first, second] = [await newTab(), await newTab()];
  const states: string[] = [];
  filesOf(first)
    .live('p/')
    .subscribe(([file]) => states.push(file === undefined ? 'none' : file.upload === null ? 'uploaded' : 'waiting'));
  const bytes = contentsOf(BLOCK_BYTES + 7);
  const info = await filesOf(second).put('p/a', bytes);
  expect(await filesOf(first).list()).toEqual([{ ...info, upload: { bytes: 0, error: null } }]);
  expect(await read(first, 'p/a')).toBe(digestOf(bytes));
  await filesOf(first).evict('p/a');
  expect([await filesOf(first).isCached('p/a'), [...first.keys()]]).toEqual([true, []]);

  await second.close();
  proxy.mend();
  const progress: number[] = [];
  await filesOf(first).uploaded('p/a', { onProgress: (each) => progress.push(each.bytes) });
  expect([progress[0], progress.at(-1), progress.length > 10]).toEqual([0, bytes.length, true]);
  expect(await read(member, 'p/a')).toBe(digestOf(bytes));
  expect(states.filter((state, i) => state !== states[i - 1])).toEqual(['none', 'waiting', 'uploaded']);
  expect(fileRecordsIn(first)).toEqual([]);
  proxy.cut();
  expect(await read(first, 'p/a')).toBe(digestOf(bytes));
});

test('a later visit uploads a stored file, although the app does not ask for files', async () => {
  const { member, proxy, newTab } = await setUp();
  proxy.cut();
  const first = await newTab();
  await filesOf(first).put('a', contentsOf(10));
  await first.close();
  proxy.mend();
  await newTab();
  await eventually(() => expect(member.has('a')).toBe(true));
});

test("a page gets no file with a type that could run scripts on the app's origin", async () => {
  const files = filesOf(await (await setUp()).newTab());
  const kept = ['image/png', 'application/vnd.openxmlformats-officedocument.wordprocessingml.document'];
  const replaced = ['image/svg+xml', 'text/HTML', 'text/plain,text/html', 'application/unknown'];
  for (const type of [...kept, ...replaced]) await files.put(type, contentsOf(10), { type });
  vi.stubGlobal('location', { origin: 'http://localhost' });
  later(() => vi.unstubAllGlobals());
  for (const type of [...kept, ...replaced])
    expect((await files.get(type))?.type).toBe(kept.includes(type) ? type : 'application/octet-stream');
});

test('offline, a replacement or a delete cancels the upload, and a later file of someone else wins', async () => {
  const { member, proxy, newTab, blockCount } = await setUp();
  proxy.cut();
  const tab = await newTab();
  const files = filesOf(tab);
  for (const key of ['replaced', 'deleted', 'outdated']) await files.put(key, contentsOf(10, 1));
  await files.put('replaced', contentsOf(10, 2));
  await files.delete('deleted');
  skip(1_000);
  await filesOf(member).put('outdated', contentsOf(10, 3));
  expect((await files.list()).map(({ key }) => key)).toEqual(['outdated', 'replaced']);
  // The replaced upload waits in the cache for the next cleanup.
  expect(await blockCount()).toBe(6);
  proxy.mend();
  await files.uploaded();
  await tab.synced();
  for (const store of [tab, member])
    expect([await read(store, 'replaced'), await read(store, 'deleted'), await read(store, 'outdated')]).toEqual([
      digestOf(contentsOf(10, 2)),
      undefined,
      digestOf(contentsOf(10, 3)),
    ]);
  expect(files.conflicts('outdated').get()).toHaveLength(2);
  await eventually(() => expect(fileRecordsIn(member)).toHaveLength(9));
});

test.each(['leader', 'follower'])('in a %s tab, a delete cancels no upload unless its batch succeeds', async (role) => {
  const { member, proxy, newTab } = await setUp();
  proxy.cut();
  if (role === 'follower') await newTab();
  const tab = await newTab();
  const files = filesOf(tab);
  for (const key of ['spared', 'deleted']) await files.put(key, contentsOf(10));
  const deletes: Promise<void>[] = [];
  const aborted = (): never => {
    deletes.push(files.delete('spared'));
    throw new Error('Aborted.');
  };
  expect(() => tab.batch(aborted)).toThrow('Aborted.');
  void tab.batch(() => void deletes.push(files.delete('deleted')));
  expect(await Promise.allSettled(deletes)).toMatchObject([{ status: 'rejected' }, { status: 'fulfilled' }]);
  expect((await files.list()).map(({ key }) => key)).toEqual(['spared']);
  proxy.mend();
  await files.uploaded();
  expect([await read(member, 'spared'), member.has('deleted')]).toEqual([digestOf(contentsOf(10)), false]);
});

test('a delete during the upload leaves nothing, here or on the member', async () => {
  const { member, newTab, database, blockCount } = await setUp({ pace: QUICK });
  const files = filesOf(await newTab());
  await files.put('a', contentsOf(3 * BLOCK_BYTES));
  let deleted: Promise<void> | undefined;
  await files.uploaded('a', { onProgress: ({ bytes }) => void (bytes > 0 && (deleted ??= files.delete('a'))) });
  await deleted;
  await eventually(async () => expect(await database.run('read', ({ uploads }) => resultOf(uploads.count()))).toBe(0));
  expect([[...member.keys()], await files.list(), await blockCount()]).toEqual([[], [], 0]);
});

test('a tab that closes or aborts while it stores a file leaves no file, and its blocks are freed', async () => {
  const { proxy, newTab, blockCount } = await setUp();
  proxy.cut();
  const first = await newTab();
  const bytes = contentsOf(2 * BLOCK_BYTES);
  const controller = new AbortController();
  const aborted = filesOf(first).put('a', bytes, { signal: controller.signal, onProgress: () => controller.abort() });
  await expect(aborted).rejects.toMatchObject({ name: 'AbortError' });
  expect(await blockCount()).toBe(0);
  const closed = filesOf(first).put('a', bytes, { onProgress: () => void first.close() });
  await expect(closed).rejects.toMatchObject({ code: 'StorageClosed' });
  expect(await blockCount()).toBe(1);
  await first.close();
  skip(600_000);
  expect(await filesOf(await newTab()).list()).toEqual([]);
  await eventually(async () => expect(await blockCount()).toBe(0));
});

test('contents come on demand; prefetched ones stay until evicted, and the others share a limit', async () => {
  const { member, proxy, newTab, blockCount } = await setUp();
  const keys = ['old', 'pinned', 'recent', 'unread'];
  for (const key of keys) await filesOf(member).put(key, contentsOf(100));
  const tab = await newTab();
  await tab.synced();
  const files = filesOf(tab, { cacheBytes: 150 });
  const cached = (): Promise<boolean[]> => Promise.all(keys.map((key) => files.isCached(key)));
  expect([await blockCount(), await files.prefetch('pinned'), await files.prefetch('none')]).toEqual([0, true, false]);
  await files.get('old');
  skip(1_000);
  await files.get('recent');
  await eventually(async () => expect(await cached()).toEqual([false, true, true, false]));

  proxy.cut();
  expect(await read(tab, 'pinned')).toBe(digestOf(contentsOf(100)));
  await expect(read(tab, 'unread')).rejects.toMatchObject({ code: 'FileUnavailable' });
  await files.evict('pinned');
  await tab.delete('recent');
  skip(60_000);
  // A rule may still refuse the delete.
  proxy.mend();
  await tab.synced();
  proxy.cut();
  await expect(read(tab, 'pinned')).rejects.toMatchObject({ code: 'FileUnavailable' });
  await eventually(async () => expect(await blockCount()).toBe(0));
});

test('a corrupt block in the cache is fetched again', async () => {
  const { member, newTab, database } = await setUp();
  const { file } = await filesOf(member).put('a', contentsOf(100));
  const tab = await newTab();
  await tab.synced();
  await filesOf(tab).prefetch('a');
  await database.run('write', ({ blocks }) => blocks.put(contentsOf(100, 2), [`${file}a`, 0]));
  expect(await read(tab, 'a')).toBe(digestOf(contentsOf(100)));
});

test('an upload that the token does not allow is reported and kept, and a tab with a new token sends it', async () => {
  const { member, proxy, newTab } = await setUp({ key: generateKey() });
  const tokenFor = (mode: 'read' | 'write'): Promise<string> => member.createToken({ name: mode, mode });
  proxy.cut();
  const first = await newTab({ token: await tokenFor('write') });
  await filesOf(first).put('a', contentsOf(10));
  await first.close();
  proxy.mend();
  const second = await newTab({ token: await tokenFor('read') });
  await expect(filesOf(second).uploaded()).rejects.toMatchObject({ code: 'NotPermitted' });
  expect(await filesOf(second).info('a')).toMatchObject({ upload: { error: { code: 'NotPermitted' } } });
  await expect(filesOf(second).put('b', contentsOf(10))).rejects.toMatchObject({ code: 'NotPermitted' });
  await second.close();
  await newTab({ token: await tokenFor('write') });
  skip(5_000);
  // This tab passes no token, so it uses that of the other tab.
  await filesOf(await newTab()).uploaded();
  expect(await read(member, 'a')).toBe(digestOf(contentsOf(10)));
});
