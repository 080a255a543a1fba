/** The built server of the team template after `restore --lost-cluster`: the order in which devices come does not matter. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { collection, defineCollection, set } from '../../../../src/app/collections/index.ts';
import { generateKey, issueToken, type Space, type Store } from '../../../../src/index.ts';
import { appEnvironment, installApp, VITE } from '../../../support/templates/apps.ts';
import { run, startNode } from '../../../support/processes/cli-process.ts';
import { eventually } from '../../../support/eventually.ts';
import { freePort } from '../../../support/network/ports.ts';
import { codeOf, later, openStore, temporaryDir, tidy } from '../../../support/stores.ts';

const tasks = defineCollection('tasks', { title: '', author: '' }, { trash: { retentionMs: 86_400_000 } });
const members = defineCollection('members', { user: '', proofs: set<string>() });

const key = generateKey();
const env = { HEARSAY_KEY: key.text() };
const tokenOf = (user: string): string => issueToken(key, { user, quotaBytes: 1_000_000_000 });
const outcomeOf = (work: PromiseLike<unknown>): PromiseLike<unknown> => work.then(() => 'ok', codeOf);
const idsOn = (space: Space, prefix: string): string[] => Array.from(space.keys(prefix), (name) => name.split('/')[1]!);
const untilWaiting = (space: Space, code = 'HistoryLost'): Promise<void> =>
  eventually(() => expect(space.status().space?.refusal?.code).toBe(code));

let app: string;

afterAll(tidy);
beforeAll(async () => {
  app = join(temporaryDir(), 'app');
  expect(await run(['new', app, '--template', 'team'])).toMatchObject({ code: 0 });
  installApp(app);
  await promisify(execFile)(process.execPath, [VITE, 'build', '--ssr'], { cwd: app, env: appEnvironment });
}, 180_000);

/**
 * The backup has the team Kitchen, with Ann, Bob, the admin Dia and an unused invitation. Ann then removes Bob, invites Cem, and creates the team Garden. The server
 * is lost, and Cem adds a task offline. All devices are closed when this returns.
 */
async function restoredApp(...options: string[]) {
  const [port, home] = [await freePort(), temporaryDir()];
  const url = `http://127.0.0.1:${port}`;
  const start = async (dir: string) => {
    const program = join(app, 'node_modules/hearsay/dist/bin/hearsay.js');
    const args = ['--dir', join(home, dir), '--port', String(port), '--backend', 'dist/server/backend.js'];
    const node = await startNode(args, { env, cwd: app, program });
    later(() => node.stop('SIGKILL'));
    return node;
  };
  const operator = new Client(url);
  const as = (user: string): Client => new Client(url, { token: tokenOf(user) });
  const deviceOf = (user: string) =>
    openStore({ role: 'leaf', name: user, user, dir: join(home, user), join: [url], token: tokenOf(user) });
  const admit = async (name: string, team: string, role = 'editor'): Promise<unknown> =>
    as(name).call('join', { team, name, secret: await as('ann').call('invite', { team, role }) });
  const create = (teamName: string): Promise<string> => as('ann').call('createTeam', { teamName, name: 'ann' });
  const work = async (user: string, ...teams: string[]): Promise<void> => {
    await using device = await deviceOf(user);
    await (await device.space(`user:${user}`)).synced();
    for (const team of teams) {
      const space = await device.space(`team:${team}`);
      await space.synced();
      await collection(space, tasks).insert({ id: user, title: 'Tea', author: user });
      await space.synced();
    }
  };

  const lost = await start('lost');
  await eventually(() => operator.spaces.enable());
  await eventually(() => operator.agreement.init());
  const kitchen = await eventually(() => create('Kitchen'));
  await admit('bob', kitchen);
  await admit('dia', kitchen, 'admin');
  const unused = await as('ann').call('invite', { team: kitchen, role: 'admin' });
  const backup = join(home, 'cluster.backup');
  expect(await run(['backup', '--cluster', backup, '--url', url], { env })).toMatchObject({ code: 0 });
  await work('bob', kitchen);
  await as('ann').call('remove', { team: kitchen, member: 'bob' });
  await admit('cem', kitchen);
  const garden = await create('Garden');
  await work('cem', kitchen);
  await work('ann', kitchen, garden);
  await lost.stop('SIGKILL');
  {
    await using cem = await deviceOf('cem');
    await collection(await cem.space(`team:${kitchen}`), tasks).insert({ id: 'late', title: 'Jam', author: 'cem' });
  }
  const restore = ['restore', '--lost-cluster', backup, '--dir', join(home, 'restored'), '--yes'];
  expect(await run([...restore, '--recovery-window', '7d', ...options], { env })).toMatchObject({ code: 0 });
  await start('restored');

  const idsIn = async (space: string, prefix: string): Promise<string[]> => {
    const ids = [];
    for await (const item of operator.space(space).keys(prefix)) ids.push(item.key.split('/')[1]!);
    return ids;
  };
  const read = (user: string, team: string) => outcomeOf(as(user).space(`team:${team}`).register('name').get());
  const rolesIn = async (team: string): Promise<Record<string, unknown>> => {
    const roleOf = (user: string) => operator.space(`team:${team}`).map(`members/${user}`).get('role');
    const users = await idsIn(`team:${team}`, 'members/');
    return Object.fromEntries(await Promise.all(users.map(async (user) => [user, await roleOf(user)])));
  };
  /** Does what the page does in src/recovery.ts. */
  const returnRoles = async (user: string, device: Store): Promise<void> => {
    for (const { name } of await device.device.list()) {
      if (!name.startsWith('team:')) continue;
      await using space = await device.space(name);
      const rows = collection(space, members).query().get();
      await as(user).call('returnRoles', { team: name.slice(5), proofs: rows.flatMap(({ proofs }) => proofs) });
    }
  };
  return { operator, as, admit, deviceOf, idsIn, rolesIn, returnRoles, read, kitchen, garden, unused };
}

