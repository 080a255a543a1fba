/** A client keeps its token and data off the network where a URL has no TLS, and otherwise behaves as over plain HTTP. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer as createHttpServer } from 'node:http';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { Client } from '../../../../src/api/client/index.ts';
import { generateKey, issueToken, type OpenOptions } from '../../../../src/index.ts';
import { ownerTokenAt } from '../../../support/api/owner.ts';
import { eventually } from '../../../support/eventually.ts';
import { run } from '../../../support/processes/cli-process.ts';
import { startProvider } from '../../../support/servers/oidc-provider.ts';
import { afterEachTidy, later, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const SECRET = 'five thousand';

/** Listens on loopback, and records what passes. The URL's host leads there too, but a client cannot rely on that. */
async function listening(server: Server) {
  const sockets = new Set<Socket>();
  const tap = { url: '', wire: '', sockets, isCut: (): boolean => false };
  server.on('connection', (socket) => {
    sockets.add(socket.on('error', () => {}).on('data', (bytes) => (tap.wire += bytes.toString('latin1'))));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  later(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  return Object.assign(tap, { url: `http://0.0.0.0:${(server.address() as AddressInfo).port}` });
}

async function tapped(options: OpenOptions = {}) {
  const key = generateKey();
  const storage = options.dir === undefined ? ({ storage: 'memory' } as const) : {};
  const member = await openStore({ ...storage, key, alone: true, listen: { port: 0 }, ...options });
  const tap = await listening(
    createServer({ noDelay: true }, (near) => {
      const far = connect({ port: member.port as number, host: '127.0.0.1', noDelay: true });
      far.on('error', () => {}).on('data', (bytes) => (tap.wire += bytes.toString('latin1')));
      far.on('data', () => tap.isCut() && near.destroy());
      near.on('close', () => far.destroy());
      near.pipe(far).pipe(near);
    }),
  );
  const token = await member.createToken({ name: 'me', mode: 'admin' });
  return { key, member, tap, token, client: new Client(tap.url, { token, WebSocket }) };
}

const expectHidden = ({ wire }: { wire: string }): void => {
  expect(wire).toContain('/v1/sealed');
  expect(wire).not.toMatch(/ht1_|eyJ[\w-]{20}|salary|five thousand/);
};

test('requests, watches of both transports and a backup show nothing, and requests share a connection', async () => {
  const { client, tap } = await tapped();
  await client.register('salary').set(SECRET);
  expect(await client.register('salary').get()).toBe(SECRET);
  await expect(client.backupUrl()).rejects.toMatchObject({ code: 'InvalidUrl' });
  expect((await buffer(await client.backup())).length).toBeGreaterThan(0);
  expect(tap.sockets.size).toBe(1);
  for (const transport of ['events', 'websocket'] as const) {
    const items = client.watch('salary', { since: 'start', transport });
    await items.next();
    expect((await items.next()).value).toMatchObject({ key: 'salary', value: SECRET });
    await items.return();
  }
  expectHidden(tap);
});

test("the command shows nothing, and the owner's token opens a connection too", async () => {
  const { member, tap, token } = await tapped();
  await member.register('salary').set(SECRET);
  const { out } = await run(['get', 'salary', '--url', tap.url], { env: { HEARSAY_TOKEN: token } });
  expect(out).toContain(SECRET);
  const owner = new Client(tap.url, { token: await ownerTokenAt(`http://127.0.0.1:${member.port}`) });
  expect(await owner.register('salary').get()).toBe(SECRET);
  expectHidden(tap);
});

test('a client and a leaf hide a JWT and the token that they get for it', async () => {
  const provider = await startProvider();
  later(() => provider.close());
  const { issuer, audience } = provider;
  const { tap } = await tapped({ oidc: { issuer, audience, identify: () => ({ write: [''] }) } });
  const token = () => provider.token('ann');
  await new Client(tap.url, { token }).register('salary').set(SECRET);
  const leaf = await openStore({ storage: 'memory', role: 'leaf', join: [tap.url], token });
  await eventually(() => expect(leaf.register('salary').get()).toBe(SECRET));
  expectHidden(tap);
});

test('a file arrives whole in both directions, and a reader that waits holds the node back', async () => {
  const { client, tap } = await tapped();
  const bytes = randomBytes(3 * 2 ** 20);
  await client.files.put('sized', new Blob([bytes]));
  await client.files.put('streamed', new Blob([bytes]).stream());
  tap.wire = '';
  const chunks = await client.bytes('GET', '/v1/files/streamed');
  const first = (await chunks.next()).value as Uint8Array;
  await eventually(() => expect(tap.wire.length).toBeGreaterThan(2 ** 19));
  await client.status();
  expect(tap.wire.length).toBeLessThan(2 ** 20);
  expect(Buffer.concat([first, await buffer(chunks)]).equals(bytes)).toBe(true);
  expect((await buffer(await client.bytes('GET', '/v1/files/sized'))).equals(bytes)).toBe(true);
});

test('a burst of requests shares connections, and a stream holds none of them up', async () => {
  const { client, tap } = await tapped();
  const stop = new AbortController();
  const events = await client.events('GET', '/v1/watch', { query: { prefix: 'other' }, signal: stop.signal });
  await Promise.all(Array.from({ length: 300 }, () => client.counter('visits').add(1)));
  expect(await client.counter('visits').get()).toBe(300);
  expect(tap.sockets.size).toBeLessThan(150);
  const next = events.next();
  stop.abort(new Error('enough'));
  await expect(next).rejects.toThrow('enough');
  await eventually(() => expect([...tap.sockets][0]?.destroyed).toBe(true));
});

test('a token is refused with the code and status of plain HTTP', async () => {
  const { key, member, tap, token, client } = await tapped();
  const expired = issueToken(key, { user: 'ann', read: [''], ttlMs: 1 });
  const reading = await member.createToken({ name: 'reader', mode: 'read' });
  await client.revokeToken((await client.tokens()).find(({ name }) => name === 'me')!.id);
  for (const [text, code, status] of [
    [token, 'TokenRevoked', 401],
    [expired, 'TokenExpired', 401],
    [issueToken(generateKey(), { user: 'ann', read: [''] }), 'TokenRefused', 401],
    ['ht1_short', 'TokenRefused', 401],
    [reading, 'NotPermitted', 403],
  ] as const) {
    for (const url of [tap.url, `http://127.0.0.1:${member.port}`]) {
      const tokens = () => new Client(url, { token: text }).createToken({ name: 'new', mode: 'read' });
      await eventually(() => expect(tokens()).rejects.toMatchObject({ code, status }));
    }
  }
  const upload = new Client(tap.url, { token: reading }).files.put('big', new Blob([new Uint8Array(2 ** 22)]));
  await expect(upload).rejects.toMatchObject({ code: 'NotPermitted' });
  expectHidden(tap);
});

test('a token works until its cluster key is retired, and its exchange shows nothing', async () => {
  const { client, tap } = await tapped({ dir: temporaryDir() });
  await client.request('POST', '/v1/cluster-key/rotate', { body: {} });
  const { json } = await client.request<{ token: string }>('POST', '/v1/token-exchange', { body: {} });
  const renewed = new Client(tap.url, { token: json.token });
  await renewed.request('POST', '/v1/cluster-key/retire', { body: { isForced: true } });
  // One request takes the open connection, and the other needs a new one.
  const refused = { reason: { code: 'TokenRefused', status: 401 } };
  expect(await Promise.allSettled([client.status(), client.status()])).toMatchObject([refused, refused]);
  expect(await renewed.rights()).toMatchObject({ mode: 'admin' });
  expectHidden(tap);
});

test('a node that cannot encrypt gets nothing, and a write goes to the next node', async () => {
  const { member, tap, token } = await tapped();
  const headers = { 'x-request-id': '1', 'content-type': 'application/problem+json' };
  const old = await listening(createHttpServer((_, response) => response.writeHead(404, headers).end('{}')));
  await expect(new Client(old.url, { token }).register('salary').set(SECRET)).rejects.toMatchObject({
    code: 'Unreachable',
    message: expect.stringContaining('Upgrade it'),
    facts: { hasRun: false },
  });
  await new Client([old.url, tap.url], { token }).register('salary').set(SECRET);
  expect(member.register('salary').get()).toBe(SECRET);
  expectHidden(old);
});

test('a write whose connection breaks is in doubt, and is not repeated', async () => {
  const { member, tap, token } = await tapped();
  const other = await openStore({ storage: 'memory', key: generateKey(), alone: true, listen: { port: 0 } });
  const client = new Client([tap.url, `http://0.0.0.0:${other.port}`], { token });
  tap.isCut = () => member.counter('visits').get() === 1;
  await expect(client.counter('visits').add(1)).rejects.toMatchObject({ code: 'OutcomeUnknown' });
  expect(member.counter('visits').get()).toBe(1);
});
