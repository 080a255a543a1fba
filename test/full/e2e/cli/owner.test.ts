/** On a node with a key, only those who can read its directory get in without a token of their own. */
import { readFileSync, rmSync, statSync } from 'node:fs';
import { createServer, request, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { asOwner, generateKey, type OpenOptions, type Store } from '../../../../src/index.ts';
import { strangerFetch } from '../../../support/api/owner.ts';
import { run, Running } from '../../../support/processes/cli-process.ts';
import { afterEachTidy, later, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const key = generateKey();
const openMember = (options: OpenOptions): Promise<Store> =>
  openStore({ key, alone: true, listen: { port: 0 }, ...options });
const urlOf = ({ port }: Store): string => `http://127.0.0.1:${port}`;
const tokenIn = (dir: string): string => readFileSync(join(dir, 'owner.token'), 'utf8').trim();
const statusWith = async (store: Store, token: string): Promise<number> =>
  (await strangerFetch(`${urlOf(store)}/v1/tokens`, { headers: { authorization: `Bearer ${token}` } })).status;

async function listening(server: Server): Promise<number> {
  await new Promise<void>((resolve) => void server.listen(0, '127.0.0.1', resolve));
  later(() => server.close().closeAllConnections());
  return (server.address() as AddressInfo).port;
}

test('a request over loopback needs a token, and learns nothing of the directory', async () => {
  const url = urlOf(await openMember({ dir: temporaryDir() }));
  for (const path of ['/v1/keys/a', '/v1/status', '/v1/watch', '/v1/tokens', '/v1/backup', '/metrics']) {
    const response = await strangerFetch(url + path);
    expect([path, response.status, response.headers.get('hearsay-owner')]).toEqual([path, 401, null]);
  }
  expect((await strangerFetch(`${url}/healthz`)).status).toBe(200);
});

test.each(['a directory', 'memory'])('the command needs only the port of a member in %s', async (where) => {
  const store = await openMember(where === 'memory' ? { storage: 'memory' } : { dir: temporaryDir() });
  expect(await run(['set', 'a', '1', '--url', `localhost:${store.port}`], { cwd: '/' })).toMatchObject({ code: 0 });
  expect(store.register('a').get()).toBe(1);
});

test("the owner's token is private, and works only at its node until that stops", async () => {
  const dir = temporaryDir();
  const first = await openMember({ dir });
  const port = first.port as number;
  const token = tokenIn(dir);
  const client = new Client(`127.0.0.1:${port}`, { fetch: asOwner(strangerFetch) });
  if (process.platform !== 'win32') expect(statSync(join(dir, 'owner.token')).mode & 0o777).toBe(0o600);
  expect(await statusWith(first, token)).toBe(200);
  expect(await statusWith(await openMember({ storage: 'memory' }), token)).toBe(401);
  expect(await client.rights()).toMatchObject({ mode: 'admin', token: null });

  await first.close();
  const second = await openMember({ dir, listen: { port } });
  expect(await statusWith(second, token)).toBe(401);
  // The client goes on after the restart, even if the file was deleted.
  rmSync(join(dir, 'owner.token'));
  expect(await client.rights()).toMatchObject({ mode: 'admin' });
});

test('hearsay console prints a link that signs in at the port of the console', async () => {
  const dir = temporaryDir();
  const store = await openMember({ dir, listen: { port: 0, console: { port: 0 } } });
  const { out } = await run(['console', '--url', String(store.port)]);
  expect(out).toBe(`http://127.0.0.1:${store.consolePort}/ui/#token=${tokenIn(dir)}\n`);
});

test.for([true, false])('start shows the token only on a terminal: %s', async (isOnTerminal, { skip }) => {
  skip(isOnTerminal && process.platform !== 'linux');
  const dir = temporaryDir();
  const node = new Running(['start', '--new', '--dir', dir, '--port', '0'], { isOnTerminal });
  later(() => node.stop());
  let line = await node.line();
  while (line !== undefined && !/^ +ready/.test(line)) line = await node.line();
  const { out, err } = await node.stop();
  expect((out + err).includes(tokenIn(dir))).toBe(isOnTerminal);
  expect(out).toContain(isOnTerminal ? '/ui/#token=' : 'console --url');
});

test("a program that relays the node's answers never gets the token", async () => {
  const store = await openMember({ dir: temporaryDir() });
  const sent: unknown[] = [];
  const relayed: unknown[] = [];
  const relay = createServer(({ url: path, headers }, response) => {
    sent.push(headers.authorization);
    request({ host: '127.0.0.1', port: store.port, path, headers, agent: false }, (answer) => {
      relayed.push(answer.headers['hearsay-owner']);
      answer.pipe(response.writeHead(answer.statusCode as number, answer.headers));
    }).end();
  });
  const { code, err } = await run(['status', '--url', String(await listening(relay))]);
  expect([code, err]).toEqual([1, expect.stringContaining('TokenRequired')]);
  expect(relayed).toContainEqual(expect.any(String));
  expect(new Set(sent)).toEqual(new Set([undefined]));
});
