/** Named spaces in two tabs of Chromium: a Vite build of a team app with `SpaceProvider`, and a page with many spaces. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { build } from 'vite';
import { expect, test } from 'vitest';
import { collection } from '../../../../src/app/collections/index.ts';
import { offline } from '../../../../src/app/vite/index.ts';
import { generateKey, issueToken, type open, type Space, type Store } from '../../../../src/index.ts';
import { findBrowser, Profile } from '../../../support/browser/browser.ts';
import { eventually } from '../../../support/eventually.ts';
import { openMember, openProxied } from '../../../support/features/files.ts';
import { repository } from '../../../support/templates/package.ts';
import { startProxy } from '../../../support/network/proxy.ts';
import { tasks } from '../../../support/browser/react-app.tsx';
import { openHiddenCluster } from '../../../support/features/spaces.ts';
import { afterEachTidy, later, temporaryDir, until } from '../../../support/stores.ts';
import type { App } from '../../../support/browser/teams-page.tsx';

afterEachTidy();

/** The globals of the pages. */
declare const app: App;
declare const many: { readonly open: typeof open; store: Store; spaces: Space[] };

/** Returns the directory of the build. React is in its development mode, in which Strict Mode reruns effects. */
async function buildApp(): Promise<string> {
  const root = temporaryDir();
  writeFileSync(
    join(root, 'index.html'),
    '<!doctype html><link rel=icon href=data:,><script type=module src=/main.js></script>',
  );
  writeFileSync(
    join(root, 'main.js'),
    `import { start } from ${JSON.stringify(join(repository, 'test/support/browser/teams-page.tsx'))};\nstart();`,
  );
  await build({
    root,
    configFile: false,
    logLevel: 'error',
    plugins: [offline()],
    define: { 'process.env.NODE_ENV': '"development"' },
    resolve: { alias: { hearsay: join(repository, 'dist/browser/index.js') } },
    build: { minify: false },
  });
  return join(root, 'dist');
}

const command = findBrowser();
test.skipIf(command === undefined)(
  'teams switch and reload offline, closed ones upload, and the next user finds nothing',
  async () => {
    const key = generateKey();
    const listen = { host: '127.0.0.1', port: 0, serve: await buildApp() };
    const { member, proxy } = await openProxied({ key, listen, pace: 'lan', detector: 'lan' });
    await member.spaces.enable({ copies: 1 });
    const titlesIn = async (name: string): Promise<string[]> => {
      await using space = await member.space(name);
      return collection(space, tasks)
        .query({ orderBy: 'title' })
        .get()
        .map(({ title }) => title);
    };
    const profile = new Profile(command as string);
    later(() => profile.end());
    const browser = await profile.start();
    const origin = proxy.url.replace(/^ws/, 'http');
    const errors: string[] = [];
    const newTab = async (): Promise<Page> => {
      const page = await browser.newPage();
      page.on('pageerror', (error) => errors.push(String(error)));
      await page.goto(origin);
      return page;
    };
    const signIn = async (page: Page, user: string): Promise<void> => {
      const token = issueToken(key, { user, spaces: ['red', 'blue'].map((name) => ({ name, mode: 'write' })) });
      await page.evaluate((text) => localStorage.setItem('session', text), JSON.stringify({ user, token }));
      await page.reload();
    };
    const shows = (page: Page, text: string, selector = 'output'): Promise<void> =>
      eventually(async () => expect(await page.locator(selector).allTextContents()).toEqual([text]));

    const first = await newTab();
    await first.evaluate(async () => void (await navigator.serviceWorker.ready));
    await signIn(first, 'ann');
    await first.click('#add');
    const second = await newTab();
    await shows(second, 'red: red 1');
    await second.fill('input', 'blue');
    await shows(second, 'blue: ');
    await second.click('#add');
    await eventually(async () =>
      expect([await titlesIn('red'), await titlesIn('blue')]).toEqual([['red 1'], ['blue 1']]),
    );
    for (const tab of [first, second]) await shows(tab, 'saved', 'footer');

    proxy.cut();
    await second.click('#add');
    await second.fill('input', 'red');
    await shows(second, 'red: red 1');
    await first.fill('input', 'blue');
    await shows(first, 'blue: blue 1, blue 2');
    for (const tab of [first, second]) {
      await shows(tab, 'saving', 'footer');
      const shown = await tab.evaluate(() => app.shown);
      expect(shown.filter((text) => /red.*blue|blue.*red/.test(text))).toEqual([]);
    }
    // The leader goes, and then the other tab. Neither opens blue again.
    await first.reload();
    await second.click('#add');
    await shows(first, 'red: red 1, red 2');
    await second.reload();
    await shows(second, 'red: red 1, red 2');
    await shows(second, 'saving', 'footer');
    const refusal = await second.evaluate(() => app.store?.destroy().catch(({ code }) => code as string));
    expect(refusal).toBe('WritesUnsent');

    proxy.mend();
    for (const tab of [first, second]) await shows(tab, 'saved', 'footer');
    expect(await titlesIn('blue')).toEqual(['blue 1', 'blue 2']);

    await second.evaluate(() => app.store?.destroy());
    for (const tab of [first, second]) await shows(tab, 'red: ');
    expect(await first.evaluate(() => indexedDB.databases())).toEqual([]);

    proxy.cut();
    await signIn(first, 'bob');
    await first.fill('input', 'blue');
    await shows(first, 'blue: ');
    proxy.mend();
    await shows(first, 'blue: blue 1, blue 2');
    await first.fill('input', '');
    await shows(first, 'failed: InvalidSpace', 'main');
    expect(errors).toEqual([]);
  },
  120_000,
);

