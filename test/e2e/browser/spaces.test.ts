/** A team app with `SpaceProvider` in two tabs of Chromium: a Vite build of the page bundle, with its service worker. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { build } from 'vite';
import { expect, test } from 'vitest';
import { collection } from '../../../src/app/collections/index.ts';
import { offline } from '../../../src/app/vite/index.ts';
import { generateKey, issueToken } from '../../../src/index.ts';
import { findBrowser, Profile } from '../../support/browser.ts';
import { eventually } from '../../support/eventually.ts';
import { openProxied } from '../../support/files.ts';
import { repository } from '../../support/package.ts';
import { tasks } from '../../support/react-app.tsx';
import { afterEachTidy, later, temporaryDir } from '../../support/stores.ts';
import type { App } from '../../support/teams-page.tsx';

afterEachTidy();

/** The global of the page. */
declare const app: App;

/** Returns the directory of the build. React is in its development mode, in which Strict Mode reruns effects. */
async function buildApp(): Promise<string> {
  const root = temporaryDir();
  writeFileSync(
    join(root, 'index.html'),
    '<!doctype html><link rel=icon href=data:,><script type=module src=/main.js></script>',
  );
  writeFileSync(
    join(root, 'main.js'),
    `import { start } from ${JSON.stringify(join(repository, 'test/support/teams-page.tsx'))};\nstart();`,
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
