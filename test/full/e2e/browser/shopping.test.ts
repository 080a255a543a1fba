/**
 * examples/shopping in Chromium, as a family uses it. Each phone is a separate browser profile. Closing the node
 * simulates flight mode.
 */
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { BrowserContext, Page } from 'playwright-core';
import { afterEach, expect, test } from 'vitest';
import { generateKey, open, type Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { findBrowser, Profile, removed } from '../../../support/browser.ts';

const APP = fileURLToPath(new URL('../../../../examples/shopping/', import.meta.url));

const command = findBrowser();
if (command === undefined) console.log('the shopping list: not run, there is no chromium here');

const undo: (() => unknown)[] = [];
afterEach(async () => {
  for (const step of undo.splice(0).toReversed()) await step();
});

/** What is read on the page: `Milk 2`, and `Bread 1 ticked`. */
const listOn = (page: Page): Promise<string[]> =>
  page.locator('#list li').evaluateAll((rows) =>
    rows.map((row) => {
      const [name, count] = ['.name', '.count'].map((part) => row.querySelector(part)?.textContent);
      return `${name} ${count}${row.querySelector('input')?.checked ? ' ticked' : ''}`;
    }),
  );

async function waitForList(pages: readonly Page[], list: readonly string[]): Promise<void> {
  for (const page of pages) await eventually(async () => expect(await listOn(page)).toEqual(list));
}

const waitForStanding = (page: Page, text: RegExp): Promise<void> =>
  eventually(async () => expect(await page.locator('#standing').textContent()).toMatch(text));

async function add(page: Page, name: string): Promise<void> {
  await page.getByLabel('What to buy').fill(name);
  await page.getByLabel('Add', { exact: true }).click();
}

test.skipIf(command === undefined)(
  "a family's shopping list converges after phones were offline, and loads without a network",
  async () => {
    const profile = new Profile(command as string);
    undo.push(() => profile.end());
    const dir = mkdtempSync(join(tmpdir(), 'hearsay-shopping-'));
    undo.push(() => removed(dir));
    const key = generateKey();
    let port = 0;
    const startNode = async (): Promise<Store> => {
      const node = await open({ dir, key, alone: true, listen: { port, serve: APP } });
      undo.push(() => node.close());
      port = node.port as number;
      return node;
    };
    let node = await startNode();

    const browser = (await profile.start()).browser();
    const faults: string[] = [];
    const phones: Page[] = [];
    for (let i = 0; i < 3; i++) {
      const context = (await browser?.newContext()) as BrowserContext;
      const page = await context.newPage();
      page.on('pageerror', (error) => faults.push(String(error)));
      await page.goto(`http://localhost:${port}/#invite=${node.createInvitation().code}`);
      phones.push(page);
    }
    const [ann, ben, eve] = phones as [Page, Page, Page];

    await add(ann, 'Milk');
    await add(ann, ' milk ');
    await add(ben, '<b>Bread</b>');
    await waitForList(phones, ['<b>Bread</b> 1', 'milk 2']);
    await waitForStanding(ann, /^Saved here · on 1 machine$/);

    // The worker keeps the page once it has all its files.
    await ann.waitForFunction(async () => (await (await caches.open('shopping')).keys()).length > 5);
    await node.close();
    await waitForStanding(ann, /offline since/);
    await ann.reload();
    await waitForList([ann], ['<b>Bread</b> 1', 'milk 2']);
    for (const page of phones) await page.getByLabel('One more milk').click();
    await ben.getByLabel('<b>Bread</b>', { exact: true }).check();
    await add(eve, 'Tea');
    await waitForStanding(ann, /^Saved only here · offline since/);

    node = await startNode();
    await waitForList(phones, ['<b>Bread</b> 1 ticked', 'milk 5', 'Tea 1']);
    await eve.getByText('Remove ticked').click();
    await ben.getByLabel('Remove Tea').click();
    await waitForList(phones, ['milk 5']);
    expect(node.map('item:milk').toObject()).toEqual({ count: 5, name: 'milk' });
    expect(faults).toEqual([]);
  },
  120_000,
);
