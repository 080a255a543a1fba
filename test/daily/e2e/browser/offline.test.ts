/** The service worker of `offline()` in Chromium, with hosts and networks that misbehave. */
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, extname, join } from 'node:path';
import type { Browser } from 'playwright-core';
import { build } from 'vite';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { offline } from '../../../../src/app/vite/index.ts';
import { PAGE_TIMEOUT_MS } from '../../../../src/api/http/static/service-worker.ts';
import { findBrowser, Profile } from '../../../support/browser/browser.ts';
import { eventually } from '../../../support/eventually.ts';
import { afterEachTidy, later } from '../../../support/stores.ts';

afterEachTidy();

const TYPES: Record<string, string> = { '.js': 'text/javascript', '.html': 'text/html' };
const WORKER = '/hearsay-sw.js';

/** Answers a request in place of the static host, or returns false to leave it to the host. */
type Quirk = (path: string, response: ServerResponse) => unknown;

const html = (response: ServerResponse, text: string, status = 200): unknown =>
  response.writeHead(status, { 'content-type': 'text/html' }).end(text);
const redirect = (response: ServerResponse, location: string): unknown => response.writeHead(308, { location }).end();

const none: Quirk = () => false;
const gone: Quirk = (_, response) => response.destroy();
const hanging: Quirk = () => true;
const failing =
  (status: number): Quirk =>
  (_, response) =>
    html(response, '<title>error</title>', status);
const portal: Quirk = (_, response) => html(response, '<title>portal</title>');
const only =
  (pattern: RegExp, quirk: Quirk): Quirk =>
  (path, response) =>
    pattern.test(path) && quirk(path, response);

const command = findBrowser();

