/**
 * Pins the known faults that an ordinary app can meet (docs/reference/KNOWN-FAULTS.md). Each test asserts the wrong result, so it
 * fails when its fault is fixed. Then remove the entry, and keep the story with the right result among the feature's tests.
 * The pin of F4 is in app-stories.test.ts.
 *
 * Where a workaround prevents the fault, the test plays the story with it too. That shows that the story has no other cause of loss.
 */
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { refusedActions } from '../../../src/app/accounts/index.ts';
import { collection, defineCollection, ref, rowRules, set, stock } from '../../../src/app/collections/index.ts';
import { undoHistory } from '../../../src/app/live/index.ts';
import { type Authorize, generateKey, issueToken, restoreCluster, type Store } from '../../../src/index.ts';
import { eventually } from '../../support/eventually.ts';
import { openProxied } from '../../support/features/files.ts';
import { freePort } from '../../support/network/ports.ts';
import { Shifts } from '../../support/replicas/shifts.ts';
import { openMember } from '../../support/features/spaces.ts';
import { afterEachTidy, openStore, temporaryDir, until } from '../../support/stores.ts';

afterEachTidy();

const key = generateKey();
const yes = (): true => true;

/** One member, and two devices. Ann can go offline. Bob's task `t` is in the project `old`, and `new` is empty. */
async function openBoard({ hasTrash = false, hasRules = false } = {}) {
  const trash = hasTrash && { retentionMs: 30 * 86_400_000 };
  const projects = defineCollection('projects', { name: '' }, { trash });
  const tasks = defineCollection(
    'tasks',
    { project: ref(projects, { onDelete: 'cascade' }), author: '', title: '', tags: set<string>(), left: stock() },
    { trash },
  );
  const rules = [
    rowRules(projects, { insert: yes, update: yes, delete: yes, restore: yes }),
    rowRules(tasks, {
      insert: ({ user, after }) => after.author === user || 'Not your name.',
      update: ({ after }) => after.title !== 'spam' || 'No spam.',
      delete: yes,
      restore: yes,
    }),
  ];
  const { member, proxy } = await openProxied({ key, validate: hasRules ? rules : undefined });
  const appOn = (store: Store) => ({
    store,
    projects: collection(store, projects),
    tasks: collection(store, tasks),
    refused: refusedActions(store, [projects, tasks]),
  });
  const openDevice = async (user: string, url: string) => {
    const token = issueToken(key, { user, write: [''] });
    const app = appOn(await openStore({ storage: 'memory', role: 'leaf', join: [url], token }));
    await app.store.synced();
    await until(() => app.tasks.get('t') !== undefined);
    return { ...app, history: undoHistory(app.store) };
  };
  const server = appOn(member);
  await member.batch(() => {
    for (const id of ['old', 'new']) server.projects.insert({ id });
    server.tasks.insert({ id: 't', project: 'old', author: 'bob', tags: ['urgent'], left: 5 });
  });
  const [ann, bob] = [await openDevice('ann', proxy.url), await openDevice('bob', `ws://127.0.0.1:${member.port}`)];
  const sync = async (): Promise<void> => {
    for (const { store } of [ann, bob, ann]) await store.synced();
  };
  /** Ann is offline during `story`. The member has all that Bob wrote in it before she returns. */
  const whileAnnIsOffline = async (story: () => Promise<unknown>): Promise<void> => {
    proxy.cut();
    await until(() => ann.store.status().leaf?.offlineSinceMs !== null);
    await story();
    await bob.store.synced();
    proxy.mend();
    await sync();
  };
  return { server, ann, bob, sync, whileAnnIsOffline };
}

test.each([
  { hasTrash: false, project: undefined },
  { hasTrash: true, project: 'new' },
])('F1: a moved row is erased with its old parent (trash: $hasTrash)', async ({ hasTrash, project }) => {
  const { server, ann, bob, whileAnnIsOffline } = await openBoard({ hasTrash });
  await whileAnnIsOffline(async () => {
    await bob.tasks.update('t', { project: 'new' });
    await ann.projects.delete('old');
  });
  await eventually(() =>
    expect([server.projects.get('old'), server.tasks.get('t')?.project]).toEqual([undefined, project]),
  );
});

