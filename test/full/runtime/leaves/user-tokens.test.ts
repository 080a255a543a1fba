/** User tokens on running nodes: their rights in sync, HTTP and files, and the revocation of a user. */
import { expect, test } from 'vitest';
import { issueToken, issueUserToken } from '../../../../src/platform/auth/issuer.ts';
import { parseToken } from '../../../../src/platform/auth/token.ts';
import { Client } from '../../../../src/api/client/index.ts';
import { FileConnection } from '../../../../src/app/files/connection.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { generateKey, type Store } from '../../../../src/index.ts';
import type { FileRequest } from '../../../../src/core/protocol/files.ts';
import { sealedDial } from '../../../../src/platform/transport/seal.ts';
import { syncUrl } from '../../../../src/platform/transport/sync-url.ts';
import { dialWebSocket } from '../../../../src/platform/transport/ws.ts';
import { eventually } from '../../../support/eventually.ts';
import { contentsOf, digestOf, digestOfBlob, openLeaf, openMember } from '../../../support/features/files.ts';
import { afterEachTidy, codeOf, codeThrown, later, QUICK } from '../../../support/stores.ts';

afterEachTidy();

const key = generateKey();
const ANN = { user: 'ann', write: ['user:ann/', 'team:7/ann/'], read: ['team:7/'] };

const clientOf = (member: Store, token?: string): Client => new Client(member.address as string, { token });
const outcomeOf = (work: PromiseLike<unknown>): PromiseLike<unknown> => work.then(() => 'ok', codeOf);

function fileConnection(member: Store, text: string, closed = (): void => {}): FileConnection {
  const self = () => ({ node: new Uint8Array(16).fill(1), cluster: new Uint8Array(0) });
  const connection = new FileConnection({
    node: member.status().node,
    url: syncUrl(member.address as string),
    dial: Promise.resolve(sealedDial(dialWebSocket, { credentials: { kind: 'leaf', token: parseToken(text) }, self })),
    isLinked: () => true,
    closed,
  });
  later(() => connection.close('The test is over.'));
  return connection;
}

const hashes = Buffer.from(digestOf(contentsOf(1)), 'hex');
const beginFile = (connection: FileConnection, name: string): PromiseLike<unknown> => {
  const request = { type: 'begin', key: name, file: 'a'.repeat(32), hash: digestOf(hashes) };
  return outcomeOf(connection.ask(request as FileRequest, hashes));
};

test('a leaf reads all its prefixes, writes only the writable ones, and stays in sync', async () => {
  const member = await openMember({ key });
  for (const name of ['team:7/plan', 'team:8/plan', 'user:bob/a']) await member.register(name).set('first');
  const leaf = await openLeaf(member.address, { token: issueToken(key, ANN) });
  expect([...leaf.keys()]).toEqual(['team:7/plan']);
  expect(codeThrown(() => leaf.register('team:7/plan').set('mine'))).toBe('NotPermitted');
  expect(codeThrown(() => leaf.key('team:7/plan').delete())).toBe('NotPermitted');
  const both = () =>
    leaf.batch(() => {
      void leaf.register('user:ann/half').set(1);
      void leaf.register('team:7/half').set(1);
    });
  expect(codeThrown(both)).toBe('NotPermitted');
  await leaf.register('user:ann/a').set('mine');
  await leaf.counter('team:7/ann/votes').add(1);
  await member.register('team:7/plan').delete();
  await member.register('team:7/next').set('second');
  const held = ['team:7/ann/votes', 'team:7/next', 'user:ann/a'];
  await eventually(() => expect([...leaf.keys()]).toEqual(held));
  await leaf.synced();
  expect([...member.keys()]).toEqual([...held, 'team:8/plan', 'user:bob/a'].toSorted());
  expect(member.tokens()).toEqual([]);
});

test('the HTTP API separates reading from writing', async () => {
  const member = await openMember({ key });
  await member.register('team:7/plan').set('first');
  const { token } = await clientOf(member).issueToken(ANN);
  const statusOf = async (request: string, body?: object, bearer = token): Promise<number> => {
    const [method = '', path] = request.split(' ');
    const headers = { authorization: `Bearer ${bearer}`, 'content-type': 'application/json' };
    const response = await fetch(`${member.address}/v1/${path}`, { method, headers, body: JSON.stringify(body) });
    await response.body?.cancel();
    return response.status;
  };
  const expected: readonly (readonly [string, number, object?])[] = [
    ['PUT keys/user:ann%2Fa', 200, { value: 1 }],
    ['PUT keys/team:7%2Fann%2Fa', 200, { value: 1 }],
    ['PUT keys/team:7%2Fplan', 403, { value: 1 }],
    ['POST keys/team:7%2Fplan?type=counter', 403, { op: 'add', amount: 1 }],
    ['DELETE keys/team:7%2Fplan', 403],
    ['PUT keys/user:bob%2Fa', 403, { value: 1 }],
    ...['keys/', 'explain/', 'copies/', 'documents/', 'keys?prefix=', 'watch?prefix=', 'find?prefix='].flatMap(
      (route) => [[`GET ${route}team:7%2Fplan`, 200] as const, [`GET ${route}team:8%2Fplan`, 403] as const],
    ),
    ['GET keys', 403],
    ['POST import', 403, { items: [] }],
    ['POST user-tokens', 403, ANN],
    ['POST user-tokens/revoke', 403, { user: 'bob' }],
  ];
  for (const [request, status, body] of expected) expect(await statusOf(request, body), request).toBe(status);
  const readsAll = issueToken(key, { user: 'ann', read: [''], write: ['user:ann/'] });
  expect(await statusOf('GET keys', undefined, readsAll)).toBe(200);
  expect(await statusOf('PUT keys/team:7%2Fplan', { value: 1 }, readsAll)).toBe(403);
  expect(member.register('team:7/plan').get()).toBe('first');
});