describe.skipIf(command === undefined)('offline()', () => {
  let folder: string;
  let profile: Profile;
  let browser: Browser;
  const textOf = (version: string, path: string): string => readFileSync(join(folder, version, 'dist', path), 'utf8');

  /** The app sets its title from a chunk that it loads on demand. */
  async function buildApp(version: string, opensFromCache = false): Promise<void> {
    const root = join(folder, version);
    const sources = {
      'index.html': '<!doctype html><title>loading</title><script type="module" src="/main.js"></script>',
      'main.js':
        "import('./lazy.js').then(({ title }) => (document.title = title), () => (document.title = 'broken'));",
      'lazy.js': `export const title = 'app ${version}';`,
      'public/about.html': '<!doctype html><title>about</title>',
      'public/docs/index.html': '<!doctype html><title>docs</title>',
      'public/data.txt': version,
      'public/_headers': '/*',
    };
    for (const [path, text] of Object.entries(sources)) {
      mkdirSync(dirname(join(root, path)), { recursive: true });
      writeFileSync(join(root, path), text);
    }
    await build({ root, configFile: false, logLevel: 'error', plugins: [offline({ opensFromCache })] });
  }

  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'hearsay-offline-'));
    for (const version of ['one', 'two', 'three']) await buildApp(version);
    for (const version of ['four', 'five']) await buildApp(version, true);
    browser = (await (profile = new Profile(command as string)).start()).browser() as Browser;
  });
  afterAll(async () => {
    await profile.end();
    rmSync(folder, { recursive: true });
  });

  /** Starts a host that answers unknown paths with index.html, and installs its worker in a new browser context. */
  async function visit(quirk = none) {
    const host = { version: 'one', quirk };
    const server = createServer(({ url = '' }, response) => {
      const path = url.split('?')[0] as string;
      response.setHeader('cache-control', 'no-store');
      if (path === '/blank') return void html(response, '');
      if (host.quirk(path, response) !== false) return;
      const file = [path, `${path}.html`, `${path}/index.html`, 'index.html']
        .map((each) => join(folder, host.version, 'dist', each))
        .find((each) => existsSync(each) && statSync(each).isFile()) as string;
      response.writeHead(200, { 'content-type': TYPES[extname(file)] ?? 'text/plain' }).end(readFileSync(file));
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const context = await browser.newContext();
    later(async () => {
      await context.close();
      server.closeAllConnections();
      server.close();
    });
    const [control, page] = [await context.newPage(), await context.newPage()];
    await control.goto(`${origin}/blank`);

    /** Installs the host's current worker, and resolves with the state in which that ends. */
    const install = (): Promise<string> =>
      control.evaluate(async (url) => {
        const known = await navigator.serviceWorker.getRegistration();
        const registration = await (known?.update() ?? navigator.serviceWorker.register(url));
        const worker = (registration.installing ?? registration.waiting ?? registration.active) as ServiceWorker;
        while (worker.state !== 'activated' && worker.state !== 'redundant')
          await new Promise((resolve) => worker.addEventListener('statechange', resolve, { once: true }));
        return worker.state;
      }, WORKER);
    const titleAt = async (path: string): Promise<string> => {
      await page.goto(origin + path);
      await page.waitForFunction(() => document.title !== 'loading');
      return page.title();
    };
    const deploy = (version: string, during = none): Promise<string> => {
      Object.assign(host, { version, quirk: during });
      return install();
    };
    const cachedText = (path: string) => control.evaluate(async (url) => (await caches.match(url))?.text(), path);
    expect(await install()).toBe('activated');
    return { host, page, control, titleAt, deploy, cachedText };
  }

  test.each([
    ['is gone', gone],
    ['hangs', hanging],
    ['is a proxy that answers 502', failing(502)],
  ])('pages and deep links load while the network %s', async (_, quirk) => {
    const { host, titleAt } = await visit();
    host.quirk = quirk;
    expect([await titleAt('/'), await titleAt('/todo/5?x=1'), await titleAt('/about.html')]).toEqual([
      'app one',
      'app one',
      'about',
    ]);
  });

  test('with opensFromCache, only a reload or a link with parameters asks the host for the page', async () => {
    const { host, page, control, titleAt, deploy } = await visit();
    expect(await deploy('four')).toBe('activated');
    const blank = control.url();
    await control.goto('about:blank');
    let requestCount = 0;
    host.version = 'five';
    // The new worker stays out of reach for now.
    host.quirk = (path, response) => {
      if (path === '/') requestCount++;
      return path === WORKER && gone(path, response);
    };
    expect([await titleAt('/#/route'), requestCount]).toEqual(['app four', 0]);
    await page.reload();
    await page.waitForFunction(() => document.title === 'app five');
    for (const path of ['/?code=1', '/#invite=1']) {
      await page.goto('about:blank');
      expect(await titleAt(path)).toBe('app five');
    }
    await control.goto(blank);
    await eventually(async () => expect(await deploy('five')).toBe('activated'));
    host.quirk = gone;
    expect([await titleAt('/about'), await titleAt('/')]).toEqual(['about', 'app five']);
  });

  test('a slow route, a 404 and a redirect of a host that is up reach the user', async () => {
    const { host, titleAt } = await visit();
    let answer = (): unknown => undefined;
    host.quirk = (path, response) => {
      if (path === '/export') return (answer = () => html(response, '<title>export</title>'));
      // The export outlasts the time for which the worker waits for a page, or for its probe.
      if (response.req.method === 'HEAD') return response.end(() => setTimeout(answer, PAGE_TIMEOUT_MS));
      if (path === '/') return redirect(response, '/about.html');
      return path === '/nothing' && failing(404)(path, response);
    };
    expect([await titleAt('/export'), await titleAt('/nothing'), await titleAt('/')]).toEqual([
      'export',
      'error',
      'about',
    ]);
  });

  test('pages of a host that redirects to clean URLs load offline under both names', async () => {
    const { host, page, titleAt } = await visit((path, response) => {
      const clean = path.replace(/(?<=.)(\.html|\/)$/, '');
      return clean !== path && redirect(response, clean);
    });
    host.quirk = gone;
    for (const path of ['/about.html', '/about']) expect(await titleAt(path)).toBe('about');
    for (const path of ['/docs/index.html', '/docs/', '/docs?x=1']) expect(await titleAt(path)).toBe('docs');
    expect(page.url()).toMatch(/\/docs\/\?x=1$/);
  });

  test('a host may inject a script into pages, and serve index.html only by its name', async () => {
    const { host, titleAt } = await visit((path, response) => {
      if (path.endsWith('/')) return failing(403)(path, response);
      return path.endsWith('.html') && html(response, `${textOf('one', path)}<script>0</script>`);
    });
    host.quirk = gone;
    expect([await titleAt('/'), await titleAt('/about'), await titleAt('/docs/')]).toEqual([
      'app one',
      'about',
      'docs',
    ]);
  });

  const fallback: Quirk = (_, response) => html(response, textOf('one', 'index.html'));

  test.each([
    ['404', failing(404)],
    ['index.html', fallback],
  ])('files that the host answers with %s are left out, also in an update', async (_, quirk) => {
    const hiding = only(/_headers|about/, quirk);
    const { host, titleAt, deploy, cachedText } = await visit(hiding);
    expect(await deploy('two', hiding)).toBe('activated');
    host.quirk = gone;
    expect(await titleAt('/')).toBe('app two');
    expect([await cachedText('/_headers'), await cachedText('/about.html')]).toEqual([undefined, undefined]);
  });

  test('a first install keeps what it gets, and the next page load fetches the rest', async () => {
    const { host, titleAt, cachedText } = await visit(only(/data/, failing(503)));
    host.quirk = gone;
    expect([await titleAt('/'), await cachedText('/data.txt')]).toEqual(['app one', undefined]);
    host.quirk = none;
    await titleAt('/');
    await eventually(async () => expect(await cachedText('/data.txt')).toBe('one'));
  });

  const truncated: Quirk = (_, response) =>
    response.writeHead(200, { 'content-length': 999 }).write('ex', () => response.destroy()) || true;

  test.each([
    ['a chunk gives 404', only(/lazy/, failing(404))],
    ['a chunk is answered with index.html', only(/lazy/, fallback)],
    ['a chunk is cut off', only(/lazy/, truncated)],
    ['a public file gives 503', only(/data/, failing(503))],
    ['index.html is still the old one', only(/^\/(index.html)?$/, fallback)],
    ['a portal answers all but the worker', only(/^(?!\/hearsay-sw)/, portal)],
  ])('an update waits while %s', async (_, quirk) => {
    const { host, control, titleAt, deploy } = await visit();
    expect(await deploy('two', quirk)).toBe('redundant');
    host.quirk = gone;
    expect(await titleAt('/')).toBe('app one');
    expect(await control.evaluate(() => caches.keys())).toHaveLength(1);
    await eventually(async () => expect(await deploy('two')).toBe('activated'));
    host.quirk = gone;
    await eventually(async () => expect(await titleAt('/')).toBe('app two'));
  });

  test("a portal's page is never cached", async () => {
    const { host, titleAt, cachedText } = await visit(only(/data|about/, failing(404)));
    host.quirk = portal;
    expect(await titleAt('/')).toBe('portal');
    host.quirk = gone;
    expect(await titleAt('/')).toBe('app one');
    expect([await cachedText('/data.txt'), await cachedText('/about.html')]).toEqual([undefined, undefined]);
  });

  test('the caches of the current and the previous build are kept, also after a rollback', async () => {
    const { control, deploy } = await visit();
    for (const version of ['two', 'one', 'three']) expect(await deploy(version)).toBe('activated');
    const versions = await control.evaluate(async () =>
      Promise.all(
        (await caches.keys()).map(async (cacheName) => (await caches.match('/data.txt', { cacheName }))?.text()),
      ),
    );
    expect(versions).toEqual(['one', 'three']);
  });
});
