/** How a node serves the web console. test/full/e2e/browser/console-shell.test.ts runs it in a browser. */
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { describe, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { Client, type SocketClass } from '../../../../src/api/client/index.ts';
import { generateKey, type ListenOptions } from '../../../../src/index.ts';
import { ask, occupyPort } from '../../../support/api/http-fake.ts';
import { afterEachTidy, later, openStore, temporaryDir } from '../../../support/stores.ts';
import { ownerTokenAt } from '../../../support/api/owner.ts';

afterEachTidy();

const BROWSER = { headers: { accept: 'text/html,*/*;q=0.8' } };
const UNKNOWN = { status: 404, json: { code: 'RouteUnknown' } };

async function start(listen: Partial<ListenOptions> = {}) {
  const store = await openStore({ storage: 'memory', key: generateKey(), alone: true, listen: { port: 0, ...listen } });
  return { store, port: store.port as number, consolePort: store.consolePort as number };
}

function app(): string {
  const dir = temporaryDir();
  writeFileSync(join(dir, 'index.html'), 'the app');
  return dir;
}

test('the console starts with at most 93 kB gzipped, is at most 160 kB in all, and has the notices of its packages', () => {
  const dir = new URL('../../../../dist/console/', import.meta.url);
  const loaded = readdirSync(dir).filter((name) => name !== 'licenses.txt' && !name.endsWith('.map'));
  expect(loaded).toContain('console.js');
  const bytesOf = (names: readonly string[]): number =>
    names.reduce((sum, name) => sum + gzipSync(readFileSync(new URL(name, dir))).length, 0);
  // These are loaded on first use.
  expect(bytesOf(loaded.filter((name) => !/^(?:chart|fetch|panel|table)-/.test(name)))).toBeLessThanOrEqual(93_000);
  expect(bytesOf(loaded)).toBeLessThanOrEqual(160_000);
  expect(readFileSync(new URL('licenses.txt', dir), 'utf8')).toMatch(/Apache License.*Jason Miller.*Leon Sorokin/s);
});

describe('without an app', () => {
  test('a browser is redirected from / to /ui/, and programs get JSON errors', async () => {
    const { port, consolePort } = await start();
    expect(consolePort).toBe(port);
    for (const path of ['/', '/?a', '/ui'])
      expect(await ask(port, path, BROWSER), path).toMatchObject({ status: 302, headers: { location: 'ui/' } });
    expect(await ask(port, '/')).toMatchObject(UNKNOWN);
    for (const path of ['/uix', '/index.html', '/v1/ui/'])
      expect(await ask(port, path, BROWSER)).toMatchObject(UNKNOWN);
    expect(await ask(port, '/ui/', { method: 'POST', body: {} })).toMatchObject(UNKNOWN);
  });

  test('the files have a strict policy, and are compressed and revalidated', async () => {
    const { port } = await start();
    const { headers } = await ask(port, '/ui/');
    expect(headers).toMatchObject({ 'x-content-type-options': 'nosniff', 'referrer-policy': 'no-referrer' });
    expect(headers['content-security-policy']).toMatch(/^default-src 'none';.*frame-ancestors 'none'/);
    expect(headers['content-security-policy']).not.toMatch(/unsafe|\*/);
    const script = await ask(port, '/ui/console.js', { method: 'HEAD', headers: { 'accept-encoding': 'gzip' } });
    expect(script.headers).toMatchObject({ 'content-encoding': 'gzip', 'cache-control': 'no-cache' });
    const again = await ask(port, '/ui/console.js', { headers: { 'if-none-match': script.headers.etag as string } });
    expect(again.status).toBe(304);
    for (const path of ['/ui/../../package.json', '/ui/..%2F..%2Fpackage.json'])
      expect((await ask(port, path)).status, path).toBe(404);
  });

  test('console: false turns it off', async () => {
    const { port, consolePort } = await start({ console: false });
    expect(consolePort).toBeUndefined();
    for (const path of ['/', '/ui/']) expect(await ask(port, path, BROWSER)).toMatchObject(UNKNOWN);
  });
});

describe('with an app', () => {
  test('the console has its own port, with the API and without the app', async () => {
    const { store, port, consolePort } = await start({ serve: app() });
    expect((await ask(port, '/', BROWSER)).text).toBe('the app');
    expect(await ask(port, '/ui/')).toMatchObject({
      status: 404,
      text: expect.stringContaining(`port ${consolePort}`),
    });
    expect((await ask(consolePort, '/ui/')).text).toContain('console.js');
    for (const path of ['/index.html', '/hearsay/index.js'])
      expect(await ask(consolePort, path)).toMatchObject(UNKNOWN);

    await store.register('a').set(1);
    const token = await ownerTokenAt(`http://127.0.0.1:${consolePort}`);
    const client = new Client(String(consolePort), { token, WebSocket: WebSocket as unknown as SocketClass });
    const watch = client.watch('', { since: 'start', transport: 'websocket' });
    expect((await watch.next()).done).toBe(false);
    await watch.return();
    await store.close();
    await expect(client.health()).rejects.toMatchObject({ code: 'Unreachable' });
  });

  test('the app keeps its own ui directory', async () => {
    const serve = app();
    mkdirSync(join(serve, 'ui'));
    writeFileSync(join(serve, 'ui', 'index.html'), 'its own');
    expect((await ask((await start({ serve })).port, '/ui/')).text).toBe('its own');
  });

  test('a console port that is in use fails the start', async () => {
    const busy = await occupyPort();
    later(busy.close);
    await expect(start({ serve: app(), console: { port: busy.port } })).rejects.toMatchObject({ code: 'PortInUse' });
  });
});

test.each(['yes', null, {}, { port: -1 }, { port: 7717 }])('console: %j is refused', async (given) => {
  await expect(start({ port: 7717, console: given as never })).rejects.toMatchObject({ code: 'InvalidOption' });
});

test('/v1/rights reports the mode and the prefixes of the caller', async () => {
  const { store, port } = await start();
  const rightsOf = (token?: unknown) => new Client(String(port), { token: token as string | undefined }).rights();
  expect(await rightsOf()).toEqual({ mode: 'admin', prefixes: null, writable: null, token: null });
  expect(await rightsOf(await store.createToken({ name: 'wall', mode: 'read' }))).toEqual({
    mode: 'read',
    prefixes: null,
    writable: [],
    token: { id: expect.any(String), expiresMs: null },
  });
  const { token } = await new Client(String(port)).issueToken({ user: 'u', read: ['a:'], write: ['b:'] });
  expect(await rightsOf(token)).toMatchObject({ mode: 'write', prefixes: ['a:', 'b:'], writable: ['b:'] });
});

test('a page behind a proxy that terminates TLS counts as same-origin only with a token', async () => {
  const { store, port } = await start();
  const authorization = `Bearer ${await store.createToken({ name: 'console', mode: 'admin' })}`;
  const page = { origin: 'https://kv.example', 'sec-fetch-site': 'same-origin' };
  const statusOf = async (headers: Record<string, string>) => (await ask(port, '/v1/rights', { headers })).status;
  expect(await statusOf({ ...page, authorization })).toBe(200);
  expect(await statusOf(page)).toBe(403);
  expect(await statusOf({ ...page, authorization, 'sec-fetch-site': 'same-site' })).toBe(403);
});
