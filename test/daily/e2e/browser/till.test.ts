/**
 * The shop template in Chromium, with one node. Each till is a separate browser profile, and closing the node takes them
 * offline. shop.test.ts runs the template on a LAN.
 */
import { execFileSync } from 'node:child_process';
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Browser } from 'playwright-core';
import { describe, expect, test } from 'vitest';
import { generateKey, type Store } from '../../../../src/index.ts';
import { findBrowser, Profile } from '../../../support/browser/browser.ts';
import { run } from '../../../support/processes/cli-process.ts';
import { eventually } from '../../../support/eventually.ts';
import { afterEachTidy, later, openStore, temporaryDir } from '../../../support/stores.ts';
import { load, newShop, Till } from '../../../support/templates/till.ts';

afterEachTidy();

const command = findBrowser();

async function openShop() {
  const project = join(temporaryDir(), 'shop');
  const { loads } = await newShop(project);
  appendFileSync(
    join(project, 'products.csv'),
    'bread,<b>Bread</b>,1.15,5,0012345678905\ngift,Gift,,5,\ncard,Card,2,,\n',
  );
  const [dir, key] = [temporaryDir(), generateKey()];
  const startNode = (port: number): Promise<Store> =>
    openStore({ dir, key, alone: true, listen: { port, serve: join(project, 'app') } });
  const node = await startNode(0);
  const port = node.port as number;
  await load(project, loads, port);
  const profile = new Profile(command as string);
  later(() => profile.end());
  const browser = (await profile.start()).browser() as Browser;
  const shop = {
    node,
    port,
    linkOf: (part = ''): string => `http://localhost:${port}/#${part}invite=${shop.node.createInvitation().code}`,
    openTill: async (link?: string): Promise<Till> =>
      Till.open(await (await browser.newContext()).newPage(), link ?? shop.linkOf()),
    openAlone: () => openStore({ dir, key, alone: true }),
    restart: async (): Promise<void> => void (shop.node = await startNode(port)),
  };
  return shop;
}

const answer = (till: Till, text?: string): void => void till.page.once('dialog', (dialog) => void dialog.accept(text));

const ordersIn = (store: Store) => Array.from(store.scan('sales/'), ({ value }) => value());

const ticketsIn = (store: Store) => store.map('products/ticket').field('left').stock();

test("the template's own tests pass", async () => {
  const project = join(temporaryDir(), 'shop');
  await newShop(project);
  expect(execFileSync('npm', ['test'], { cwd: project, encoding: 'utf8' })).toMatch(/pass 8\n.*fail 0/);
});

