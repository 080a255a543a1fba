/** Spaces together with members and leaves of 0.1.0c, which has no channels, no zones and a fixed number of copies. */
import { beforeAll, expect, test } from 'vitest';
import { filesOf } from '../../../../src/app/files/index.ts';
import { generateKey, issueToken, type open, type OpenOptions, type Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { drain, linesOf } from '../../../support/features/feeds.ts';
import { buildRelease, hasRelease } from '../../../support/releases/released.ts';
import { allSettled, holdersOf, openCluster, openMember, spacesOption } from '../../../support/features/spaces.ts';
import { afterEachTidy, later, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const RELEASE = '0.1.0c';
const PATIENT = { timeoutMs: 50_000 } as const;

const key = generateKey();
const token = issueToken(key, { user: 'ann', write: ['ann/'], spaces: [{ prefix: 'team:', mode: 'write' }] });

let released: { open: typeof open };
beforeAll(async () => {
  if (hasRelease(RELEASE)) released = await buildRelease(RELEASE).load('hearsay');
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

test.skipIf(!hasRelease(RELEASE))(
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
    const put = filesOf(old).put('menu', new Blob(['tea']), { timeoutMs: 0 });
    await expect(put).rejects.toThrow(/does not support files.*Upgrade/);
    await expect(old.agreed('n').get(PATIENT)).rejects.toMatchObject({ code: 'AgreementRefused' });
    await filesOf(leaf).put('ann/menu', new Blob(['tea']), PATIENT);

    members.push(await openMember({ key }, members));
    await allSettled(members);
    const names = Array.from({ length: 100 }, (_, i) => `team:${i}`);
    const isRelayed = (name: string): boolean => holdersOf(members, name).others[0] === members[2];
    const [relayed, held] = [names.find(isRelayed), names.find((name) => !isRelayed(name))] as [string, string];
    for (const name of [relayed, held]) await writeAll(leaf, name);

    const older = await openReleased({ ...asLeaf, space: held, join: [members[2]?.address as string] });
    await older.synced();
    expect(older.register('plan').get()).toBe(held);
  },
);

test.skipIf(!hasRelease(RELEASE))(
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

test.skipIf(!hasRelease(RELEASE))('an older leaf keeps writing on a quorum while the copies change', async () => {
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

test.skipIf(!hasRelease(RELEASE))(
  'an older member blocks a change of the copies, and owns nothing after one',
  async () => {
    const members = await openCluster(2, { key, copies: 1 });
    const [first] = members as [Store];
    const older = await openReleasedMember(members);
    await allSettled([...members, older]);
    const missing = [older.status().node];
    await expect(first.spaces.setCopies(2)).rejects.toMatchObject({ code: 'SpacesRefused', facts: { missing } });
    await older.leave(PATIENT);
    await eventually(() => first.spaces.setCopies(2));
    await allSettled(members);

    const late = await openReleasedMember(members);
    await late.register('default').set('synced');
    await eventually(() => expect(first.register('default').get()).toBe('synced'));
    const share = first.spaces.placement().members.find(({ node }) => node === late.status().node);
    expect(share).toMatchObject({ standing: 'unaware', owned: 0 });
    await using space = await first.space('team:1');
    await space
      .with({ w: 'all', ...PATIENT })
      .set('set')
      .add('kept');
    expect(await readAt(members[1] as Store, 'team:1')).toEqual(new Set(['kept']));
  },
);

test.skipIf(!hasRelease(RELEASE))('a feed works beside an older member, and reads from the newer holders', async () => {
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
