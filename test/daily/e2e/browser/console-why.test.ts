/** The console's Why page in Chromium, on two real nodes whose link is cut and restored. */
import { describe, expect, test } from 'vitest';
import { generateKey } from '../../../../src/index.ts';
import { consoleBrowser, hasChromium, openNode } from '../../../support/browser/console.ts';
import { startProxy } from '../../../support/network/proxy.ts';
import { later, openStore } from '../../../support/stores.ts';

const browser = consoleBrowser();
const poll = <T>(read: () => T) => expect.poll(read, { timeout: 20_000, interval: 20 });
const KEY = '<img src=x>/#%';
const NAME = '<b>cellar</b>';

describe.skipIf(!hasChromium)('the Why page', { timeout: 90_000 }, () => {
  test('shows a partition, and resolves its conflict without discarding a later version', async () => {
    const key = generateKey();
    // The proxy is the only path: the attic advertises its address, and the cellar does not listen.
    const proxy = await startProxy(0);
    later(() => proxy.close());
    const attic = await openNode({ key, name: 'attic', addresses: [proxy.url] });
    const cellar = await openStore({ key, name: NAME, storage: 'memory' });
    proxy.targetPort = attic.port as number;
    cellar.join(proxy.url);
    await cellar.synced();
    await cellar.with({ w: 2 }).register('shared').set(1);
    proxy.cut();
    await attic.register(KEY).set({ n: 12n }, { ttlMs: 600_000 });
    await cellar.register(KEY).set('<i>blue</i>');

    const page = await browser.open(attic, { hash: '#/why', expected: /409/ });
    const comparison = page.getByRole('region', { name: 'Compare members' });
    await comparison.getByText(`${NAME} is unreachable. What this node knows of it is at least`).waitFor();
    await comparison.getByRole('link', { name: KEY }).click();
    await poll(() => page.locator('article .why-holders').allTextContents()).toEqual([
      expect.stringContaining(`Stored onatticNot confirmed by${NAME}`),
    ]);

    proxy.mend();
    cellar.join(proxy.url);
    await page.getByText('concurrent with the winner').waitFor();
    await page.getByRole('link', { name: 'All conflicts' }).click();
    const versions = page.getByRole('region', { name: 'Conflicts' }).getByRole('listitem');
    await poll(() => versions.count()).toBe(2);
    expect(await versions.filter({ hasText: 'attic' }).textContent()).toContain('Expires in');

    const third = await openNode({ key, name: 'third' });
    await third.register(KEY).set('late');
    third.join(proxy.url);
    await poll(() => attic.register(KEY).conflicts().length).toBe(3);
    const keep = () => versions.filter({ hasText: 'attic' }).getByRole('button', { name: 'Keep this version' }).click();
    await keep();
    await page.getByText('Nothing was discarded').waitFor();
    await poll(() => versions.count()).toBe(3);
    expect(await page.locator('main :is(img, b, pre i)').count()).toBe(0);

    const token = await attic.createToken({ name: 'reader', mode: 'read', prefixes: ['<'] });
    const reader = await browser.open(attic, { token, hash: '#/why' });
    await reader.getByText('<i>blue</i>').waitFor();
    await reader.getByText('Comparing needs an admin token').waitFor();
    expect(await reader.getByRole('button', { name: 'Keep this version' }).count()).toBe(0);

    await keep();
    await page.getByText('Resolved.').waitFor();
    await poll(() => cellar.register(KEY).conflicts()).toEqual([{ n: 12n }]);
    expect((await cellar.inspect().explain(KEY)).items[0]?.expiresMs).toBeDefined();
  });
});
