/** Spaces together with members and leaves of the previous release. */
import { beforeAll, expect, test } from 'vitest';
import { filesOf } from '../../../../src/app/files/index.ts';
import { generateKey, issueToken, type open, type OpenOptions, type Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { drain, linesOf } from '../../../support/features/feeds.ts';
import { buildRelease, hasRelease, PREVIOUS } from '../../../support/releases/released.ts';
import { allSettled, holdersOf, openCluster, openMember, spacesOption } from '../../../support/features/spaces.ts';
import { afterEachTidy, later, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const PATIENT = { timeoutMs: 50_000 } as const;

const key = generateKey();
const token = issueToken(key, { user: 'ann', write: ['ann/'], spaces: [{ prefix: 'team:', mode: 'write' }] });

let released: { open: typeof open };
beforeAll(async () => {
  if (hasRelease(PREVIOUS)) released = await buildRelease(PREVIOUS).load('hearsay');
}, 180_000);

async function openReleased(options: OpenOptions): Promise<Store> {
  const store = await released.open(options);
  later(() => store.close());
  return store;
}

const addressesOf = (members: readonly Store[]): string[] => members.map(({ address }) => address as string);

const openReleasedMember = (others: readonly Store[], options: OpenOptions = { storage: 'memory' }): Promise<Store> =>
  openReleased({
    key: key.text(),
    listen: { port: 0, console: false },
    join: addressesOf(others),
    spaces: spacesOption(),
    ...options,
  });

async function readAt(member: Store, name: string): Promise<Set<unknown>> {
  await using space = await member.space(name);
  await space.refresh('set', { r: 'quorum', ...PATIENT });
  return new Set(space.set('set').values());
}

test.skipIf(!hasRelease(PREVIOUS))(
  'spaces sync and get quorums with older members, also after a newer one has joined',
  { timeout: 180_000 },
  async () => {
    const members: Store[] = [];
    for (let i = 0; i < 2; i++) members.push(await openReleasedMember(members));
    await Promise.all(members.map((member) => member.ready()));
    await members[0]?.spaces.enable({ copies: 2 });
    await allSettled(members);

    const asLeaf = { storage: 'memory', role: 'leaf', token } as const;
    const writeAll = async (leaf: Store, name: string): Promise<void> => {
      await using space = await leaf.space(name);
      const { acknowledged } = await space
        .with({ w: 'all', ...PATIENT })
        .register('plan')
        .set(name);
      expect(acknowledged.toSorted()).toEqual(
        holdersOf(members, name)
          .holders.map((each) => each.status().node)
          .toSorted(),
      );
    };
    const leaf = await openStore({ ...asLeaf, join: [members[0]?.address as string] });
    await writeAll(leaf, 'team:old');
    const old = await leaf.space('team:old');
    await filesOf(old).put('menu', new Blob(['tea']), PATIENT);
    await filesOf(leaf).put('ann/menu', new Blob(['tea']), PATIENT);

    members.push(await openMember({ key }, members));
    await allSettled(members);
    const names = Array.from({ length: 100 }, (_, i) => `team:${i}`);
    const isRelayed = (name: string): boolean => holdersOf(members, name).others[0] === members[2];
    const [relayed, held] = [names.find(isRelayed), names.find((name) => !isRelayed(name))] as [string, string];
    for (const name of [relayed, held]) await writeAll(leaf, name);

    const older = await openReleased({ ...asLeaf, join: [members[2]?.address as string] });
    for (const name of [relayed, held]) {
      const space = await older.space(name);
      await space.synced();
      expect(space.register('plan').get()).toBe(name);
    }
  },
);

test.skipIf(!hasRelease(PREVIOUS))(
  'the directory of an older leaf of a space opens, and uploads its unsent writes',
  async () => {
    const memberDir = temporaryDir();
    const older = await openReleasedMember([], { dir: memberDir });
    await older.spaces.enable({ copies: 1 });
    const asLeaf = { dir: temporaryDir(), role: 'leaf', space: 'team:1', token } as const;
    const before = await openReleased({ ...asLeaf, join: addressesOf([older]) });
    for (const element of ['removed', 'sent']) await before.set('set').add(element);
    await before.synced(PATIENT);
    await older.close();
    await before.set('set').add('unsent');
    await before.set('set').remove('removed');
    await before.close();

    const leaf = await openStore(asLeaf);
    expect(new Set(leaf.set('set').values())).toEqual(new Set(['sent', 'unsent']));
    expect(leaf.status().leaf?.onlyHere).toBeGreaterThan(0);
    await leaf.set('set').add('later');
    const member = await openMember({ key, dir: memberDir });
    leaf.join(member.address as string);
    await eventually(() => expect(leaf.status().leaf?.onlyHere).toBe(0));
    expect(await readAt(member, 'team:1')).toEqual(new Set(['later', 'sent', 'unsent']));
  },
);

test.skipIf(!hasRelease(PREVIOUS))('an older leaf keeps writing on a quorum while the copies change', async () => {
  const members = await openCluster(3, { key, copies: 1 });
  const [first] = members as [Store];
  const asLeaf = { storage: 'memory', role: 'leaf', space: 'team:1', token } as const;
  const leaf = await openReleased({ ...asLeaf, join: addressesOf(members) });
  const written: number[] = [];
  const write = async (): Promise<number> => {
    const { acknowledged } = await leaf
      .with({ w: 'quorum', ...PATIENT })
      .set('set')
      .add(written.length);
    written.push(written.length);
    expect(await readAt(first, 'team:1')).toEqual(new Set(written));
    return acknowledged.length;
  };
  await write();
  for (const [copies, quorum] of [
    [3, 2],
    [1, 1],
    [2, 2],
  ] as const) {
    let isSettled = false;
    const changing = first.spaces
      .setCopies(copies)
      .then(() => allSettled(members))
      .finally(() => (isSettled = true));
    while (!isSettled) await write();
    await changing;
    expect(await write()).toBeGreaterThanOrEqual(quorum);
  }
});

test.skipIf(!hasRelease(PREVIOUS))('a feed works beside an older member', async () => {
  const members = await openCluster(2, { key, copies: 3 });
  const old = await openReleasedMember(members);
  await allSettled([...members, old]);
  await members[0]?.agreement.init();
  await using space = await old.space('team:1');
  await space.with({ w: 'quorum' }).register('title').set('Plans');
  const options = { spaces: 'team:', defaultSpace: true };
  const first = (members[0] as Store).feed('mailer', options);
  expect(linesOf(await drain(first))).toContain('set team:1 title');
  await first.close();
  await old.synced(PATIENT);
  expect(old.status()).toMatchObject({ state: 'open', failure: null });
  await using second = (members[1] as Store).feed('mailer', options);
  expect(await drain(second)).toEqual([]);
});