test.each([
  { hasTrash: false, title: undefined },
  { hasTrash: true, title: 'Tea' },
])("F2: a member's edit vanishes with its row (trash: $hasTrash)", async ({ hasTrash, title }) => {
  const { server, ann, bob, whileAnnIsOffline } = await openBoard({ hasTrash });
  await whileAnnIsOffline(async () => {
    await ann.tasks.delete('t');
    await server.tasks.update('t', { title: 'Tea' });
  });
  await until(() => server.tasks.get('t') === undefined);
  expect([server, ann, bob].flatMap(({ refused }) => refused.get())).toEqual([]);
  if (hasTrash) await server.tasks.restore('t');
  expect(server.tasks.get('t')?.title).toBe(title);
});

test("F15: the copy of a moved and purged row lacks another user's edit", async () => {
  const { server, ann, whileAnnIsOffline } = await openBoard({ hasTrash: true });
  await whileAnnIsOffline(async () => {
    await ann.tasks.update('t', { project: 'new' });
    await server.tasks.update('t', { title: 'Tea' });
    await server.projects.delete('old');
    await server.projects.purge('old');
    await until(() => [...server.store.keys('tasks/')].length === 0);
  });
  await eventually(() =>
    expect(ann.refused.get().flatMap(({ erased }) => erased?.rows ?? [])).toMatchObject([
      { values: { project: 'new', author: 'bob', title: '' } },
    ]),
  );
});

/** What the member shows of the project `old` and its task. */
const idsOn = ({ projects, tasks }: Awaited<ReturnType<typeof openBoard>>['server']) =>
  [projects.get('old'), tasks.get('t')].flatMap((row) => row?.id ?? []);

test.each([
  { hasTrash: false, ids: [] },
  { hasTrash: true, ids: ['old', 't'] },
])('F47: an undone delete stands after a tag was removed (trash: $hasTrash)', async ({ hasTrash, ids }) => {
  const { server, ann, bob, whileAnnIsOffline } = await openBoard({ hasTrash, hasRules: true });
  await whileAnnIsOffline(async () => {
    await bob.tasks.update('t', { tags: [] });
    await ann.projects.delete('old');
    await ann.history.undo();
  });
  await eventually(() => expect([idsOn(server), ann.refused.get().length > 0]).toEqual([ids, !hasTrash]));
});

test.each([
  { hasTrash: false, ids: [] },
  { hasTrash: true, ids: ['old', 't'] },
])('F49: an undone delete stands after a refused edit (trash: $hasTrash)', async ({ hasTrash, ids }) => {
  const { server, ann, whileAnnIsOffline } = await openBoard({ hasTrash, hasRules: true });
  await whileAnnIsOffline(async () => {
    await ann.tasks.update('t', { title: 'spam' });
    await ann.projects.delete('old');
    await ann.history.undo();
  });
  await eventually(() => expect(idsOn(server)).toEqual(ids));
});

test.each([
  { hasTrash: false, tags: ['urgent'] },
  { hasTrash: true, tags: [] },
])('F51: an undone delete brings a removed tag back (trash: $hasTrash)', async ({ hasTrash, tags }) => {
  const { server, ann, bob, whileAnnIsOffline } = await openBoard({ hasTrash });
  await whileAnnIsOffline(async () => {
    await bob.tasks.update('t', { tags: [] });
    await ann.tasks.delete('t');
    await ann.history.undo();
  });
  await eventually(() => expect([server.tasks.get('t')?.tags, bob.tasks.get('t')?.tags]).toEqual([tags, tags]));
});

test('F93: of two saved deliveries to a deleted row, only the last is handed back', async () => {
  const { server, ann, bob, whileAnnIsOffline } = await openBoard();
  await whileAnnIsOffline(async () => {
    await ann.tasks.delete('t');
    for (const add of [10, 3]) {
      await bob.tasks.update('t', { left: { add } });
      await bob.store.synced();
    }
  });
  await until(() => server.tasks.get('t') === undefined && bob.refused.get().length > 0);
  expect(bob.refused.get().flatMap(({ rows }) => rows.map(({ values }) => values))).toEqual([{ left: { add: 3 } }]);
});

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
