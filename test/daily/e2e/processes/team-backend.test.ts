/** The built server of the team template, on three member processes with a real provider: its rules, teams and job. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { refusedActions } from '../../../../src/app/accounts/index.ts';
import { collection, defineCollection, ref } from '../../../../src/app/collections/index.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { generateKey, type Space, type Value } from '../../../../src/index.ts';
import { appEnvironment, installApp, VITE } from '../../../support/templates/apps.ts';
import { run, type StartedNode, startNode } from '../../../support/processes/cli-process.ts';
import { eventually } from '../../../support/eventually.ts';
import { startProvider, type TestProvider } from '../../../support/servers/oidc-provider.ts';
import { codeOf, later, openStore, temporaryDir, tidy } from '../../../support/stores.ts';

/** Without the app's validators, as in a page that somebody has changed. */
const tasks = defineCollection(
  'tasks',
  { title: '', done: false, author: '', assignee: '' },
  { trash: { retentionMs: 86_400_000 } },
);
const comments = defineCollection('comments', { text: '', task: ref(tasks, { onDelete: 'cascade' }), author: '' });

const nodes: StartedNode[] = [];
let provider: TestProvider;
/** The member that has sent the last notification. */
let worker: StartedNode | undefined;
const nodesByPath = new Map<string | undefined, StartedNode>();
/** The requests that `NOTIFY_URL` has got, and its answer to the first one for a title. */
const posts: { key: unknown; user: string; title: string }[] = [];
const statuses = new Map([
  ['Cups', 503],
  ['Milk', 422],
]);

afterAll(tidy);
beforeAll(async () => {
  const app = join(temporaryDir(), 'app');
  expect(await run(['new', app, '--template', 'team'])).toMatchObject({ code: 0 });
  installApp(app);
  await promisify(execFile)(process.execPath, [VITE, 'build', '--ssr'], { cwd: app, env: appEnvironment });
  provider = await startProvider();
  later(() => provider.close());
  const receiver = createServer((request, response) => {
    void json(request).then((body) => {
      const { user, title } = body as { user: string; title: string };
      worker = nodesByPath.get(request.url);
      posts.push({ key: request.headers['idempotency-key'], user, title });
      response.writeHead(statuses.get(title) ?? 200).end();
      statuses.delete(title);
    });
  }).listen(0, '127.0.0.1');
  await once(receiver, 'listening');
  later(() => receiver.close());
  const env = {
    HEARSAY_KEY: generateKey().text(),
    HEARSAY_OIDC_ISSUER: provider.issuer,
    HEARSAY_OIDC_AUDIENCE: provider.audience,
  };
  const start = async (path: string, ...args: string[]): Promise<void> => {
    const NOTIFY_URL = `http://127.0.0.1:${(receiver.address() as AddressInfo).port}${path}`;
    const own = ['--dir', temporaryDir(), '--backend', 'dist/server/backend.js'];
    const program = join(app, 'node_modules/hearsay/dist/bin/hearsay.js');
    const node = await startNode([...own, ...args], { env: { ...env, NOTIFY_URL }, cwd: app, program });
    later(() => node.stop('SIGKILL'));
    nodes.push(node);
    nodesByPath.set(path, node);
  };
  await start('/a');
  await Promise.all(['/b', '/c'].map((path) => start(path, '--join', nodes[0]!.url)));
  await eventually(async () => expect(await operator().members()).toHaveLength(3));
  await eventually(() => operator().spaces.enable({ copies: 3 }));
  await eventually(() => operator().agreement.init());
  for (const { url } of nodes)
    await eventually(async () => expect((await new Client(url).spaces.placement()).moves).toEqual([]));
}, 180_000);

const operator = (): Client => new Client(nodes[0]!.url);
const clients = new Map<string, Client>();

/** A new client signs in again, so polling with new ones would use up the user's sign-ins. */
function as(user: string, index = 0): Client {
  const { url } = nodes[index]!;
  const client = clients.get(url + user) ?? new Client(url, { token: () => provider.token(user) });
  clients.set(url + user, client);
  return client;
}

const outcomeOf = (work: PromiseLike<unknown>): PromiseLike<unknown> => work.then(() => 'ok', codeOf);
const invite = (team: string, role: string, by = 'owner'): Promise<string> => as(by).call('invite', { team, role });
const accept = (user: string, team: string, secret: string, index = 1): PromiseLike<unknown> =>
  outcomeOf(as(user, index).call('join', { team, secret, name: user }));
const read = (user: string, team: string, index = 0): PromiseLike<unknown> =>
  outcomeOf(as(user, index).space(`team:${team}`).register('name').get());

