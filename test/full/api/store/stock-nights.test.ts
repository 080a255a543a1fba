/** Where the shares of a stock are after members have closed one after another: in spaces, and beside the previous release. */
import { describe, expect, test, vi } from 'vitest';
import type * as Hearsay from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { buildRelease, hasRelease, PREVIOUS } from '../../../support/releases/released.ts';
import { openCluster, openMember, PATIENT } from '../../../support/features/spaces.ts';
import { afterEachTidy, later, openStore, until } from '../../../support/stores.ts';

afterEachTidy();

type Store = Hearsay.Store;
type Three<Each> = [Each, Each, Each];

/** All members share this process. On a busy machine, they would not finish within the hand-over's 3 s. */
async function closePatiently(member: Store): Promise<void> {
  const timeout = AbortSignal.timeout.bind(AbortSignal);
  const slowed = vi.spyOn(AbortSignal, 'timeout').mockImplementation((ms) => timeout(10 * ms));
  await member.close().finally(() => slowed.mockRestore());
}

test('the first holder of an idle space hands over, the second keeps half, and a device is told its name', async () => {
  const members = (await openCluster(3, { copies: 3, limits: { idleMs: 1_000 } })) as Three<Store>;
  const [first, second, last] = members;
  const shops = await Promise.all(members.map((member) => member.space('shop')));
  // A holder that is not connected at the addition would get less than a third.
  await shops[0]?.refresh('ticket', { r: 'all', timeoutMs: 60_000 });
  await shops[0]?.stock('ticket').add(30);
  await until(() => shops.every((shop) => shop.stock('ticket').share === 10));
  await until(() => shops.every((shop) => shop.status().links.length === 0));
  await closePatiently(first);
  await until(() => shops[1]?.stock('ticket').share === 15 && shops[2]?.stock('ticket').share === 15);
  const holder = second.status().node;
  await second.close();

  const till = await openStore({ role: 'leaf', storage: 'memory', join: [last.address as string], ...PATIENT });
  const shop = await till.space('shop');
  await until(() => shop.stock('ticket').get() === 30);
  await shop.stock('ticket').take(15);
  await expect(shop.withStock(() => shop.stock('ticket').take(1), { timeoutMs: 100 })).rejects.toMatchObject({
    code: 'ShareUnreachable',
    facts: { shares: [{ holder, name: 'm1', share: 15 }] },
  });
});

describe.skipIf(!hasRelease(PREVIOUS))('a member of the previous release', () => {
  test.each([0, 1])('at position %i of the stops leaves half to the last member', { timeout: 180_000 }, async (at) => {
    const older = await buildRelease(PREVIOUS).load<typeof Hearsay>('hearsay');
    const last = await openMember();
    const options = { storage: 'memory', discovery: 'none', listen: { port: 0, console: false }, ...PATIENT } as const;
    const released = await older.open({ ...options, join: [last.address as string] });
    later(() => released.close());
    const current = await openMember({}, [last]);
    const [first, second] = at === 0 ? [released, current] : [current, released];
    const members = [first, second, last];
    // A member that is still joining gets no share, and later only enough to keep the others below half.
    const knowsAll = (member: Store): boolean => {
      const { links, members: known } = member.status();
      return (
        links.filter(({ state }) => state === 'equal').length === 2 &&
        known.filter(({ status }) => status === 'up').length === 3
      );
    };
    await until(() => members.every(knowsAll));
    await last.stock('ticket').add(30);
    const sharesOf = (stores: readonly Store[]): number[] => stores.map((member) => member.stock('ticket').share);
    await eventually(() => expect(sharesOf(members)).toEqual([10, 10, 10]));
    const { holder } = second.stock('ticket');

    await closePatiently(first);
    await eventually(() => expect(sharesOf([second, last])).toEqual([15, 15]));
    await second.close();
    expect(last.stock('ticket').shares()).toEqual({ [holder]: 15, [last.stock('ticket').holder]: 15 });
  });
});
