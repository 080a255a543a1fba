/**
 * The recipes of docs/apps/SERVER-RENDERING.md, in real builds of Next.js and SvelteKit, and in Chromium. Their files are taken from
 * the page. The frameworks are installed from the registry, because Next.js is too large for every `npm ci`.
 */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import type { BrowserContext, Page } from 'playwright-core';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import manifest from '../../../../package.json' with { type: 'json' };
import { collection, defineCollection } from '../../../../src/app/collections/index.ts';
import { generateKey } from '../../../../src/index.ts';
import { appEnvironment } from '../../../support/templates/apps.ts';
import { findBrowser, Profile, removed } from '../../../support/browser/browser.ts';
import { eventually } from '../../../support/eventually.ts';
import { sectionOf } from '../../../support/reference/markdown.ts';
import { install, repository } from '../../../support/templates/package.ts';
import { freePort } from '../../../support/network/ports.ts';
import { type Proxy, startProxy } from '../../../support/network/proxy.ts';
import { afterEachTidy, later, openStore } from '../../../support/stores.ts';
import { needs } from '../../../support/tools.ts';

afterEachTidy();

const GUIDE = readFileSync(join(repository, 'docs/apps/SERVER-RENDERING.md'), 'utf8');

/** The code blocks whose first line names their file. */
const filesIn = (markdown: string): Record<string, string> =>
  Object.fromEntries(
    Array.from(markdown.matchAll(/^```\w+\n(?:\/\/|<!--) (\S+)[^\n]*\n(.*?)^```/gms), ([, path, text]) => [path, text]),
  );

const SHARED = filesIn(GUIDE)['lib/todos.js'] as string;

/** The guide leaves the session and the token route to the app. */
const SESSION = `
  import { issueToken } from 'hearsay';
  export function sessionOf(cookies) {
    const cookie = cookies.get('user');
    const user = cookie?.value ?? cookie ?? 'guest';
    return { user, token: issueToken(process.env.HEARSAY_KEY, { user, write: ['todos/'] }) };
  }`;

const COUNT_VISITS = `
  import { open } from 'hearsay';
  export async function GET() {
    const store = await (globalThis.store ??= open({ dir: process.env.STORE_DIR }));
    await store.counter('visits').add(1);
    return new Response(String(store.counter('visits').get()));
  }`;

const pinned = (...names: (keyof typeof manifest.devDependencies)[]): string[] =>
  names.map((name) => `${name}@${manifest.devDependencies[name]}`);

const NEXT = 'node_modules/next/dist/bin/next';
const VITE = 'node_modules/vite/bin/vite.js';

const FRAMEWORKS = [
  {
    name: 'Next.js',
    packages: ['next@16.5.3', ...pinned('react', 'react-dom')],
    build: [NEXT, 'build'],
    start: [NEXT, 'start', '--hostname', '127.0.0.1'],
    files: {
      'lib/todos.js': SHARED,
      'lib/session.js': SESSION,
      'app/api/token/route.js': `
        import { cookies } from 'next/headers';
        import { sessionOf } from '../../../lib/session.js';
        export const GET = async () => new Response(sessionOf(await cookies()).token);`,
      'app/api/visits/route.js': COUNT_VISITS,
    },
  },
  {
    name: 'SvelteKit',
    packages: [
      '--save-dev',
      '@sveltejs/adapter-node@5.5.8',
      ...pinned('@sveltejs/kit', '@sveltejs/vite-plugin-svelte', 'svelte', 'vite'),
    ],
    build: [VITE, 'build'],
    start: ['build/index.js'],
    dev: [VITE, 'dev', '--host', '127.0.0.1', '--strictPort', '--port'],
    files: {
      'svelte.config.js': `import adapter from '@sveltejs/adapter-node'; export default { kit: { adapter: adapter() } };`,
      'vite.config.js': `
        import { sveltekit } from '@sveltejs/kit/vite';
        import { hearsay } from 'hearsay/vite';
        export default { plugins: [sveltekit(), hearsay()] };`,
      'src/app.html':
        '<!doctype html><html><head>%sveltekit.head%</head><body><div>%sveltekit.body%</div></body></html>',
      'src/lib/todos.js': SHARED,
      'src/lib/server/session.js': SESSION,
      'src/routes/api/token/+server.js': `
        import { sessionOf } from '$lib/server/session.js';
        export const GET = ({ cookies }) => new Response(sessionOf(cookies).token);`,
      'src/routes/api/visits/+server.js': COUNT_VISITS,
    },
  },
];