/** The user `owner` creates it. */
async function teamWith(roles: Record<string, string> = {}): Promise<string> {
  const team = await as('owner').call<string>('createTeam', { teamName: 'Kitchen', name: 'Owner' });
  for (const [user, role] of Object.entries(roles))
    expect(await accept(user, team, await invite(team, role))).toBe('ok');
  return team;
}

async function device(user: string, name: string): Promise<Space> {
  const options = { storage: 'memory', role: 'leaf', user, token: () => provider.token(user) } as const;
  const space = await (await openStore({ ...options, join: nodes.map(({ url }) => url) })).space(name);
  await space.synced();
  return space;
}

/** Returns the reason for which the members refuse a write, or 'ok'. */
async function verdictOf(space: Space, write: PromiseLike<unknown>): Promise<string> {
  await write;
  await space.synced();
  const refused = refusedActions(space);
  const [action] = refused.get();
  if (action !== undefined) await refused.dismiss(action.id);
  return action?.reason ?? 'ok';
}

/** Returns the ids of the tasks. */
async function inboxOf(user: string, index = 0): Promise<unknown[]> {
  const ids = [];
  for await (const { value } of as(user, index).space(`user:${user}`).keys('notifications/', { hasValues: true }))
    ids.push((value as { task: string }).task);
  return ids.toSorted();
}

test('nobody reads a team or a user that is not theirs, or writes a role', async () => {
  const team = await teamWith({ 'idp|a/b': 'editor', admin: 'admin' });
  expect([await read('idp|a/b', team, 2), await read('idp|a%2Fb', team), await read('other', team)]).toEqual([
    'ok',
    'NotPermitted',
    'NotPermitted',
  ]);
  const writes = ['idp|a/b', 'admin', 'other'].flatMap((user) => [
    as(user).space(`team:${team}`).map('members/admin').set('role', 'owner'),
    as(user).space(`team:${team}`).register('name').set('Mine'),
    as(user).space('user:owner').map(`teams/${team}`).get('name'),
    as(user).space('team:new').register('name').set('Mine'),
    as(user).register('name').set('Mine'),
  ]);
  expect(new Set(await Promise.all(writes.map(outcomeOf)))).toEqual(new Set(['NotPermitted']));
  const listed = as('admin').space('user:admin').map(`teams/${team}`);
  expect(await outcomeOf(listed.set('name', 'Mine'))).toBe('WriteRefused');
  const calls: [string, string, Value][] = [
    ['other', 'invite', { team, role: 'admin' }],
    ['idp|a/b', 'invite', { team, role: 'viewer' }],
    ['idp|a/b', 'setRole', { team, member: 'idp|a/b', role: 'admin' }],
    ['idp|a/b', 'remove', { team, member: 'admin' }],
    ['idp|a/b', 'revokeInvitation', { team, id: 'a'.repeat(64) }],
    ['admin', 'remove', { team, member: 'owner' }],
    ['admin', 'setRole', { team, member: 'owner', role: 'viewer' }],
    ['admin', 'setRole', { team, member: 'other', role: 'viewer' }],
  ];
  for (const [user, name, input] of calls)
    expect(await outcomeOf(as(user).call(name, input)), name).toBe('NotPermitted');
  for (const input of [{ team, role: 'owner' }, { team: '../x', role: 'admin' }, null])
    expect(await outcomeOf(as('admin').call('invite', input))).toBe('InvalidRequest');
});

test('an invitation admits one user, unless it is revoked, has expired or has lost its author', async () => {
  const team = await teamWith({ admin: 'admin' });
  const space = operator().space(`team:${team}`);
  const ids = async (): Promise<string[]> => {
    const keys = [];
    for await (const { key } of space.keys('invitations/')) keys.push(key);
    return keys;
  };
  const newInvitation = async (): Promise<[secret: string, key: string]> => {
    const before = await ids();
    return [await invite(team, 'editor'), (await ids()).find((key) => !before.includes(key))!];
  };
  const [revoked, revokedKey] = await newInvitation();
  await as('admin').call('revokeInvitation', { team, id: revokedKey.split('/')[1]! });
  const [expired, expiredKey] = await newInvitation();
  await space.map(expiredKey).set('expiresMs', Date.now() - 1, { w: 'all' });
  expect(await accept('late', team, expired)).toBe('NotPermitted');
  const kept = await invite(team, 'admin', 'admin');
  await as('owner').call('remove', { team, member: 'admin' });
  const ofOtherTeam = await invite(await teamWith(), 'admin');
  for (const secret of [revoked, kept, ofOtherTeam, 'guess', expiredKey.split('/')[1]!])
    expect(await accept('admin', team, secret)).toBe('NotPermitted');

  const shared = await invite(team, 'editor');
  // A member who opens a link keeps their role, and does not use the link up.
  expect(await accept('owner', team, shared)).toBe('ok');
  expect(await space.map('members/owner').get('role')).toBe('owner');
  const outcomes = await Promise.all(['a', 'b', 'c'].map((user, index) => accept(user, team, shared, index)));
  expect(outcomes.filter((outcome) => outcome === 'ok').length).toBeLessThanOrEqual(1);
  expect(await accept('d', team, shared)).toBe('NotPermitted');
});

