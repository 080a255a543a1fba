/** examples/accounts in Chromium, with two users and two tabs each. */
import { execFile } from 'node:child_process';
import { cpSync, mkdirSync, symlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import type { Page } from 'playwright-core';
import { expect, test } from 'vitest';
import { appEnvironment, startDev, VITE } from '../../../support/templates/apps.ts';
import { findBrowser, Profile } from '../../../support/browser/browser.ts';
import { eventually } from '../../../support/eventually.ts';
import { repository } from '../../../support/templates/package.ts';
import { startProxy } from '../../../support/network/proxy.ts';
import { afterEachTidy, later, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const command = findBrowser();
const TOKEN_MS = 8_000;

async function serveApp(): Promise<number> {
  const app = temporaryDir();
  cpSync(join(repository, 'examples/accounts'), app, { recursive: true });
  for (const name of ['hearsay', 'react', 'react-dom', 'vite', '@vitejs/plugin-react', '@types']) {
    const link = join(app, 'node_modules', name);
    mkdirSync(dirname(link), { recursive: true });
    symlinkSync(name === 'hearsay' ? repository : join(repository, 'node_modules', name), link, 'junction');
  }
  const exec = (...args: string[]): Promise<unknown> =>
    promisify(execFile)(process.execPath, args, { cwd: app, env: appEnvironment }).catch(
      (error: { stdout: string }) => {
        throw new Error(error.stdout, { cause: error });
      },
    );
  await Promise.all([exec(join(repository, 'node_modules/typescript/bin/tsc')), exec(VITE, 'build')]);
  const { origin } = await startDev(app, ['preview'], { TOKEN_MS: `${TOKEN_MS}` });
  return Number(new URL(origin).port);
}

async function enter(page: Page, label: string, text: string): Promise<void> {
  await page.getByLabel(label).fill(text);
  await page.getByLabel(label).press('Enter');
}

async function show(pages: readonly Page[], list: string, texts: readonly string[]): Promise<void> {
  for (const page of pages) {
    const region = page.getByRole('region', { name: list });
    await region.waitFor();
    await eventually(async () => expect(await region.locator('li span').allTextContents()).toEqual(texts));
  }
}

async function say(pages: readonly Page[], text: string): Promise<void> {
  for (const page of pages) await page.getByText(text).waitFor();
}

async function notices(pages: readonly Page[], text: RegExp): Promise<void> {
  for (const page of pages) await page.locator('.hearsay-notice-item', { hasText: text }).waitFor();
}

test.skipIf(command === undefined)('a refused write, expiry, removal from the team, and sign-out', async () => {
  const profile = new Profile(command as string);
  later(() => profile.end());
  const [port, started] = await Promise.all([serveApp(), profile.start()]);
  const errors: string[] = [];
  const device = async (user: string) => {
    const line = await startProxy(port);
    later(() => line.close());
    const context = await started.browser()!.newContext({ viewport: { width: 360, height: 700 } });
    context.setDefaultTimeout(60_000);
    context.on('weberror', (error) => errors.push(String(error.error())));
    const tabs = [await context.newPage(), await context.newPage()] as const;
    for (const tab of tabs) await tab.goto(line.url);
    await enter(tabs[0], 'Your name', user);
    await show(tabs, 'Team', []);
    return { line, context, tabs };
  };
  const [one, two] = await Promise.all([device('one'), device('two')]);
  const all = [...one.tabs, ...two.tabs];

  await enter(one.tabs[1], 'Private item', 'secret');
  await enter(two.tabs[1], 'Team item', 'tea');
  await show(all, 'Team', ['tea']);
  await show(one.tabs, 'Private', ['secret']);
  await show(two.tabs, 'Private', []);

  // A rule refuses a write. The writer's copy reverts, and the other user never sees it.
  await two.tabs[0].evaluate(() => {
    const look = (): unknown => document.body.textContent.includes('!!!') && (document.title = 'seen');
    new MutationObserver(look).observe(document.body, { childList: true, subtree: true });
  });
  await enter(one.tabs[1], 'Team item', 'more!!!');
  await notices(one.tabs, /“more!!!”.*Please do not shout/);
  await show(all, 'Team', ['tea']);
  expect(await two.tabs[0].title()).toBe('Lists');
  await one.tabs[0].getByRole('button', { name: 'Dismiss' }).click();
  for (const tab of one.tabs) await tab.locator('.hearsay-notice-item').waitFor({ state: 'detached' });

  // Only its author may delete an item.
  await one.tabs[0].getByRole('region', { name: 'Team' }).getByRole('button', { name: 'Delete' }).click();
  await notices(one.tabs, /Only its author or an admin may delete an item/);
  await show(all, 'Team', ['tea']);
  await one.tabs[0].getByRole('button', { name: 'Dismiss' }).click();

  // The token and the backend's session end while the device is offline.
  one.line.cut();
  const expiredMs = Date.now() + TOKEN_MS + 1_000;
  await one.context.clearCookies();
  await enter(one.tabs[0], 'Team item', 'overnight');
  await eventually(async () => expect(Date.now()).toBeGreaterThan(expiredMs));
  one.line.mend();
  await say(one.tabs, 'Your lists are hidden');
  expect(await one.tabs[0].getByRole('listitem').count()).toBe(0);
  await show(two.tabs, 'Team', ['tea']);
  await one.tabs[1].getByRole('button', { name: 'Sign in again' }).click();
  await show(all, 'Team', ['tea', 'overnight']);

  // A user is removed from the team while offline.
  one.line.cut();
  await enter(one.tabs[0], 'Team item', 'too late');
  await enter(one.tabs[1], 'Private item', 'kept');
  await Promise.all([two.tabs[0].waitForResponse(/remove/), enter(two.tabs[0], 'Team member', 'one')]);
  one.line.mend();
  await notices(one.tabs, /too late/);
  await one.tabs[0].reload();
  await notices(one.tabs, /too late/);
  for (const tab of one.tabs) await tab.getByRole('region', { name: 'Team' }).waitFor({ state: 'detached' });
  await say(one.tabs, 'one: not saved');
  await show(two.tabs, 'Team', ['tea', 'overnight']);

  // Signing out asks first, because of the withheld write. The next user sees nothing of the previous one.
  const questions: string[] = [];
  one.tabs[1].once('dialog', (dialog) => void (questions.push(dialog.message()) && dialog.accept()));
  const signOut = (tab: Page): Promise<unknown> =>
    Promise.all([tab.waitForResponse(/sign-out/), tab.getByRole('button', { name: 'Sign out' }).click()]);
  await signOut(one.tabs[1]);
  expect(questions).toHaveLength(1);
  await one.tabs[0].getByLabel('Your name').waitFor();
  expect(await one.tabs[0].evaluate(() => indexedDB.databases())).toEqual([]);
  await enter(one.tabs[0], 'Your name', 'three');
  await show(one.tabs, 'Team', ['tea', 'overnight']);
  await show(one.tabs, 'Private', []);

  // The private write that was made offline had reached the node.
  await say(one.tabs, 'three: in sync');
  await signOut(one.tabs[0]);
  await enter(one.tabs[0], 'Your name', 'one');
  await show(one.tabs, 'Private', ['secret', 'kept']);

  // A double click deletes one item.
  await one.tabs[0].getByRole('button', { name: 'Delete' }).first().dblclick({ delay: 100 });
  await enter(one.tabs[0], 'Private item', 'last');
  await show(one.tabs, 'Private', ['kept', 'last']);
  expect(errors).toEqual([]);
});