describe.skipIf(command === undefined)('a till', { timeout: 300_000 }, () => {
  test('sells whatever is tapped or scanned, refunds, and lists a shortfall until it is counted', async () => {
    const shop = await openShop();
    const till = await shop.openTill(shop.linkOf('device=Front%20till&'));
    await till.shows('#products [data-key="bread"]', '<b>Bread</b> €1.15 5 left');
    // As floating-point numbers, 1.15 and 4.35 are both less than their cents.
    expect(await till.sell('bread', 'bread', 'strainer')).toBe('Sold for €6.65.');

    await till.scan('0012345678905');
    answer(till, '3,5');
    await till.scan('0012');
    answer(till, '10');
    await till.tap('gift', 'card');
    await till.scan('darj');
    await till.shows('#basket .name', '1 × <b>Bread</b> 1 × 0012 1 × Gift 1 × Card 1 × Darjeeling, 100 g');
    expect(await till.pay()).toBe('Sold for €24.45.');
    await till.has('card', 'Not counted');
    await till.scan('tea');
    await till.shows('#products .name', 'Tea caddy Teapot Tea tasting ticket');
    await till.tap('teapot');
    expect(await till.page.getByRole('searchbox').inputValue()).toBe('');

    expect(await till.sell(...Array(4).fill('teapot'))).toBe('Sold for €124.50.');
    await till.mode('Refunds');
    expect(await till.sell('teapot')).toBe('Refunded €24.90.');
    await till.has('teapot', 'Short by 1');
    await till.shows('.today', 'Today · 4 orders €130.70');
    expect(await till.sell(...Array(4).fill('ticket'))).toBe('Tea tasting ticket: only 3 left.');

    await till.tap('ticket');
    await shop.node.map('products/ticket').delete('left');
    await till.has('ticket', 'Sold out');
    expect(await till.pay()).toBe('Tea tasting ticket is sold out.');

    await till.mode('Stock');
    await till.shows('#shortfalls', 'Teapot: 1 more sold or written off than were in stock. Count');
    for (let i = 0; i < 2; i++) await till.stock('teapot', 'Counted on the shelf', 2);
    await till.stock('card', 'Add a delivery', 1);
    await till.sell('card', 'card');
    await till.has('teapot', '2 left');
    await till.mode('Stock');
    await till.shows('#shortfalls', 'Card: 1 more sold or written off than were in stock. Count');
    await till.shows('#standing', 'Saved on 1 machine');
    expect(ordersIn(shop.node)).toMatchObject(Array(5).fill({ till: 'Front till' }));
    expect(shop.node.tokens()).toMatchObject([{ name: 'Front till' }]);
    expect(shop.node.status().links).toMatchObject([{ name: 'shop', deviceName: 'Front till' }]);
  });

  test('refunds what was paid, asks if it cannot know that, and finds a barcode in another form', async () => {
    const shop = await openShop();
    const till = await shop.openTill();
    const { page } = till;
    const enter = async (text: string): Promise<void> => {
      await page.getByLabel('What was paid for one?').fill(text);
      await page.keyboard.press('Enter');
    };
    await till.sell('cup', 'cup', 'cup', 'ticket');
    await shop.node.map('products/cup').set('price', 9);
    await till.shows('[data-key="cup"] .price', '€9.00');
    await till.mode('Refunds');
    expect(await till.sell('cup')).toBe('Refunded €6.50.');

    // An exchange pays the old price back, and takes the new one.
    await till.tap('cup', 'ticket');
    await till.mode('Refunds');
    await till.tap('cup', 'ticket');
    expect(await till.pay()).toBe('Sold for €2.50.');

    await till.isCached();
    await till.shows('#standing', 'Saved on 1 machine');
    await shop.node.close();
    await page.reload();
    await till.mode('Refunds');
    await till.tap('cup');
    await till.shows('#prices .price', '€9.00 €6.50');
    await page.locator('#prices').getByText('€6.50').click();
    await page.getByRole('heading', { name: 'Basket' }).click();
    await till.scan(']E0012345678905');
    await till.shows(
      '#refund :is(h2, p, li)',
      /^Refund: <b>Bread<\/b> This till knows no sale .* €1.15 Today's price$/,
    );
    await enter('1.234');
    await till.shows('#refund-problem', 'Enter an amount such as 6.50 or 6,50.');
    await enter('0,9');
    await till.tap('honey');
    await page.getByRole('button', { name: 'Cancel' }).click();
    await page.locator('#basket').getByText('€6.50').click();
    await enter('6');
    await till.shows('#basket li', '-1 × <b>Bread</b> -€0.90 − -1 × Cup -€6.00 −');
    expect(await till.pay()).toBe('Refunded €6.90.');
    await till.shows('.today', 'Today · 4 orders €20.60');
    await till.has('cup', '23 left');
    await shop.restart();
    await eventually(() => expect(ordersIn(shop.node)).toContainEqual(expect.objectContaining({ cents: -690 })));
  });

  test('refunds a ticket only as often as it was sold, also on two tills', async () => {
    const shop = await openShop();
    const [ann, ben] = [await shop.openTill(), await shop.openTill()];
    const unsold = 'Tea tasting ticket: no sale left to refund.';
    // A write-off is no sale.
    expect(await ann.stock('ticket', 'Write off', 1)).toBe('Tea tasting ticket: 1 written off.');
    await ann.mode('Refunds');
    expect(await ann.tap('ticket')).toBe(unsold);
    await ann.mode('Sales');
    await ann.sell('ticket');
    for (const till of [ann, ben]) {
      await till.has('ticket', '1 left');
      await till.shows('#standing', 'Saved on 1 machine');
      await till.mode('Refunds');
      expect(await till.tap('ticket', 'ticket')).toBe('Tea tasting ticket: only 1 sale left to refund.');
    }

    await shop.node.close();
    await ben.shows('#standing', 'Offline · nothing to send');
    await ben.page.locator('#sell').click();
    await ben.shows('#notice', /^Tea tasting ticket cannot be refunded now\./);
    await shop.restart();
    for (const till of [ann, ben]) await till.shows('#standing', 'Saved on 1 machine');
    const notices = await Promise.all([ann.pay(), ben.pay()]);
    expect(notices.filter((notice) => notice === 'Refunded €12.00.')).toHaveLength(1);
    for (const till of [ann, ben]) {
      await till.shows('.today', 'Today · 2 orders €0.00');
      await till.has('ticket', '2 left');
    }
  });

  test('keeps its basket across a reload, and is not misled by leftover text or double clicks', async () => {
    const shop = await openShop();
    const till = await shop.openTill();
    const { page } = till;
    await till.has('cup', '24 left');
    for (const leftover of ['tea', '20']) {
      await page.getByRole('searchbox').fill(leftover);
      await till.scan('2000000000022');
    }
    await till.tap('honey', 'saucer');
    await page.reload();
    await till.shows('#basket .name', '2 × Cup 1 × Honey 1 × Saucer');
    await page.getByLabel('One less').nth(1).dblclick();
    await till.shows('#basket .name', '2 × Cup 1 × Saucer');

    // The page goes after the order is written, and before it has stored the empty basket.
    await page.evaluate(`{
      const setItem = Storage.prototype.setItem;
      Storage.prototype.setItem = function (key, value) {
        if (!value.includes('"lines":[]')) setItem.call(this, key, value);
      };
    }`);
    await page.locator('#sell').dblclick();
    await till.shows('#notice', 'Sold for €16.20.');
    await page.reload();
    await till.shows('#notice', 'Sold for €16.20.');
    await till.shows('#basket li', '');
    await till.shows('.today', 'Today · 1 order €16.20');

    expect(await till.stock('teapot', 'Write off', 5)).toBe('Teapot: nothing was written off. The stock has 3 left.');
    expect(await till.stock('teapot', 'Write off', 3)).toBe('Teapot: 3 written off.');
    await till.has('teapot', '0 left');
  });

  test('without access takes a pasted invitation, unless that was revoked', async () => {
    const shop = await openShop();
    const till = await shop.openTill(`http://localhost:${shop.port}/`);
    const paste = async (text: string): Promise<void> => {
      await till.page.getByRole('textbox').fill(text);
      await Promise.all([till.page.waitForEvent('load'), till.page.keyboard.press('Enter')]);
    };
    await till.shows('#standing', 'No access');
    const revoked = shop.linkOf();
    const revoke = () => run(['invite', '--revoke', revoked, '--url', String(shop.port)]);
    expect([await revoke(), await revoke()]).toMatchObject([{ code: 0 }, { code: 1 }]);
    await paste(revoked);
    await till.page.getByText('The invitation is invalid').waitFor();
    till.faults.length = 0;
    await paste(` ${shop.node.createInvitation().code} `);
    await till.shows('#standing', 'Saved on 1 machine');

    // An invitation also works in a tab that has the till open.
    await till.page.goto(shop.linkOf('device=Window&'));
    await till.shows('#name', 'Window');
    await Promise.all([till.page.waitForEvent('load'), till.page.goto(revoked.replace('#', '#device=Door&'))]);
    await till.shows('#standing', 'Saved on 1 machine');
    await till.shows('#name', 'Window');
    await eventually(() => expect(Array.from(shop.node.scan('tills/'), ({ value }) => value())).toEqual(['Window']));
    expect(shop.node.tokens()).toHaveLength(2);
  });

  test('sells offline, loads without a network, shows a refused order, and starts each day at zero', async () => {
    const shop = await openShop();
    const [ann, ben] = [await shop.openTill(), await shop.openTill()];
    for (const till of [ann, ben]) {
      expect(await till.stock('ticket', 'Reserve', 1)).toBe('Tea tasting ticket: this till keeps up to 1.');
      await till.has('ticket', '3 left 1 reserved');
    }
    await ann.sell('ticket');
    await ann.has('ticket', '2 left 1 reserved');
    await ben.shows('.today', 'Today · 1 order €12.00');
    const bensId = (await ben.page.locator('#name').innerText()).slice('Till '.length);

    await ann.isCached();
    await shop.node.close();
    await ann.shows('#standing', 'Offline · nothing to send');
    await ann.page.reload();
    expect(await ann.sell('ticket', 'teapot', 'teapot')).toBe('Sold for €61.80.');
    expect(await ann.sell('ticket')).toMatch(/^Tea tasting ticket is in stock, but held by/);
    await ann.shows('#standing', 'Offline · 1 change only on this till');
    expect(await ben.sell('teapot', 'teapot')).toBe('Sold for €49.80.');
    expect(await ben.sell('ticket', 'cup')).toBe('Sold for €18.50.');
    expect(await ben.stock('honey', 'Add a delivery', 6)).toBe('Honey: 6 delivered.');

    // The date changes while the orders of the day before are unsent.
    for (const till of [ann, ben]) await till.changeDay();
    await ann.shows('.today', 'Today · 0 orders €0.00');
    await ann.sell('saucer');

    // The operator takes Ben's till for lost, and reclaims its reservation.
    const alone = await shop.openAlone();
    const holders = Object.keys(ticketsIn(alone).shares());
    await alone.reclaimStock(holders.find((each) => each.startsWith(bensId)) as string);
    // Otherwise the refill of Ben's reserve may fetch the ticket before his order is validated, and so cover it.
    await ticketsIn(alone).take(1);
    await alone.close();
    await shop.restart();
    await ben.shows('#standing', 'Some changes were not saved');
    await ben.page.reload();
    await ben.shows(
      '#unsaved',
      /^Not saved\. Order of .*: 1 × Tea tasting ticket, 1 × Cup, €18\.50\. It is not in the takings\./,
    );
    for (const till of [ann, ben]) {
      await till.shows('.today', 'Today · 1 order €3.20');
      await till.has('cup', '24 left');
      await till.has('honey', '18 left');
      await till.has('teapot', 'Short by 1');
    }
    expect(ordersIn(shop.node)).toHaveLength(4);
    answer(ben);
    await ben.page.getByRole('button', { name: 'Dismiss' }).click();
    await ben.shows('#standing', 'Saved on 1 machine');

    await ticketsIn(shop.node).add(1);
    await eventually(() => expect(ticketsIn(shop.node).share).toBe(0));
    for (const till of [ann, ben]) await till.stock('ticket', 'End the reservation', 1);
    for (const till of [ann, ben]) await till.has('ticket', '1 left');
  });
});