/** Installs a copy of the built package. Through a link, the app would find the repository's React and Svelte. */
async function installWith(app: string, packages: readonly string[]): Promise<string | undefined> {
  const copy = `${app}-hearsay`;
  for (const build of ['node', 'browser', 'bin', 'console'])
    cpSync(join(repository, 'dist', build), join(copy, 'dist', build), { recursive: true });
  writeFileSync(join(copy, 'package.json'), JSON.stringify({ ...manifest, scripts: {} }));
  return install(app, copy, ['--install-links', '--ignore-scripts', ...packages]);
}

/** Runs in the page. It notes each number of rows that the page shows. */
function recordCounts(): void {
  const counts: number[] = [];
  const record = (): void => {
    const { length } = document.querySelectorAll('li');
    if (document.readyState !== 'loading' && length !== counts.at(-1)) counts.push(length);
  };
  document.addEventListener('readystatechange', record);
  new MutationObserver(record).observe(document, { childList: true, subtree: true });
  Object.assign(globalThis, { counts });
}

const countsIn = (page: Page): Promise<number[]> => page.evaluate('counts');
const shows = (page: Page, count: number) => eventually(async () => expect((await countsIn(page)).at(-1)).toBe(count));

const todos = defineCollection('todos', { title: '', done: false });
const command = findBrowser();

