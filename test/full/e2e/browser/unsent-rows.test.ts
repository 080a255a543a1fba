/** `useIsUnsent` and `copies` in Chromium: offline, after a reload, and in two tabs. */
import type { Page } from 'playwright-core';
import { describe, expect, test } from 'vitest';
import { generateKey, issueToken } from '../../../../src/index.ts';
import { findBrowser } from '../../../support/browser/browser.ts';
import { eventually } from '../../../support/eventually.ts';
import { openProxied } from '../../../support/features/files.ts';
import { bundledSite } from '../../../support/browser/bundled-site.ts';
import { afterEachTidy } from '../../../support/stores.ts';
import type { App } from '../../../support/browser/unsent-page.tsx';

afterEachTidy();

/** The global of the page. */
declare const app: App;

const shows = (page: Page, text: string): Promise<void> =>
  eventually(async () => expect((await page.textContent('output'))?.trim()).toBe(text));

const withoutCopies = (page: Page): Promise<string[]> => page.evaluate(() => app.withoutCopies(['a', 'b', 'c', 'd']));

describe.skipIf(findBrowser() === undefined)('a list with marks', () => {
  const site = bundledSite('test/support/browser/unsent-page.tsx', {});

  test('is right offline, after a reload, in a second tab, and after the upload', async () => {
    const key = generateKey();
    const { member, proxy } = await openProxied({ key, listen: { host: '127.0.0.1', port: 0, cors: [site.origin] } });
    await member.spaces.enable({ copies: 1 });
    const token = issueToken(key, { user: 'ann', spaces: [{ name: 'home', mode: 'write' }] });
    const start = (page: Page): Promise<void> =>
      page.evaluate((options) => app.start(options), { join: [proxy.url], token });
    const first = await site.newPage(/Failed to load resource/);
    await start(first);
    await first.evaluate(() => Promise.all(['a', 'b', 'c'].map(app.insert)));
    await shows(first, 'a b c');

    proxy.cut();
    await first.evaluate(() => void app.renders.splice(0));
    await first.evaluate(() => app.update('b'));
    await shows(first, 'a b* c');
    expect(new Set(await first.evaluate(() => app.renders))).toEqual(new Set(['b']));
    await first.evaluate(() => app.attach('c'));

    await first.reload();
    await start(first);
    await shows(first, 'a b* c*');
    expect(await withoutCopies(first)).toEqual(['b']);

    const second = await site.newPage(/Failed to load resource/);
    await start(second);
    await shows(second, 'a b* c*');
    await second.evaluate(() => app.insert('d'));
    for (const page of [second, first]) await shows(page, 'a b* c* d*');
    expect(await withoutCopies(second)).toEqual(['b', 'd']);

    proxy.mend();
    for (const page of [second, first]) {
      await shows(page, 'a b c d');
      expect(await withoutCopies(page)).toEqual([]);
    }
  });
});
