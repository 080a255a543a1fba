/** How a refused reset of a counter is listed. */
import { expect, test } from 'vitest';
import { refusedWrites } from '../../../../src/app/accounts/index.ts';
import { generateKey, issueToken } from '../../../../src/index.ts';
import { openProxied } from '../../../support/features/files.ts';
import { afterEachTidy, openStore, QUICK } from '../../../support/stores.ts';

afterEachTidy();

test('a refused reset has no amount, also after a concurrent addition', async () => {
  const key = generateKey();
  const { member, proxy } = await openProxied({ key, validate: ({ newValue }) => newValue === 5, pace: QUICK });
  const token = issueToken(key, { user: 'ann', write: [''] });
  const leaf = await openStore({ storage: 'memory', role: 'leaf', join: [proxy.url], token, pace: QUICK });
  await leaf.counter('n').add(5);
  await leaf.synced();
  proxy.cut();
  await leaf.counter('n').reset();
  await member.counter('n').add(2);
  proxy.mend();
  await leaf.synced();
  expect(
    refusedWrites(leaf)
      .get()
      .map(({ key, value }) => [key, value]),
  ).toEqual([['n', undefined]]);
});

test('a refused reset and addition in one batch is listed with the added amount', async () => {
  const key = generateKey();
  const { proxy } = await openProxied({ key, validate: ({ newValue }) => newValue === 5, pace: QUICK });
  const token = issueToken(key, { user: 'ann', write: [''] });
  const leaf = await openStore({ storage: 'memory', role: 'leaf', join: [proxy.url], token, pace: QUICK });
  const count = leaf.counter('n');
  await count.add(5);
  await leaf.synced();
  await leaf.batch(() => [count.reset(), count.add(1)]);
  await leaf.synced();
  expect([count.get(), refusedWrites(leaf).get()]).toMatchObject([5, [{ key: 'n', value: 1 }]]);
});
