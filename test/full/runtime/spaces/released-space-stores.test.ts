/** Stores that are opened with `space`, beside the previous release. The fixtures of devices cover the data of all releases. */
import { beforeAll, describe, expect, test } from 'vitest';
import { generateKey, issueToken, open, type OpenOptions, type Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { allSettled, holdersOf, spacesOption } from '../../../support/features/spaces.ts';
import { buildRelease, hasRelease } from '../../../support/releases/released.ts';
import { afterEachTidy, later, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const RELEASE = '0.6.0';
const SPACE = 'team:1';
const PATIENT = { timeoutMs: 30_000 } as const;

const key = generateKey();
const newToken = (): string => issueToken(key, { user: 'ann', spaces: [{ name: SPACE, mode: 'write' }] });

const builds = { current: open, previous: open };
type Build = keyof typeof builds;

async function openOf(build: Build, options: OpenOptions): Promise<Store> {
  const store = await builds[build](options);
  later(() => store.close());
  return store;
}

/** Returns the only holder of the space, and a member that must relay. */
async function openMembers(build: Build): Promise<{ holder: Store; relay: Store }> {
  const options = { storage: 'memory', key: key.text(), listen: { port: 0, console: false } } as const;
  const first = await openOf(build, { ...options, spaces: spacesOption() });
  const members = [first, await openOf(build, { ...options, spaces: spacesOption(), join: [first.address as string] })];
  await Promise.all(members.map((member) => member.ready()));
  await first.spaces.enable({ copies: 1 });
  await allSettled(members);
  const { holders, others } = holdersOf(members, SPACE);
  return { holder: holders[0] as Store, relay: others[0] as Store };
}

describe.skipIf(!hasRelease(RELEASE))(`open({ space }) and ${RELEASE}`, () => {
  beforeAll(async () => {
    builds.previous = (await buildRelease(RELEASE).load<{ open: typeof open }>('hearsay')).open;
  }, 180_000);

  test.each([
    ['previous', 'current'],
    ['current', 'previous'],
  ] as const)('a %s leaf syncs with %s members in both directions', async (leafBuild, memberBuild) => {
    const { holder, relay } = await openMembers(memberBuild);
    const asLeaf = { storage: 'memory', role: 'leaf', space: SPACE, token: newToken } as const;
    const leaf = await openOf(leafBuild, { ...asLeaf, join: [relay.address as string] });
    const quorum = leaf.with({ w: 'quorum', ...PATIENT });
    expect((await quorum.counter('n').add(1)).acknowledged).toEqual([holder.status().node]);
    await using space = await holder.space(SPACE);
    await space.counter('n').add(10);
    await eventually(() => expect(leaf.counter('n').get()).toBe(11));
  });

  test('a directory opens with its unsent work, its rights and its pause, and finds the members without join', async () => {
    const { holder, relay } = await openMembers('current');
    const asLeaf = { dir: temporaryDir(), role: 'leaf', space: SPACE } as const;
    const join = [relay.address as string];
    const before = await openOf('previous', { ...asLeaf, join, token: newToken });
    for (const element of ['removed', 'sent']) await before.set('set').add(element);
    await before.synced(PATIENT);
    await before.pauseSync();
    await before.set('set').add('unsent');
    await before.set('set').remove('removed');
    const { unsaved, node } = before.status();
    expect(unsaved?.unsent).toBeGreaterThan(0);
    await before.close();

    let token: string | null = null;
    const leaf = await openOf('current', { ...asLeaf, user: 'ann', token: () => token });
    expect(new Set(leaf.set('set').values())).toEqual(new Set(['sent', 'unsent']));
    const signIn = { user: 'ann', write: [''] };
    expect(leaf.status()).toMatchObject({ node, unsaved, signIn, hasSynced: true, peers: { isPaused: true } });
    token = newToken();
    await leaf.renewToken();
    await leaf.resumeSync();
    await leaf.synced(PATIENT);
    expect(leaf.status().unsaved).toEqual({ unsent: 0, withheld: 0, refused: 0 });
    await using space = await holder.space(SPACE);
    expect(new Set(space.set('set').values())).toEqual(new Set(['sent', 'unsent']));
  });
});
