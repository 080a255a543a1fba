/** Stocks in the console, in Chromium. */
import { expect, test } from 'vitest';
import { consoleBrowser, hasChromium } from '../../../support/browser/console.ts';
import { sellUnseen, shopWithLostMember } from '../../../support/features/stock-cluster.ts';

const browser = consoleBrowser();
const poll = <T>(read: () => T) => expect.poll(read, { timeout: 20_000, interval: 20 });

test.skipIf(!hasChromium)(
  'a stock is added to, taken from and reclaimed, shows its overdraft and shortfall, and is recounted',
  async () => {
    const shop = await shopWithLostMember();
    const { till, lost } = shop;
    await till.batch(() => {
      till.map('products/cup').set('name', 'Cup');
      till.map('products/cup').field('left').stock().add(12);
    });
    const page = await browser.open(till, { hash: '#/data?key=teapot', expected: /409/ });
    const press = (name: string) => page.getByRole('button', { name, exact: true }).last().click();
    const amount = () => page.locator('output').textContent();
    await poll(amount).toBe('10');
    await page.getByLabel('Amount').fill('11');
    await press('Take');
    await page.getByText('10 left').first().waitFor();
    await page.getByLabel('Amount').fill('2');
    await press('Add');
    await poll(amount).toBe('12');
    await press('Take');
    await poll(amount).toBe('10');

    await till.remove(shop.cellar, { isForced: true });
    await press('Reclaim');
    await page.getByText(`holds ${lost} in 1 stock`).waitFor();
    await page.getByRole('dialog').getByRole('button', { name: 'Reclaim' }).click();
    await poll(() => till.stock('teapot').share).toBe(10);
    await sellUnseen(shop, 2);
    await page.getByText('Overdrawn by 2.').waitFor();

    await page.getByRole('link', { name: 'Why this value?' }).click();
    await page.getByRole('table', { name: 'Accounts' }).getByText('cellar').waitFor();

    await page.evaluate(() => location.assign('#/data?view=table&prefix=products/'));
    await page.getByRole('columnheader', { name: 'left stock' }).waitFor();
    await page.getByRole('link', { name: '12', exact: true }).click();
    await poll(amount).toBe('12');

    const left = till.map('products/cup').field('left').stock();
    await left.allowShortfall();
    await till.batch(() => [left.take(14, { hasHappened: true }), till.register('orders/7').set(14)]);
    await page.getByRole('list', { name: 'Latest takes' }).getByText('orders/7').waitFor();
    await page.getByLabel('Amount').fill('4');
    await press('Recount');
    await poll(amount).toBe('4');
  },
  60_000,
);
