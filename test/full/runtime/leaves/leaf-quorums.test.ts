/** The quorums of a leaf that reaches only one member, in the default space and in a named one. */
import { expect, test } from 'vitest';
import { refusedWrites } from '../../../../src/app/accounts/index.ts';
import { generateKey, issueToken, type Store } from '../../../../src/index.ts';
import { holdersOf, openHiddenCluster } from '../../../support/features/spaces.ts';
import { afterEachTidy, openStore, until } from '../../../support/stores.ts';
import { useVirtualClock } from '../../../support/virtual-clock.ts';

useVirtualClock();
afterEachTidy();

const key = generateKey();
const token = issueToken(key, { user: 'ann', write: [''], spaces: [{ prefix: 'team:', mode: 'write' }] });
const idOf = (store: Store): string => store.status().node;
const PATIENT = { timeoutMs: 30_000 } as const;

test.each([
  { where: 'the default space', space: undefined, memberCount: 3, entry: 'holders' },
  { where: 'a named space', space: 'team:7', memberCount: 3, entry: 'holders' },
  { where: 'a relayed space', space: 'team:7', memberCount: 4, entry: 'others' },
] as const)('[leaf-counts] in $where, one link gives quorums, and counts no member that is down', async (setting) => {
  const { space, memberCount, entry } = setting;
  const members = await openHiddenCluster(memberCount, { key, copies: 3 });
  const places = holdersOf(members, 'team:7');
  const join = [places[entry][0]?.address as string];
  const leaf = await openStore({ storage: 'memory', role: 'leaf', space, join, token });
  const everyone = places.holders.map(idOf).toSorted();

  const receipt = await leaf
    .with({ w: 'all', ...PATIENT })
    .register('plan')
    .set('first');
  expect(receipt.acknowledged.toSorted()).toEqual(everyone);
  const writes = Array.from(
    { length: 300 },
    async () =>
      await leaf
        .with({ w: 'quorum', ...PATIENT })
        .counter('n')
        .add(1),
  );
  for (const { acknowledged } of await Promise.all(writes)) expect(acknowledged.length).toBeGreaterThan(1);
  const earlier = await leaf.register('later').set('asked afterwards');
  await leaf.synced();
  expect((await earlier.replicated({ copies: 'all', ...PATIENT })).acknowledged.toSorted()).toEqual(everyone);
  expect((await leaf.refresh('plan', { r: 'all', ...PATIENT })).acknowledged.toSorted()).toEqual(everyone);
  const [link, ...more] = leaf.status().links;
  expect(more).toEqual([]);

  const down = places.holders.find((holder) => idOf(holder) !== link?.node) as Store;
  const missing = [idOf(down)];
  await down.close();
  const next = await leaf
    .with({ w: 'quorum', ...PATIENT })
    .register('plan')
    .set('second');
  expect(next.acknowledged.toSorted()).toEqual(everyone.filter((node) => node !== missing[0]));
  expect((await leaf.refresh('plan', { r: 'quorum', ...PATIENT })).missing).toEqual(missing);
  await expect(next.replicated({ copies: 'all', timeoutMs: 300 })).rejects.toMatchObject({ code: 'QuorumNotReached' });
  await expect(leaf.refresh('plan', { r: 'all', timeoutMs: 300 })).rejects.toMatchObject({ code: 'QuorumNotReached' });
});

test('[same-list] a write that waits while the holders change is confirmed only by members that have it', async () => {
  const members = await openHiddenCluster(3, { key, copies: 2 });
  const { holders, others } = holdersOf(members, 'team:7');
  const [kept, lost, relay] = [...holders, ...others] as [Store, Store, Store];
  const lostId = idOf(lost);
  const leaf = await openStore({
    storage: 'memory',
    role: 'leaf',
    space: 'team:7',
    join: [relay.address as string],
    token,
  });
  await leaf
    .with({ w: 'all', ...PATIENT })
    .register('plan')
    .set('first');
  await lost.close();
  // The relay is no holder, so its guest copy must not count.
  const guest = await relay.space('team:7');
  const write = await leaf.register('plan').set('second');
  const waiting = write.replicated({ copies: 'all', timeoutMs: 50_000 });
  await until(() => guest.register('plan').get() === 'second');
  await expect(write.replicated({ copies: 'all', timeoutMs: 300 })).rejects.toMatchObject({
    facts: { missing: expect.arrayContaining([lostId]) },
  });
  await guest.close();

  await kept.remove(lostId, { isForced: true });
  const { acknowledged } = await waiting;
  const listed = kept.spaces.where('team:7').holders.map(({ node }) => node);
  expect(acknowledged).toContain(idOf(kept));
  expect([listed.includes(lostId), acknowledged.every((node) => listed.includes(node))]).toEqual([false, true]);
});

test.each([
  { where: 'the default space', space: undefined, memberCount: 3, entry: 'holders' },
  { where: 'a relayed space', space: 'team:7', memberCount: 4, entry: 'others' },
] as const)(
  '[leaf-counts] in $where, the quorum of a refused write rejects once it is listed and reverted',
  async (setting) => {
    const { space, memberCount, entry } = setting;
    const members = await openHiddenCluster(memberCount, { key, copies: 3, validate: ({ key }) => key !== 'secret' });
    const places = holdersOf(members, 'team:7');
    const join = [places[entry][0]?.address as string];
    const leaf = await openStore({ storage: 'memory', role: 'leaf', space, join, token });

    const secret = leaf.with({ w: 'all', ...PATIENT }).register('secret');
    await expect(secret.set('no')).rejects.toMatchObject({ code: 'WriteRefused', facts: { key: 'secret' } });
    const refusedKeys = (): string[] =>
      refusedWrites(leaf)
        .get()
        .map(({ key }) => key);
    expect([refusedKeys(), secret.get()]).toEqual([['secret'], undefined]);
    for (const holder of places.holders)
      expect((space === undefined ? holder : await holder.space(space)).register('secret').get()).toBeUndefined();
    await leaf.synced(PATIENT);
    expect([refusedKeys(), leaf.register('secret').get()]).toEqual([['secret'], undefined]);
  },
);
