/** A member at its connection limit refuses a leaf with a reason, and the leaf uses another member. */
import { expect, onTestFinished, test } from 'vitest';
import { generateKey, issueToken, type OpenOptions, open } from '../../../../src/index.ts';

async function opened(options: OpenOptions): ReturnType<typeof open> {
  const store = await open({ storage: 'memory', ...options });
  onTestFinished(() => store.close());
  return store;
}

const key = generateKey();

test.each([
  ['without a key', {}, {}],
  ['with a key', { key }, { token: issueToken(key, { user: 'ann', read: [''] }) }],
])('%s, a leaf that a full member refuses reports the reason, and syncs through another', async (_, member, own) => {
  const full = await opened({ ...member, listen: { port: 0, connectionsMax: 1 } });
  const first = await opened({ ...own, role: 'leaf', join: [full.address as string] });
  await first.synced();
  // The members do not know each other. Otherwise `first` could move to `other` and free its connection.
  const other = await opened({ ...member, listen: { port: 0 } });
  await other.register('tea').set('green');
  const leaf = await opened({ ...own, role: 'leaf', join: [full.address as string, other.address as string] });
  await expect.poll(() => leaf.register('tea').get(), { timeout: 20_000 }).toBe('green');
  await expect
    .poll(() => JSON.stringify(leaf.status().peers.targets), { timeout: 20_000 })
    .toMatch(/too many connections/i);
  expect(await full.metrics()).toMatch(/^hearsay_\w+\{\w+="tooMany"\} [1-9]/m);
});
