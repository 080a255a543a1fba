/** A member that is out of its cluster confirms no write, because none would replicate. */
import { expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { type ClusterKey, generateKey, type Store } from '../../../../src/index.ts';
import { openCluster, openMember } from '../../../support/features/spaces.ts';
import { afterEachTidy, codeOf, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const urlOf = (store: Store): string => `http://127.0.0.1:${store.port}`;

async function pair(dir: string, key?: ClusterKey): Promise<[Store, Store]> {
  return (await openCluster(2, { key, each: (i) => (i === 1 ? { dir } : {}) })) as [Store, Store];
}

async function remove(stays: Store, goes: Store): Promise<void> {
  await stays.remove(goes.status().node, { isForced: true });
  await until(() => goes.status().isRemoved);
}

test('a removed member refuses writes, also after a restart, until it rejoins', async () => {
  const dir = temporaryDir();
  const [a, b] = await pair(dir);
  await (await b.space('team')).register('x').set(1);
  await remove(a, b);
  await b.close();

  const again = await openMember({ dir }, [a]);
  const team = await again.space('team');
  expect(team.register('x').get()).toBe(1);
  for (const space of [again, team]) {
    expect(() => space.register('x').set(2)).toThrow('--rejoin');
    expect(await filesOf(space).put('f', new Uint8Array(9)).catch(codeOf)).toBe('Leaving');
  }
  const client = (): Client => new Client([urlOf(again), urlOf(a)]);
  await client().register('y').set(3);
  await client().space('team').register('y').set(4);
  expect([a.register('y').get(), (await a.space('team')).register('y').get()]).toEqual([3, 4]);
  await again.close();

  const back = await openMember({ dir, rejoin: true }, [a]);
  await back.register('z').set(5);
  await until(() => a.register('z').get() === 5);
});

test('a removed member neither makes nor revokes tokens', async () => {
  const [a, b] = await pair(temporaryDir(), generateKey());
  await b.createToken({ name: 'old', mode: 'read' });
  await remove(a, b);
  expect(await b.createToken({ name: 'new', mode: 'read' }).catch(codeOf)).toBe('Leaving');
  expect(await b.revokeToken(b.tokens()[0]!.id).catch(codeOf)).toBe('Leaving');
});

test.each([undefined, 'team'])('a leaf of the space %s sends its writes to a member that stays', async (space) => {
  const [a, b] = await pair(temporaryDir());
  const leaf = await openStore({ storage: 'memory', role: 'leaf', space, join: [b.address as string] });
  await leaf.register('x').set(1);
  await leaf.synced();
  await remove(a, b);
  await leaf.register('x').set(2);
  const [atA, atB] = space === undefined ? [a, b] : [await a.space(space), await b.space(space)];
  await until(() => atA.register('x').get() === 2);
  expect(atB.register('x').get()).toBe(1);
});

test('a member that has left and is started again takes writes, which replicate when it has rejoined', async () => {
  const dir = temporaryDir();
  const [a, b] = await pair(dir);
  await b.leave();
  const again = await openMember({ dir }, [a]);
  await again.register('x').set(2);
  await until(() => a.register('x').get() === 2);
});
