/** A page whose browser denies storage, or runs out of it. */
import 'fake-indexeddb/auto';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { open } from '../../../src/browser/open.ts';
import { FakeLocks } from '../../support/browser/locks.ts';

beforeEach(() => void vi.stubGlobal('navigator', { locks: new FakeLocks() }));
afterEach(() => {
  vi.unstubAllGlobals();
  vi.restoreAllMocks();
});

const refusal = (name = 'SecurityError'): DOMException => new DOMException('denied', name);
function refuse(): never {
  throw refusal();
}

function failingRequest(): object {
  const request = { error: refusal('UnknownError'), onerror: (): void => {} };
  queueMicrotask(() => request.onerror());
  return request;
}

test.each([
  ['Web Locks', 'rejects', 'navigator', { locks: { request: () => Promise.reject(refusal()) } }],
  ['Web Locks', 'throws', 'navigator', { locks: { request: refuse } }],
  ['IndexedDB', 'is missing', 'indexedDB', undefined],
  ['IndexedDB', 'throws', 'indexedDB', { open: refuse }],
  ['IndexedDB', 'fails its request', 'indexedDB', { open: failingRequest }],
  ['BroadcastChannel', 'is missing', 'BroadcastChannel', undefined],
  ['BroadcastChannel', 'throws', 'BroadcastChannel', refuse],
])('open rejects with the remedy where %s %s, and the remedy works', async (denied, how, global, value) => {
  const name = `${denied} ${how}`;
  vi.stubGlobal(global, value);
  vi.stubGlobal('localStorage', { getItem: refuse });
  await expect(open({ name })).rejects.toMatchObject({
    code: 'StorageFailed',
    facts: { denied },
    message: expect.stringContaining("storage: 'memory'"),
  });
  const store = await open({ name, storage: 'memory' });
  await store.counter('n').add(1);
  expect(store.counter('n').get()).toBe(1);
  await store.close();
});

test('open rejects in a follower tab if IndexedDB is denied', async () => {
  const leader = await open({ name: 'second tab' });
  vi.stubGlobal('indexedDB', { open: refuse });
  await expect(open({ name: 'second tab' })).rejects.toMatchObject({ facts: { denied: 'IndexedDB' } });
  await leader.close();
});

test.each(['leads', 'follows'])(
  'a list does not count a push that has failed for good, in the tab that %s',
  async (name) => {
    const [leader, follower] = [await open({ name }), await open({ name })];
    for (const tab of [leader, follower]) tab.on('error', () => {});
    const list = (name === 'leads' ? leader : follower).list('l');
    await list.push('one');
    expect(list.length).toBe(1);
    vi.spyOn(IDBObjectStore.prototype, 'put').mockImplementation(() => {
      throw new Error('broken');
    });
    const push = list.push('two');
    expect(list.length).toBe(2);
    await expect(push).rejects.toMatchObject({ code: 'StorageFailed' });
    expect([list.length, [...list].length]).toEqual([1, 1]);
    await Promise.allSettled([leader.close(), follower.close()]);
  },
);
