/** What a write rule can read: the space that it validates, the store's live values, and the claims of the token. */
import { expect, test } from 'vitest';
import { refusedWrites } from '../../../../src/app/accounts/index.ts';
import { issueToken, generateKey, type OpenOptions, type ReadingRule, type Store } from '../../../../src/index.ts';
import { Client } from '../../../../src/api/client/index.ts';
import { collection, defineCollection } from '../../../../src/app/collections/index.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { live } from '../../../../src/app/live/index.ts';
import { openCluster } from '../../../support/features/spaces.ts';
import { afterEachTidy, codeOf, codeThrown, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const key = generateKey();
const tokenOf = (user: string, claims?: Record<string, unknown>): string =>
  issueToken(key, { user, write: [''], spaces: [{ prefix: 'team:', mode: 'write' }], claims });

const openMember = (options: OpenOptions): Promise<Store> =>
  openStore({ storage: 'memory', key, listen: { port: 0 }, ...options });

const openLeaf = (member: Store, token: string, options: OpenOptions = { storage: 'memory' }): Promise<Store> =>
  openStore({ role: 'leaf', join: [member.address as string], token, ...options });

const clientOf = (member: Store, token: string): Client => new Client(`http://127.0.0.1:${member.port}`, { token });

const outcomeOf = (work: PromiseLike<unknown>): PromiseLike<unknown> => work.then(() => 'ok', codeOf);

const onlyOwner: ReadingRule = ({ token }, reader) =>
  reader.register('owner').get() === token?.user || token?.claims?.['role'] === 'admin' || 'Not yours.';

test('a rule reads the space that it validates, for leaves, HTTP clients and files', async () => {
  const [member] = (await openCluster(1, { key, validate: onlyOwner })) as [Store];
  await using team = await member.space('team:7');
  await member.register('owner').set('ann');
  await team.register('owner').set('bob');
  const put = (user: string, space?: string): PromiseLike<unknown> => {
    const client = clientOf(member, tokenOf(user));
    return outcomeOf((space === undefined ? client : client.space(space)).register('x').set(user));
  };
  expect([await put('ann'), await put('bob')]).toEqual(['ok', 'WriteRefused']);
  expect([await put('ann', 'team:7'), await put('bob', 'team:7')]).toEqual(['WriteRefused', 'ok']);

  for (const user of ['ann', 'bob']) {
    const leaf = await openLeaf(member, tokenOf(user), { storage: 'memory', space: 'team:7' });
    await leaf.register(`by/${user}`).set(1);
    await leaf.synced();
  }
  expect([...team.keys('by/')]).toEqual(['by/bob']);

  const upload = async (user: string): Promise<unknown> =>
    outcomeOf(filesOf(await openLeaf(member, tokenOf(user))).put('photo', new Uint8Array(10)));
  expect([await upload('bob'), await upload('ann')]).toEqual(['WriteRefused', 'ok']);
});

test('the holder of a space validates forwarded requests and relayed leaves with its data and their claims', async () => {
  const [a, b] = (await openCluster(2, { key, validate: onlyOwner, copies: 1 })) as [Store, Store];
  // One of the two members does not hold the space.
  const admin = tokenOf('eve', { role: 'admin' });
  await clientOf(a, admin).space('team:7').register('owner').set('bob');
  for (const [at, member] of [a, b].entries()) {
    const put = (token: string): PromiseLike<unknown> =>
      outcomeOf(clientOf(member, token).space('team:7').register('x').set(1));
    const outcomes = [await put(tokenOf('ann')), await put(tokenOf('bob')), await put(admin)];
    expect(outcomes).toEqual(['WriteRefused', 'ok', 'ok']);
    const leaf = await openLeaf(member, admin, { storage: 'memory', space: 'team:7' });
    await leaf.register(`leaf/${at}`).set(1);
    await leaf.synced();
    expect(await clientOf(member, admin).space('team:7').register(`leaf/${at}`).get()).toBe(1);
  }
});

test('the reader shows the space before the batch, and `after` with it; neither can write', async () => {
  const seen: unknown[] = [];
  const rule: ReadingRule = (write, reader) => {
    if (write.key === 'b')
      for (const each of [reader, reader.after]) {
        const writes = [() => each.register('x').set(1), () => each.delete('a'), () => each.counter('n').add()];
        const keys = [[...each.keys()], [...each.keys('', { reverse: true })]];
        seen.push([...keys, each.counter('n').get(), writes.map(codeThrown)]);
      }
    return true;
  };
  const member = await openMember({ validate: rule });
  await member.batch(() => {
    for (const name of ['a', 'c']) void member.register(name).set(1);
    void member.counter('n').add(2);
  });
  const leaf = await openLeaf(member, tokenOf('ann'));
  await leaf.synced();
  await leaf.batch(() => {
    for (const name of ['b', 'z']) void leaf.register(name).set(1);
    void leaf.delete('c');
    void leaf.counter('n').add(3);
  });
  await leaf.synced();
  const refused = ['NotPermitted', 'NotPermitted', 'NotPermitted'];
  expect(seen).toEqual([
    [['a', 'c', 'n'], ['n', 'c', 'a'], 2, refused],
    [['a', 'b', 'n', 'z'], ['z', 'n', 'b', 'a'], 5, refused],
  ]);
});

test('a rule that reads without end fails, and the next batch is validated afresh', async () => {
  const rule: ReadingRule = ({ key }, reader) => {
    while (reader.register('open').get() === undefined) if (key !== 'endless') break;
    return true;
  };
  const client = clientOf(await openMember({ validate: rule }), tokenOf('ann'));
  expect(await outcomeOf(client.register('endless').set(1))).toBe('WriteRefused');
  expect(await outcomeOf(client.register('other').set(1))).toBe('ok');
});

const projects = defineCollection('projects', { owner: '' });
type Owner = (member: Store, id: string, reader: Parameters<ReadingRule>[1]) => unknown;

test.each<[string, Owner]>([
  ['the reader', (_, id, reader) => reader.map(`projects/${id}`).get('owner')],
  ['a handle of the store', (member, id) => member.map(`projects/${id}`).get('owner')],
  ['a live value', (member, id) => live(member.map(`projects/${id}`)).get()['owner']],
  ['a collection', (member, id) => collection(member, projects).get(id)?.owner],
  [
    'a query',
    (member, id) =>
      collection(member, projects)
        .query()
        .get()
        .find((row) => row.id === id)?.owner,
  ],
])('a rule sees the earlier batches of the same upload through %s', async (_, ownerOf) => {
  let isInRule = false;
  const rule: ReadingRule = ({ key, token }, reader) => {
    isInRule = true;
    const isAllowed = !key.startsWith('task/') || ownerOf(member, key.slice(5), reader) === token?.user;
    isInRule = false;
    return isAllowed;
  };
  const member: Store = await openMember({ validate: rule });
  const shown: unknown[] = [];
  collection(member, projects)
    .query()
    .ids.subscribe((ids) => shown.push(isInRule ? 'a listener ran inside a rule' : ids));

  const [dir, token] = [temporaryDir(), tokenOf('ann')];
  const offline = await openStore({ role: 'leaf', dir, token });
  for (const id of ['a', 'b', 'c']) {
    await collection(offline, projects).insert({ id, owner: id === 'b' ? 'bob' : 'ann' });
    await offline.register(`task/${id}`).set(1);
  }
  await offline.close();
  const leaf = await openLeaf(member, token, { dir });
  await leaf.synced();
  await until(() => refusedWrites(leaf).get().length > 0 && shown.length > 1);
  expect([...member.keys('task/')]).toEqual(['task/a', 'task/c']);
  expect(shown).not.toContain('a listener ran inside a rule');
  expect(shown.at(-1)).toEqual(['a', 'b', 'c']);
});

test('a token issued over HTTP carries its claims to the rules, which cannot change them', async () => {
  const seen: unknown[] = [];
  const member = await openMember({
    validate: ({ token }) => seen.push(token?.claims, Object.isFrozen(token?.claims?.['teams'])) > 0,
  });
  const admin = clientOf(member, await member.createToken({ name: 'backend', mode: 'admin' }));
  const claims = { role: 'éditeur', teams: [7, 8], plan: { seats: null } };
  const { token } = await admin.issueToken({ user: 'ann', write: [''], claims });
  await clientOf(member, token).register('a').set(1);
  const leaf = await openLeaf(member, token);
  await leaf.register('b').set(1);
  await leaf.synced();
  expect(seen).toEqual([claims, true, claims, true]);
});
