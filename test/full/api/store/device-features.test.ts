/** Files, agreed keys, documents and undo in the spaces of a leaf in Node, and the connections that they use. */
import { randomBytes } from 'node:crypto';
import { expect, test } from 'vitest';
import * as Y from 'yjs';
import { withheldWrites } from '../../../../src/app/accounts/index.ts';
import { HearsayProvider } from '../../../../src/app/documents/yjs.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { generateKey, issueToken, type OpenOptions, type Space, type Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { type Proxy, startProxy } from '../../../support/network/proxy.ts';
import { type ClusterOptions, holdersOf, openHiddenCluster } from '../../../support/features/spaces.ts';
import { afterEachTidy, codeOf, later, openStore, temporaryDir, until } from '../../../support/stores.ts';
import { useVirtualClock } from '../../../support/virtual-clock.ts';

useVirtualClock();
afterEachTidy();

const key = generateKey();
const PATIENT = { timeoutMs: 50_000 } as const;
const outcomeOf = (work: PromiseLike<unknown>): PromiseLike<unknown> => work.then(() => 'ok', codeOf);
const tokenOf = (prefix = 'team:'): string =>
  issueToken(key, { user: 'ann', write: ['ann/'], spaces: [{ prefix, mode: 'write' }] });

/** A cluster with agreement, whose first member is behind a proxy. */
async function site(count = 1, options: ClusterOptions = {}): Promise<[Proxy, Store, ...Store[]]> {
  const members = await openHiddenCluster(count, { key, each: () => ({ dir: temporaryDir() }), ...options });
  const [first] = members as [Store];
  await first.agreement.init();
  const proxy = await startProxy(Number(new URL(first.address as string).port));
  later(() => proxy.close());
  return [proxy, first, ...members.slice(1)];
}

const openLeaf = ({ url }: Proxy, options: OpenOptions = {}): Promise<Store> =>
  openStore({
    ...(options.dir === undefined && { storage: 'memory' }),
    role: 'leaf',
    join: [url],
    user: 'ann',
    token: async () => tokenOf(),
    pace: { roundDelayMs: 20 },
    ...options,
  });

const bytesOf = async (space: Space | Store, at: string): Promise<Buffer | undefined> => {
  const file = await filesOf(space).get(at, PATIENT);
  return file && Buffer.from(await file.arrayBuffer());
};

const increment = async (space: Space): Promise<unknown> =>
  (await space.agreed<number>('n').update((n = 0) => n + 1, PATIENT)).value;

test.each([
  ['with a token', { key }, {}],
  ['without a key', { key: undefined }, { user: undefined, token: undefined }],
])('five spaces %s share one connection for files, and one for agreement', async (_, ofMembers, ofLeaf) => {
  const [proxy, ...members] = await site(2, { copies: 1, ...ofMembers });
  const leaf = await openLeaf(proxy, ofLeaf);
  const names = Array.from({ length: 100 }, (_, i) => `team:${i}`);
  const isRelayed = (name: string): boolean => holdersOf(members, name).others[0] === members[0];
  const chosen = [...names.filter(isRelayed).slice(0, 2), ...names.filter((name) => !isRelayed(name)).slice(0, 3)];
  const spaces = await Promise.all(chosen.map((name) => leaf.space(name)));
  await Promise.all(
    spaces.map(async (space) => {
      // Together they send more than a connection may buffer.
      const contents = randomBytes(600_000);
      await filesOf(space).put('plan', contents, PATIENT);
      expect([await increment(space), (await bytesOf(space, 'plan'))?.equals(contents)]).toEqual([1, true]);
    }),
  );
  // On a busy machine, a connection may have been idle for long enough to close.
  expect(proxy.openCount).toBeLessThanOrEqual(3);
  await Promise.all(spaces.slice(1).map((space) => space.close()));
  expect(await increment(spaces[0] as Space)).toBe(2);
  await spaces[0]?.close();
  await until(() => proxy.openCount === 1);
});

test('files and agreement follow a new token', async () => {
  const [proxy] = await site();
  let prefix = 'team:a';
  const leaf = await openLeaf(proxy, { token: async () => tokenOf(prefix) });
  const use = async (space: Space): Promise<unknown> => {
    await filesOf(space).put('plan', new Blob([space.name]), PATIENT);
    return increment(space);
  };
  const a = await leaf.space('team:a');
  expect(await use(a)).toBe(1);
  prefix = 'team:';
  await leaf.renewToken();
  expect([await use(await leaf.space('team:b')), await use(a)]).toEqual([1, 2]);
});

