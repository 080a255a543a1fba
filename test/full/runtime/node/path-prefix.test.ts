/** A node that a reverse proxy publishes under a path. */
import { once } from 'node:events';
import { createServer, request } from 'node:http';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { generateKey, type OpenOptions } from '../../../../src/index.ts';
import { run, startNode } from '../../../support/processes/cli-process.ts';
import { findBrowser, Profile } from '../../../support/browser/browser.ts';
import { eventually } from '../../../support/eventually.ts';
import { afterEachTidy, later, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const APP = fileURLToPath(new URL('../../../../examples/shop/app/', import.meta.url));

/** The path at the node for a path at the proxy; undefined: 404. */
type Route = (path: string) => string | undefined;

const underKv: Route = (path) => (path.startsWith('/kv/') ? path.slice('/kv'.length) : undefined);
const endpointAlone: Route = (path) => (path === '/kv' ? '/v1/sync' : undefined);

async function startProxy(route: Route) {
  const sockets = new Set<Socket>();
  const server = createServer(({ url = '', method, headers }, response) => {
    const path = route(url);
    if (path === undefined) return void response.writeHead(404).end();
    const passed = request({ host: '127.0.0.1', port: proxy.nodePort, path, method, headers }, (answer) =>
      answer.pipe(response.writeHead(answer.statusCode ?? 502, answer.headers)),
    );
    response.req.pipe(passed.on('error', () => response.destroy()));
  });
  server.on('connection', (socket) => sockets.add(socket.on('error', () => {})));
  server.on('upgrade', ({ url = '', headers }, near) => {
    const path = route(url);
    if (path === undefined) return void near.end('HTTP/1.1 404 Not Found\r\n\r\n');
    const far = connect(proxy.nodePort, '127.0.0.1').on('error', () => near.destroy());
    sockets.add(far);
    const lines = Object.entries(headers).map(([name, value]) => `${name}: ${String(value)}\r\n`);
    far.write(`GET ${path} HTTP/1.1\r\n${lines.join('')}\r\n`);
    near.pipe(far).pipe(near);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  later(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  const proxy = { host: `127.0.0.1:${(server.address() as AddressInfo).port}`, nodePort: 0 };
  return proxy;
}

/** The node names the proxy as its only address, so nobody goes around it. */
async function behindProxy(route: Route, listen: OpenOptions['listen'] = { port: 0 }) {
  const proxy = await startProxy(route);
  const key = generateKey();
  const url = `http://${proxy.host}/kv`;
  const hub = await openStore({ storage: 'memory', key, alone: true, listen, addresses: [url] });
  proxy.nodePort = hub.port as number;
  return { hub, key, url, host: proxy.host };
}

test.each([
  ['http://HOST/kv', 'a prefix', underKv],
  ['http://HOST/kv/', 'a prefix', underKv],
  ['ws://HOST/kv', 'a prefix', underKv],
  ['ws://HOST/kv/v1/sync', 'a prefix', underKv],
  ['http://HOST/kv', 'the endpoint', endpointAlone],
  ['ws://HOST/kv', 'the endpoint', endpointAlone],
])('a leaf joins %s where /kv is %s', async (url, _, route) => {
  const { hub, host } = await behindProxy(route);
  await hub.register('x').set(1);
  const token = await hub.createToken({ name: 'leaf', mode: 'write' });
  const leaf = await openStore({ storage: 'memory', role: 'leaf', token, join: [url.replace('HOST', host)] });
  await eventually(() => expect(leaf.register('x').get()).toBe(1));
  expect(leaf.status().peers.targets).toMatchObject([{ node: hub.status().node, state: 'linked' }]);
});

test('a member joins under a prefix, and reconnects after a restart without being told the URL', async () => {
  const { hub, key, url } = await behindProxy(underKv);
  const dir = temporaryDir();
  const member = await openStore({ dir, key, join: [url] });
  await hub.register('x').set(1);
  await eventually(() => expect(member.register('x').get()).toBe(1));
  await member.synced();
  await member.close();
  await hub.register('x').set(2);
  const again = await openStore({ dir, key });
  await eventually(() => expect(again.register('x').get()).toBe(2));
});

test('--address keeps its prefix in invitations', async () => {
  const address = 'http://kitchen.lan/kv';
  const options = ['--host', '127.0.0.1', '--serve', APP, '--address', `${address}/`];
  const node = await startNode(['--dir', temporaryDir(), '--alone', ...options], {
    env: { HEARSAY_KEY: generateKey().text() },
  });
  later(() => node.stop());
  expect(node.introduction).toMatchObject({ app: `${address}/` });
  expect((await run(['invite', '--app', '--url', node.url])).out).toContain(`${address}/#invite=hi1_`);
});

const command = findBrowser();

test.skipIf(command === undefined)(
  'a page under a prefix redeems its invitation and syncs',
  async () => {
    const { hub, url } = await behindProxy(underKv, { port: 0, serve: APP });
    const profile = new Profile(command as string);
    later(() => profile.end());
    const page = await (await profile.start()).newPage();
    await page.goto(`${url}/#invite=${hub.createInvitation().code}`);
    await eventually(() => expect(hub.status().links).toMatchObject([{ role: 'leaf', state: 'equal' }]));
  },
  120_000,
);
