/** When `StoreProvider` opens and closes its store, in Chromium under Strict Mode. `REACT_DIR` names a project with another React. */
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { findBrowser } from '../../../support/browser/browser.ts';
import { eventually } from '../../../support/eventually.ts';
import { repository } from '../../../support/templates/package.ts';
import { bundledSite } from '../../../support/browser/bundled-site.ts';
import { afterEachTidy } from '../../../support/stores.ts';
import type { App, Scene } from '../../../support/browser/suspense-page.tsx';

afterEachTidy();

/** The global of the page. */
declare const app: App;

const command = findBrowser();
const modules = join(process.env['REACT_DIR'] ?? repository, 'node_modules');
const hasActivity = 'Activity' in createRequire(import.meta.url)(join(modules, 'react'));

describe.skipIf(command === undefined)('StoreProvider', () => {
  const alias = { react: join(modules, 'react'), 'react-dom': join(modules, 'react-dom') };
  const site = bundledSite('test/support/browser/suspense-page.tsx', { alias });
  let pageCount = 0;

  async function start(first: Scene | null) {
    const page = await site.newPage(/broken page|The above error|Option name/, `/?store${pageCount++}`);
    const show = (scene: Scene | null) => page.evaluate((given) => app.show(given), scene);
    const release = (gate: string) => page.evaluate((name) => app.release(name), gate);
    /** Waits for the visible text, and for all opens and closes so far. */
    const reaches = (text: string, ...events: string[]) =>
      eventually(async () =>
        expect([await page.innerText('main'), await page.evaluate(() => app.events)]).toEqual([text, events]),
      );
    await show(first);
    return { page, show, release, reaches };
  }

  test.each(['above', 'below'] as const)('a Suspense boundary %s it keeps the store', async (boundary) => {
    const { page, show, release, reaches } = await start({ boundary, route: 'waiting' });
    await reaches('waiting', 'open');
    await release('data 0');
    await reaches('page 0', 'open');
    for (const route of ['first', 'second'] as const) {
      await show({ boundary, route });
      await reaches('waiting', 'open');
      await release(route);
      await page.click('button');
      await reaches('page 1', 'open');
    }
    await show(null);
    await reaches('', 'open', 'closed');
  });

  test('it closes the store if it unmounts while suspended', async () => {
    const { show, reaches } = await start({ route: 'first' });
    await reaches('waiting', 'open');
    await show(null);
    await reaches('', 'open', 'closed');
  });

  test.runIf(hasActivity)('a hidden Activity keeps the store and the state of the children', async () => {
    const { page, show, reaches } = await start({ activity: 'hidden' });
    await reaches('');
    await show({ activity: 'visible' });
    await page.click('button');
    await show({ activity: 'hidden' });
    await reaches('', 'open');
    await show({ activity: 'visible' });
    await reaches('page 1', 'open');
    await show({ activity: 'hidden' });
    await reaches('', 'open');
    await show(null);
    await reaches('', 'open', 'closed');
  });

  test.runIf(hasActivity)('a store that opens while its Activity is hidden is used later', async () => {
    const { page, show, release, reaches } = await start(null);
    await page.evaluate(() => (app.delay = 'open'));
    await show({ activity: 'visible' });
    await reaches('opening', 'open');
    await show({ activity: 'hidden' });
    await release('open');
    await page.waitForFunction(() => app.stores.length === 1);
    await show({ activity: 'visible' });
    await reaches('page 0', 'open');
  });

  test('a discarded render opens nothing, and neither does a provider that unmounts at once', async () => {
    const { page, show, reaches } = await start({ isDiscarded: true });
    await reaches('waiting');
    await page.evaluate(() => [null, {}, null].forEach((scene) => app.show(scene)));
    await show({});
    await reaches('page 0', 'open');
  });

  test('an error boundary closes the store, and its retry opens one', async () => {
    const { page, show, reaches } = await start({ options: { name: '' } });
    await reaches('retry', 'open');
    await show({});
    await page.click('button');
    await reaches('page 0', 'open', 'open');
    await page.evaluate(() => (app.isBroken = true));
    await show({});
    await reaches('retry', 'open', 'open', 'closed');
    await page.evaluate(() => (app.isBroken = false));
    await page.click('button');
    await reaches('page 0', 'open', 'open', 'closed', 'open');
  });

  test("a new key closes the store after the children's cleanups, and only then opens the next", async () => {
    const { page, show, reaches } = await start({ key: 'a' });
    const cleanups = (index: number) => page.evaluate((i) => app.stores[i]?.counter('cleanups').get(), index);
    await reaches('page 0', 'open');
    await eventually(async () => expect(await cleanups(0)).toBe(1));
    // Other options alone do not reopen the store.
    await show({ key: 'a', options: { name: 'other' } });
    await show({ key: 'b' });
    await reaches('page 0', 'open', 'closed', 'open');
    // Strict Mode runs one cleanup at each mount.
    await eventually(async () => expect(await cleanups(1)).toBe(3));
  });

  test('a remount closes a store that was still opening, and does not wait for it for ever', async () => {
    const { page, show, release, reaches } = await start(null);
    await page.evaluate(() => (app.delay = 'open'));
    await show({ key: 'a' });
    await reaches('opening', 'open');
    await page.evaluate(() => (app.delay = undefined));
    await show({ key: 'b' });
    await reaches('page 0', 'open', 'open');
    await release('open');
    await reaches('page 0', 'open', 'open', 'closed');
    expect(await page.evaluate(() => app.stores.map((store) => store.status().state))).toEqual(['open', 'closed']);
  });

  test('changing between a function and a promise closes only the stores of the function', async () => {
    const { page, show, reaches } = await start({});
    await reaches('page 0', 'open');
    await page.evaluate(() => void (app.lent = app.open({ storage: 'memory' })));
    await show({ isLent: true });
    await reaches('page 0', 'open', 'open', 'closed');
    await show({});
    await reaches('page 0', 'open', 'open', 'closed', 'open');
    await show(null);
    await reaches('', 'open', 'open', 'closed', 'open', 'closed');
    expect(await page.evaluate(async () => (await app.lent)?.status().state)).toBe('open');
  });
});
