/**
 * The shop template in Chromium, with one node. Each till is a separate browser profile, and closing the node takes them
 * offline. shop.test.ts runs the template on a LAN.
 */
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Browser } from 'playwright-core';
import { expect, test } from 'vitest';
import { generateKey, type Store } from '../../../../src/index.ts';
import { findBrowser, Profile } from '../../../support/browser.ts';
import { run } from '../../../support/cli-process.ts';
import { eventually } from '../../../support/eventually.ts';
import { afterEachTidy, later, openStore, temporaryDir } from '../../../support/stores.ts';
import { newShop, Till } from '../../../support/till.ts';

afterEachTidy();

const command = findBrowser();

test.skipIf(command === undefined)(
  'tills sell offline, load without a network, show a refused order, and start each day at zero',
  async () => {
    const shop = join(temporaryDir(), 'shop');
    const scripts = await newShop(shop);
    appendFileSync(join(shop, 'products.csv'), 'bread,<b>Bread</b>,1.15,5\ngift,Gift,,5\n');
    const [dir, key] = [temporaryDir(), generateKey()];
    const startNode = (port: number): Promise<Store> =>
      openStore({ dir, key, alone: true, listen: { port, serve: join(shop, 'app') } });
    let node = await startNode(0);
    const port = node.port as number;
    expect(await run([...scripts.products, '--url', String(port)], { cwd: shop })).toMatchObject({ code: 0 });

    const profile = new Profile(command as string);
    later(() => profile.end());
    const browser = (await profile.start()).browser() as Browser;
    const openTill = async (): Promise<Till> => {
      const page = await (await browser.newContext()).newPage();
      return Till.open(page, `http://localhost:${port}/#invite=${node.createInvitation().code}`);
    };
    const [ann, ben] = [await openTill(), await openTill()];

    await ann.shows('#products [data-key="bread"]', '<b>Bread</b> €1.15 5 left');
    expect(await ann.tap('gift')).toBe('Gift has no valid price.');
    // As floating-point numbers, 1.15 and 4.35 are both less than their cents.
    expect(await ann.sell('bread', 'bread', 'strainer')).toBe('Sold for €6.65.');
    await ann.shows('#standing', 'Saved on 1 machine');
    await ben.shows('.today', 'Today · 1 order €6.65');
    expect(await ben.stock('bread', 'Write off', 4)).toBe('<b>Bread</b>: only 3 left.');
    expect(await ann.stock('teapot', 'Reserve', 2)).toBe('Teapot: this till holds at least 2.');
    await ann.has('teapot', '3 left 2 reserved');
    await ben.stock('cup', 'Reserve', 4);
    await ben.shows('#standing', 'Saved on 1 machine');

    await ann.shows('#holder', /^This till's id is [0-9a-f]{8}\.$/);
    // An invitation also works in a tab that has the till open.
    await ben.page.goto(`http://localhost:${port}/#invite=${node.createInvitation().code}`);
    await eventually(() => expect(node.tokens()).toHaveLength(3));
    await ben.shows('#standing', 'Saved on 1 machine');

    await ann.isCached();
    await node.close();
    await ann.shows('#standing', 'Offline · nothing to send');
    await ann.page.reload();
    expect(await ann.sell('teapot', 'teapot')).toBe('Sold for €49.80.');
    expect(await ann.sell('teapot')).toMatch(/^Teapot is in stock, but held by/);
    await ann.shows('#standing', 'Offline · 1 change only on this till');
    expect(await ben.sell('cup')).toBe('Sold for €6.50.');
    expect(await ben.stock('honey', 'Add a delivery', 6)).toBe('Honey: 6 delivered.');

    // The operator takes Ben's till for lost, and reclaims its reservation.
    const alone = await openStore({ dir, key, alone: true });
    const cups = alone.map('products/cup').field('left').stock();
    await alone.reclaimStock(Object.keys(cups.shares()).find((each) => each !== cups.holder) as string);
    await alone.close();
    node = await startNode(port);
    await ben.shows('#standing', 'Some changes were not saved');
    await ben.page.reload();
    await ben.shows('#unsaved', /^Not saved\. Order of .*: 1 × Cup, €6\.50\. It is not in the takings\./);
    for (const till of [ann, ben]) {
      await till.shows('.today', 'Today · 2 orders €56.45');
      await till.has('cup', '24 left');
      await till.has('honey', '18 left');
    }
    ben.page.once('dialog', (dialog) => void dialog.accept());
    await ben.page.getByRole('button', { name: 'Dismiss' }).click();
    await ben.shows('#standing', 'Saved on 1 machine');

    expect(await ben.stock('cup', 'Reserve', 2)).toBe('Cup: this till holds at least 2.');
    await ben.stock('cup', 'End the reservation', 1);
    await ben.has('cup', '24 left');

    // The date changes while the page is open.
    await ann.changeDay();
    await ann.shows('.today', 'Today · 0 orders €0.00');
    await ann.sell('saucer');
    await ann.shows('.today', 'Today · 1 order €3.20');
    await ben.has('saucer', '23 left');
    await ben.shows('.today', 'Today · 2 orders €56.45');
    expect([...ann.faults, ...ben.faults]).toEqual([]);
  },
  300_000,
);
