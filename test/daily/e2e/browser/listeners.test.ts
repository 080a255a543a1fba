/** The listeners of a page's store in Chromium: they leave nothing behind, and their errors do no harm. */
import type { BrowserContext, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type * as Hearsay from '../../../../src/index.ts';
import { generateKey } from '../../../../src/index.ts';
import { findBrowser, Profile, serveSite, type Site } from '../../../support/browser/browser.ts';
import { eventually } from '../../../support/eventually.ts';
import { afterEachTidy, later, openStore } from '../../../support/stores.ts';

afterEachTidy();

/** The globals of the page. */
declare const hearsay: typeof Hearsay;
declare const store: Hearsay.Store;
declare const seen: Hearsay.StoreStatus[];

const command = findBrowser();

describe.skipIf(command === undefined)('listeners in a page', () => {
  let profile: Profile;
  let browser: BrowserContext;
  let site: Site;
  beforeAll(async () => {
    site = await serveSite();
    browser = await (profile = new Profile(command as string)).start();
  });
  afterAll(async () => {
    site.close();
    await profile.end();
  });

  async function newTab(options: { name: string; token?: string }): Promise<Page> {
    const page = await browser.newPage();
    later(() => page.close());
    await page.goto(site.origin);
    await page.evaluate(
      async (given) => void Object.assign(globalThis, { store: await hearsay.open(given), seen: [] }),
      options,
    );
    return page;
  }

  test('a status is delivered once, however many subscriptions came and went', async () => {
    const node = await openStore({
      storage: 'memory',
      key: generateKey(),
      alone: true,
      listen: { port: 0, cors: [site.origin] },
    });
    const page = await newTab({
      name: 'subscriptions',
      token: await node.createToken({ name: 'page', mode: 'write' }),
    });
    const count = await page.evaluate(async (url) => {
      const listener = (): void => {};
      for (let i = 0; i < 50; i++) store.on('status', listener).off('status', listener);
      for (let i = 0; i < 50; i++) store.once('status', listener).off('status', listener);
      const heard = new Promise((resolve) => store.on('status', (status) => resolve(seen.push(status))));
      store.join(url);
      await heard;
      return seen.length;
    }, node.address as string);
    expect(count).toBe(1);
  });

  test('a status listener that throws fails neither a follower nor its promotion to leader', async () => {
    const [leader, follower] = [await newTab({ name: 'throwing' }), await newTab({ name: 'throwing' })];
    const logged: string[] = [];
    follower.on('console', (message) => logged.push(message.text()));
    await follower.evaluate(() => {
      store.on('status', () => {
        throw new Error('a bug in the app');
      });
      store.on('status', (status) => seen.push(status));
    });
    await leader.evaluate(() => store.close());
    const state = await follower.evaluate(async () => {
      await store.register('drink').set('tea');
      await store.flush();
      return [store.status().state, store.register('drink').get(), seen.length > 0];
    });
    expect(state).toEqual(['open', 'tea', true]);
    await eventually(() => expect(logged).toContainEqual(expect.stringMatching(/status threw.*a bug in the app/)));
  });
});
