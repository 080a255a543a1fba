/** A page asks for persistent storage once it has the only copy of some work. */
import 'fake-indexeddb/auto';
import { afterEach, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { open } from '../../../src/browser/open.ts';
import { fakeLocalStorage } from '../../support/browser/local-storage.ts';
import { FakeLocks } from '../../support/browser/locks.ts';

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
afterEach(() => void vi.useRealTimers());

test('a page asks once, and only after it has unsent work', async () => {
  const persist = vi.fn(async () => true);
  vi.stubGlobal('navigator', { locks: new FakeLocks(), storage: { persist } });
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  const store = await open({ name: 'persistence' });
  vi.advanceTimersByTime(10_000);
  expect(persist).not.toHaveBeenCalled();
  await store.register('note').set('only here');
  vi.advanceTimersByTime(20_000);
  expect(persist).toHaveBeenCalledOnce();
  await store.close();
});
