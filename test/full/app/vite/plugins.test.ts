/** The plugins of `hearsay/vite` in a real Vite. test/full/e2e/browser/apps.test.ts and offline.test.ts test them with a browser. */
import { once } from 'node:events';
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { runInNewContext } from 'node:vm';
import { build, createLogger, createServer, type InlineConfig, type Plugin, preview } from 'vite';
import { expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { Client } from '../../../../src/api/client/index.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import { generateKey, issueToken, type Store } from '../../../../src/index.ts';
import { SUBPROTOCOL } from '../../../../src/platform/transport/contract.ts';
import { type DevNodeOptions, hearsay, offline } from '../../../../src/app/vite/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { ask } from '../../../support/api/http-fake.ts';
import { reservePort } from '../../../support/network/ports.ts';
import { afterEachTidy, later, openStore, temporaryDir, until } from '../../../support/stores.ts';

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

test("spaces, files and locks work through Vite's port", async () => {
  const opened: Store[] = [];
  const plugin = hearsay({ onOpen: (store) => opened.push(store) });
  const origin = originOf(await startVite(configOf(temporaryDir(), plugin)));
  const home = await leafOf(origin);
  const [node] = opened as [Store];
  await node.spaces.enable({ copies: 3 });
  await node.agreement.init();
  // A leaf also dials the advertised address, which is Vite's.
  expect(home.status().members.flatMap(({ addresses }) => addresses)).toEqual([origin]);

  const team = await openStore({ storage: 'memory', role: 'leaf', space: 'team:7', join: [origin] });
  await team.with({ w: 'one' }).register('drink').set('tea');
  expect((await node.space('team:7')).register('drink').get()).toBe('tea');
  await filesOf(home).put('photo', new Blob(['pixels']));
  await home.synced();
  expect(await (await filesOf(node).get('photo'))?.text()).toBe('pixels');
  expect(await home.lock('report', () => 'held')).toBe('held');
});

test('the error of a server function is printed with its stack, unless the app has a logger', async () => {
  const key = generateKey();
  const functions = {
    slug() {
      throw new Error('my-own-bug');
    },
  };
  const printedWith = async (options: DevNodeOptions): Promise<string[]> => {
    const logged: string[] = [];
    const plugin = hearsay({ storage: 'memory', key, alone: true, functions, ...options });
    const origin = originOf(await startVite(configOf(temporaryDir(), plugin, logged)));
    const client = new Client(origin, { token: issueToken(key, { user: 'ann' }) });
    await expect(client.call('slug')).rejects.toMatchObject({ code: 'Internal' });
    return logged;
  };
  expect(await printedWith({})).toEqual([expect.stringMatching(/slug failed.*my-own-bug.*plugins\.test\.ts/s)]);
  const own: string[] = [];
  const logger = { debug() {}, info() {}, warn() {}, error: (_: unknown, message: string) => void own.push(message) };
  expect([await printedWith({ logger }), own]).toEqual([[], ['request failed']]);
});

test('the console keeps its port across restarts, unless another program has taken it', async () => {
  const root = temporaryDir();
  const ports: number[] = [];
  const start = async () => {
    const { length } = ports;
    const server = await startVite(
      configOf(root, hearsay({ onOpen: (store) => ports.push(Number(store.consolePort)) })),
    );
    await until(() => ports.length > length);
    return server;
  };
  const server = await start();
  const [port] = ports as [number];
  await reservePort(port);
  await server.restart();
  await until(() => ports.length === 2);
  await server.close();
  // An edit of the configuration creates the plugin again.
  await (await start()).close();
  expect(ports).toEqual([port, port, port]);

  await openStore({ storage: 'memory', listen: { port } });
  await start();
  expect(ports[3]).not.toBe(port);
  expect((await fetch(`http://127.0.0.1:${ports[3]}/healthz`)).status).toBe(200);
});

/** The node closes an accepted connection with `BadMessage`, because of the text that is sent. */
const ACCEPTED = 'BadMessage';
const FORBIDDEN = 'OriginForbidden';

async function outcomeOf(server: string, headers: Record<string, string>): Promise<string> {
  const socket = new WebSocket(`${server}/v1/sync`, SUBPROTOCOL, { headers });
  later(() => socket.terminate());
  socket.on('open', () => socket.send('not a message'));
  return String((await once(socket, 'close'))[1]).split(':')[0] as string;
}

const pageAt = (host: string): Record<string, string> => ({ host, origin: `http://${host}` });

async function viteAllowing(allowedHosts: string[] | true, options: DevNodeOptions = {}): Promise<string> {
  const config = configOf(temporaryDir(), hearsay({ storage: 'memory', ...options }));
  return originOf(await startVite({ ...config, server: { ...config.server, allowedHosts } }));
}

test("only the server's own pages may sync, and the HTTP API is not forwarded", async () => {
  const origin = await viteAllowing([]);
  expect(await outcomeOf(origin, { origin })).toBe(ACCEPTED);
  expect(await outcomeOf(origin, { origin: 'http://other.test' })).toBe(FORBIDDEN);
  expect(await outcomeOf(origin, { origin: 'http://other.localhost' })).toBe(FORBIDDEN);
  expect(await outcomeOf(origin, pageAt('other.test'))).toBe(FORBIDDEN);
  expect((await fetch(`${origin}/v1/status`)).status).toBe(404);
});

test('a page may sync under exactly the host names that Vite serves', async () => {
  const origin = await viteAllowing(['laptop.test', '.tunnel.test']);
  const allowed = [
    'app.localhost:5173',
    '192.0.2.7:5173',
    '[fd00::7]:5173',
    'laptop.test',
    'tunnel.test',
    'a.tunnel.test',
  ];
  const others = ['applocalhost', 'localhost.other.test', '192.0.2.7.other.test', 'a.laptop.test', 'atunnel.test'];
  for (const host of [...allowed, ...others]) {
    const { status } = await ask(Number(new URL(origin).port), '/@vite/client', { headers: { host } });
    const expected = allowed.includes(host) ? [200, ACCEPTED] : [403, FORBIDDEN];
    expect([status, await outcomeOf(origin, pageAt(host))], host).toEqual(expected);
  }
  const tunnelled = (host: string) => ({ host, origin: `https://${host}`, 'x-forwarded-proto': 'https' });
  expect(await outcomeOf(origin, tunnelled('a.tunnel.test'))).toBe(ACCEPTED);
  expect(await outcomeOf(origin, tunnelled('other.test'))).toBe(FORBIDDEN);
});

test.each([false, true])('another device needs the link in the terminal (devSignIn: %s)', async (devSignIn) => {
  const logged: string[] = [];
  const config = configOf(temporaryDir(), hearsay({ devSignIn }), logged);
  const server = await startVite(config);
  const isAdmitted = async (cookie: string): Promise<boolean> => {
    const [origin, headers] = [originOf(server), { 'x-forwarded-for': '192.0.2.7', cookie }];
    if (devSignIn) return (await fetch(`${origin}/dev/token?user=ann`, { method: 'POST', headers })).ok;
    return (await outcomeOf(origin, { ...pageAt('192.0.2.1:5173'), ...headers }).catch(String)) === ACCEPTED;
  };
  expect(await isAdmitted('hearsay-dev-undefined=1')).toBe(false);
  expect((await fetch(`${originOf(server)}/v1/dev/aaaaaaaaaa`)).status).toBe(404);

  const [path] = /\/v1\/dev\/\w+/.exec(logged.join()) ?? [];
  const { headers } = await fetch(`${originOf(server)}${path}`, { redirect: 'manual' });
  expect(headers.get('location')).toBe('/');
  await server.restart();
  expect(await isAdmitted(`other=1; ${headers.get('set-cookie')?.split(';')[0]}`)).toBe(true);
});

test('`allowedHosts: true` does not open a node without a key to DNS rebinding', async () => {
  expect(await outcomeOf(await viteAllowing(true), pageAt('other.test'))).toBe(FORBIDDEN);
  expect(await outcomeOf(await viteAllowing(true, { key: generateKey() }), pageAt('other.test'))).toBe(ACCEPTED);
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
  expect(JSON.parse(/^const FILES = (.*);$/m.exec(worker as string)?.[1] as string)).toMatchObject([
    { url: './50%25 %231.txt', isNeeded: false },
    { url: './hearsay-offline.js', isNeeded: true },
    { url: './index.html', isNeeded: true },
  ]);
  expect(page).toContain('src="/app/hearsay-offline.js"');
  expect(logged).toEqual([expect.stringContaining('film.mp4 is larger than 10 MiB')]);
  writeFileSync(join(root, 'public/50% #1.txt'), 'y');
  expect((await built('/app/'))[0]).not.toBe(worker);
  expect((await built('./'))[1]).toContain('src="hearsay-offline.js"');
});

test.each<[string, InlineConfig, RegExp | undefined]>([
  ['a page', {}, undefined],
  ['a server', { build: { ssr: 'main.js' } }, undefined],
  [
    'scripts for the pages of a backend',
    { build: { rolldownOptions: { input: '/main.js' } } },
    /no page of this build/,
  ],
  [
    'a library in two formats',
    { build: { lib: { entry: 'main.js', formats: ['es', 'cjs'] } } },
    /no page of this build/,
  ],
  ['a page whose files are on another host', { base: 'https://cdn.example/' }, /`base` is a full URL/],
])('a build of %s warns once if it will not load offline', async (_, config, warning) => {
  const root = temporaryDir();
  writeFileSync(join(root, 'index.html'), '<script type="module" src="/main.js"></script>');
  writeFileSync(join(root, 'main.js'), 'console.log(1);');
  const logged: string[] = [];
  await build({ ...configOf(root, offline(), logged), ...config });
  expect(logged).toEqual(warning === undefined ? [] : [expect.stringMatching(warning)]);
});

test('the first install of the service worker waits as long as the page took to load, and an update does not wait', async () => {
  const root = temporaryDir();
  writeFileSync(join(root, 'index.html'), '<head></head>');
  await build(configOf(root, offline()));
  const source = readFileSync(join(root, 'dist/hearsay-offline.js'), 'utf8').replace('import.meta.url', "''");
  const delayOf = (loadMs: number, controller: object | null): unknown =>
    runInNewContext(source, {
      navigator: { serviceWorker: { controller, addEventListener() {} } },
      performance: { now: () => loadMs },
      setTimeout: (_: unknown, delayMs: number) => delayMs,
    });
  expect([delayOf(100, null), delayOf(60_000, null), delayOf(100, {})]).toEqual([100, 4_000, 0]);
});

test("an app's source map leads to hearsay's source", async () => {
  const root = temporaryDir();
  mkdirSync(join(root, 'node_modules'));
  symlinkSync(fileURLToPath(new URL('../../../..', import.meta.url)), join(root, 'node_modules/hearsay'), 'junction');
  writeFileSync(join(root, 'index.html'), `<script type="module">import { open } from 'hearsay'; open({});</script>`);
  const result = await build({ ...configOf(root, hearsay()), build: { sourcemap: true, write: false } });
  const files = [result].flat().flatMap((each) => ('output' in each ? each.output : []));
  const sources = files.flatMap((file) => (file.type === 'chunk' ? (file.map?.sources ?? []) : []));
  expect(sources).toContainEqual(expect.stringMatching(/crdts\/types\/counter\.ts$/));
});

test('a built page preloads the code for tokens, and that for spaces only if the app opens one', async () => {
  const root = temporaryDir();
  mkdirSync(join(root, 'node_modules'));
  symlinkSync(fileURLToPath(new URL('../../../..', import.meta.url)), join(root, 'node_modules/hearsay'), 'junction');
  writeFileSync(join(root, 'index.html'), '<head><script type="module" src="/main.js"></script></head>');
  const preloaded = async (use: string, config: InlineConfig): Promise<string[]> => {
    writeFileSync(join(root, 'main.js'), `import { open } from 'hearsay'; open({}).then((store) => ${use});`);
    await build({ ...configOf(root, hearsay()), ...config });
    const page = readFileSync(join(root, 'dist/index.html'), 'utf8');
    return Array.from(
      page.matchAll(/modulepreload[^>]*href="([^"]*\/(seal|spaces))-[0-9a-f]{8}-/g),
      ([, url]) => url as string,
    ).toSorted();
  };
  expect(await preloaded('store', { base: '/app/' })).toEqual(['/app/assets/seal']);
  expect(await preloaded("store.space('a')", { base: './' })).toEqual(['./assets/seal', './assets/spaces']);
  expect(await preloaded('store', { build: { modulePreload: false } })).toEqual([]);
});

