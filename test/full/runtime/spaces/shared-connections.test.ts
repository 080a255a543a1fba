/** All spaces of a leaf's store share its one connection per member. */
import { expect, test } from 'vitest';
import { filesOf } from '../../../../src/app/files/index.ts';
import {
  generateKey,
  type IssueOptions,
  issueToken,
  type OpenOptions,
  type Space,
  type Store,
} from '../../../../src/index.ts';
import { memoryStorage } from '../../../../src/platform/storage/memory.ts';
import { type Proxy, startProxy } from '../../../support/network/proxy.ts';
import { allSettled, holdersOf, openCluster, openHiddenCluster, openMember } from '../../../support/features/spaces.ts';
import { afterEachTidy, later, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const key = generateKey();
const PATIENT = { timeoutMs: 50_000 } as const;
const tokenOf = (more: Partial<IssueOptions> = {}): string =>
  issueToken(key, { user: 'ann', spaces: [{ prefix: 'team:', mode: 'write' }], spacesMax: 1_000, ...more });

const openLeaf = (join: readonly (string | null)[], options: OpenOptions = {}): Promise<Store> =>
  openStore({
    ...(options.dir === undefined && { storage: 'memory' }),
    role: 'leaf',
    join: join as string[],
    token: tokenOf(),
    pace: { roundDelayMs: 20 },
    ...options,
  });

async function proxyTo({ address }: Store): Promise<Proxy> {
  const proxy = await startProxy(Number(new URL(address as string).port));
  later(() => proxy.close());
  return proxy;
}

const isInSync = (space: Space | Store, linkCount: number): boolean =>
  space.status().links.filter(({ state }) => state === 'equal').length === linkCount;

test('with 200 spaces and 5 open, a leaf has one connection per member, and reconnects in under 20 kB', async () => {
  const asked = new Set<string>();
  const members = await openHiddenCluster(3, {
    key,
    copies: 1,
    // The real intervals, because heartbeats count.
    pace: { roundDelayMs: 20 },
    detector: undefined,
    authorizeCacheMs: 60_000,
    authorize: ({ space }) => (asked.add(space), 'write'),
  });
  const proxies = await Promise.all(members.map(proxyTo));
  const sum = (field: 'byteCount' | 'connectionCount'): number => proxies.reduce((all, each) => all + each[field], 0);
  const leaf = await openLeaf(
    proxies.map(({ url }) => url),
    { token: issueToken(key, { user: 'ann' }) },
  );
  const names = Array.from({ length: 200 }, (_, i) => `team:${`${i}`.padStart(36, '0')}`);
  for (const name of names) {
    await using space = await leaf.space(name);
    await space.register('title').set(name);
  }
  await leaf.device.saved(PATIENT);
  const open = await Promise.all(names.slice(0, 5).map((name) => leaf.space(name)));
  const attachedCount = (): number =>
    members.reduce((all, each) => all + (each.status().spaceLeaves?.attached ?? 0), 0);
  const isSettled = (): boolean =>
    isInSync(leaf, 3) && open.every((space) => isInSync(space, 1)) && attachedCount() === 5;
  await until(isSettled);
  expect(proxies.map(({ openCount }) => openCount)).toEqual([1, 1, 1]);

  for (const proxy of proxies) proxy.cut();
  await until(() => leaf.status().links.length === 0 && attachedCount() === 0);
  for (const member of members) await member.spaces.reauthorize();
  asked.clear();
  const before = { bytes: sum('byteCount'), connections: sum('connectionCount') };
  for (const proxy of proxies) proxy.mend();
  await until(() => isSettled() && asked.size === 200);
  expect(sum('connectionCount') - before.connections).toBe(3);
  expect(sum('byteCount') - before.bytes).toBeLessThan(20_000);
});

test('through one address, spaces that the member does not hold get quorums, and survive a new token', async () => {
  const members = await openHiddenCluster(3, { key, copies: 2 });
  const proxy = await proxyTo(members[0] as Store);
  const leaf = await openLeaf([proxy.url], { user: 'ann', token: async () => tokenOf() });
  const names = Array.from({ length: 200 }, (_, i) => `team:${i}`);
  const isRelayed = (name: string): boolean => holdersOf(members, name).others[0] === members[0];
  const chosen = [...names.filter(isRelayed).slice(0, 4), ...names.filter((name) => !isRelayed(name)).slice(0, 4)];
  const spaces = await Promise.all(chosen.map((name) => leaf.space(name)));
  // Together they send several times what the connection may buffer.
  const writeAll = (value: string): Promise<unknown> =>
    Promise.all(
      spaces.map(async (space) => {
        for (let i = 0; i < 8; i++) void space.register(`${i}`).set(value.repeat(50_000));
        const { acknowledged } = await space
          .with({ w: 'all', ...PATIENT })
          .register('last')
          .set(value);
        expect(acknowledged.toSorted()).toEqual(
          holdersOf(members, space.name)
            .holders.map((each) => each.status().node)
            .toSorted(),
        );
      }),
    );
  await writeAll('a');
  expect([proxy.connectionCount, members[0]?.status().spaceLeaves]).toEqual([1, { attached: 4, relayed: 4 }]);
  const { tokenId } = leaf.status().signIn ?? {};
  await leaf.renewToken();
  await until(() => leaf.status().signIn?.tokenId !== tokenId);
  await writeAll('b');
  expect(proxy.connectionCount).toBe(2);
});

test('a space moves to another link when its member stops', async () => {
  const members = await openCluster(3, { key, copies: 3 });
  const leaf = await openLeaf([members[0]?.address ?? null]);
  const space = await leaf.space('team:7');
  await until(() => isInSync(leaf, 3) && isInSync(space, 1));
  const used = members.find((member) => member.status().node === space.status().links[0]?.node) as Store;
  await used.close();
  const { acknowledged } = await space
    .with({ w: 'quorum', ...PATIENT })
    .register('plan')
    .set('moved');
  expect([acknowledged.length, acknowledged.includes(used.status().node)]).toEqual([2, false]);
});

test('a user who has taken all channels of a member does not keep another user out', async () => {
  const [member] = (await openCluster(1, { key, listen: { port: 0, console: false, connectionsMax: 4 } })) as [Store];
  const greedy = await openLeaf([member.address]);
  const spaces = await Promise.all(Array.from({ length: 6 }, (_, i) => greedy.space(`team:${i}`)));
  await until(() => spaces.filter((space) => isInSync(space, 1)).length === 4);
  const bob = await openLeaf([member.address], { token: tokenOf({ user: 'bob' }) });
  await (await bob.space('team:bob'))
    .with({ w: 'quorum', ...PATIENT })
    .register('plan')
    .set('served');
  expect(member.status().spaceLeaves?.attached).toBeLessThanOrEqual(4);
});

test('devices that use only named spaces leave nothing in the default space, also across restarts', async () => {
  const [member] = (await openCluster(1, { key })) as [Store];
  const state = async (): Promise<unknown> => [await (await member.session()).token(), member.status().members.length];
  const before = await state();
  for (const user of ['ann', 'bob']) {
    const options = { dir: temporaryDir(), token: tokenOf({ user }) };
    for (let run = 0; run < 2; run++) {
      await using leaf = await openLeaf([member.address], options);
      await (await leaf.space(`team:${user}`)).counter('runs').add(1);
      await leaf.device.saved(PATIENT);
      await leaf.synced();
    }
  }
  expect(await state()).toEqual(before);
});

test('the stored default space and a first sync do not grow with the devices that use only named spaces', async () => {
  const storage = memoryStorage();
  const [member] = (await openCluster(1, { key, storage })) as [Store];
  // The keys of named spaces start with these letters (src/core/spaces/keys.ts).
  const stored = (): string[] =>
    Array.from(storage.range('', '\u0100'))
      .filter(([at]) => !/^[SDP]/.test(at))
      .map(([at, value]) => JSON.stringify([at, value.length]));
  const firstSyncBytes = async (): Promise<number> => {
    await using leaf = await openLeaf([member.address]);
    await leaf.synced();
    return Number(/^hearsay_\w*received_bytes\w* (\d+)/m.exec(await leaf.metrics())?.[1]);
  };
  const least = async (): Promise<number> =>
    Math.min(await firstSyncBytes(), await firstSyncBytes(), await firstSyncBytes());
  const useSpace = async (user: string): Promise<void> => {
    await using leaf = await openLeaf([member.address], { user, token: async () => tokenOf({ user }) });
    await (await leaf.space(`team:${user}`)).counter('runs').add(1);
    await leaf.device.saved(PATIENT);
    await leaf.synced();
  };
  await useSpace('first');
  const before = { bytes: await least(), rows: stored() };
  expect(before.rows).not.toEqual([]);
  for (let i = 0; i < 20; i++) await useSpace(`user${i}`);
  // An acknowledgement more or less may have arrived. Twenty writers would add over 200 bytes.
  expect(await least()).toBeLessThan(before.bytes + 50);
  expect(stored()).toEqual(before.rows);
});

test.each(['running', 'restarted'])(
  'a %s device finds the cluster after all members that it joined have left',
  async (how) => {
    const members = await openCluster(1, { key, copies: 1 });
    const [first] = members as [Store];
    const [join, dir] = [[first.address], temporaryDir()];
    let leaf = await openLeaf(join, { dir });
    const space = await leaf.space('team:7');
    await space.register('before').set(1);
    await leaf.device.saved(PATIENT);
    const second = await openMember({ key }, members);
    await allSettled([first, second]);
    await until(() => isInSync(leaf, 2));
    if (how === 'restarted') {
      await leaf.close();
      await using offline = await openLeaf(join, { dir, user: 'ann', token: () => new Promise(() => {}) });
      await first.leave(PATIENT);
      await first.close();
      await (await offline.space('team:7')).register('after').set(2);
    } else {
      await first.leave(PATIENT);
      await first.close();
      await space.register('after').set(2);
      await space.close();
    }
    if (how === 'restarted') leaf = await openLeaf(join, { dir });
    await leaf.device.saved(PATIENT);
    expect([...(await second.space('team:7')).keys()]).toEqual(['after', 'before']);
    await filesOf(await leaf.space('team:7')).put('menu', new Blob(['tea']), PATIENT);
  },
);

test("a user's channels for files share the member's limit on channels with those for sync", async () => {
  const [member] = (await openCluster(1, { key, listen: { port: 0, console: false, connectionsMax: 4 } })) as [Store];
  const greedy = await openLeaf([member.address]);
  const spaces = await Promise.all(Array.from({ length: 4 }, (_, i) => greedy.space(`team:${i}`)));
  await until(() => spaces.every((space) => isInSync(space, 1)));
  const put = (space: Space, timeoutMs: number): Promise<unknown> =>
    filesOf(space).put('menu', new Blob(['tea']), { timeoutMs });
  await expect(put(spaces[0] as Space, 0)).rejects.toThrow(/Overloaded/);
  const bob = await openLeaf([member.address], { token: tokenOf({ user: 'bob' }) });
  await put(await bob.space('team:bob'), PATIENT.timeoutMs);
});
