/** How a deployment reaches the user of an app with `offline({ opensFromCache: true })`, in each browser. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'vite';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { offline } from '../../../../src/app/vite/index.ts';
import type { Tab } from '../../../support/browser/browser.ts';
import { BROWSERS } from '../../../support/browser/browsers.ts';
import { eventually } from '../../../support/eventually.ts';
import { startHost, writeFiles } from '../../../support/browser/static-host.ts';
import { afterEachTidy, later } from '../../../support/stores.ts';

afterEachTidy();

const RELOAD = fileURLToPath(new URL('../../../../src/app/live/reload.ts', import.meta.url));

let folder: string;
const dirOf = (version: string): string => join(folder, version, 'dist');

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'hearsay-new-build-'));
  for (const version of ['one', 'two', 'three']) {
    const root = join(folder, version);
    writeFiles(root, {
      'index.html': '<!doctype html><script type="module" src="/main.js"></script>',
      'main.js': `import { reloadApp } from ${JSON.stringify(RELOAD)};
        addEventListener('update', () => reloadApp({ status: () => ({ state: 'closed' }) }));
        navigator.serviceWorker.addEventListener('controllerchange', () => (document.body.id = 'taken-over'));
        document.title = '${version}';`,
    });
    await build({ root, configFile: false, logLevel: 'error', plugins: [offline({ opensFromCache: true })] });
  }
});
afterAll(() => rmSync(folder, { recursive: true }));

const shows = (tab: Tab, version: string) =>
  eventually(async () => expect(await tab.evaluate(() => document.title)).toBe(version));

async function hasNewWorker(tab: Tab): Promise<void> {
  await eventually(async () => expect(await tab.evaluate(() => document.body.id)).toBe('taken-over'));
  await tab.evaluate(() => void (document.body.id = ''));
}

for (const { name, command, Profile } of BROWSERS)
  describe.skipIf(command === undefined)(name, () => {
    const browser = new Profile(command as string);
    beforeAll(async () => void (await browser.start()));
    afterAll(() => browser.end());

    async function visit(cacheControl = 'no-cache') {
      const host = Object.assign(await startHost(dirOf('one')), { cacheControl });
      const tab = await browser.newTab();
      later(() => tab.close());
      await tab.goto(`${host.url}/`);
      await hasNewWorker(tab);
      /** Leaves the app for a page of another origin, and opens it again. */
      const reopen = async (): Promise<void> => {
        await tab.goto('about:blank');
        await tab.goto(`${host.url}/`);
      };
      return { host, tab, reopen };
    }

    test.each(['no-cache', 'max-age=600'])('a reload shows a new build of a host that sends %s', async (caching) => {
      const { host, tab } = await visit(caching);
      // The first worker stays, so only the network has the new page.
      host.dropped = /hearsay-sw/;
      host.dir = dirOf('two');
      await tab.reload();
      await shows(tab, 'two');
      host.dir = dirOf('three');
      await tab.evaluate(() => void setTimeout(() => location.reload()));
      await shows(tab, 'three');
    });

    test('an opening takes the cached page, and fetches the new build for the next one', async () => {
      const { host, tab, reopen } = await visit();
      host.dir = dirOf('two');
      await reopen();
      await shows(tab, 'one');
      await hasNewWorker(tab);
      host.dir = undefined;
      await reopen();
      await shows(tab, 'two');
    });

    test('an app that is left or resumed fetches the new build', async () => {
      const { host, tab, reopen } = await visit();
      host.dir = dirOf('two');
      await tab.evaluate(() => void document.dispatchEvent(new Event('visibilitychange')));
      await hasNewWorker(tab);
      host.dir = undefined;
      await reopen();
      await shows(tab, 'two');
    });

    test('reloadApp shows the new build, and leaves it in the cache', async () => {
      const { host, tab } = await visit();
      host.dir = dirOf('two');
      await tab.evaluate(() => void setTimeout(() => dispatchEvent(new Event('update'))));
      await shows(tab, 'two');
      host.dir = undefined;
      await tab.reload();
      await shows(tab, 'two');
    });
  });
