/** The notice of unsaved work, in a page without a framework and under a strict policy. bindings.test.ts covers the providers. */
import { readFile } from 'node:fs/promises';
import type { Locator, Page } from 'playwright-core';
import { describe, expect, test } from 'vitest';
import { collection, defineCollection } from '../../../../src/app/collections/index.ts';
import { generateKey, issueToken } from '../../../../src/index.ts';
import { findBrowser } from '../../../support/browser/browser.ts';
import { bundledSite } from '../../../support/browser/bundled-site.ts';
import type { App } from '../../../support/browser/notice-page.ts';
import { eventually } from '../../../support/eventually.ts';
import { startProxy } from '../../../support/network/proxy.ts';
import { afterEachTidy, later, openStore } from '../../../support/stores.ts';

afterEachTidy();

/** The global of the page. */
declare const app: App;

const notes = defineCollection('notes', { title: '', rank: 0 }, { documents: ['body'] });

const noticeOf = (page: Page): Locator => page.getByRole('region', { name: /^Not saved/ });
const press = (within: Locator, name: string): Promise<void> => within.getByRole('button', { name }).click();

const says = (page: Page, texts: readonly unknown[]): Promise<void> =>
  eventually(async () =>
    expect(await page.locator('.hearsay-notice-message, .hearsay-notice-text:visible').allTextContents()).toEqual(
      texts,
    ),
  );

async function isClear(page: Page): Promise<void> {
  await noticeOf(page).waitFor({ state: 'detached' });
  await eventually(async () => expect(await page.evaluate(() => app.needsAttention())).toBe(false));
}

let storeCount = 0;