test('a call that is repeated after a lost reply has the same result, and no second effect', async () => {
  const twice = async (user: string, name: string, input: Record<string, string>): Promise<string> => {
    const call = { ...input, attempt: crypto.randomUUID() };
    const result = await as(user).call<string>(name, call);
    expect(await as(user, 1).call(name, call), name).toBe(result);
    return result;
  };
  const team = await twice('owner', 'createTeam', { teamName: 'Shed', name: 'Owner' });
  const secret = await twice('owner', 'invite', { team, role: 'editor' });
  await twice('eve', 'join', { team, secret, name: 'Eve' });
  await twice('owner', 'remove', { team, member: 'eve' });
  expect(await accept('eve', team, secret)).toBe('NotPermitted');
});

test('each role writes only what it may', async () => {
  const team = await teamWith({ editor: 'editor', viewer: 'viewer' });
  const [owner, editor, viewer] = (await Promise.all(
    ['owner', 'editor', 'viewer'].map((user) => device(user, `team:${team}`)),
  )) as [Space, Space, Space];
  const rows = (space: Space) => collection(space, tasks);
  await rows(owner).insert({ id: 'mine', title: 'Tea', author: 'owner' });
  await rows(owner).insert({ id: 'theirs', title: 'Rice', author: 'owner', assignee: 'viewer' });
  await eventually(() => expect([rows(editor).get('theirs'), rows(viewer).get('theirs')]).not.toContain(undefined));
  const comment = (space: Space, id: string, task: string, author: string) =>
    collection(space, comments).insert({ id, task, author, text: 'Yes' });
  const commentsIn = (space: Space) => collection(space, comments).query().ids.get();
  const cases: [Space, (space: Space) => PromiseLike<unknown>, RegExp][] = [
    [viewer, (space) => rows(space).update('theirs', { done: true }), /^ok$/],
    [viewer, (space) => rows(space).update('mine', { done: true }), /A viewer/],
    [viewer, (space) => rows(space).update('mine', { assignee: 'viewer', done: true }), /A viewer/],
    [viewer, (space) => rows(space).update('theirs', { title: 'Cake' }), /A viewer/],
    [viewer, (space) => rows(space).insert({ title: 'Cake', author: 'viewer' }), /A viewer/],
    [viewer, (space) => rows(space).delete('theirs'), /Only its author/],
    [viewer, (space) => space.register('presence').set('x'), /no entry/],
    [editor, (space) => rows(space).update('mine', { title: 'Green tea' }), /^ok$/],
    [editor, (space) => rows(space).update('mine', { author: 'editor' }), /author/],
    [editor, (space) => rows(space).update('mine', { title: 'x'.repeat(201) }), /200/],
    [editor, (space) => rows(space).insert({ title: 'Cake', author: 'owner' }), /own name/],
    [editor, (space) => rows(space).delete('mine'), /Only its author/],
    [editor, (space) => space.register('note').set('x'), /only a document/],
    [editor, (space) => space.register('tasks/mine/other').set('x'), /declares no/],
    [editor, (space) => rows(space).insert({ id: 'a', title: 'Cake', author: 'editor' }), /^ok$/],
    [editor, (space) => rows(space).delete('a'), /^ok$/],
    [editor, (space) => rows(space).restore('a'), /^ok$/],
    [editor, (space) => rows(space).delete('a'), /^ok$/],
    [viewer, (space) => comment(space, 'c', 'mine', 'viewer'), /^ok$/],
    [viewer, (space) => comment(space, 'd', 'mine', 'owner'), /own name/],
    [viewer, (space) => collection(space, comments).update('c', { text: 'No' }), /cannot be changed/],
    [editor, (space) => collection(space, comments).delete('c'), /Only its author/],
    [viewer, (space) => collection(space, comments).delete('c'), /^ok$/],
  ];
  for (const [space, write, verdict] of cases) {
    if (space === editor) await eventually(() => expect(commentsIn(editor)).toEqual(commentsIn(viewer)));
    expect(await verdictOf(space, write(space)), String(write)).toMatch(verdict);
  }
  const put = (space: Space) => outcomeOf(filesOf(space).put('tasks/theirs/files/1', new Blob(['x'])));
  expect([await put(viewer), await put(editor)]).toEqual(['WriteRefused', 'ok']);

  // A comment is hidden and restored: with its task by the task's author and by an admin, and alone by an admin and by its author.
  await rows(editor).insert({ id: 'b', title: 'Cake', author: 'editor' });
  await eventually(() => expect(rows(viewer).get('b')).toBeDefined());
  await comment(viewer, 'e', 'b', 'viewer');
  for (const [space, remove] of [
    [editor, () => rows(editor).delete('b')],
    [owner, () => rows(owner).delete('b')],
    [owner, () => collection(owner, comments).delete('e')],
    [viewer, () => collection(viewer, comments).delete('e')],
  ] as const) {
    await eventually(() => expect(commentsIn(space)).toEqual(['e']));
    await space.synced();
    const history = undoHistory(space);
    expect(await verdictOf(space, remove())).toBe('ok');
    for (const each of [owner, editor, viewer]) await eventually(() => expect(commentsIn(each)).toEqual([]));
    expect(await verdictOf(space, history.undo()!)).toBe('ok');
    // The next delete hides only what its device has seen.
    for (const each of [owner, editor, viewer]) await eventually(() => expect(commentsIn(each)).toEqual(['e']));
    history.close();
  }

  // Only its author or an admin restores or purges a task. The members then erase somebody else's comment.
  await rows(editor).delete('b');
  await eventually(() => expect(rows(viewer).trashed.get()).toHaveLength(2));
  expect(await verdictOf(viewer, rows(viewer).restore('b'))).toMatch(/admin can restore/);
  expect(await verdictOf(viewer, rows(viewer).purge('b'))).toMatch(/admin can delete/);
  expect(await verdictOf(editor, rows(editor).purge('b'))).toBe('ok');
  await eventually(() => expect(viewer.map('comments/e').get('text')).toBeUndefined());
});

