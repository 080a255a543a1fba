/** Refused writes in the tabs of a page, over an IndexedDB in memory. */
import 'fake-indexeddb/auto';
import { expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { refusedWrites } from '../../../src/app/accounts/index.ts';
import { open } from '../../../src/browser/index.ts';
import type { Store } from '../../../src/index.ts';
import { fakeLocalStorage } from '../../support/local-storage.ts';
import { afterEachTidy, later, openStore, until } from '../../support/stores.ts';

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
afterEachTidy();

test.each([0, 1])('all tabs revert and list a refused batch of tab %i, which can dismiss it', async (index) => {
  const member = await openStore({
    storage: 'memory',
    listen: { port: 0 },
    validate: ({ key }) => key !== 'b' || 'Not b.',
  });
  const options = { name: `refused tabs ${index}`, join: [member.address as string] };
  const tabs = [await open(options), await open(options)];
  for (const tab of tabs) later(() => tab.close());
  const lengths = [0, 0];
  for (const [at, tab] of tabs.entries()) later(refusedWrites(tab).subscribe(({ length }) => (lengths[at] = length)));
  const tab = tabs[index] as Store;
  await tab.batch(() => {
    for (const key of 'ab') void tab.register(key).set(key);
  });
  await until(() => lengths.every((length) => length === 2) && tabs.every((each) => [...each.keys()].length === 0));
  const [first, second] = refusedWrites(tab).get();
  expect(first).toMatchObject({ key: 'a', value: 'a', reason: 'Not b.', batchSize: 2 });
  await refusedWrites(tab).dismiss(first?.id as string);
  await until(() => lengths.every((length) => length === 1));
  for (const each of tabs) expect(refusedWrites(each).get()).toEqual([second]);
  expect([...member.keys()]).toEqual([]);
});
