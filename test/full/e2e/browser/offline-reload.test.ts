/** A reload as WebKit requests it, in Chromium. test/daily/e2e/browser/new-build.test.ts has WebKit itself. */
import { join } from 'node:path';
import { build } from 'vite';
import { expect, test } from 'vitest';
import { offline } from '../../../../src/app/vite/index.ts';
import { findBrowser, Profile } from '../../../support/browser/browser.ts';
import { startHost, writeFiles } from '../../../support/browser/static-host.ts';
import { afterEachTidy, later, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const command = findBrowser();

async function built(title: string): Promise<string> {
  const root = temporaryDir();
  writeFiles(root, { 'index.html': `<!doctype html><title>${title}</title>` });
  await build({ root, configFile: false, logLevel: 'error', plugins: [offline({ opensFromCache: true })] });
  return join(root, 'dist');
}

test.skipIf(command === undefined)(
  'while the app is open, a navigation with the default cache mode gets the new build',
  async () => {
    const host = await startHost(await built('one'));
    host.cacheControl = 'max-age=600';
    const profile = new Profile(command as string);
    later(() => profile.end());
    const browser = await profile.start();
    const [first, second] = [await browser.newPage(), await browser.newPage()];
    await first.goto(host.url);
    await first.waitForFunction(() => navigator.serviceWorker.controller?.state === 'activated');
    host.dropped = /hearsay-sw/;
    host.dir = await built('two');
    await second.goto(host.url);
    expect(await second.title()).toBe('two');

    for (const page of [first, second]) await page.goto('about:blank');
    await first.goto(host.url);
    expect(await first.title()).toBe('one');
  },
);