test('an assignee gets one notification for a task, also after edits and a failed request', async () => {
  const team = await teamWith({ ann: 'viewer', bob: 'viewer' });
  const rows = collection(await device('owner', `team:${team}`), tasks);
  const add = (title: string, assignee: string) =>
    rows.insert({ ...(title !== 'Secret' && { id: title }), title, author: 'owner', assignee });
  const postsOf = (title: string) => posts.filter((post) => post.title === title);
  await add('Cups', 'ann');
  await eventually(async () => expect(await inboxOf('ann')).toEqual(['Cups']));
  const [failed, repeated] = postsOf('Cups');
  expect([failed, failed?.key]).toEqual([repeated, expect.stringMatching(/^\w{64}$/)]);

  await rows.update('Cups', { done: true });
  for (const assignee of ['other', '\0', '€'.repeat(190), '/'.repeat(190)]) await add('Secret', assignee);
  await add('Milk', 'ann');
  await eventually(async () => expect(await inboxOf('ann')).toEqual(['Cups', 'Milk']));
  await rows.update('Cups', { assignee: 'bob' });
  await eventually(async () => expect(await inboxOf('bob')).toEqual(['Cups']));
  expect(postsOf('Cups').map(({ user }) => user)).toEqual(['ann', 'ann', 'bob']);
  expect([postsOf('Milk').length, postsOf('Secret'), await inboxOf('other')]).toEqual([1, [], []]);
});

test('after the member that runs the job is killed, users are invited, notified once and removed', async () => {
  const team = await teamWith({ dia: 'editor' });
  const rows = collection(await device('owner', `team:${team}`), tasks);
  await rows.insert({ id: 'Salt', title: 'Salt', author: 'owner', assignee: 'dia' });
  // While only the killed member has the inbox row, the request is rightly repeated.
  for (const index of nodes.keys()) await eventually(async () => expect(await inboxOf('dia', index)).toEqual(['Salt']));
  const [killed] = nodes.splice(nodes.indexOf(worker!), 1);
  await killed!.stop('SIGKILL');
  expect(await accept('cem', team, await invite(team, 'editor'))).toBe('ok');
  await rows.update('Salt', { done: true });
  await rows.insert({ id: 'Jam', title: 'Jam', author: 'owner', assignee: 'cem' });
  await eventually(async () => expect(await inboxOf('cem')).toEqual(['Jam']));
  expect(posts.map(({ title }) => title).filter((title) => /Salt|Jam/.test(title))).toEqual(['Salt', 'Jam']);

  expect(await read('cem', team, 1)).toBe('ok');
  await as('owner').call('remove', { team, member: 'cem' });
  expect([await read('cem', team, 0), await read('cem', team, 1)]).toEqual(['NotPermitted', 'NotPermitted']);
});