describe.skipIf(command === undefined).each(FRAMEWORKS)('$name', ({ name, packages, build, start, dev, files }) => {
  const key = generateKey().text();
  const undo: (() => unknown)[] = [];
  /** From the browser to the app's server and to the node, and from that server to the node. */
  let toApp: Proxy, toNode: Proxy, serverToNode: Proxy;
  let app: string;
  let env: NodeJS.ProcessEnv;
  let browser: BrowserContext;
  let unreachable: string | undefined;
  let userCount = 0;

  /** Resolves once the server listens. */
  async function serve(args: readonly string[], port: number): Promise<void> {
    const variables = { HOST: '127.0.0.1', PORT: String(port), STORE_DIR: join(app, '..', `store-${port}`) };
    const child = spawn(process.execPath, args, {
      cwd: app,
      env: { ...env, ...variables },
      stdio: ['pipe', 'ignore', 'inherit'],
    });
    const ended = once(child, 'exit');
    undo.push(() => child.kill('SIGKILL') && ended);
    await eventually(() => once(connect(port, '127.0.0.1').end().resume(), 'connect'));
  }

  beforeAll(async () => {
    const root = mkdtempSync(join(tmpdir(), 'hearsay-test-'));
    undo.push(() => removed(root));
    app = join(root, 'app');
    unreachable = await installWith(app, packages);
    if (!needs(`access to a registry: ${unreachable}`, unreachable === undefined)) return;
    for (const [path, text] of Object.entries({ ...files, ...filesIn(sectionOf(GUIDE, name)) })) {
      mkdirSync(dirname(join(app, path)), { recursive: true });
      writeFileSync(join(app, path), text as string);
    }
    [toApp, toNode, serverToNode] = await Promise.all([startProxy(0), startProxy(0), startProxy(0)]);
    for (const proxy of [toApp, toNode, serverToNode]) undo.push(() => proxy.close());
    env = {
      ...appEnvironment,
      NEXT_TELEMETRY_DISABLED: '1',
      HEARSAY_KEY: key,
      HEARSAY_URL: serverToNode.url,
      NEXT_PUBLIC_HEARSAY_URL: toNode.url,
      PUBLIC_HEARSAY_URL: toNode.url,
    };
    await promisify(execFile)(process.execPath, build, { cwd: app, env });
    toApp.targetPort = await freePort();
    await serve(start, toApp.targetPort);
    const profile = new Profile(command as string);
    undo.push(() => profile.end());
    browser = await profile.start();
    await browser.addInitScript(recordCounts);
  }, 1_800_000);

  afterAll(async () => {
    for (const step of undo.toReversed()) await step();
  });

  beforeEach(({ skip }) => skip(unreachable !== undefined, unreachable));

  /** The test fails if the page logs an error or a warning, as both frameworks do for a hydration mismatch. */
  async function visit(): Promise<Page> {
    const page = await browser.newPage();
    const problems: string[] = [];
    page.on('pageerror', (error) => problems.push(String(error)));
    page.on('console', (line) => ['error', 'warning'].includes(line.type()) && problems.push(line.text()));
    later(async () => {
      await page.close();
      expect(problems.filter((text) => !/^(WebSocket connection|Failed to load resource)/.test(text))).toEqual([]);
    });
    await page.goto(toApp.url);
    return page;
  }

  /** Returns a new member's 10 rows, of which the device of a new user has 5. */
  async function returningDevice() {
    // A device also dials the addresses that a member advertises.
    const addresses = [toNode.url];
    const member = await openStore({ storage: 'memory', key, addresses, listen: { port: 0, cors: [toApp.url] } });
    toNode.targetPort = serverToNode.targetPort = member.port as number;
    for (const proxy of [toApp, toNode, serverToNode]) proxy.mend();
    await browser.addCookies([{ name: 'user', value: `user${userCount++}`, url: toApp.url }]);
    const rows = collection(member, todos);
    const add = (count: number) => Promise.all(Array.from({ length: count }, () => rows.insert({ title: 'Walk' })));
    await add(3);
    const page = await visit();
    await add(1);
    await shows(page, 4);
    // A device uploads only what it has stored.
    await page.click('button');
    await eventually(() => expect(rows.count().get()).toBe(5));
    expect(await countsIn(page)).toEqual([3, 4, 5]);
    await page.close();
    await add(5);
    return rows;
  }

  test("a returning device shows the server's rows, and never its older ones", async () => {
    const rows = await returningDevice();
    const html = await (await fetch(toApp.url)).text();
    expect(html.match(/<li>/g)).toHaveLength(10);
    const page = await visit();
    await rows.insert({ title: 'Rest' });
    await shows(page, 11);
    expect(await countsIn(page)).toEqual([10, 11]);
  });

  test('without a network, an open page keeps working, and a new one does not load', async () => {
    const rows = await returningDevice();
    const page = await visit();
    await rows.insert({ title: 'Rest' });
    await shows(page, 11);
    for (const proxy of [toApp, toNode]) proxy.cut();
    await page.click('button');
    await shows(page, 12);
    await expect(visit()).rejects.toThrow('net::ERR_');
    expect(rows.count().get()).toBe(11);
    for (const proxy of [toApp, toNode]) proxy.mend();
    await eventually(() => expect(rows.count().get()).toBe(12));
  });

  test.each([
    ['the device', [10, 5, 10]],
    ['the device and the server', [0, 5, 10]],
  ])('if %s cannot reach the node, the page shows %j rows', async (who, counts) => {
    await returningDevice();
    toNode.cut();
    if (who !== 'the device') serverToNode.cut();
    const page = await visit();
    await shows(page, 5);
    toNode.mend();
    await shows(page, 10);
    expect(await countsIn(page)).toEqual(counts);
  });

  const countVisit = async (port: number): Promise<string> =>
    (await fetch(`http://127.0.0.1:${port}/api/visits`)).text();

  test('a server module opens a store on disk', async () => {
    expect(await countVisit(toApp.targetPort)).toBe('1');
  });

  test.runIf(dev)('the development server renders the page, and opens a store on disk', async () => {
    await returningDevice();
    const port = await freePort();
    await serve([...(dev ?? []), String(port)], port);
    expect(await countVisit(port)).toBe('1');
    expect((await (await fetch(`http://127.0.0.1:${port}`)).text()).match(/<li>/g)).toHaveLength(10);
  });
});
