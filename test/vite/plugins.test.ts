/** The plugins of `hearsay/vite` in a real Vite. test/e2e/browser/apps.test.ts tests them with a browser. */
import { once } from 'node:events';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { dirname, join } from 'node:path';
import { build, createLogger, createServer, type InlineConfig, type Plugin, preview } from 'vite';
import { expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { SUBPROTOCOL } from '../../src/transport/contract.ts';
import { hearsay, offline } from '../../src/vite/index.ts';
import { eventually } from '../support/eventually.ts';
import { afterEachTidy, later, openStore, temporaryDir } from '../support/stores.ts';

afterEachTidy();

function configOf(root: string, plugin: Plugin, logged: string[] = []): InlineConfig {
  const log = (text: string): void => void logged.push(text);
  const customLogger = { ...createLogger('silent'), warn: log, error: log };
  const where = { host: '127.0.0.1', port: 0 };
  return { root, configFile: false, customLogger, logLevel: 'warn', plugins: [plugin], server: where, preview: where };
}

const originOf = ({ httpServer }: { httpServer: { address(): unknown } | null }): string =>
  `http://127.0.0.1:${(httpServer?.address() as AddressInfo | undefined)?.port}`;

async function startVite(config: InlineConfig) {
  const server = await createServer(config);
  later(() => server.close());
  return server.listen();
}

async function leafOf(origin: string) {
  const leaf = await openStore({ storage: 'memory', role: 'leaf', join: [origin] });
  await leaf.synced();
  return leaf;
}

test("the node syncs through Vite's port, and keeps its data across a restart and for the preview", async () => {
  const root = temporaryDir();
  const logged: string[] = [];
  const config = configOf(root, hearsay(), logged);
  const server = await startVite(config);
  const writer = await leafOf(originOf(server));
  await writer.with({ w: 'one' }).register('drink').set('tea');
  await writer.close();

  await server.restart();
  const reader = await leafOf(originOf(server));
  expect(reader.register('drink').get()).toBe('tea');
  await reader.close();
  await server.close();

  mkdirSync(join(root, 'dist'));
  const previewing = await preview(config);
  later(() => previewing.close());
  expect((await leafOf(originOf(previewing))).register('drink').get()).toBe('tea');
  expect(logged).toEqual([]);
});

test("only the server's own pages may sync, and the HTTP API is not forwarded", async () => {
  const origin = originOf(await startVite(configOf(temporaryDir(), hearsay({ storage: 'memory' }))));
  const outcomeOf = async (headers: Record<string, string>): Promise<string> => {
    const socket = new WebSocket(`${origin}/v1/sync`, SUBPROTOCOL, { headers });
    later(() => socket.terminate());
    socket.on('open', () => socket.send('not a message'));
    return String((await once(socket, 'close'))[1]).split(':')[0] as string;
  };
  expect(await outcomeOf({ origin })).toBe('BadMessage');
  expect(await outcomeOf({ origin: 'http://other.test' })).toBe('OriginForbidden');
  expect(await outcomeOf({ origin: 'http://other.test', host: 'other.test' })).toBe('OriginForbidden');
  expect((await fetch(`${origin}/v1/status`)).status).toBe(404);
});

test("Vite serves no file of a node's directory, and still hides what it hides by default", async () => {
  const root = temporaryDir();
  const paths = ['.hearsay/cluster.key', 'data (1)/note.txt', '.env', 'public.txt'];
  for (const path of paths) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), 'x');
  }
  const origin = originOf(await startVite(configOf(root, hearsay({ dir: 'data (1)' }))));
  const statuses = await Promise.all(paths.map(async (path) => (await fetch(`${origin}/${path}`)).status));
  expect(statuses).toEqual([403, 403, 403, 200]);
});

test('if the node cannot start, Vite says why and still serves the app', async () => {
  const root = temporaryDir();
  writeFileSync(join(root, 'index.html'), '<title>app</title>');
  await openStore({ dir: join(root, 'taken') });
  const logged: string[] = [];
  const origin = originOf(await startVite(configOf(root, hearsay({ dir: 'taken' }), logged)));
  await eventually(() => expect(logged).toEqual([expect.stringMatching(/the node did not start.*taken/)]));
  expect(await (await fetch(origin)).text()).toContain('<title>app</title>');
  await expect(once(new WebSocket(`${origin}/v1/sync`, SUBPROTOCOL), 'open')).rejects.toThrow();
});

test('the service worker lists the files of the build, except large and hidden ones, and changes with them', async () => {
  const root = temporaryDir();
  mkdirSync(join(root, 'public'));
  writeFileSync(join(root, 'index.html'), '<head></head>');
  for (const name of ['50% #1.txt', '.hidden']) writeFileSync(join(root, 'public', name), 'x');
  writeFileSync(join(root, 'public/film.mp4'), Buffer.alloc(10 * 2 ** 20 + 1));
  const logged: string[] = [];
  const built = async (base: string): Promise<string[]> => {
    await build({ ...configOf(root, offline(), logged), base });
    return ['hearsay-sw.js', 'index.html'].map((name) => readFileSync(join(root, 'dist', name), 'utf8'));
  };
  const [worker, page] = await built('/app/');
  expect(worker).toContain(JSON.stringify(['./50%25 %231.txt', './hearsay-offline.js', './index.html']));
  expect(page).toContain('src="/app/hearsay-offline.js"');
  expect(logged).toEqual([expect.stringContaining('film.mp4 is larger than 10 MiB')]);
  writeFileSync(join(root, 'public/50% #1.txt'), 'y');
  expect((await built('/app/'))[0]).not.toBe(worker);
  expect((await built('./'))[1]).toContain('src="hearsay-offline.js"');
});
