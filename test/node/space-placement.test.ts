/** Changing the number of copies, zones and weights, and the progress of leaving, on members in this process. */
import { expect, test } from 'vitest';
import { Client } from '../../src/api/client/index.ts';
import { spacesProblemsOf } from '../../src/api/diagnosis/spaces.ts';
import { decodeAnswer, encodeAnswer } from '../../src/core/protocol/space-preamble.ts';
import type { CopyCount, HolderEntry } from '../../src/core/protocol/spaces.ts';
import { Quorums } from '../../src/core/spaces/holder-list.ts';
import type { Store } from '../../src/index.ts';
import { type Departure, LeaveProgress } from '../../src/runtime/spaces/leave-watch.ts';
import { eventually } from '../support/eventually.ts';
import { allSettled, holdersOf, openCluster, openMember, spacesOption } from '../support/spaces.ts';
import { afterEachTidy, openStore, temporaryDir } from '../support/stores.ts';

afterEachTidy();

const NAMES = Array.from({ length: 6 }, (_, i) => `team:${i}`);
const clientOf = (store: Store): Client => new Client(`http://127.0.0.1:${store.port}`);
const problemsOf = async (store: Store): Promise<string[]> =>
  spacesProblemsOf(await clientOf(store).status()).map(({ text }) => text);

test('copies go up and down, and members and a leaf use the new quorums', async () => {
  const stores = await openCluster(3, { copies: 1 });
  const [a, b, c] = stores as [Store, Store, Store];
  const join = stores.map(({ address }) => address as string);
  const leaf = await openStore({ role: 'leaf', storage: 'memory', space: 'team:0', join });
  await leaf.synced();
  for (const [round, [copies, holderCount, quorum]] of (
    [
      [3, 3, 2],
      [2, 2, 2],
      ['all', 3, 2],
      [1, 1, 1],
    ] as const
  ).entries()) {
    const changing = round % 2 === 0 ? a.spaces.setCopies(copies) : clientOf(b).spaces.setCopies(copies);
    for (const name of NAMES) {
      await using space = await a.space(name);
      await space.with({ w: 'quorum' }).set('rounds').add(round);
    }
    await changing;
    expect(c.spaces.copies).toBe(copies);
    for (const store of stores) await store.spaces.settled();
    expect(stores.reduce((sum, store) => sum + store.spaces.placement().local.stored, 0)).toBeLessThanOrEqual(
      holderCount * NAMES.length,
    );
    for (const name of NAMES) {
      expect(holdersOf(stores, name).holders).toHaveLength(holderCount);
      expect(await clientOf(c).space(name).set('rounds').get({ r: 'quorum' })).toHaveLength(round + 1);
    }
    const receipt = await leaf.with({ w: 'quorum', timeoutMs: 20_000 }).register('leaf').set(round);
    expect(receipt.acknowledged.length).toBeGreaterThanOrEqual(quorum);
  }

  const outcomes = await Promise.allSettled([a.spaces.setCopies(2), b.spaces.setCopies(3)]);
  expect(outcomes).toMatchObject([
    { reason: { code: 'SpacesRefused', facts: { copies: 3 } } },
    { status: 'fulfilled' },
  ]);
  await a.spaces.enable({ copies: 1 });
  expect(a.spaces.copies).toBe(3);
  await expect(a.spaces.setCopies(0)).rejects.toMatchObject({ code: 'InvalidOption' });
  const missing = [c.status().node];
  await c.close();
  await eventually(() => expect(a.spaces.placement().members.filter((each) => !each.isReachable)).toHaveLength(1));
  await expect(a.spaces.setCopies(2)).rejects.toMatchObject({ code: 'SpacesRefused', facts: { missing } });
});

