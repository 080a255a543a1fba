/** Two tabs of one browser seed at the same time, as when a session is restored. */
import 'fake-indexeddb/auto';
import { expect, test } from 'vitest';
import { collection, counter, defineCollection, seed } from '../../../../src/app/collections/index.ts';
import { open } from '../../../../src/browser/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { fakeLocalStorage } from '../../../support/browser/local-storage.ts';
import { FakeLocks } from '../../../support/browser/locks.ts';
import { afterEachTidy, later } from '../../../support/stores.ts';

Object.assign(globalThis, { localStorage: fakeLocalStorage() });
Object.defineProperty(globalThis, 'navigator', { value: { locks: new FakeLocks() }, configurable: true });

afterEachTidy();

const kinds = defineCollection('kinds', { name: '', uses: counter() });
const STARTERS = ['car', 'food', 'home'].map((id) => ({ id, name: id, uses: 5 }));

test("a follower's seed replaces nothing that the leader has written meanwhile", async () => {
  const [leader, follower] = [await open({ name: 'seeds' }), await open({ name: 'seeds' })];
  for (const tab of [leader, follower]) later(() => tab.close());
  const rows = collection(leader, kinds);
  await Promise.all([
    seed(leader, kinds, STARTERS),
    rows.update('food', { name: 'Groceries', uses: { add: 1 } }),
    rows.delete('car'),
    seed(follower, kinds, STARTERS).then((added) => expect(added).toHaveLength(3)),
  ]);
  const expected = [{ id: 'food', name: 'Groceries', uses: 6 }, STARTERS[2]];
  for (const tab of [leader, follower])
    await eventually(() => expect(collection(tab, kinds).query().get()).toEqual(expected));
});
