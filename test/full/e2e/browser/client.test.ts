/**
 * `hearsay/client` in a cross-origin page, and the sign-in of a page that a node serves. Needs Chromium; `CHROMIUM`
 * overrides its path.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { expect, onTestFinished, test } from 'vitest';
import { AS_SHIPPED } from '../../../../bench/apps/bundle.ts';
import { createToken } from '../../../../src/platform/auth/issuer.ts';
import { generateKey, open } from '../../../../src/index.ts';
import { findBrowser } from '../../../support/browser/browser.ts';

const repository = fileURLToPath(new URL('../../../..', import.meta.url));

const browser = findBrowser();
if (browser === undefined) console.log('pages in a browser: not run, there is no chromium here');

/** Resolves once the folder is gone: those who are killed may write into it for another moment. */
async function removed(folder: string): Promise<void> {
  for (;;) {
    try {
      return rmSync(folder, { recursive: true, force: true });
    } catch {
      await nextTurn();
    }
  }
}

/** Opens a page, until the test has finished. */
function browse(url: string, ...more: readonly string[]): void {
  const folder = mkdtempSync(join(tmpdir(), 'hearsay-browser-'));
  const quiet = ['--disable-background-networking', '--disable-component-update', '--disable-sync', '--no-first-run'];
  const flags = ['--headless', '--no-sandbox', '--disable-gpu', ...quiet, ...more, `--user-data-dir=${folder}`];
  // A group of its own: the browser is many processes.
  const child: ChildProcess = spawn(browser as string, [...flags, url], { stdio: 'ignore', detached: true });
  onTestFinished(async () => {
    process.kill(-(child.pid as number), 'SIGKILL');
    await removed(folder);
  });
}

/** What the page does, and tells the server of the test. */
const script = (url: string, token: string): string => `
  (async () => {
    const client = new hearsay.Client(${JSON.stringify(url)}, { token: ${JSON.stringify(token)} });
    await client.register('app:x').set({ at: new Date(5), big: 12n, bytes: Uint8Array.of(1, 2) });
    const { at, big, bytes } = await client.register('app:x').get();
    const told = [at.getTime(), String(big), ...bytes];
    for (const transport of ['events', 'websocket']) {
      for await (const item of client.watch('app:', { since: 'start', transport })) {
        if (item.event !== 'change') continue;
        told.push(transport, item.key);
        break;
      }
    }
    told.push(await client.register('other').set(1).then(() => 'written', (error) => error.code));
    const sent = [];
    await client.files.put('app:f', new Blob([new Uint8Array(200000), 'end']), { onProgress: ({ bytes }) => sent.push(bytes) });
    told.push(sent.length > 1, sent.at(-1), await (await client.files.get('app:f', { start: -3 })).text());
    told.push(await client.files.put('other', new Blob(['x'])).catch((error) => error.code));
    return told;
  })().then(JSON.stringify, (error) => String(error.stack)).then((body) => fetch('/told', { method: 'POST', body }));`;

test.skipIf(browser === undefined)(
  'a page of another origin reads, writes, watches and uploads with its token',
  async () => {
    const { outputFiles } = await build({
      ...AS_SHIPPED,
      absWorkingDir: repository,
      format: 'iife',
      globalName: 'hearsay',
      entryPoints: ['src/api/client/index.ts'],
    });
    let page = '';
    let tell: (request: IncomingMessage) => void = () => {};
    const told = new Promise<IncomingMessage>((resolve) => (tell = resolve));
    const server = createServer((request, response) => {
      if (request.method === 'POST') tell(request);
      else response.setHeader('content-type', 'text/html; charset=utf-8').end(page);
    });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const key = generateKey();
    const store = await open({ storage: 'memory', key, alone: true, listen: { port: 0, cors: [origin] } });
    const token = createToken(key, { mode: 'write', prefixes: ['app:'], expiresMs: null }).text();
    page = `<!doctype html><script>${outputFiles[0]?.text}</script><script>${script(String(store.address), token)}</script>`;
    onTestFinished(async () => {
      server.closeAllConnections();
      server.close();
      await store.close();
    });
    browse(origin);
    expect(JSON.parse(await text(await told))).toEqual([
      ...[5, '12', 1, 2],
      ...['events', 'app:x', 'websocket', 'app:x'],
      'NotPermitted',
      ...[true, 200_003, 'end', 'NotPermitted'],
    ]);
    expect(store.has('app:x')).toBe(true);
  },
  60_000,
);

/** What the page of an app does that was opened by an invitation. It tells what came of it under a key. */
const guest = (elsewhere: string): string => `
  const ask = (method, path, body, headers) =>
    fetch(path, { method, body: JSON.stringify(body), headers: { 'content-type': 'application/json', ...headers } });
  const synced = (url) => new Promise((resolve) => {
    const socket = new WebSocket(url, 'hearsay.1');
    socket.onmessage = () => resolve('heard');
    socket.onclose = ({ code, reason }) => resolve(code + ' ' + reason.replace(/:.*/, ''));
  });
  const code = new URLSearchParams(location.hash.slice(1)).get('invite');
  const { token } = await (await ask('POST', '/v1/invitations/redeem', { code, name: 'guest' })).json();
  const told = [await synced(location.origin.replace('http', 'ws') + '/v1/sync'), await synced('${elsewhere}')];
  await ask('PUT', '/v1/keys/told', { value: told }, { authorization: 'Bearer ' + token });`;

test.skipIf(browser === undefined)(
  'a page that a node serves under a host name redeems its invitation and syncs; on another origin it gets the reason for the refusal',
  async () => {
    const dir = mkdtempSync(join(tmpdir(), 'hearsay-app-'));
    const other = await open({ storage: 'memory', listen: { port: 0 } });
    const store = await open({ storage: 'memory', key: generateKey(), alone: true, listen: { port: 0, serve: dir } });
    onTestFinished(async () => {
      await Promise.all([store.close(), other.close()]);
      await removed(dir);
    });
    writeFileSync(join(dir, 'index.html'), '<!doctype html><script type="module" src="app.js"></script>');
    writeFileSync(join(dir, 'app.js'), guest(`ws://127.0.0.1:${other.port}/v1/sync`));
    const told = store.watch('told');
    const url = `http://kitchen.example:${store.port}/#invite=${store.createInvitation().code}`;
    browse(url, '--host-resolver-rules=MAP kitchen.example 127.0.0.1');
    for await (const item of told) if (item.type === 'register') break;
    expect(store.register('told').get()).toEqual(['heard', '4000 OriginForbidden']);
    expect(store.tokens()).toMatchObject([{ name: 'guest', mode: 'write' }]);
  },
  60_000,
);
