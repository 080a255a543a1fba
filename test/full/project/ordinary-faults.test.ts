/**
 * Pins the known faults that an ordinary app can meet (docs/reference/KNOWN-FAULTS.md). Each test asserts the wrong result, so it
 * fails when its fault is fixed. Then remove the entry, and keep the story with the right result among the feature's tests.
 */
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { collection, defineCollection } from '../../../src/app/collections/index.ts';
import { type Authorize, generateKey, issueToken, restoreCluster, type Store } from '../../../src/index.ts';
import { eventually } from '../../support/eventually.ts';
import { freePort } from '../../support/network/ports.ts';
import { Shifts } from '../../support/replicas/shifts.ts';
import { openMember } from '../../support/features/spaces.ts';
import { afterEachTidy, openStore, temporaryDir } from '../../support/stores.ts';

afterEachTidy();

const key = generateKey();

/**
 * An app whose `authorize` reads `members/`, which only the server writes. The backup has Ann and Bob in the space `old`. The server
 * then removes Bob, and does not call `reauthorize`. Ann's device has that when the cluster is restored with a window.
 */
async function restoredTeam() {
  const [dir, port] = [temporaryDir(), await freePort()];
  let member: Store;
  const authorize: Authorize = async ({ user, space: name }) => {
    await using space = await member.space(name);
    await space.refresh('members/', { r: 'quorum', isPrefix: true });
    return [...space.keys('members/')].includes(`members/${user}`) && { read: [''], write: ['tasks/'] };
  };
  const options = { key, authorize, limits: { slotCount: 1024 }, listen: { port, console: false } };
  member = await openMember({ ...options, backups: { dir: join(dir, 'backups') } });
  await member.spaces.enable();
  const old = await member.space('old');
  for (const user of ['ann', 'bob']) await old.register(`members/${user}`).set(true);
  await member.backups.take();
  cpSync(join(dir, 'backups'), join(dir, 'copy'), { recursive: true, filter: (path) => !path.endsWith('.part') });
  await old.delete('members/bob');
  const token = issueToken(key, { user: 'ann' });
  const device = { role: 'leaf', dir: join(dir, 'ann'), join: [`http://127.0.0.1:${port}`], token } as const;
  {
    await using ann = await openStore(device);
    const space = await ann.space('old');
    await space.register('tasks/1').set('Dig');
    await space.synced();
  }
  await member.close();
  await restoreCluster({ dir: join(dir, 'restored'), from: [join(dir, 'copy')], key, recovery: {} });
  member = await openMember({ ...options, dir: join(dir, 'restored') });
  const ann = await openStore(device);
  return async (prefix: string): Promise<string[][]> =>
    [await member.space('old'), await ann.space('old')].map((space) => [...space.keys(prefix)]);
}

test('F152: a restore brings back a user whom a device shows as removed', async () => {
  const keysOfMemberAndAnn = await restoredTeam();
  await eventually(async () => {
    expect(await keysOfMemberAndAnn('tasks/')).toEqual([['tasks/1'], ['tasks/1']]);
    expect(await keysOfMemberAndAnn('members/')).toEqual([['members/ann', 'members/bob'], ['members/ann']]);
  });
});

test("F180: a server that saves an old copy without an edit reverts a colleague's change that it has read", async () => {
  const store = await openStore({ storage: 'memory' });
  // Each definition reads for itself, like another process.
  const tasks = () => collection(store, defineCollection('tasks', { title: '', done: false }));
  const [server, colleague] = [tasks(), tasks()];
  await server.insert({ id: 'a', title: 'Dig' });
  const form = structuredClone(server.get('a')!);
  await colleague.update('a', { done: true });
  expect(server.get('a')?.done).toBe(true);
  await server.update('a', form);
  expect(colleague.get('a')?.done).toBe(false);
});

test('F103: the shares add up to more than is left while the member with the largest is off', () => {
  const shifts = new Shifts('abc');
  const teapotsAt = (name: string) => shifts.at(name).data.stock('teapot');
  const amountAndShares = () => [
    teapotsAt('a').get(),
    Object.values(teapotsAt('a').shares()).reduce((sum, share) => sum + share, 0),
  ];
  teapotsAt('c').add(10);
  teapotsAt('c').allowShortfall();
  for (const name of 'ab') teapotsAt('c').give(teapotsAt(name).holder, 3);
  // A connected member would cover the take when it evens out the shares.
  for (const name of 'bc') shifts.crash(name);
  // That is one more than the taker's share.
  teapotsAt('a').take(4, { hasHappened: true });
  shifts.world.run(60_000);
  expect(amountAndShares()).toEqual([6, 7]);
  shifts.start('c');
  shifts.world.run(60_000);
  expect(amountAndShares()).toEqual([6, 6]);
});
