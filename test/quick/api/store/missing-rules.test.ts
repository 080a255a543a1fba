/** A member that is started without the write rules of its cluster. */
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { generateKey, issueToken, type OpenOptions, restore, type Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { afterEachTidy, later, openStore, QUICK, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const key = generateKey();
const token = issueToken(key, { user: 'bob', write: [''], spaces: [{ name: 'team', mode: 'write' }] });
const validate: OpenOptions['validate'] = ({ newValue }) => newValue !== 'bad';
const NOT_READY = { code: 'NotReady', message: expect.stringContaining('--rules') };

const urlOf = ({ port }: Store): string => `http://127.0.0.1:${port}`;
const member = (options: OpenOptions): Promise<Store> =>
  openStore({ key, listen: { port: 0 }, pace: QUICK, ...(options.dir ? {} : { storage: 'memory' }), ...options });
const isTurnedAway = (leaf: Store): boolean => leaf.status().counts['link: closed by the peer, NotReady'] !== undefined;

test('a new member without the rules takes no write of a client, which uses another member', async () => {
  const ruled = await member({ validate, alone: true });
  await ruled.spaces.enable({ copies: 2 });
  const bare = await member({ join: [urlOf(ruled)] });
  await bare.ready();
  const client = new Client(urlOf(bare), { token });
  await expect(client.register('a').set('bad')).rejects.toMatchObject(NOT_READY);
  await expect(client.files.put('photo', new Blob(['pixels']))).rejects.toMatchObject(NOT_READY);
  await eventually(() => expect(client.space('team').register('a').set('bad')).rejects.toMatchObject(NOT_READY));
  expect((await fetch(`${urlOf(bare)}/readyz`)).status).toBe(503);
  const admin = new Client(urlOf(bare), { token: await bare.createToken({ name: 'ops', mode: 'admin' }) });
  expect((await admin.status()).warnings).toContainEqual(expect.objectContaining({ kind: 'rules', state: 'bad' }));

  const both = new Client([urlOf(bare), urlOf(ruled)], { token });
  await expect(both.register('a').set('bad')).rejects.toMatchObject({ code: 'WriteRefused' });
  await both.register('a').set('good');
  await bare.with({ w: 'all' }).register('own').set('bad');
  await eventually(async () => expect(await client.register('a').get()).toBe('good'));
});

test.each([undefined, 'team'])('a device keeps its work until the rules are back (space %s)', async (space) => {
  const dir = temporaryDir();
  const first = await member({ dir, validate, alone: true });
  await first.spaces.enable({ copies: 1 });
  await first.close();
  const bare = await member({ dir });
  const leaf = await openStore({ storage: 'memory', role: 'leaf', token, space, pace: QUICK });
  await leaf.register('a').set('good');
  await leaf.register('b').set('bad');
  leaf.join(urlOf(bare));
  await until(() => isTurnedAway(leaf));
  expect([leaf.status().leaf?.onlyHere, leaf.register('a').get()]).toEqual([2, 'good']);
  await bare.close();

  const again = await member({ dir, validate });
  leaf.join(urlOf(again));
  await until(() => leaf.register('b').get() === undefined);
  expect((space ? await again.space(space) : again).register('a').get()).toBe('good');
});

test('a running member stops taking writes when its cluster gets rules, until they are given up', async () => {
  const bare = await openStore({ storage: 'memory', pace: QUICK, listen: { port: 0, redis: { port: 0 } } });
  const leaf = await openStore({ storage: 'memory', role: 'leaf', join: [urlOf(bare)], pace: QUICK });
  const redis = connect(bare.redisPort as number, '127.0.0.1');
  later(() => redis.destroy());
  const set = async (): Promise<string> => {
    redis.write('*3\r\n$3\r\nSET\r\n$1\r\na\r\n$3\r\nbad\r\n');
    return String(await once(redis, 'data'));
  };
  expect(await set()).toBe('+OK\r\n');
  await leaf.synced();

  const options = { dir: temporaryDir(), join: [urlOf(bare)], pace: QUICK };
  const ruled = await openStore({ ...options, validate });
  await until(() => isTurnedAway(leaf));
  expect(await set()).toMatch(/^-.*\[NotReady\]/);
  await ruled.synced();
  await ruled.close();

  await openStore({ ...options, withoutRules: true });
  await until(() => bare.status().writeRules === undefined);
  expect(await set()).toBe('+OK\r\n');
});

test('a forwarded write passes over a holder without the rules', async () => {
  const ruled = await member({ validate, alone: true });
  const others = [await member({ join: [urlOf(ruled)] }), await member({ validate, join: [urlOf(ruled)] })];
  await until(() => ruled.status().members.filter(({ status }) => status === 'up').length === 3);
  await ruled.spaces.enable({ copies: 2 });
  await Promise.all(others.map((each) => until(() => each.spaces.copies === 2)));
  const client = new Client(urlOf(ruled), {
    token: issueToken(key, { user: 'bob', spaces: [{ prefix: 'team:', mode: 'write' }] }),
  });
  for (let i = 0; i < 24; i++)
    await expect(client.space(`team:${i}`).register('a').set('bad')).rejects.toMatchObject({ code: 'WriteRefused' });
});

test('a member without the rules moves no keys past them unless it is told to', async () => {
  const dir = temporaryDir();
  await (await member({ dir, validate, alone: true })).close();
  const bare = await member({ dir });
  await bare.spaces.enable({ copies: 1 });
  await bare.register('team/a').set('bad');
  const admin = new Client(urlOf(bare), { token: await bare.createToken({ name: 'ops', mode: 'admin' }) });
  const moved = admin.space('team').request('POST', '/v1/move', { body: { prefix: 'team/' } });
  await expect(moved).rejects.toMatchObject({ code: 'WriteRefused' });
});

test('a restored member knows that its cluster has rules', async () => {
  const [file, dir] = [join(temporaryDir(), 'backup'), join(temporaryDir(), 'restored')];
  const lost = await member({ validate, alone: true });
  await writeFile(file, lost.backup());
  await lost.close();
  await restore({ dir, files: [file] });
  expect((await member({ dir, alone: true })).status().writeRules).toBe('missing');
});
