/** The console's Devices page in Chromium, on real nodes. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { encode } from 'uqr';
import { describe, expect, test, vi } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { generateKey, type OpenOptions, type Store } from '../../../../src/index.ts';
import { consoleBrowser, hasChromium, openNode, PHONE, urlOf } from '../../../support/browser/console.ts';
import { openCluster } from '../../../support/features/spaces.ts';
import { openStore, temporaryDir, until } from '../../../support/stores.ts';

const browser = consoleBrowser();
const MARKUP = '<img src=x onerror=alert(1)>';
/** The node announces this address. Nothing connects to it. */
const PUBLIC = 'http://nas.example:7717';

const openMember = (options: OpenOptions = {}): Promise<Store> =>
  openNode({ key: generateKey(), alone: true, ...options });
const openLeaf = (node: Store, name: string, token: string): Promise<Store> =>
  openStore({ storage: 'memory', role: 'leaf', name, token, join: [urlOf(node)] });
const click = (page: Page, name: string): Promise<void> => page.getByRole('button', { name, exact: true }).click();

/** Returns the link in the dialog, after checking that the QR code holds the same text. */
async function scanned(page: Page): Promise<URL> {
  const link = await page.getByLabel('Link').inputValue();
  const path = (await page.locator('.qr path').getAttribute('d')) ?? '';
  const dark = encode(link, { border: 4 }).data.flatMap((row, y) =>
    row.flatMap((isDark, x) => (isDark ? [`${x} ${y}`] : [])),
  );
  expect(path.match(/(?<=M)\d+ \d+/g)).toEqual(dark);
  return new URL(link);
}

