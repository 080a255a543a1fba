/** Search and unique groups in a follower tab, which reads the leader's indexes from its mirror. */
import 'fake-indexeddb/auto';
import { afterEach, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { collection, defineCollection } from '../../../../src/app/collections/index.ts';
import { IndexManager } from '../../../../src/app/collections/indexes/index-manager.ts';
import { open as openTab } from '../../../../src/browser/open.ts';
import { ShownRecords } from '../../../../src/core/replica/data/shown-records.ts';
import type { Store } from '../../../../src/index.ts';
import { indexed, indexKeysOf, observedOf, reading } from '../../../support/features/indexes.ts';
import { fakeLocalStorage } from '../../../support/browser/local-storage.ts';
import { afterEachTidy, later, until } from '../../../support/stores.ts';

afterEachTidy();
afterEach(() => void vi.restoreAllMocks());

async function openTabs(name: string): Promise<[leader: Store, follower: Store]> {
  Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
  const tabs = [await openTab({ name }), await openTab({ name })] as [Store, Store];
  for (const tab of tabs) later(() => tab.close());
  return tabs;
}

async function mirrored(leader: Store, follower: Store): Promise<void> {
  await indexed(leader);
  await until(() => indexKeysOf(follower).length === indexKeysOf(leader).length);
}

test('a follower ranks deferred rows and its own writes, and indexes them when it takes over', async () => {
  const [leader, follower] = await openTabs('search');
  // Each definition has a table of its own, which has to read its rows.
  const notesIn = (tab: Store) => collection(tab, defineCollection('notes', { text: '' }, { search: ['text'] }));
  const find = () => reading(follower, notesIn(follower).query({ search: 'only24', isRanked: true }).ids.get);
  const words = Array.from({ length: 1_000 }, (_, n) => `w${n}`).join(' ');
  const steps = vi.spyOn(IndexManager.prototype, 'stepWords').mockReturnValue(false);
  const { insert } = notesIn(leader);
  await indexed(leader);
  await leader.batch(() => Array.from({ length: 25 }, (_, n) => insert({ id: `r${n}`, text: `only${n} ${words}` })));
  await mirrored(leader, follower);
  const write = notesIn(follower).insert({ id: 'z', text: 'only24' });
  const { result, rowCount } = find();
  expect(result).toEqual(['z', 'r24']);
  expect(rowCount).toSatisfy((count: number) => count > 2 && count < 25);
  await write;
  await leader.close();
  steps.mockRestore();
  await until(() => observedOf(follower).isMirror !== true);
  await indexed(follower);
  expect(find()).toEqual({ result: ['z', 'r24'], rowCount: 2 });
});

test.each([true, false])('a follower checks a unique group, with an index in the leader: %s', async (hasIndex) => {
  const [leader, follower] = await openTabs(`unique-${hasIndex}`);
  const fields = { hall: 'A', seat: 0 };
  const seats = defineCollection('seats', fields, { unique: [['hall', 'seat']] });
  const rows = collection(follower, seats);
  await collection(leader, hasIndex ? seats : defineCollection('seats', fields)).insert({ id: 'a', seat: 1 });
  await mirrored(leader, follower);
  await until(() => rows.getBy({ hall: 'A', seat: 1 })?.id === 'a');
  expect(() => rows.insert({ seat: 1 })).toThrow('the same hall and seat');
  // The leader does not have these writes yet.
  const writes = [rows.update('a', { seat: 2 }), rows.insert({ id: 'b', seat: 1 })];
  expect(() => rows.update('b', { seat: 2 })).toThrow('the same hall and seat');
  await Promise.all(writes);
  expect(rows.getBy({ hall: 'A', seat: 1 })?.id).toBe('b');
});

test('a follower reads deleted rows once on the way to the first key, and sees them return', async () => {
  const [leader, follower] = await openTabs('blanks');
  const rows = collection(leader, defineCollection('rows', { text: '' }));
  const ids = Array.from({ length: 100 }, (_, n) => `r${100 + n}`);
  await leader.batch(() => ids.map((id) => rows.insert({ id })));
  await leader.batch(() => ids.slice(0, -1).map((id) => rows.delete(id)));
  const first = (): string | undefined => [...follower.keys('rows/', { limit: 1 })][0];
  await until(() => first() === 'rows/r199');
  const shown = vi.spyOn(ShownRecords.prototype, 'of');
  expect(first()).toBe('rows/r199');
  expect(shown.mock.calls.length).toBeLessThan(20);
  await rows.restore('r150');
  await until(() => first() === 'rows/r150');
  await leader.register('rows/r120+').set(1);
  await until(() => first() === 'rows/r120+');
});
