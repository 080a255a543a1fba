/** Changing the number of copies, zones and weights, and the progress of leaving, on members in this process. */
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { type Departure, LeaveProgress } from '../../../../src/api/diagnosis/leave-progress.ts';
import { spacesProblemsOf } from '../../../../src/api/diagnosis/spaces.ts';
import { leaveWhileMoving } from '../../../../src/api/store/features/watched-leave.ts';
import { decodeAnswer, encodeAnswer } from '../../../../src/core/protocol/space-preamble.ts';
import type { CopyCount, HolderEntry } from '../../../../src/core/protocol/spaces.ts';
import { Quorums } from '../../../../src/core/spaces/holder-list.ts';
import { openReadOnly, restore, type Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { allSettled, holdersOf, openCluster, openMember, spacesOption } from '../../../support/features/spaces.ts';
import { afterEachTidy, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const NAMES = Array.from({ length: 6 }, (_, i) => `team:${i}`);
const clientOf = (store: Store): Client => new Client(`http://127.0.0.1:${store.port}`);
const problemsOf = async (store: Store): Promise<string[]> =>
  spacesProblemsOf(await clientOf(store).status()).map(({ text }) => text);

test('copies go up and down, and members and a leaf use the new quorums', async () => {
  const stores = await openCluster(3, { copies: 1 });
  const [a, b, c] = stores as [Store, Store, Store];
  const addresses = stores.map(({ address }) => address as string);
  const leaf = await openStore({ role: 'leaf', storage: 'memory', space: 'team:0', join: addresses });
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

test('one machine grows to three copies, survives its loss, and its backups restore', async () => {
  const dir = temporaryDir();
  const first = await openMember({ dir });
  await first.spaces.enable({ copies: 1 });
  for (const name of NAMES) await clientOf(first).space(name).register('name').set(name);
  const expectWhole = async (store: Store): Promise<void> => {
    for (const name of NAMES)
      expect(await clientOf(store).space(name).register('name').get({ r: 'quorum' })).toBe(name);
  };
  const [second, third] = [await openMember({}, [first]), await openMember({}, [first])];
  await allSettled([first, second, third]);
  await first.spaces.setCopies(3);
  await allSettled([first, second, third]);
  const files = [join(temporaryDir(), 'node'), join(temporaryDir(), 'cluster')] as const;
  await writeFile(files[0], first.backup());
  await writeFile(files[1], second.spaces.backup());
  const lost = [first, second, third].map((store) => store.status().node);
  await first.close();
  await expectWhole(third);
  await Promise.all([second.close(), third.close()]);
  await using stopped = await openReadOnly({ dir });
  expect(stopped.spaces.copies).toBe(3);

  for (const file of files) {
    const restored = temporaryDir();
    expect((await restore({ dir: restored, files: [file] })).spaces).toMatchObject({ copies: 3, missingSlots: [] });
    const store = await openMember({ dir: restored, alone: true });
    for (const node of lost) await store.remove(node);
    await store.spaces.enable({ copies: 1 });
    await allSettled([store]);
    await expectWhole(store);
  }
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
  const state = ({ slots = 0, isStuck = true, guests = 0, eventsToSend = 0, bytesSent = 0 }) =>
    ({
      node: 'self',
      links: [{ link: 1, role: 'member', eventsToSend, bytesSent }],
      spaces: {
        members: [{ isReachable: !isStuck }],
        moves: slots === 0 ? [] : [{ node: 'self', slots, stuckSlots: Number(isStuck) }],
        local: { guests },
      },
    }) as unknown as Departure;
  /** The second at which the departure fails. The state stops changing after 100 s. */
  const endOf = (at: (second: number) => Departure): number => {
    const progress = new LeaveProgress(30_000, 0);
    let second = 0;
    while (progress.sample(at(Math.min(second, 100)), 1_000 * second) === undefined) second++;
    return second;
  };
  expect(endOf((s) => state({ slots: 101 - s, guests: s }))).toBe(130);
  expect(endOf((s) => state({ guests: 101 - s }))).toBe(130);
  expect(endOf((s) => state({ eventsToSend: 101 - s }))).toBe(130);
  expect(endOf((s) => state({ eventsToSend: 1, bytesSent: s * 100_000 }))).toBe(130);
  // The moves begin only when the vote is handed over.
  expect(endOf((s) => state({ slots: s < 5 ? 0 : 101 - s }))).toBe(130);
  // Neither a growing backlog nor heartbeats are progress, and other traffic does not hide a stuck move.
  expect(endOf((s) => state({ eventsToSend: 1 + s, bytesSent: s * 100 }))).toBe(30);
  expect(endOf((s) => state({ slots: 1, eventsToSend: 1, bytesSent: s * 100_000 }))).toBe(30);
  // One large space may take long.
  expect(endOf(() => state({ slots: 1, isStuck: false }))).toBe(30 * 60);
});

test('a departure without a timeout is aborted with LeaveFailed when it stalls, or by its signal', async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const look = (): Departure => ({ node: 'self', links: [] });
  const outcomeOf = (signal?: AbortSignal): Promise<unknown> =>
    leaveWhileMoving({ signal, look }, async (wait) => {
      await once(wait.signal as AbortSignal, 'abort');
      wait.signal?.throwIfAborted();
    }).catch((error: unknown) => error);
  const cancelling = new AbortController();
  const outcomes = Promise.all([outcomeOf(), outcomeOf(cancelling.signal)]);
  await vi.advanceTimersByTimeAsync(29_000);
  cancelling.abort('cancelled');
  await vi.advanceTimersByTimeAsync(2_000);
  expect(await outcomes).toMatchObject([{ code: 'LeaveFailed', facts: { timeoutMs: 30_000 } }, 'cancelled']);
  expect(vi.getTimerCount()).toBe(0);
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
