/** The console's table and its writes in Chromium, on a real node. */
import { describe, expect, test } from 'vitest';
import { consoleBrowser, hasChromium, openNode } from '../../../support/browser/console.ts';
import { eventually } from '../../../support/eventually.ts';
import { collection, defineCollection } from '../../../../src/app/collections/index.ts';

const browser = consoleBrowser();

async function openTable() {
  const node = await openNode();
  for (let at = 0; at < 60; at++) void node.map(`p/${100 + at}`).set('price', String((at * 7) % 60));
  const page = await browser.open(node, { hash: '#/data?view=table&prefix=p%2F' });
  const cells = page.locator('.rows-table tbody td');
  await cells.first().waitFor();
  const firstPrices = async () => (await cells.allInnerTexts()).slice(0, 3).map((text) => text.replace(/\D/g, ''));
  return { node, page, cells, firstPrices };
}

describe.skipIf(!hasChromium)('the table of the console', { timeout: 60_000 }, () => {
  test('a click on a column sorts all rows, and the third one ends that', async () => {
    const { page, firstPrices } = await openTable();
    for (const expected of ['0 1 2', '59 58 57', '0 7 14']) {
      await page.getByRole('link', { name: 'price' }).click();
      await eventually(async () => expect((await firstPrices()).join(' ')).toBe(expected));
    }
  });

  test('paging, sorting and filtering keep a typed edit', async () => {
    const { node, page, cells } = await openTable();
    await cells.first().click();
    await page.getByLabel('New value of price').fill('12.50');
    await page.getByRole('button', { name: 'Next' }).click();
    await page.getByRole('link', { name: 'price' }).click();
    await page.getByRole('button', { name: 'Filter' }).click();
    await page.keyboard.press('Enter');
    await eventually(() => expect(node.map('p/100').get('price')).toBe('12.50'));
  });

  test('a write that the browser sends twice counts once', async () => {
    const node = await openNode();
    await node.counter('c').add(1);
    const page = await browser.open(node, { hash: '#/data?key=c&type=counter' });
    let sentCount = 0;
    await page.route('**/v1/keys/**', async (route) => {
      if (route.request().method() === 'GET') return route.continue();
      await route.fetch();
      await route.fulfill({ response: await route.fetch() });
      sentCount = 2;
    });
    await page.getByRole('spinbutton').or(page.getByLabel('Amount')).fill('5');
    await page.getByRole('button', { name: 'Add', exact: true }).click();
    await eventually(() => expect(sentCount).toBe(2));
    expect(node.counter('c').get()).toBe(6);
  });

  test('a row of an unknown collection goes to the trash', async () => {
    const node = await openNode();
    await node.map('p/a').set('id', 'a');
    const page = await browser.open(node, { hash: '#/data?key=p%2Fa&type=map' });
    await page.getByRole('button', { name: 'Delete', exact: true }).first().click();
    await page.getByText('It goes to the trash').waitFor();
    await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).click();
    const rows = collection(node, defineCollection('p', {}));
    await eventually(() => expect(rows.trashed.get()).toMatchObject([{ row: { id: 'a' } }]));
  });
});
