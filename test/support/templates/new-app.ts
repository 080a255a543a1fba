/** Creates an app with `hearsay new`, and opens it on phones in Chromium. */
import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, expect } from 'vitest';
import { appEnvironment, installApp } from './apps.ts';
import { findBrowser, Profile } from '../browser/browser.ts';
import { run } from '../processes/cli-process.ts';
import { repository } from './package.ts';
import { later, temporaryDir } from '../stores.ts';

export async function create(template: string, framework = 'react'): Promise<string> {
  const app = join(temporaryDir(), 'my app');
  expect(await run(['new', app, '--template', template, '--framework', framework])).toMatchObject({ code: 0 });
  installApp(app);
  return app;
}

export const exec = (cwd: string, ...args: string[]): Promise<unknown> =>
  promisify(execFile)(process.execPath, args, { cwd, env: appEnvironment }).catch((error: { stdout: string }) => {
    throw new Error(error.stdout, { cause: error });
  });

export const checkTypes = (app: string): Promise<unknown> =>
  exec(app, join(repository, 'node_modules/typescript/bin/tsc'));

export type PhoneAt = (url: string, expected?: RegExp) => Promise<Page>;

/** Starts one browser for the tests of the calling file. */
export function phones(): { hasBrowser: boolean; phoneAt: PhoneAt } {
  const command = findBrowser();
  let profile: Profile | undefined;
  let browser: Browser;
  beforeAll(async () => {
    if (command !== undefined) browser = (await (profile = new Profile(command)).start()).browser() as Browser;
  });
  afterAll(() => profile?.end());
  return { hasBrowser: command !== undefined, phoneAt: (url, expected) => phoneIn(browser, url, expected) };
}

/** A phone with a profile of its own. The test fails if its page logs a problem other than a failed connection or `expected`. */
async function phoneIn(browser: Browser, url: string, expected?: RegExp): Promise<Page> {
  const context = await browser.newContext({ viewport: { width: 360, height: 700 } });
  const page = await context.newPage();
  const problems: string[] = [];
  page.on('pageerror', (error) => problems.push(String(error)));
  page.on('console', (message) => /error|warning/.test(message.type()) && problems.push(message.text()));
  later(async () => {
    await context.close();
    expect(problems.filter((text) => !text.startsWith('WebSocket connection to') && !expected?.test(text))).toEqual([]);
  });
  await page.goto(url);
  return page;
}

export const fitsScreen = async (page: Page): Promise<void> =>
  expect(await page.evaluate(() => document.documentElement.scrollWidth - innerWidth)).toBeLessThanOrEqual(0);

export function edit(file: string, from: string, to: string): void {
  writeFileSync(file, readFileSync(file, 'utf8').replace(from, to));
}
