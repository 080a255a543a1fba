/**
 * The web console in Chromium, on nodes in the test process. It needs dist/console (`npm run build:console`).
 *
 *     const browser = consoleBrowser();
 *     test.skipIf(!hasChromium)('…', async () => {
 *       const page = await browser.open(await openNode(), { hash: '#/data' });
 *     });
 */
import type { BrowserContext, BrowserContextOptions, Page } from 'playwright-core';
import { afterAll, afterEach, expect } from 'vitest';
import type { OpenOptions, Store } from '../../../src/index.ts';
import { ownerTokenAt } from '../api/owner.ts';
import { findBrowser, Profile } from './browser.ts';
import { afterEachTidy, later, openStore } from '../stores.ts';

const command = findBrowser();
export const hasChromium = command !== undefined;

export const DESKTOP = { viewport: { width: 1280, height: 800 }, colorScheme: 'light' } as const;
export const PHONE = { viewport: { width: 375, height: 740 }, colorScheme: 'dark' } as const;

/** Opens a listening node that is closed after the test. It is in memory unless `dir` is given. */
export const openNode = (options: OpenOptions = {}): Promise<Store> =>
  openStore({ ...(options.dir === undefined && { storage: 'memory' }), listen: { port: 0 }, ...options });

export const urlOf = ({ port }: Store): string => `http://127.0.0.1:${port}`;

export interface VisitOptions extends BrowserContextOptions {
  /** Such as `#/data?prefix=a`. */
  readonly hash?: string;
  /** Signs in with this token. Default: the owner's, at the console of a node that has a key and no proxy before it. */
  readonly token?: string;
  /** Console errors that the test expects, such as `/Failed to load resource/` for a request that is refused. */
  readonly expected?: RegExp;
}

export interface ConsoleBrowser {
  /** Opens the console of a node, or a URL, in a new browser context. */
  open(target: Store | string, options?: VisitOptions): Promise<Page>;
}

/**
 * Call it once per file, in place of `afterEachTidy`. A test fails if a page throws, logs an error or violates the
 * content security policy.
 */
export function consoleBrowser(): ConsoleBrowser {
  let profile: Profile | undefined;
  let started: Promise<BrowserContext> | undefined;
  const errors: string[] = [];
  // These hooks run in reverse order, so the errors are checked after everything is closed.
  afterEach(() => expect(errors.splice(0)).toEqual([]));
  afterEachTidy();
  afterAll(() => profile?.end());

  return {
    async open(target, { hash = '', token: given, expected, ...options } = {}) {
      profile ??= new Profile(command as string);
      const browser = (await (started ??= profile.start())).browser();
      if (browser === null) throw new Error('Chromium did not start.');
      const context = await browser.newContext({ ...DESKTOP, locale: 'en-US', ...options });
      let isOpen = true;
      const report = (text: string): void => void (isOpen && expected?.test(text) !== true && errors.push(text));
      later(() => {
        isOpen = false;
        return context.close();
      });
      context.on('weberror', (error) => report(error.error().stack ?? error.error().message));
      // Chromium logs every violation of the policy as an error.
      context.on('console', (message) => message.type() === 'error' && report(message.text()));
      const page = await context.newPage();
      const url = typeof target === 'string' ? target : `${urlOf(target)}/ui/`;
      const isOwner = url.endsWith('/ui/') && !hash.startsWith('#token=');
      const token = given ?? (isOwner ? await ownerTokenAt(url) : undefined);
      await page.goto(url + (token === undefined ? hash : `#token=${token}`));
      if (token !== undefined && hash !== '') await page.evaluate((to) => location.replace(to), hash);
      return page;
    },
  };
}
