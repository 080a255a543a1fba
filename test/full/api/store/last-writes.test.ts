/** `close` hands the last writes and the goodbye to connected peers, on every transport. */
import { describe, expect, test } from 'vitest';
import { generateKey, type OpenOptions, type Store } from '../../../../src/index.ts';
import { startDht } from '../../../support/network/swarm.ts';
import { startDeadEnd, startValve } from '../../../support/network/valve.ts';
import { afterEachTidy, later, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

/** Resolves with a member that stays, and the options with which another node reaches it. */
type Meet = (options: OpenOptions) => Promise<[stays: Store, how: OpenOptions]>;

const overWebSocket: Meet = async (options) => {
  const stays = await openStore({ ...options, alone: true, listen: { port: 0 } });
  return [stays, { join: [stays.address as string] }];
};

const overHyperswarm: Meet = async (options) => {
  const dht = await startDht();
  later(() => dht.destroy());
  const swarm = { bootstrap: dht.bootstrap };
  return [await openStore({ ...options, alone: true, swarm }), { swarm }];
};

/** More than the send window holds, so that a close cannot send them in one step. */
function writeMany(space: Pick<Store, 'register'>): void {
  for (let n = 0; n < 200; n++) void space.register(`sale/${n}`).set(`${n}`.padEnd(2_000));
}

const countIn = (space: Pick<Store, 'register'>): number =>
  Array.from({ length: 200 }, (_, n) => space.register(`sale/${n}`).get()).filter(Boolean).length;

describe.each([
  ['a WebSocket', overWebSocket],
  ['hyperswarm', overHyperswarm],
])('over %s', (_, meet) => {
  async function twoMembers(): Promise<[stays: Store, goes: Store]> {
    const key = generateKey();
    const [stays, how] = await meet({ storage: 'memory', key });
    const goes = await openStore({ dir: temporaryDir(), key, name: 'goes', ...how });
    await goes.ready();
    await goes.synced();
    return [stays, goes];
  }

  test('a member that closes delivers its last writes, and its peer knows that it has stopped', async () => {
    const [stays, goes] = await twoMembers();
    writeMany(goes);
    await goes.close();
    await until(() => stays.status().links.length === 0);
    expect(countIn(stays)).toBe(200);
    expect(stays.status().members.find(({ name }) => name === 'goes')?.peer?.seenAs).toBe('stopped');
  });

  test('a member that closes delivers its last writes in a named space', async () => {
    const [stays, goes] = await twoMembers();
    await stays.spaces.enable({ copies: 'all' });
    const [here, there] = [await goes.space('shop'), await stays.space('shop')];
    await here.register('open').set(true);
    await until(() => there.register('open').get() === true);
    writeMany(here);
    await goes.close();
    expect(countIn(there)).toBe(200);
  });
});

test('a leaf with a disk uploads its last writes in all spaces when it closes', async () => {
  const [member, how] = await overWebSocket({ storage: 'memory' });
  await member.spaces.enable();
  const dir = temporaryDir();
  const leaf = await openStore({ dir, role: 'leaf', ...how });
  const shop = await leaf.space('shop');
  await Promise.all([leaf.synced(), shop.synced()]);
  writeMany(leaf);
  writeMany(shop);
  await leaf.close();
  expect([countIn(member), countIn(await member.space('shop'))]).toEqual([200, 200]);
  await member.close();
  expect((await openStore({ dir, role: 'leaf' })).status().device?.unsent).toBe(0);
});

test('the only member delivers its last writes to its leaves', async () => {
  const [member, how] = await overWebSocket({ dir: temporaryDir() });
  const leaf = await openStore({ storage: 'memory', role: 'leaf', ...how });
  await leaf.synced();
  writeMany(member);
  await member.close();
  expect(countIn(leaf)).toBe(200);
});

test('a peer that acknowledges nothing does not keep a store from closing', async () => {
  const member = await openStore({ storage: 'memory', listen: { port: 0 }, addresses: [await startDeadEnd()] });
  const valve = await startValve(member);
  const goes = await openStore({ dir: temporaryDir(), join: [valve.url], pace: { silenceMs: 600_000 } });
  await goes.synced();
  valve.holdFrom(() => true);
  writeMany(goes);
  await goes.close();
  expect(goes.status().state).toBe('closed');
});