test('a leaf computes the same quorums as its holder, and gets the old form unless the number is changing', () => {
  const cases: (CopyCount[] | undefined)[][] = [
    [[1, 3], undefined, [1]],
    [[5], [5], [5]],
    [['all', 3], [2], [2]],
  ];
  const isPlain = cases.map((counts) => {
    const list = counts.map(
      (copies, i): HolderEntry => ({ node: `${i}`.repeat(32), version: 1, state: 'ready', noted: [], copies }),
    );
    const own = new Quorums(list, 3);
    const answer = decodeAnswer(encodeAnswer({ node: '0'.repeat(32), holders: [], ...own.forLeaf() }));
    const theirs = new Quorums(answer?.list ?? [], answer?.copies ?? 0);
    expect([theirs.writeCount('quorum'), theirs.readCount('quorum')]).toEqual([
      own.writeCount('quorum'),
      own.readCount('quorum'),
    ]);
    return theirs.list.every(({ copies }) => copies === undefined);
  });
  expect(isPlain).toEqual([false, true, false]);
});

test('a departure goes on while slots, guest copies, events or bytes move, and ends 30 s after they stop', () => {
  const moveOf = (waitsFor: string) => ({ node: 'self', waitsFor: [waitsFor] });
  const members = [
    { node: 'up', isReachable: true },
    { node: 'down', isReachable: false },
  ];
  const state = (moves: object[], guests: number, eventsToSend = 0, bytesSent = 0) =>
    ({
      node: 'self',
      links: [{ link: 1, role: 'member', eventsToSend, bytesSent }],
      placement: { members, moves, local: { guests } },
    }) as unknown as Departure;
  /** The second at which the departure fails. The state stops changing after 100 s. */
  const endOf = (at: (second: number) => Departure): number => {
    const progress = new LeaveProgress(30_000, 0);
    let second = 0;
    while (progress.sample(at(Math.min(second, 100)), 1_000 * second) === undefined) second++;
    return second;
  };
  expect(endOf((s) => state(Array<object>(101 - s).fill(moveOf('down')), s))).toBe(130);
  expect(endOf((s) => state([], 101 - s))).toBe(130);
  expect(endOf((s) => state([], 0, 101 - s))).toBe(130);
  expect(endOf((s) => state([], 0, 1, s * 100_000))).toBe(130);
  // Neither a growing backlog nor heartbeats are progress.
  expect(endOf((s) => state([], 0, 1 + s, s * 100))).toBe(30);
  // One large space may take long.
  expect(endOf(() => state([moveOf('up')], 0))).toBe(30 * 60);
});

test('members agree on zones and weights, keep them over a restart, and follow new values', async () => {
  const dir = temporaryDir();
  const sites = [{ zone: 'x', weight: 50 }, { zone: 'x' }, { zone: 'y' }, { zone: 'z', weight: 0.12345 }];
  const stores = await openCluster(4, {
    copies: 3,
    each: (i) => ({ spaces: { ...spacesOption(), ...sites[i] }, ...(i === 3 && { dir }) }),
  });
  const [a] = stores as [Store];
  const sharesOn = (store: Store) =>
    stores.map((each) => store.spaces.placement().members.find(({ node }) => node === each.status().node));
  const restart = async (site: object): Promise<void> => {
    await stores.pop()?.close();
    stores.push(await openMember({ dir, spaces: { ...spacesOption(), ...site } }, stores));
  };
  const spread = [
    { zone: 'x', weight: 50 },
    { zone: 'x', weight: 1 },
    { ready: 32 },
    { zone: 'z', weight: 0.123, ready: 32 },
  ];
  for (const store of stores) await eventually(() => expect(sharesOn(store)).toMatchObject(spread));
  expect(sharesOn(a)[0]?.owned).toBeGreaterThan(22);
  expect(await problemsOf(a)).toEqual([]);

  await restart({});
  await allSettled(stores);
  for (const store of stores) expect(sharesOn(store)).toMatchObject(spread);

  await restart({ zone: 'y' });
  for (const store of stores)
    await eventually(() => expect(sharesOn(store)[3]).toMatchObject({ zone: 'y', weight: 0.123 }));
  await allSettled(stores);
  expect(await problemsOf(a)).toEqual(['Losing one zone can lose quorum writes in 32 slots.']);

  for (const spaces of [{ zone: 'a\n' }, { zone: 'é'.repeat(33) }, { weight: 0 }, { weight: Number.NaN }])
    await expect(openMember({ spaces })).rejects.toMatchObject({ code: 'InvalidOption' });
});