describe.skipIf(findBrowser() === undefined)('the notice', () => {
  const site = bundledSite('test/support/browser/notice-page.ts', {});

  /** The member has the note `a`, and refuses all uploads while `rule.isLocked`. */
  async function setUp() {
    const key = generateKey();
    const proxy = await startProxy(0);
    later(() => proxy.close());
    const listen = { host: '127.0.0.1', port: 0, cors: [site.origin] };
    const rule = { isLocked: false };
    const validate = (): true | string => !rule.isLocked || 'It is locked.';
    const member = await openStore({ storage: 'memory', key, listen, addresses: [proxy.url], validate });
    proxy.targetPort = member.port as number;
    await member.spaces.enable({ copies: 1 });
    const rows = collection(member, notes);
    await rows.insert({ id: 'a', title: 'Tea' });
    const token = issueToken(key, { user: 'ann', write: [''], spaces: [{ name: 'team', mode: 'write' }] });
    const options = { name: `s${++storeCount}`, join: [proxy.url], token };
    const start = (page: Page): Promise<void> => page.evaluate((each) => app.start(each), options);
    const openTab = async (): Promise<Page> => {
      const page = await site.newPage(/Failed to load resource|locked/);
      await start(page);
      await eventually(async () => expect(await page.evaluate(() => app.rows().get('a'))).toBeDefined());
      return page;
    };
    return { page: await openTab(), openTab, start, proxy, member, rows, rule };
  }

  test('shows a refused write as text, and a double click writes it again once', async () => {
    const { page, rows, rule } = await setUp();
    rule.isLocked = true;
    await page.evaluate(async () => void (await app.rows().insert({ id: 'b', title: '<b>Rice</b>', rank: 2 })));
    await says(page, ['“<b>Rice</b>” was not saved. It is locked.', 'title: <b>Rice</b>\nrank: 2']);
    await page.evaluate(async () => void (await app.rows().update('a', { title: 'Mate' })));
    await page.getByRole('alert').getByText('Your change to “Tea” was not saved.').waitFor();
    expect(await page.evaluate(() => app.needsAttention())).toBe(true);
    expect(await noticeOf(page).evaluate((root) => getComputedStyle(root).position)).toBe('fixed');

    rule.isLocked = false;
    await page.getByRole('button', { name: 'Try again' }).first().dblclick({ delay: 50 });
    await says(page, [expect.stringContaining('“Tea”'), 'Mate']);
    await eventually(() => expect(rows.get('b')).toMatchObject({ rank: 2 }));

    // The notice leaves a list to an app for as long as that subscribes.
    const stop = await page.evaluateHandle(() => app.refusedActions(app.store).subscribe(() => {}));
    await noticeOf(page).waitFor({ state: 'detached' });
    await stop.evaluate((unsubscribe) => unsubscribe());
    await press(noticeOf(page), 'Forget');
    await isClear(page);
    expect(rows.get('a')?.title).toBe('Tea');
  });

  test('keeps a text that has lost to a concurrent edit, in every tab and after a reload', async () => {
    const { page, openTab, start, proxy, rows } = await setUp();
    const other = await openTab();
    proxy.cut();
    await other.evaluate(async () => void (await app.rows().update('a', { title: 'Green tea' })));
    const writtenMs = Date.now();
    await eventually(() => expect(Date.now()).toBeGreaterThan(writtenMs + 1));
    await rows.update('a', { title: 'Black tea' });
    proxy.mend();
    for (const each of [page, other]) await says(each, [expect.stringContaining('edited “Black tea”'), 'Green tea']);

    // This write ends the conflict.
    await eventually(() => expect(rows.conflicts('a').get().title).toHaveLength(2));
    await rows.update('a', { title: 'Assam' });
    await page.reload();
    await start(page);
    await says(page, [expect.stringContaining('edited “Assam”'), 'Green tea']);
    expect(await page.evaluate(() => app.needsAttention())).toBe(true);
    await press(noticeOf(page), 'Use my text');
    for (const each of [page, other]) await isClear(each);
    await eventually(() => expect(rows.get('a')?.title).toBe('Green tea'));
  });

  test('restores a deleted row with the edit of its document', async () => {
    const { page, proxy, rows } = await setUp();
    proxy.cut();
    await page.evaluate(() => app.type('notes/a/body', 'Boil water.'));
    await rows.delete('a');
    proxy.mend();
    await says(page, ['Your change to “Tea” was not saved. It was deleted meanwhile.', 'Boil water.']);
    await press(noticeOf(page), 'Restore');
    await isClear(page);
    expect(await page.evaluate(() => app.type('notes/a/body', ''))).toBe('Boil water.');
  });

  test('offers a refused document and a refused file back', async () => {
    const { page, rule } = await setUp();
    rule.isLocked = true;
    await page.evaluate(() => app.type('notes/a/body', 'Boil water.'));
    await says(page, ['Your change to “Tea” was not saved. It is locked.', 'Boil water.']);
    rule.isLocked = false;
    await press(noticeOf(page), 'Try again');
    await isClear(page);
    await page.evaluate(() => app.store.synced());
    expect(await page.evaluate(() => app.type('notes/a/body', ''))).toBe('Boil water.');

    rule.isLocked = true;
    await page.evaluate(async () => void (await app.filesOf(app.store).put('menu.txt', new Blob(['Scones']))));
    await says(page, [expect.stringMatching(/^The file “menu.txt” was not saved.*locked/)]);
    const [download] = await Promise.all([page.waitForEvent('download'), press(noticeOf(page), 'Download')]);
    expect(await readFile(await download.path(), 'utf8')).toBe('Scones');
    await press(noticeOf(page), 'Forget');
    await isClear(page);
  });

  test('shows the withheld work of a closed space that was deleted', async () => {
    const { page, proxy, member } = await setUp();
    await collection(await member.space('team'), notes).insert({ title: 'Plan' });
    const space = await page.evaluateHandle(() => app.store.space('team'));
    await space.evaluate((team) => team.synced());
    proxy.cut();
    await space.evaluate(async (team) => {
      await app.collection(team, app.notes).insert({ title: 'Budget' });
      await team.close();
    });
    await member.spaces.delete('team');
    proxy.mend();
    await says(page, ['“Budget” was not saved. You no longer have access.', expect.stringContaining('Budget')]);
    await press(noticeOf(page), 'Forget');
    await isClear(page);
    await eventually(async () => expect(await page.evaluate(() => app.store.device.list())).toEqual([]));
  });
});