test.skipIf(command === undefined)(
  'with 200 spaces and 5 open, two tabs have one WebSocket per member, and reconnect in under 20 kB',
  async () => {
    const root = temporaryDir();
    writeFileSync(join(root, 'index.html'), '<!doctype html><script type=module src=/main.js></script>');
    writeFileSync(join(root, 'main.js'), "import { open } from '/hearsay/index.js'; globalThis.many = { open };");
    const site = await openMember({ listen: { host: '127.0.0.1', port: 0, serve: root } });
    const origin = `http://127.0.0.1:${site.port}`;
    const key = generateKey();
    const asked = new Set<string>();
    const members = await openHiddenCluster(3, {
      key,
      copies: 1,
      listen: { host: '127.0.0.1', port: 0, cors: [origin] },
      // The real intervals, because heartbeats count.
      pace: { roundDelayMs: 20 },
      detector: undefined,
      authorizeCacheMs: 60_000,
      authorize: ({ space }) => (asked.add(space), 'write'),
    });
    const proxies = await Promise.all(members.map(({ port }) => startProxy(port as number)));
    for (const proxy of proxies) later(() => proxy.close());
    const sum = (field: 'byteCount' | 'connectionCount'): number => proxies.reduce((all, each) => all + each[field], 0);
    const attachedCount = (): number =>
      members.reduce((all, each) => all + (each.status().spaceLeaves?.attached ?? 0), 0);
    const profile = new Profile(command as string);
    later(() => profile.end());
    const browser = await profile.start();
    const options = { join: proxies.map(({ url }) => url), token: issueToken(key, { user: 'ann' }) };
    const [leader, follower] = [await browser.newPage(), await browser.newPage()];
    for (const page of [leader, follower]) {
      await page.goto(origin);
      await page.evaluate(async (given) => void (many.store = await many.open(given)), options);
    }

    const names = Array.from({ length: 200 }, (_, i) => `team:${`${i}`.padStart(36, '0')}`);
    await leader.evaluate(async (all) => {
      const fill = async (name: string): Promise<void> => {
        const space = await many.store.space(name);
        await space.register('title').set(name);
        await space.close();
      };
      while (all.length > 0) await Promise.all(all.splice(0, 10).map(fill));
      await many.store.device.saved();
    }, names);
    const openIn = (page: Page, some: string[]): Promise<void> =>
      page.evaluate(async (all) => {
        many.spaces = await Promise.all(all.map((name) => many.store.space(name)));
      }, some);
    await Promise.all([openIn(leader, names.slice(0, 3)), openIn(follower, names.slice(2, 5))]);
    const settled = async (): Promise<void> => {
      for (const page of [leader, follower])
        await page.waitForFunction(
          () => {
            const counts = [many.store, ...many.spaces].map(
              (each) => each.status().links.filter(({ state }) => state === 'equal').length,
            );
            return counts.join() === '3,1,1,1';
          },
          null,
          { polling: 50 },
        );
      await until(() => attachedCount() === 5);
    };
    await settled();
    expect(await follower.evaluate(() => many.store.status().device)).toMatchObject({ isSaved: true, spaces: 200 });
    expect(proxies.map(({ openCount }) => openCount)).toEqual([1, 1, 1]);

    for (const proxy of proxies) proxy.cut();
    await until(() => attachedCount() === 0);
    await leader.waitForFunction(() => many.store.status().links.length === 0, null, { polling: 50 });
    // Each space is then looked up again, which shows when the page's question about lost spaces has been answered.
    for (const member of members) await member.spaces.reauthorize();
    asked.clear();
    const before = { bytes: sum('byteCount'), connections: sum('connectionCount') };
    for (const proxy of proxies) proxy.mend();
    await Promise.all([settled(), until(() => asked.size === 200)]);
    const bytes = sum('byteCount') - before.bytes;
    console.log(`a page with 200 spaces reconnects in ${bytes} bytes`);
    expect(sum('connectionCount') - before.connections).toBe(3);
    expect(bytes).toBeLessThan(20_000);
  },
  180_000,
);
