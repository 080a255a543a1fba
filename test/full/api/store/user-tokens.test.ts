/** The store's methods for user tokens. */
import { expect, test, vi } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { generateKey } from '../../../../src/index.ts';
import { openMember } from '../../../support/features/files.ts';
import { afterEachTidy, codeOf, later } from '../../../support/stores.ts';

afterEachTidy();

test('within one millisecond, a revocation ends the tokens issued before it and none issued after it', async () => {
  const store = await openMember({ key: generateKey() });
  const clock = vi.spyOn(Date, 'now').mockReturnValue(Date.now());
  later(() => clock.mockRestore());
  const issue = (): Promise<string> => store.issueToken({ user: 'ann', read: ['a'] });
  const steps = [issue(), store.revokeUser('ann'), issue(), store.revokeUser('ann'), issue()];
  const tokens = (await Promise.all(steps)).filter((token) => token !== undefined);
  const use = (token: string) => new Client(store.address as string, { token }).status().then(() => 'ok', codeOf);
  expect(await Promise.all(tokens.map(use))).toEqual(['TokenRevoked', 'TokenRevoked', 'ok']);
});

test('issuing more tokens than the list holds stores nothing', async () => {
  const store = await openMember({ key: generateKey() });
  const { fingerprint } = store.status();
  for (let i = 0; i <= 10_000; i++) await store.issueToken({ user: `${i}`, write: [`user:${i}/`] });
  expect([store.status().fingerprint, store.tokens()]).toEqual([fingerprint, []]);
});