const signIn = (origin: string, user: string, headers = {}): Promise<Response> =>
  fetch(`${origin}/dev/token?${new URLSearchParams({ user })}`, { method: 'POST', headers });

test('devSignIn gives its own pages a token for any name, which outlives a restart', async () => {
  const plugin = hearsay({ devSignIn: (user) => ({ write: [`${user}/`] }) });
  const server = await startVite(configOf(temporaryDir(), plugin));
  const token = await (await signIn(originOf(server), 'Zoë & co')).text();
  await server.restart();
  const origin = originOf(server);
  const leaf = await openStore({ storage: 'memory', role: 'leaf', join: [origin], token });
  await leaf.synced();
  expect(leaf.status().signIn).toMatchObject({ user: 'Zoë & co', write: ['Zoë & co/'] });
  for (const user of ['', 'x'.repeat(300)]) expect((await signIn(origin, user)).status).toBe(400);
  expect((await signIn(origin, 'ann', { 'sec-fetch-site': 'cross-site' })).status).toBe(403);
});

test('devSignIn issues nothing in the preview, in production mode or for another cluster', async () => {
  const config = (): InlineConfig => configOf(temporaryDir(), hearsay({ devSignIn: true }));
  const previewing = await preview({ ...config(), mode: 'development' });
  later(() => previewing.close());
  const servers = [await startVite(config()), await startVite({ ...config(), mode: 'production' }), previewing];
  const answers = await Promise.all(servers.map((server) => signIn(originOf(server), 'ann')));
  expect(answers.map(({ status }) => status)).toEqual([200, 404, 404]);
  for (const other of [{ key: generateKey() }, { join: [originOf(previewing)] }])
    expect(() => hearsay({ devSignIn: true, ...other })).toThrow('a cluster of its own');
});