test.each([
  { users: ['ann', 'bob', 'cem'], refusals: { bob: 'HistoryLost' } },
  // Cem's device knows that Bob's right was changed, which suspends it.
  { users: ['cem', 'bob', 'ann'], refusals: { cem: 'HistoryLost', bob: 'AuthorizeFailed' } },
])('a new team, a removal and an invitation return with the devices of $users', async ({ users, refusals }) => {
  const { operator, deviceOf, idsIn, rolesIn, returnRoles, read, kitchen, garden } = await restoredApp();
  for (const user of users) {
    const device = await deviceOf(user);
    const space = await device.space(`team:${kitchen}`);
    await returnRoles(user, device);
    const refusal = refusals[user as keyof typeof refusals];
    if (refusal !== undefined) await untilWaiting(space, refusal);
    else await space.synced();
    expect(idsOn(space, 'tasks/')).toContain(user);
  }
  await eventually(async () => {
    expect(await idsIn(`team:${kitchen}`, 'tasks/')).toEqual(['ann', 'bob', 'cem', 'late']);
    expect(await idsIn(`team:${garden}`, 'tasks/')).toEqual(['ann']);
  });
  expect(await rolesIn(kitchen)).toEqual({ ann: 'owner', bob: null, cem: 'editor', dia: 'admin' });
  expect(await rolesIn(garden)).toEqual({ ann: 'owner' });
  expect(await operator.space(`team:${garden}`).register('name').get()).toBe('Garden');
  expect(await idsIn('user:ann', 'teams/')).toEqual([kitchen, garden].toSorted());
  expect([await idsIn('user:bob', 'teams/'), await idsIn('user:cem', 'teams/')]).toEqual([[], [kitchen]]);
  expect([await read('bob', kitchen), await read('cem', kitchen), await read('cem', garden)]).toEqual([
    'NotPermitted',
    'ok',
    'NotPermitted',
  ]);
});

test('without the device of the owner, a user who is invited again returns their work', async () => {
  const { operator, admit, deviceOf, idsIn, rolesIn, returnRoles, kitchen } = await restoredApp();
  const device = await deviceOf('cem');
  await untilWaiting(await device.space(`team:${kitchen}`));
  await returnRoles('cem', device);
  expect(await rolesIn(kitchen)).toEqual({ ann: 'owner', bob: 'editor', dia: 'admin' });
  expect((await operator.status()).turnedAway).toMatchObject([{ user: 'cem', space: `team:${kitchen}` }]);
  await admit('cem', kitchen);
  await returnRoles('cem', device);
  expect(await rolesIn(kitchen)).toEqual({ ann: 'owner', bob: null, cem: 'editor', dia: 'admin' });
  await eventually(async () => expect(await idsIn(`team:${kitchen}`, 'tasks/')).toEqual(['bob', 'cem', 'late']));
});

test('the window gives nobody the keys of the server, and only the owner manages people in it', async () => {
  const { operator, as, kitchen: team, unused } = await restoredApp();
  const requests = [
    as('ann').space(`team:${team}`).map('members/bob').set('role', 'admin'),
    as('ann').space(`team:${team}`).register('name').set('Mine'),
    as('eve').space('team:unknown').map('members/eve').set('role', 'owner'),
    as('eve').call('join', { team, name: 'Eve', secret: unused }),
    as('dia').call('invite', { team, role: 'admin' }),
    as('dia').call('setRole', { team, member: 'bob', role: 'admin' }),
    as('dia').call('remove', { team, member: 'bob' }),
  ];
  expect(new Set(await Promise.all(requests.map(outcomeOf)))).toEqual(new Set(['NotPermitted']));
  await operator.recovery.close();
  expect(await outcomeOf(as('dia').call('setRole', { team, member: 'bob', role: 'admin' }))).toBe('ok');
});

test('a removal beats a change of role, whether that is concurrent or follows the restore', async () => {
  const { operator, as, admit, deviceOf, rolesIn, returnRoles, kitchen: team } = await restoredApp();
  await as('ann').call('setRole', { team, member: 'bob', role: 'admin' });
  await returnRoles('ann', await deviceOf('ann'));
  expect((await rolesIn(team))['bob']).toBeNull();
  await operator.recovery.close();
  for (let round = 0; round < 5; round++) {
    await admit('bob', team, 'admin');
    const removal = as('ann').call('remove', { team, member: 'bob' });
    const changes = ['bob', 'dia', 'dia'].map((user) =>
      as(user).call('setRole', { team, member: 'bob', role: 'editor' }),
    );
    await Promise.all([removal, Promise.allSettled(changes)]);
    expect((await rolesIn(team))['bob']).toBeNull();
  }
  expect(await outcomeOf(collection(operator.space(`team:${team}`), members).delete('bob'))).toBe('WriteRefused');
});

test('a user whom the window does not admit returns no role', async () => {
  const { as, deviceOf, returnRoles } = await restoredApp('--recovery-user', 'bob');
  expect(await as('ann').call('recoveryWindow', {})).toBeNull();
  expect(await outcomeOf(returnRoles('ann', await deviceOf('ann')))).toBe('NotPermitted');
});
