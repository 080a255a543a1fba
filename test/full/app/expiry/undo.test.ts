/** A value that an undo brings back ends when it would have ended without the step. */
import 'fake-indexeddb/auto';
import { describe, expect, test } from 'vitest';
import { expiringKey } from '../../../../src/app/expiry/index.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { sourceOf } from '../../../../src/app/live/source.ts';
import { unrecorded } from '../../../../src/app/live/unrecorded.ts';
import { open as openPage } from '../../../../src/browser/open.ts';
import type { Store } from '../../../../src/index.ts';
import { clockShifter } from '../../../support/api/redis.ts';
import { fakeLocalStorage } from '../../../support/browser/local-storage.ts';
import { FakeLocks } from '../../../support/browser/locks.ts';
import { afterEachTidy, later, openStore } from '../../../support/stores.ts';

Object.assign(globalThis, { localStorage: fakeLocalStorage() });
Object.defineProperty(globalThis, 'navigator', { value: { locks: new FakeLocks() } });
afterEachTidy();

const HOUR_MS = 3_600_000;
let pageCount = 0;

async function openFollower(): Promise<Store> {
  const name = `undo of deadlines ${++pageCount}`;
  const tabs = [await openPage({ name }), await openPage({ name })] as const;
  for (const tab of tabs) later(() => tab.close());
  return tabs[1];
}

describe.each([
  ['a member', () => openStore()],
  ['a leaf', () => openStore({ role: 'leaf', storage: 'memory' })],
  ['a follower tab', openFollower],
])('on %s', (_, open) => {
  async function setUp() {
    const [shift, store] = [clockShifter(), await open()];
    const [key, set] = [expiringKey(store, 'k'), store.set('k')];
    await key.set().add('x');
    await key.expire(HOUR_MS);
    const hoursLeft = (): number => Math.round((key.ttlMs() ?? Infinity) / HOUR_MS);
    return { shift, store, key, set, hoursLeft, history: undoHistory(store, { groupMs: 0 }) };
  }

  test.each(['delete', 'remove'])('the deadline returns after a %s of all values', async (how) => {
    const { store, key, set, hoursLeft, history } = await setUp();
    await (how === 'delete' ? store.delete('k') : key.set().remove('x'));
    await history.undo();
    expect([set.has('x'), hoursLeft()]).toEqual([true, 1]);
    await history.redo();
    expect(store.has('k')).toBe(false);
    await history.undo();
    expect([set.has('x'), hoursLeft()]).toEqual([true, 1]);
  });

  test('the deadline returns with the value that a plain write has replaced, and goes with a redo', async () => {
    const { store, key, hoursLeft, history } = await setUp();
    await store.delete('k');
    await key.register().set('a');
    await key.expire(HOUR_MS);
    await store.register('k').set('b');
    await history.undo();
    expect([key.register().get(), hoursLeft()]).toEqual(['a', 1]);
    await history.redo();
    expect([key.register().get(), hoursLeft()]).toEqual(['b', Infinity]);
  });

  test.each([false, true])('after the deadline, a value returns only if that was extended (%s)', async (isExtended) => {
    const { shift, key, set, history } = await setUp();
    await key.set().add('y');
    await key.set().remove('x');
    if (isExtended) await key.expire(3 * HOUR_MS);
    shift(2 * HOUR_MS);
    const write = history.undo();
    await write;
    expect(write?.skipped).toEqual(isExtended ? [] : ['k']);
    expect(set.has('x')).toBe(isExtended);
  });

  test('a later key of that name is left alone', async () => {
    const { store, set, hoursLeft, history } = await setUp();
    await store.delete('k');
    await unrecorded(sourceOf(store), () => set.add('z'));
    expect(history.undo()?.skipped).toEqual(['k']);
    expect([set.has('x'), hoursLeft()]).toEqual([false, Infinity]);
  });
});