describe.skipIf(!hasChromium)('the Devices page', { timeout: 60_000 }, () => {
  test('a new token is copied and used, and revoking a token or a user disconnects the leaf', async () => {
    const key = generateKey();
    const node = await openMember({ key });
    const page = await browser.open(node, { hash: '#/devices' });
    await click(page, 'Create token');
    await page.getByLabel('Name').fill(MARKUP);
    await page.getByLabel('Key prefixes').fill('menu/\n<b>');
    await page.getByLabel('Name').press('Enter');
    const token = await page.getByLabel('Token', { exact: true }).inputValue();
    // As on plain http.
    await page.evaluate(() => Object.defineProperty(navigator, 'clipboard', { value: undefined }));
    await click(page, 'Copy');
    await page.getByText('Copied.').waitFor();
    await click(page, 'Done');
    await page.getByLabel('User id').press('ControlOrMeta+V');
    expect(await page.getByLabel('User id').inputValue()).toBe(token);
    await page.getByLabel('User id').clear();

    const issued = await new Client(urlOf(node)).issueToken({ user: '<i>u1</i>', write: ['u1/'] });
    const kiosk = await openLeaf(node, '<b>kiosk</b>', token);
    const phone = await openLeaf(node, 'phone', issued.token);
    const leaves = page.getByRole('region', { name: 'Connected leaves' });
    await leaves.getByRole('row', { name: '<b>kiosk</b>' }).getByText(MARKUP).waitFor();
    await leaves.getByRole('row', { name: 'phone' }).getByText('<i>u1</i>').waitFor();
    expect(await page.locator('main :is(img, b, i)').count()).toBe(0);
    for (const secret of [token, key.text()]) expect(await page.content()).not.toContain(secret);

    await leaves.getByRole('button', { name: `Revoke ${MARKUP}` }).click();
    await click(page, 'Cancel');
    expect(node.tokens()).toMatchObject([{ name: MARKUP, mode: 'read', prefixes: ['<b>', 'menu/'], isRevoked: false }]);
    await leaves.getByRole('button', { name: `Revoke ${MARKUP}` }).click();
    await click(page, 'Revoke');
    await until(() => kiosk.status().links.length === 0);
    await page.getByRole('region', { name: 'Tokens' }).getByText('Revoked').waitFor();
    expect(phone.status().links).toHaveLength(1);
    await click(page, 'Revoke <i>u1</i>');
    await click(page, 'Revoke');
    await leaves.getByText('No connected leaves').waitFor();
  });

  test('a device is one leaf on both pages, with its rights in each space', async () => {
    const node = await openMember({
      key: generateKey(),
      authorize: ({ space }) => (space === 'team:1' ? { read: ['tasks/'], write: ['ann/'] } : 'read'),
    });
    await node.spaces.enable();
    const phone = await openLeaf(node, 'phone', await node.issueToken({ user: 'ann' }));
    for (const name of [MARKUP, 'team:1', 'team:2', 'team:3', 'team:4']) await (await phone.space(name)).synced();
    const page = await browser.open(node, { hash: '#/devices' });
    const rows = page.getByRole('region', { name: 'Connected leaves' }).locator('tbody tr');
    await rows.getByText('2 more spaces').click();
    expect(await rows.count()).toBe(1);
    const lines = await rows.locator('.space-rights').allInnerTexts();
    expect(lines.map((line) => line.replaceAll(/\s+/g, ' ').trim())).toEqual([
      `${MARKUP} read all keys`,
      'team:1 write ann/ read tasks/',
      ...[2, 3, 4].map((team) => `team:${team} read all keys`),
    ]);
    await page.evaluate(() => location.replace('#/cluster'));
    await page.getByText('1 member and 1 connected leaf,').waitFor();
  });

  test('the placement shows zones, weights and a running change of copies, also on a phone', async () => {
    const site = (i: number): OpenOptions => ({ spaces: { zone: `rack-${i}`, weight: i === 0 ? 2 : 1 } });
    const [first, , last] = (await openCluster(3, { copies: 1, listen: { port: 0 }, each: site })) as [
      Store,
      Store,
      Store,
    ];
    const page = await browser.open(first, { hash: '#/cluster', ...PHONE });
    const placement = page.getByRole('region', { name: 'Placement' });
    await placement.getByText('Each space is on 1 member').waitFor();
    expect(await placement.locator('li .badge').allInnerTexts()).toEqual([
      'zone rack-0',
      'weight 2',
      'zone rack-1',
      'zone rack-2',
    ]);
    // The change cannot finish without this member.
    await last.close();
    await first.spaces.setCopies(3);
    await placement.getByText('Each space will be on 3 members').waitFor();
    await placement.getByText('changing copies').waitFor();
    expect(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth)).toBe(true);
  });

  test('a name cannot override the direction of text, in a table or in a dialog', async () => {
    const node = await openMember({ key: generateKey() });
    const { token } = await new Client(urlOf(node)).issueToken({ user: 'eve\u202enimda', write: ['a\u2067/'] });
    await openLeaf(node, 'phone\u202e', token);
    const page = await browser.open(node, { hash: '#/devices' });
    await click(page, 'Revoke eve\\u202enimda');
    await page.getByRole('dialog').getByText('eve\\u202enimda').first().waitFor();
    expect(await page.content()).not.toMatch(/[\u202a-\u202e\u2066-\u2069]/);
  });

  test('leaves are paged and filtered', async () => {
    const node = await openMember();
    const token = await node.createToken({ name: 'fleet', mode: 'read' });
    for (let i = 0; i < 27; i++) await openLeaf(node, `sensor-${i}.`, token);
    await until(() => node.status().links.filter(({ role }) => role === 'leaf').length === 27);
    const page = await browser.open(node, { hash: '#/devices' });
    const rows = page.getByRole('region', { name: 'Connected leaves' }).locator('tbody tr');
    const shows = (count: number) => vi.waitFor(async () => expect(await rows.count()).toBe(count), 20_000);
    await shows(25);
    await click(page, 'Next');
    await shows(2);
    await page.getByLabel('Filter connected leaves').fill('SENSOR-3.');
    await shows(1);
  });

  test('the invitation in the QR code leads to the app and is redeemed', async () => {
    const serve = temporaryDir();
    writeFileSync(join(serve, 'index.html'), '<!doctype html><title>app</title>');
    const node = await openMember({ listen: { port: 0, serve }, addresses: [PUBLIC] });
    const page = await browser.open(`http://127.0.0.1:${node.consolePort}/ui/`, { ...PHONE, hash: '#/devices' });
    await click(page, 'Invite a device');
    const { origin, pathname, hash } = await scanned(page);
    expect(origin + pathname).toBe(`${PUBLIC}/`);
    const body = { code: hash.replace('#invite=', ''), name: 'tablet' };
    const { json } = await new Client(urlOf(node)).request<{ token: string }>('POST', '/v1/invitations/redeem', {
      body,
    });
    await new Client(urlOf(node), json).register('a').set(1);
    await click(page, 'Done');
    await page.getByRole('row', { name: 'tablet' }).waitFor();
  });

  test('without an app, the QR code holds the address and a token that opens the console', async () => {
    const node = await openMember({ addresses: [PUBLIC] });
    const page = await browser.open(node, { hash: '#/devices', expected: /status of 409/ });
    await click(page, 'Invite a device');
    await page.getByLabel('Name').fill('tablet');
    await page.getByRole('combobox', { name: 'Access' }).selectOption('read');
    await click(page, 'Create');
    const { origin, hash } = await scanned(page);
    expect(origin).toBe(PUBLIC);
    const device = await browser.open(`${urlOf(node)}/`, { hash });
    await device.getByRole('link', { name: 'Devices' }).click();
    await device.getByText('This page needs an admin token').waitFor();
    expect(await device.locator('main button').count()).toBe(0);
  });

  test('it explains what to do without a key, or with only a loopback address', async () => {
    const keyless = await browser.open(await openNode(), { hash: '#/devices' });
    await keyless.getByText('This node has no cluster key').waitFor();
    expect(await keyless.locator('main button').count()).toBe(0);
    const page = await browser.open(await openMember(), { hash: '#/devices', expected: /status of 409/ });
    await click(page, 'Invite a device');
    await page.getByText('Other devices cannot reach this node.').waitFor();
    expect(await page.locator('.qr').count()).toBe(0);
  });
});