test('agreement in a space leaves a shared connection that has gone silent', async () => {
  const [proxy] = await site();
  const leaf = await openLeaf(proxy);
  const [a, b] = await Promise.all([leaf.space('team:a'), leaf.space('team:b')]);
  const watch = b.agreed('n').watch()[Symbol.asyncIterator]();
  await Promise.all([watch.next(), increment(a)]);
  proxy.freeze();
  expect(await increment(a)).toBe(2);
  await watch.return?.();
});

test('a file counts as unsent until a member has it, also after its space was closed', async () => {
  const [proxy, member] = await site();
  proxy.cut();
  const leaf = await openLeaf(proxy);
  await until(() => typeof leaf.status().signIn?.tokenId === 'string');
  const seen: unknown[] = [];
  leaf.on('status', ({ device }) => void seen.push(device?.unsent));
  const space = await leaf.space('team:1');
  const puts = [leaf, space].map((each) => filesOf(each).put('ann/plan', new Blob(['tea']), PATIENT));
  expect(leaf.status().device).toMatchObject({ isSaved: false, unsent: 2 });
  await space.close();
  await until(() => seen.at(-1) === 2);
  expect(await outcomeOf(leaf.device.drop('team:1'))).toBe('WritesUnsent');
  await expect(leaf.destroy()).rejects.toMatchObject({ code: 'WritesUnsent', facts: { count: 2 } });
  proxy.mend();
  await leaf.device.saved(PATIENT);
  for (const each of [member, await member.space('team:1')])
    expect((await bytesOf(each, 'ann/plan'))?.toString()).toBe('tea');
  await Promise.all(puts);
  await until(() => seen.at(-1) === 0);
});

test('a file that was given up does not count, also after a restart', async () => {
  const [proxy] = await site();
  proxy.cut();
  const dir = temporaryDir();
  const leaf = await openLeaf(proxy, { dir });
  const files = filesOf(await leaf.space('team:1'));
  expect(await outcomeOf(files.put('a', new Blob(['tea']), { timeoutMs: 0 }))).toBe('FileUnavailable');
  await leaf.device.saved(PATIENT);
  const put = outcomeOf(files.put('a', new Blob(['tea']), PATIENT));
  await leaf.close();
  expect([await put, (await openLeaf(proxy, { dir })).status().device?.unsent]).toEqual(['StorageClosed', 0]);
});

test('a document, an undo and an undone deletion of a file reach the member from a closed space', async () => {
  const [proxy, member] = await site();
  const leaf = await openLeaf(proxy);
  const space = await leaf.space('team:1');
  const files = filesOf(space);
  await files.put('menu', new Blob(['tea']), PATIENT);
  const history = undoHistory(space);
  await files.delete('menu');
  await history.undo();
  await leaf.device.saved(PATIENT);
  proxy.cut();
  await space.register('title').set('kept');
  history.endGroup();
  await space.register('title').set('undone');
  await history.undo();
  const doc = new Y.Doc();
  void new HearsayProvider(space, 'note', doc);
  doc.getText('text').insert(0, 'typed last');
  await space.close();
  proxy.mend();
  await leaf.device.saved(PATIENT);

  const team = await member.space('team:1');
  const copy = new Y.Doc();
  const provider = new HearsayProvider(team, 'note', copy);
  later(() => provider.destroy());
  await eventually(() => expect(copy.getText('text').toJSON()).toBe('typed last'));
  expect([team.register('title').get(), (await bytesOf(team, 'menu'))?.toString()]).toEqual(['kept', 'tea']);
});

test.each(['lost', 'deleted'])('a %s space that stays for its unsent work keeps no agreed key', async (state) => {
  const [proxy, member] = await site();
  const dir = temporaryDir();
  const first = await openLeaf(proxy, { dir });
  const before = await first.space('team:1');
  await before.agreed('code').update(() => 'secret', PATIENT);
  expect(await before.agreed('code').get({ isLocal: true })).toMatchObject({ value: 'secret' });
  proxy.cut();
  await before.register('note').set('typed offline');
  await first.close();

  if (state === 'deleted') await member.spaces.delete('team:1');
  proxy.mend();
  const token = tokenOf(state === 'lost' ? 'other:' : 'team:');
  const second = await openLeaf(proxy, { dir, token });
  expect(await outcomeOf(second.device.saved(PATIENT))).toBe('WritesUnsent');
  await second.close();

  proxy.cut();
  const after = await (await openLeaf(proxy, { dir, token })).space('team:1');
  expect(withheldWrites(after).get()).toMatchObject([{ key: 'note' }]);
  expect(await outcomeOf(after.agreed('code').get({ isLocal: true, timeoutMs: 200 }))).toBe(
    state === 'lost' ? 'Timeout' : 'NotPermitted',
  );
});
