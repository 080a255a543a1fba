/** A member that has not reached its cluster yet does not claim that a feature is off, or that a node is unknown. */
import { expect, test } from 'vitest';
import { generateKey, issueToken, type Store } from '../../../../src/index.ts';
import { openCluster, openMember } from '../../../support/features/spaces.ts';
import { afterEachTidy, codeOf, codeThrown, openStore, until } from '../../../support/stores.ts';

afterEachTidy();

const key = generateKey();

/** It has no address to join yet, and knows that it is not alone. */
const openJoiner = (): Promise<Store> => openMember({ key, alone: false });

async function answerOf(store: Store, path: string): Promise<unknown[]> {
  const token = await store.createToken({ name: 'test', mode: 'admin' });
  const response = await fetch(`http://127.0.0.1:${store.port}/v1/${path}`, {
    headers: { authorization: `Bearer ${token}` },
  });
  return [response.status, ((await response.json()) as { code?: string }).code];
}

test('answers requests about spaces with a retryable NotReady', async () => {
  const joiner = await openJoiner();
  for (const path of ['placement', 'spaces/a', 'spaces/a/keys'])
    expect([path, await answerOf(joiner, path)]).toEqual([path, [503, 'NotReady']]);
  expect(codeThrown(() => joiner.spaces.where('a'))).toBe('NotReady');
  expect(await joiner.space('a', { timeoutMs: 1 }).catch(codeOf)).toBe('NotReady');
  expect(await joiner.spaces.delete('a', { timeoutMs: 1 }).catch(codeOf)).toBe('NotReady');
});

test('opens a space right after it has started', async () => {
  const stores = await openCluster(1, { key });
  const joiner = await openMember({ key }, stores);
  await using space = await joiner.space('a', { timeoutMs: 60_000 });
  expect(space.name).toBe('a');
});

test('says that spaces are off once it has joined a cluster without them', async () => {
  const joiner = await openMember({ key }, [await openMember({ key })]);
  expect(await joiner.space('a', { timeoutMs: 60_000 }).catch(codeOf)).toBe('SpacesOff');
});

test('does not refuse a leaf of a space', async () => {
  const joiner = await openJoiner();
  const token = issueToken(key, { user: 'ann', spaces: [{ name: 'a', mode: 'write' }] });
  const join = [joiner.address as string];
  const leaf = await openStore({ storage: 'memory', role: 'leaf', space: 'a', token, join });
  await until(() => (leaf.status().peers.targets[0]?.failures ?? 0) > 0);
  expect(leaf.status().space).toMatchObject({ state: 'connecting', refusal: null });
});

test('does not say that a node is unknown', async () => {
  expect(await (await openJoiner()).remove('0'.repeat(32)).catch(codeOf)).toBe('NotReady');
});

test('does not say that agreement is off', async () => {
  const agreed = (await openJoiner()).agreed('a');
  expect(await agreed.get({ timeoutMs: 200 }).catch(codeOf)).toBe('NoMajority');
  expect(await agreed.set(1, { timeoutMs: 200 }).catch(codeOf)).toBe('NoMajority');
});
