/** The console's Health page in Chromium, on real nodes. */
import { join } from 'node:path';
import { describe, expect, test, vi } from 'vitest';
import { generateKey, restore } from '../../../../src/index.ts';
import { consoleBrowser, hasChromium, openNode, PHONE, urlOf } from '../../../support/browser/console.ts';
import { openStore, temporaryDir } from '../../../support/stores.ts';

const browser = consoleBrowser();
const MARKUP = '<img src=x onerror=alert(1)>';

describe.skipIf(!hasChromium)('the Health page', { timeout: 60_000 }, () => {
  test('without TLS, the token and the backup travel only in the encrypted connection', async () => {
    const node = await openNode({ dir: temporaryDir(), key: generateKey(), alone: true });
    await node.register('greeting').set('hello');
    const token = await node.createToken({ name: 'operator', mode: 'admin' });
    // Chromium resolves this name to loopback, but the client cannot rely on that.
    const page = await browser.open(`http://nas.localhost:${node.port}/ui/`, { token, hash: '#/health' });
    const paths: string[] = [];
    page.on('request', (request) => paths.push(new URL(request.url()).pathname));
    const downloaded = page.waitForEvent('download');
    await page.getByRole('button', { name: 'Download backup' }).click();
    const download = await downloaded;
    expect(download.url()).toMatch(/^blob:/);
    expect(paths.filter((path) => !path.startsWith('/ui/') && !path.startsWith('http:'))).toEqual([]);
    const [file, dir] = [join(temporaryDir(), 'saved.backup'), temporaryDir()];
    await download.saveAs(file);
    await restore({ dir, files: [file] });
    expect((await openStore({ dir })).register('greeting').get()).toBe('hello');
  });

  test('an admin token downloads a backup that restores, and the charts keep their history', async () => {
    const key = generateKey();
    const node = await openNode({ dir: temporaryDir(), key, alone: true });
    await node.register('greeting').set('hello');
    const token = await node.createToken({ name: 'operator', mode: 'admin' });
    const page = await browser.open(node, { token, hash: '#/health' });
    const downloaded = page.waitForEvent('download');
    await page.getByRole('button', { name: 'Download backup' }).click();
    const download = await downloaded;
    expect(download.url()).not.toContain(token);
    expect(download.suggestedFilename()).toMatch(/^hearsay-.*\.backup$/);
    const file = join(temporaryDir(), 'saved.backup');
    await download.saveAs(file);
    const dir = temporaryDir();
    await restore({ dir, files: [file] });
    const restored = await openStore({ dir });
    expect(restored.register('greeting').get()).toBe('hello');
    await restored.close();

    const latency = page.getByRole('region', { name: 'Write latency' });
    await vi.waitFor(async () => {
      await node.register('greeting').set(Date.now());
      expect(await latency.textContent()).toMatch(/Median[\d.]+ m?s/);
    }, 20_000);
    expect(await page.getByRole('region', { name: 'Disk' }).textContent()).toMatch(/B free.*Store[\d.]+ [kM]?B/);
    // Nothing is written from here on, so a latency can come only from the history.
    await page.getByRole('link', { name: 'Devices' }).click();
    await latency.waitFor({ state: 'detached' });
    await page.getByRole('link', { name: 'Health' }).click();
    await latency.getByText('Median').waitFor();
  });

  test('a read token sees a finding appear, with names as text, and cannot download a backup', async () => {
    const node = await openNode({ key: generateKey(), name: MARKUP, alone: true });
    const stranger = await openNode({ key: generateKey(), alone: true });
    const token = await node.createToken({ name: 'viewer', mode: 'read' });
    const page = await browser.open(node, { ...PHONE, token, hash: '#/health' });
    const findings = page.getByRole('region', { name: 'Findings' });
    await findings.getByText(MARKUP).waitFor();
    expect(await findings.textContent()).not.toContain('was refused');
    node.join(urlOf(stranger));
    await findings.getByText('was refused').waitFor();
    expect(await findings.textContent()).toContain('correct the address in --join');
    expect(await page.locator('main img').count()).toBe(0);
    expect(await page.getByRole('button', { name: 'Download backup' }).count()).toBe(0);
    expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBeLessThanOrEqual(PHONE.viewport.width);
  });
});
