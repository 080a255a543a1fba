/** The console's undelete in Chromium, on a real node. */
import { describe, expect, test } from 'vitest';
import { consoleBrowser, hasChromium, openNode } from '../../../support/browser/console.ts';
import { temporaryDir } from '../../../support/stores.ts';

const browser = consoleBrowser();
const MARKUP = 'p/<img src=x onerror=alert(1)>';

describe.skipIf(!hasChromium)('undelete in the console', { timeout: 60_000 }, () => {
  test('it shows its plan, with keys as text, and writes only when told to', async () => {
    const node = await openNode({ backups: { dir: temporaryDir() } });
    const keys = [MARKUP, 'p/tea', 'other'];
    for (const key of keys) await node.register(key).set(1);
    await node.backups.take();
    for (const key of keys) await node.register(key).delete();
    const page = await browser.open(node, { hash: '#/data?prefix=p%2F' });
    await page.getByRole('button', { name: 'Undelete' }).click();
    await page.getByRole('list', { name: 'Keys to bring back' }).getByText(MARKUP).waitFor();
    expect([...node.keys('')]).toEqual([]);
    await page.getByRole('button', { name: 'Bring back' }).click();
    await page.getByText('Brought back 2 keys.').waitFor();
    expect([...node.keys('')]).toEqual([MARKUP, 'p/tea']);
  });

  test('it brings back one key without those that begin like it', async () => {
    const node = await openNode({ backups: { dir: temporaryDir() } });
    const keys = ['people/1', 'people/10'];
    for (const key of keys) await node.register(key).set(1);
    await node.backups.take();
    for (const key of keys) await node.delete(key);
    const page = await browser.open(node, { hash: '#/data?prefix=people%2F1' });
    await page.getByRole('button', { name: 'Undelete' }).click();
    await page.getByRole('button', { name: 'Only this' }).first().click();
    await page.getByText('Keys to bring back: 1').waitFor();
    await page.getByRole('button', { name: 'Bring back' }).click();
    await page.getByText('Brought back 1 key.').waitFor();
    expect([...node.keys('')]).toEqual(['people/1']);
  });

  test('it adds an old amount to a stock that was entered again only when told to', async () => {
    const node = await openNode({ backups: { dir: temporaryDir() } });
    await node.stock('p/cup').add(5);
    await node.backups.take();
    await node.delete('p/cup');
    await node.stock('p/cup').add(2);
    const page = await browser.open(node, { hash: '#/data?prefix=p%2F' });
    await page.getByRole('button', { name: 'Undelete' }).click();
    await page.getByRole('list', { name: 'stocks that have begun again' }).getByText('p/cup').waitFor();
    expect(await page.getByRole('button', { name: 'Bring back' }).isDisabled()).toBe(true);
    await page.getByLabel('Add old amounts').check();
    await page.getByRole('button', { name: 'Bring back' }).click();
    await page.getByText('Brought back 1 key.').waitFor();
    expect(node.stock('p/cup').get()).toBe(7);
  });
});
