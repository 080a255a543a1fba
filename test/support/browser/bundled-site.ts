/** Bundles a page, serves it, and opens it in Chromium. */
import { build, type BuildOptions } from 'esbuild';
import type { BrowserContext, Page } from 'playwright-core';
import { afterAll, beforeAll, expect } from 'vitest';
import { findBrowser, Profile, serveSite, type Site } from './browser.ts';
import { repository } from '../templates/package.ts';
import { later } from '../stores.ts';

export interface BundledSite {
  readonly origin: string;
  /** The test fails if the page logs another error than `expected`. That is how a framework reports a loop or a hydration mismatch. */
  newPage(expected?: RegExp, path?: string): Promise<Page>;
}

/** Call in a `describe` block that is skipped without a browser. The site and the browser last as long as its tests. */
export function bundledSite(
  entryPoint: string,
  options: Pick<BuildOptions, 'alias' | 'plugins' | 'conditions'>,
): BundledSite {
  let profile: Profile;
  let browser: BrowserContext;
  let site: Site;
  beforeAll(async () => {
    const { outputFiles } = await build({
      absWorkingDir: repository,
      entryPoints: [entryPoint],
      bundle: true,
      write: false,
      format: 'esm',
      target: 'es2022',
      logLevel: 'error',
      ...options,
    });
    site = await serveSite(undefined, outputFiles[0]?.text);
    browser = await (profile = new Profile(findBrowser() as string)).start();
  });
  afterAll(async () => {
    site.close();
    await profile.end();
  });
  return {
    get origin() {
      return site.origin;
    },
    async newPage(expected, path = '') {
      const page = await browser.newPage();
      const errors: string[] = [];
      page.on('pageerror', (error) => errors.push(String(error)));
      page.on('console', (message) => message.type() === 'error' && errors.push(message.text()));
      later(async () => {
        await page.close();
        expect(
          errors.filter((text) => !/data:,|^WebSocket connection/.test(text) && expected?.test(text) !== true),
        ).toEqual([]);
      });
      await page.goto(site.origin + path);
      return page;
    },
  };
}
