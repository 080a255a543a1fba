/** `store.space` and `store.device` on a leaf in Node, against a running member. */
import { cpSync, existsSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { TURNS_MAX } from '../../../../src/api/store/device/background.ts';
import { Client } from '../../../../src/api/client/index.ts';
import { refusedWrites, withheldWrites } from '../../../../src/app/accounts/index.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import {
  backupInfo,
  compact,
  generateKey,
  type IssueOptions,
  issueToken,
  type LostSpace,
  type OpenOptions,
  openReadOnly,
  restore,
  type Store,
} from '../../../../src/index.ts';
import { DATA_FILE } from '../../../../src/platform/storage/lmdb/directory.ts';
import { thisMachine } from '../../../../src/platform/storage/lmdb/platform.ts';
import {
  DESTROYED_FILE,
  spaceDirectories,
  spaceDirectory,
} from '../../../../src/platform/storage/lmdb/space-directories.ts';
import { memoryStorage } from '../../../../src/platform/storage/memory.ts';
import { eventually } from '../../../support/eventually.ts';
import { type ClusterOptions, openCluster, PATIENT } from '../../../support/features/spaces.ts';
import { afterEachTidy, codeOf, codeThrown, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const key = generateKey();
const outcomeOf = (work: PromiseLike<unknown>): PromiseLike<unknown> => work.then(() => 'ok', codeOf);
const tokenOf = (more: Partial<IssueOptions> = {}): string =>
  issueToken(key, { user: 'ann', spaces: [{ prefix: 'team:', mode: 'write' }], ...more });
const only = (...names: string[]): string => tokenOf({ spaces: names.map((name) => ({ name, mode: 'write' })) });

/** A leaf with this token function never connects. */
const OFFLINE = { token: () => new Promise<string>(() => {}) };

function pendingToken(): { signedIn: Promise<string>; signIn: (token: string) => void } {
  let signIn!: (token: string) => void;
  return { signedIn: new Promise((resolve) => (signIn = resolve)), signIn };
}

const member = async (options: ClusterOptions = {}): Promise<Store> =>
  (await openCluster(1, { key, ...options }))[0] as Store;

const openLeaf = (server: Store | null, options: OpenOptions = {}): Promise<Store> =>
  openStore({
    ...(options.dir === undefined && { storage: 'memory' }),
    role: 'leaf',
    join: server === null ? [] : [server.address as string],
    user: 'ann',
    token: async () => tokenOf(),
    pace: { roundDelayMs: 20, checkMs: 1_000, silenceMs: 10_000 },
    detector: PATIENT.detector,
    ...options,
  });

async function write(store: Store, name: string, value = name, at = 'title'): Promise<void> {
  await using space = await store.space(name);
  await space.register(at).set(value);
}

async function read(store: Store, name: string, at = 'title'): Promise<unknown> {
  await using space = await store.space(name);
  return space.register(at).get();
}

const namesOn = async (leaf: Store): Promise<string[]> => (await leaf.device.list()).map(({ name }) => name);

/** What a crash at this moment would leave. */
function crashed(dir: string): string {
  const copy = temporaryDir();
  cpSync(dir, copy, { recursive: true, filter: (path) => !/\.lock(\.new)?$|lock\.mdb$/.test(path) });
  return copy;
}

test.each(['disk', 'memory'])('a leaf on %s opens spaces offline, and its handles share one copy', async (kind) => {
  const leaf = await openLeaf(null, { ...OFFLINE, ...(kind === 'disk' && { dir: temporaryDir() }) });
  const [a, b, other] = await Promise.all([leaf.space('team:1'), leaf.space('team:1'), leaf.space('../Team 1')]);
  void a.register('title').set('one');
  expect(leaf.status().device).toEqual({ isSaved: false, unsent: 1, withheld: 0, refused: 0, uncounted: 0, spaces: 2 });
  expect([b, other, leaf].map((each) => each.register('title').get())).toEqual(['one', undefined, undefined]);
  expect(codeThrown(() => a.batch(() => leaf.register('ann/x').set(1)))).toBe('CrossSpaceBatch');
  expect(codeThrown(() => leaf.batch(() => a.register('x').set(1)))).toBe('CrossSpaceBatch');
  await Promise.all([a.close(), other.close()]);
  expect(codeThrown(() => a.register('title').get())).toBe('StorageClosed');
  await b.counter('n').add(1);
  await eventually(async () =>
    expect(await leaf.device.list()).toMatchObject([
      { name: '../Team 1', state: 'held', isOpen: false, unsent: 0, failure: null },
      { name: 'team:1', state: 'held', isOpen: true, unsent: 2 },
    ]),
  );
  for (const { bytes } of await leaf.device.list()) expect(bytes).toBeGreaterThan(0);
  expect(await outcomeOf(leaf.device.saved({ timeoutMs: 1 }))).toBe('Timeout');
  expect(await outcomeOf(leaf.space('..'))).toBe('InvalidSpace');
  const waiting = outcomeOf(leaf.device.saved());
  await leaf.close();
  expect([await waiting, b.status().state, await outcomeOf(leaf.space('team:1'))]).toEqual([
    'StorageClosed',
    'closed',
    'StorageClosed',
  ]);
  expect(leaf.status().device).toMatchObject({ isSaved: false, unsent: 2 });
});

test('the failure of a space is an error of its store, which stays usable', async () => {
  const leaf = await openLeaf(null, OFFLINE);
  const team = await leaf.space('team:1');
  // A failed space shows the last counts that it has reported, and it reports once per turn.
  const reported = new Promise<void>((resolve) => team.on('status', ({ local }) => local?.unsent === 2 && resolve()));
  for (const name of ['x', 'y']) await team.register(name).set(1);
  await reported;
  const error = new Promise((resolve) => leaf.on('error', resolve));
  const storage = hostOf(team).context?.observed?.engine.store ?? expect.unreachable();
  vi.spyOn(storage, 'put').mockImplementation(() => {
    throw new Error('broken');
  });
  expect(await outcomeOf((async () => team.register('a').set(1))())).not.toBe('ok');
  expect(await error).toMatchObject({ facts: { space: 'team:1' } });
  expect(await leaf.device.list()).toMatchObject([{ unsent: 2, failure: { code: 'StorageFailed' } }]);
  await write(leaf, 'team:2');
  expect(leaf.status().state).toBe('open');
});

test('lmdb keeps nothing of a closed space in memory', async () => {
  const { allDbs } = await thisMachine.load();
  const leaf = await openLeaf(null, { ...OFFLINE, dir: temporaryDir() });
  await write(leaf, 'team:listed');
  await leaf.close();
  expect(allDbs && [...allDbs.keys()].filter((name) => name.startsWith('team_listed'))).toEqual([]);
});

test('a member, a leaf with the option space and a leaf on a Storage object refuse what they lack', async () => {
  expect(await outcomeOf((await openStore()).device.list())).toBe('InvalidOption');
  expect(await outcomeOf((await openLeaf(null, { space: 'team:1' })).space('team:2'))).toBe('InvalidOption');
  const own = await openLeaf(null, { storage: memoryStorage() });
  expect([await outcomeOf(own.space('team:1')), await own.device.list()]).toEqual(['InvalidOption', []]);
});

test('closed spaces upload with one call of the token function, and then leave the member', async () => {
  const server = await member();
  const { signedIn, signIn } = pendingToken();
  let callCount = 0;
  const leaf = await openLeaf(server, { token: () => (callCount++, signedIn) });
  const names = Array.from({ length: TURNS_MAX + 4 }, (_, i) => `team:${i}`);
  for (const name of names) await write(leaf, name);
  const seen: boolean[] = [];
  leaf.on('status', ({ device }) => void seen.push(device?.isSaved === true));
  signIn(tokenOf());
  await leaf.device.saved();
  for (const name of names) expect(await read(server, name)).toBe(name);
  await until(() => seen.at(-1) === true && server.status().spaceLeaves?.attached === 0);
  expect([callCount, await read(leaf, 'team:3')]).toEqual([1, 'team:3']);
});

test.each(['restart', 'crash'])('unsent writes and their refusals survive a %s', async (ending) => {
  const server = await member({ validate: ({ key: at }) => at !== 'bad' || 'Not here.' });
  const before = temporaryDir();
  const first = await openLeaf(server, { dir: before, ...OFFLINE });
  await write(first, 'team:1');
  await (await first.space('team:2')).register('bad').set('typed');
  if (ending === 'restart') await first.close();
  const dir = crashed(before);
  const second = await openLeaf(server, { dir });
  expect(second.status().device?.isSaved).toBe(false);
  expect(await outcomeOf(second.device.saved())).toBe('WritesUnsent');
  expect(await read(server, 'team:1')).toBe('team:1');
  await second.close();

  const third = await openLeaf(server, { dir, ...OFFLINE });
  expect(third.status().device).toMatchObject({ isSaved: false, unsent: 0, refused: 1, uncounted: 0 });
  expect(await outcomeOf(third.device.drop('team:2'))).toBe('WritesUnsent');
  const refused = refusedWrites(await third.space('team:2'));
  expect(refused.get()).toMatchObject([{ key: 'bad', value: 'typed', reason: 'Not here.' }]);
  await refused.dismiss(refused.get()[0]?.id as string);
  await third.device.saved();
});

test('drop refuses unsent writes unless forced, and empties open handles', async () => {
  const server = await member();
  const dir = temporaryDir();
  const leaf = await openLeaf(server, { dir });
  const space = await leaf.space('team:1');
  await space.register('title').set('sent');
  await leaf.device.saved();
  await leaf.device.drop('team:1');
  await leaf.device.drop('team:unknown');
  expect([space.register('title').get(), spaceDirectories(dir), await namesOn(leaf)]).toEqual([undefined, [], []]);
  expect(codeThrown(() => space.register('title').set('late'))).toBe('StorageClosed');
  await space.close();
  const again = await leaf.space('team:1');
  await again.synced();
  expect(again.register('title').get()).toBe('sent');
  await leaf.close();

  const offline = await openLeaf(server, { dir, ...OFFLINE });
  await write(offline, 'team:1', 'unsent');
  expect([await outcomeOf(offline.device.drop('team:1')), await read(offline, 'team:1')]).toEqual([
    'WritesUnsent',
    'unsent',
  ]);
  const [, reopened] = await Promise.all([offline.device.drop('team:1', { isForced: true }), offline.space('team:1')]);
  expect([reopened.register('title').get(), offline.status().device?.isSaved]).toEqual([undefined, true]);
  await reopened.register('title').set('new');
});

test('destroy counts and removes every space, and the next user starts empty', async () => {
  const before = temporaryDir();
  const first = await openLeaf(null, { dir: before, ...OFFLINE });
  await (await first.space('team:1')).register('title').set('unsent');
  const dir = crashed(before);
  const leaf = await openLeaf(null, { dir, ...OFFLINE });
  await expect(leaf.destroy()).rejects.toMatchObject({ code: 'WritesUnsent', facts: { count: 1 } });
  const open = await leaf.space('team:2');
  await open.register('title').set('open');
  await leaf.destroy({ isForced: true });
  expect([open.register('title').get(), readdirSync(dir)]).toEqual([undefined, []]);
  await open.close();
  const next = await openLeaf(null, { dir, user: 'bob', ...OFFLINE });
  expect([await namesOn(next), await read(next, 'team:1')]).toEqual([[], undefined]);
});

test.each([
  ['was interrupted at its start', (dir: string) => writeFileSync(join(dir, DESTROYED_FILE), '')],
  [
    'an earlier release has run',
    (dir: string) => readdirSync(dir).forEach((name) => name !== 'spaces' && rmSync(join(dir, name))),
  ],
])('the next user finds nothing after a destroy that %s', async (_, destroy) => {
  const dir = temporaryDir();
  const ann = await openLeaf(null, { dir, ...OFFLINE });
  await write(ann, 'team:1');
  await ann.close();
  destroy(dir);
  const bob = await openLeaf(null, { dir, user: 'bob', ...OFFLINE });
  expect([await namesOn(bob), spaceDirectories(dir), await read(bob, 'team:1')]).toEqual([[], [], undefined]);
});

test('a space that the list has lost is found again, and one that cannot be read is never reported as saved', async () => {
  const dir = temporaryDir();
  const first = await openLeaf(null, { dir, ...OFFLINE });
  await write(first, 'team:1');
  await write(first, 'team:2');
  await first.close();
  for (const name of readdirSync(dir)) if (name !== 'spaces') rmSync(join(dir, name));
  const server = await member();
  const second = await openLeaf(server, { dir });
  await second.device.saved();
  expect(await read(server, 'team:1')).toBe('team:1');
  // Until its acknowledgement is committed, a write counts as unsent after a crash.
  for (const name of ['team:1', 'team:2']) await (await second.space(name)).flush();

  const broken = crashed(dir);
  writeFileSync(join(spaceDirectory(broken, 'team:2'), DATA_FILE), 'not a database'.repeat(1_000));
  const third = await openLeaf(null, { dir: broken, ...OFFLINE });
  expect(await outcomeOf(third.device.saved())).toBe('FormatForeign');
  expect(await third.device.list()).toMatchObject([
    { failure: null },
    { unsent: 1, failure: { code: 'FormatForeign' } },
  ]);
  expect(await outcomeOf(third.destroy())).toBe('WritesUnsent');
  await third.device.drop('team:2', { isForced: true });
  await third.device.saved();
});

test.each(['lost', 'deleted'])(
  '%s spaces are removed, open or closed, and unsent work is handed back',
  async (state) => {
    const server = await member();
    const dir = temporaryDir();
    const names = ['team:closed', 'team:kept', 'team:open', 'team:unsent'];
    const first = await openLeaf(server, { dir, token: async () => only(...names) });
    for (const name of names) await write(first, name);
    await first.device.saved();
    await first.close();

    const { signedIn, signIn } = pendingToken();
    const leaf = await openLeaf(server, { dir, token: () => signedIn });
    const lost: LostSpace[] = [];
    leaf.on('spaceLost', (space) => void lost.push(space));
    await write(leaf, 'team:unsent', 'typed offline', 'note');
    const open = await leaf.space('team:open');
    if (state === 'deleted') for (const name of names) if (name !== 'team:kept') await server.spaces.delete(name);
    signIn(state === 'lost' ? only('team:kept') : only(...names));
    await until(() => lost.length === 3);
    expect(new Set(lost.map(({ reason }) => reason))).toEqual(
      new Set([state === 'lost' ? 'NotPermitted' : 'SpaceDeleted']),
    );
    expect([open.register('title').get(), open.status().local?.state]).toEqual([undefined, state]);
    expect(codeThrown(() => open.register('title').set('late'))).toBeDefined();
    await open.close();
    await until(() => spaceDirectories(dir).length === 2);
    expect(await outcomeOf(leaf.device.saved())).toBe('WritesUnsent');
    await leaf.close();

    const again = await openLeaf(server, { dir, ...OFFLINE });
    expect(await again.device.list()).toMatchObject([
      { name: 'team:kept', state: 'held' },
      { name: 'team:unsent', state, unsent: 0, withheld: 1 },
    ]);
    expect(await outcomeOf(again.destroy())).toBe('WritesUnsent');
    const space = await again.space('team:unsent');
    const withheld = withheldWrites(space);
    expect([[...space.keys()], withheld.get()]).toMatchObject([[], [{ key: 'note', value: 'typed offline' }]]);
    await withheld.dismiss(withheld.get()[0]?.id as string);
    await space.close();
    await until(() => !existsSync(spaceDirectory(dir, 'team:unsent')));
    await again.device.saved();
    expect(await read(again, 'team:kept')).toBe('team:kept');
  },
);

test('inspection, compaction and backups of a directory account for its spaces', async () => {
  const dir = temporaryDir();
  const leaf = await openLeaf(null, { dir, ...OFFLINE });
  await write(leaf, 'team:1');
  await write(leaf, 'team:2', 'x'.repeat(900_000));
  await leaf.close();
  const second = await openLeaf(null, { dir, ...OFFLINE });
  await write(second, 'team:2', 'short');
  await second.close();
  const { bytesBefore, bytesAfter } = await compact({ dir, salvage: true });
  expect(bytesBefore - bytesAfter).toBeGreaterThan(800_000);

  const [whole, one] = [join(temporaryDir(), 'whole'), join(temporaryDir(), 'one')];
  {
    await using view = await openReadOnly({ dir });
    const client = new Client('http://directory', { fetch: view.fetch });
    expect((await client.status()).device).toMatchObject({ isSaved: false, unsent: 3, spaces: 2 });
    expect(await client.spaces.list({ limit: 1 })).toEqual({ names: ['team:1'], next: 'team:1' });
    expect(await view.spaces.list({ after: 'team:1' })).toEqual({ names: ['team:2'], next: null });
    expect(await client.space('team:2').register('title').get()).toBe('short');
    expect(await outcomeOf(view.space('team:3'))).toBe('StorageMissing');
    await writeFile(whole, view.backup());
    await writeFile(one, (await view.space('team:1')).backup());
  }
  expect((await backupInfo(whole)).spacesLeftOut).toBe(2);
  const restored = join(temporaryDir(), 'restored');
  expect(await restore({ dir: restored, files: [one] })).toMatchObject({ space: 'team:1' });
  const server = await member();
  await (await openLeaf(server, { dir: restored, space: 'team:1' })).synced();
  expect(await read(server, 'team:1')).toBe('team:1');
  await (await openLeaf(server, { dir })).device.saved();
  expect(await read(server, 'team:2')).toBe('short');
});
