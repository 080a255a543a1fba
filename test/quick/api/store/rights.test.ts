/** Where a right ends, and what the rules let users do with agreed keys, locks and queues. */
import { randomUUID } from 'node:crypto';
import { expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { allowAgreement, defineRules, defineSchema } from '../../../../src/app/collections/index.ts';
import { coversKey, prefixesFrom } from '../../../../src/core/cluster/prefixes.ts';
import { generateKey, type IssueOptions, issueToken, type OpenOptions, type Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { openMember, PATIENT } from '../../../support/features/spaces.ts';
import { afterEachTidy, codeOf, openStore, temporaryDir } from '../../../support/stores.ts';
import { collect } from '../../../support/collect.ts';

afterEachTidy();

const key = generateKey();
const tokenOf = (rights: Partial<IssueOptions>): string => issueToken(key, { user: '1', ...rights });
const clientOf = ({ address }: Store, token: string): Client => new Client(address as string, { token });
const leafOf = ({ address }: Store, token: string, options: OpenOptions = { storage: 'memory' }): Promise<Store> =>
  openStore({ role: 'leaf', join: [address as string], token, ...PATIENT, ...options });
const outcomeOf = (work: () => unknown): Promise<unknown> => (async () => work())().then(() => 'ok', codeOf);

const OWN = ['user:1', 'user:1/a', 'user:1/b', 'user:1:c'];
const OTHERS = ['user:1-a', 'user:1.b', 'user:10', 'user:10/a', 'user:1_b'];

async function memberWithUsers(options: OpenOptions = {}): Promise<Store> {
  const member = await openMember({ key, ...options });
  await member.spaces.enable();
  for (const name of [...OWN, ...OTHERS]) await member.register(name).set(name);
  return member;
}

test.each([
  ['user:ann', 'ann', 'user:ann/x', 'user:ann-marie'],
  ['user:a@b.co', 'a@b.co', 'user:a@b.co', 'user:a@b.co.uk'],
  ['user:ann_', 'ann_', 'user:ann_:x', 'user:ann_b'],
  ['user:李', 'x', 'user:李', 'user:李明'],
  ['sensor-', 'ann', 'sensor-7', 'sensor'],
  ['user:', 'ann', 'user:10', 'user'],
])('the right %s of %s covers %s, but not %s', (right, user, inside, outside) => {
  expect([inside, outside].map((name) => coversKey(prefixesFrom([right], user), name))).toEqual([true, false]);
});

test('over HTTP, a right ends where its id ends', async () => {
  const member = await memberWithUsers();
  const listed = await member.createToken({ name: 'one', mode: 'write', prefixes: ['user:1'] });
  for (const client of [tokenOf({ write: ['user:1'] }), listed].map((token) => clientOf(member, token))) {
    for (const name of OWN) expect(await client.register(name).get()).toBe(name);
    for (const name of OTHERS) {
      expect(await outcomeOf(() => client.register(name).get())).toBe('NotPermitted');
      expect(await outcomeOf(() => client.register(name).set(0))).toBe('NotPermitted');
    }
    for (const reverse of [false, true]) {
      const names = reverse ? OWN.toReversed() : OWN;
      expect((await collect(client.keys('user:1', { reverse }))).map((item) => item.key)).toEqual(names);
      for (const [at, name] of names.entries()) {
        const query = { prefix: 'user:1', limit: 1, reverse, after: names[at - 1] };
        const { json } = await client.request('GET', '/v1/keys', { query });
        expect(json).toMatchObject({ items: [{ key: name }], next: expect.toBeOneOf([name, at === 3 ? null : name]) });
      }
    }
    const watched: string[] = [];
    for await (const item of client.watch('user:1', { since: 'start' })) {
      if (item.event === 'listing-ends') break;
      if ('key' in item) watched.push(item.key);
    }
    expect(watched).toEqual(OWN);
    for (const path of ['rows', 'files', 'stocks', 'agreed'])
      await expect(client.request('GET', `/v1/${path}?prefix=user:1`)).rejects.toThrow('"user:1/", "user:1:"');
  }
});

test('a leaf holds what its right covers, and gets the rest with a wider token', async () => {
  const member = await memberWithUsers();
  const dir = temporaryDir();
  const leaf = await leafOf(member, tokenOf({ write: ['user:1'] }), { dir, interests: ['user:1'] });
  await leaf.register('user:1').set('mine');
  await leaf.synced();
  await leaf.refresh('user:1', { isPrefix: true });
  expect([...leaf.keys()]).toEqual(OWN);
  expect(member.register('user:1').get()).toBe('mine');
  expect(await outcomeOf(() => leaf.register('user:10').set(0))).toBe('OutsideInterests');
  await leaf.close();
  const wider = await leafOf(member, tokenOf({ write: ['user:1', 'user:10'] }), { dir });
  await eventually(() => expect([...wider.keys()]).toEqual([...OWN, 'user:10', 'user:10/a'].toSorted()));
});

test('a leaf may have 100 rights that end with an id', async () => {
  const member = await memberWithUsers();
  const dir = temporaryDir();
  await (await leafOf(member, tokenOf({ write: ['user:1'] }), { dir })).close();
  const write = Array.from({ length: 100 }, (_, id) => `user:${id}`);
  const leaf = await leafOf(member, tokenOf({ write }), { dir });
  await eventually(() => expect([...leaf.keys()]).toContain('user:10/a'));
});

test('rights to spaces and rights inside them end there too', async () => {
  const member = await memberWithUsers({
    authorize: ({ space }) => space === 'team' && { read: ['user:1', 'user:10'] },
  });
  for (const name of ['user:1', 'user:1/a', 'user:10', 'team']) {
    const space = await member.space(name);
    for (const each of ['user:1', 'user:10', 'user:11']) await space.register(each).set(1);
  }
  const token = tokenOf({ spaces: [{ prefix: 'user:1', mode: 'write', keys: ['user:1'] }] });
  const client = clientOf(member, token);
  const exported = async (name: string): Promise<unknown> =>
    String(Buffer.concat(await collect(await client.space(name).export()))).match(/user:\d+/g);
  expect((await client.spaces.list()).names).toEqual(['user:1', 'user:1/a']);
  expect(await exported('user:1/a')).toEqual(['user:1']);
  expect(await exported('team')).toEqual(['user:1', 'user:10']);
  expect(await outcomeOf(() => exported('user:10'))).toBe('NotPermitted');
  const leaf = await leafOf(member, token, { storage: 'memory', space: 'team' });
  await eventually(() => expect([...leaf.keys()]).toEqual(['user:1', 'user:10']));
});

test.each([undefined, 'team'])(
  'with rules, users get only the agreed calls that they allow, in space %s',
  async (space) => {
    const validate = [
      ...defineRules(defineSchema({ note: { key: 'note' } }), { note: () => true }),
      allowAgreement(({ action, name }) => name === action),
      allowAgreement(
        (call) => call.space === space && call.name === `own/${call.user}` && (call.value === 1 || 'Only 1.'),
      ),
    ];
    const member = await memberWithUsers({ validate });
    await member.agreement.init();
    const server = space === undefined ? member : await member.space(space);
    await server.agreed('invoice').set(1041);
    for (const name of ['mail', 'add']) await server.queue(name).add('secret', { id: 'first' });
    const token = tokenOf({ write: [''], spaces: [{ name: 'team', mode: 'write' }] });
    const root = clientOf(member, token);
    const client = space === undefined ? root : root.space(space);
    for (const user of [client, await leafOf(member, token, { storage: 'memory', space })]) {
      const refused = [
        () => user.agreed('invoice').set(1),
        () => user.lock('report', () => {}),
        () => user.queue('mail').add('spam'),
        () => user.queue('mail').get('first'),
        () => user.queue('add').counts(),
      ];
      expect(await Promise.all(refused.map(outcomeOf))).toEqual(refused.map(() => 'NotPermitted'));
      expect((await user.agreed('invoice').get()).value).toBe(1041);
      await expect(user.agreed('own/1').set(2)).rejects.toThrow('Only 1.');
      await user.agreed('own/1').set(1);
      await user.lock('lock', () => {});
      await user.queue('add').add('more');
      await server.queue('work').add('job');
      expect(
        await new Promise((resolve) => {
          const worker = user
            .queue('work')
            .work(({ value }) => void setImmediate(() => resolve(worker.stop().then(() => value))));
        }),
      ).toBe('job');
    }
    const post = (path: string, body: object) => client.request('POST', path, { body });
    expect(await outcomeOf(() => post('/v1/queues/mail', { op: 'claim' }))).toBe('NotPermitted');
    expect(await outcomeOf(() => post('/v1/queues/mail', { op: 'discard', job: 'first' }))).toBe('NotPermitted');
    expect((await client.request('GET', '/v1/queues')).json).toMatchObject({ items: [] });
    const since = member.agreement.status().revision;
    const operation = { type: 'enqueue', name: 'add', job: 'first', value: 1, delayMs: 0, attemptsMax: 1 };
    const again = await post('/v1/agreement/tries', { id: '0'.repeat(32), since, operation });
    expect(again.json).toMatchObject({ isDone: false, row: null });
    const service = clientOf(member, await member.createToken({ name: 'worker', mode: 'write' }));
    expect(await outcomeOf(() => service.lock('report', () => {}))).toBe('ok');
  },
);

test('a right to locks gives back no job, and a right to jobs frees no lock', async () => {
  const member = await openMember({ key, validate: allowAgreement(({ action, user }) => action === user) });
  await member.agreement.init();
  const as = (user: string): Client => clientOf(member, tokenOf({ user, write: [''] }));
  const attempt = async (user: string, operation: object): Promise<{ row: { token: number } }> => {
    const body = { id: randomUUID().replaceAll('-', ''), since: member.agreement.status().revision, operation };
    return (await as(user).request('POST', '/v1/agreement/tries', { body })).json as never;
  };
  await member.queue('report').add('job');
  const holding = { name: 'report', owner: 'a', ttlMs: 600_000 };
  const tokens = {
    lock: (await attempt('lock', { type: 'acquire', ...holding })).row.token,
    work: (await attempt('work', { type: 'claim', ...holding })).row.token,
  };
  const release = (user: string, token: number) => attempt(user, { type: 'release', name: 'report', token });
  expect(await release('lock', tokens.work)).toMatchObject({ code: 'NotPermitted' });
  expect(await release('work', tokens.lock)).toMatchObject({ code: 'NotPermitted' });
  for (const [user, token] of Object.entries(tokens))
    expect(await release(user, token)).toMatchObject({ isDone: true });
});

test('the names of agreed keys end like keys', async () => {
  const member = await memberWithUsers();
  await member.agreement.init();
  const token = tokenOf({ write: ['user:1'] });
  for (const user of [clientOf(member, token), await leafOf(member, token)]) {
    await user.agreed('user:1').set(1);
    await eventually(async () => expect((await user.agreed('user:1').get({ isLocal: true })).value).toBe(1));
    expect(await outcomeOf(() => user.agreed('user:10').get())).toBe('NotPermitted');
  }
});

test("a member that lacks its cluster's rules decides no agreed call of a user", async () => {
  const ruled = await openMember({ key, validate: allowAgreement(({ name }) => name === 'open') });
  await ruled.agreement.init();
  await ruled.agreed('invoice').set(1041);
  const bare = await openMember({ key }, [ruled]);
  await eventually(() => expect(bare.status().writeRules).toBe('missing'));
  const token = tokenOf({ write: [''] });
  const operation = { type: 'put', name: 'invoice', value: 1, version: null };
  const body = { id: '0'.repeat(32), since: ruled.agreement.status().revision, operation };
  const { json } = await clientOf(bare, token).request('POST', '/v1/agreement/tries', { body });
  expect(json).toEqual({ type: 'unavailable', reason: expect.stringContaining('--rules') });
  expect((await ruled.agreed('invoice').get()).value).toBe(1041);
  const join = [bare.address as string, ruled.address as string];
  for (const user of [new Client(join, { token }), await leafOf(bare, token, { storage: 'memory', join })])
    expect(await outcomeOf(() => user.agreed('open').set(1))).toBe('ok');
});