test("a retry with a renewed token is applied once, and another user's key does not suppress a write", async () => {
  const member = await openMember({ key });
  for (const user of ['ann', 'ann', 'bob']) {
    const authorization = `Bearer ${issueToken(key, { user, write: ['n'] })}`;
    const response = await fetch(`${member.address}/v1/keys/n?type=counter`, {
      method: 'POST',
      headers: { authorization, 'content-type': 'application/json', 'idempotency-key': 'same' },
      body: JSON.stringify({ op: 'add', amount: 1 }),
    });
    expect(response.status, await response.text()).toBe(200);
  }
  expect(member.counter('n').get()).toBe(2);
});

test('files can be read under all prefixes, and written only under the writable ones', async () => {
  const member = await openMember({ key, pace: QUICK });
  await filesOf(member).put('team:7/logo', contentsOf(10));
  const token = issueToken(key, ANN);
  const files = filesOf(await openLeaf(member.address, { token }));
  expect(await digestOfBlob(await files.get('team:7/logo'))).toBe(digestOf(contentsOf(10)));
  await files.put('user:ann/photo', contentsOf(20));
  expect(await outcomeOf(files.put('team:7/logo', contentsOf(1)))).toBe('NotPermitted');
  const connection = fileConnection(member, token);
  expect([await beginFile(connection, 'user:ann/b'), await beginFile(connection, 'team:7/b')]).toEqual([
    'ok',
    'NotPermitted',
  ]);
});

test('revoking a user ends its links, file connections and watches on every member, and later tokens work', async () => {
  const first = await openMember({ key, pace: QUICK });
  const second = await openMember({ key, pace: QUICK, join: [first.address as string] });
  await second.ready();
  const token = issueToken(key, ANN);
  const bobToken = issueToken(key, { user: 'bob', write: ['user:bob/'] });
  const [leaf, bob] = [await openLeaf(second.address, { token }), await openLeaf(second.address, { token: bobToken })];
  const headers = { authorization: `Bearer ${token}` };
  const watchEnded = (await fetch(`${second.address}/v1/watch?prefix=team:7/`, { headers })).text();
  let isConnectionClosed = false;
  const connection = fileConnection(second, token, () => (isConnectionClosed = true));
  expect(await beginFile(connection, 'user:ann/b')).toBe('ok');
  const fromFastClock = issueUserToken(key, ANN, Date.now() + 900).text();

  expect(await clientOf(first).revokeUser('ann')).toEqual({ user: 'ann', isRevoked: true });

  const fromSlowClock = issueUserToken(key, ANN, Date.now() - 900).text();
  const fromKey = issueToken(key, ANN);
  const { token: fromMember } = await clientOf(second).issueToken(ANN);
  await watchEnded;
  await eventually(() => expect(isConnectionClosed).toBe(true));
  await eventually(() => expect(leaf.status().links).toEqual([]));
  await eventually(() => expect(JSON.stringify(leaf.status().peers.targets)).toMatch(/revoked/i));
  for (const member of [first, second]) {
    const use = (text: string) => outcomeOf(clientOf(member, text).register('user:ann/a').set(1));
    for (const text of [token, fromFastClock]) expect(await use(text)).toBe('TokenRevoked');
    for (const text of [fromSlowClock, fromKey, fromMember]) expect(await use(text)).toBe('ok');
  }
  await bob.register('user:bob/a').set(1);
  await eventually(() => expect(first.register('user:bob/a').get()).toBe(1));
  expect((await openLeaf(second.address, { token: fromKey })).register('user:ann/a').get()).toBe(1);
});

test('one user token can be revoked by its id', async () => {
  const member = await openMember({ key });
  const [lost, kept] = [await clientOf(member).issueToken(ANN), await clientOf(member).issueToken(ANN)];
  await member.revokeToken(lost.id);
  expect(await outcomeOf(clientOf(member, lost.token).status())).toBe('TokenRevoked');
  expect(await outcomeOf(clientOf(member, kept.token).status())).toBe('ok');
});

test('a node without the cluster key neither issues nor revokes', async () => {
  const client = clientOf(await openMember());
  expect(await outcomeOf(client.issueToken(ANN))).toBe('KeyMissing');
  expect(await outcomeOf(client.revokeUser('ann'))).toBe('KeyMissing');
});
