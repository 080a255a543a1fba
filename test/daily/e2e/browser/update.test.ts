/** A deployment of the shop template in Chromium. Its service worker serves the cached page first, the hardest case for a reload. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { generateKey, type Store } from '../../../../src/index.ts';
import { findBrowser, Profile } from '../../../support/browser/browser.ts';
import { afterEachTidy, later, openStore, temporaryDir } from '../../../support/stores.ts';
import { load, newShop, Till } from '../../../support/templates/till.ts';

afterEachTidy();

const command = findBrowser();

test.skipIf(command === undefined)(
  'an outdated till keeps its work, and one reload brings the version that sends it',
  async () => {
    const shop = join(temporaryDir(), 'shop');
    const scripts = await newShop(shop);
    const [dir, key] = [temporaryDir(), generateKey()];
    const startNode = (port: number, minAppVersion: number): Promise<Store> =>
      openStore({ dir, key, alone: true, minAppVersion, listen: { port, serve: join(shop, 'app') } });
    let node = await startNode(0, 1);
    const port = node.port as number;
    await load(shop, scripts.loads, port);
    const profile = new Profile(command as string);
    later(() => profile.end());
    const browser = await profile.start();
    const first = await Till.open(
      await browser.newPage(),
      `http://localhost:${port}/#invite=${node.createInvitation().code}`,
    );
    await first.shows('#standing', 'Saved on 1 machine');
    await first.isCached();
    const second = await Till.open(await browser.newPage(), `http://localhost:${port}/`);
    await second.shows('#standing', 'Saved on 1 machine');
    expect(await second.page.locator('#update').isVisible()).toBe(false);

    await node.close();
    node = await startNode(port, 2);
    expect(await first.sell('teapot')).toMatch(/^Sold/);
    for (const till of [first, second]) await till.shows('#standing', 'Update needed · 1 change only on this till');
    const admin = await browser.newPage();
    await admin.goto(
      `http://localhost:${node.consolePort}/ui/#token=${await node.createToken({ name: 'admin', mode: 'admin' })}`,
    );
    await admin.getByRole('link', { name: 'Devices' }).click();
    await admin.getByRole('region', { name: 'Outdated leaves' }).getByText('1, needs 2').waitFor();

    await node.close();
    const main = join(shop, 'app/main.js');
    writeFileSync(main, readFileSync(main, 'utf8').replace('appVersion: 1', 'appVersion: 2'));
    node = await startNode(port, 2);
    await Promise.all([second.page.waitForEvent('load'), second.page.locator('#update').click()]);
    await second.shows('#standing', 'Saved on 1 machine');
    expect(await second.page.locator('#update').isVisible()).toBe(false);
    // The old tab now works through the new one, and still offers the reload.
    expect(await first.sell('teapot')).toMatch(/^Sold/);
    await first.shows('#standing', 'Saved on 1 machine');
    await second.shows('.today', 'Today · 2 orders €49.80');
    expect(await first.page.locator('#update').isVisible()).toBe(true);
  },
  90_000,
);
