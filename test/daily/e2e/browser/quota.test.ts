/** A page over its quota, in Chromium. More cases, with a fake IndexedDB: test/full/browser/saved.test.ts. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { generateKey, issueToken, type open, type Store } from '../../../../src/index.ts';
import { findWholeBrowser, Profile } from '../../../support/browser/browser.ts';
import { eventually } from '../../../support/eventually.ts';
import { excuse } from '../../../support/test-app/excuses.ts';
import { openMember } from '../../../support/features/files.ts';
import { afterEachTidy, later, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

declare const app: { readonly open: typeof open; store: Store };

const command = findWholeBrowser();
test.skipIf(command === undefined)(
  'over the quota, a page opens, reads, keeps an edit across a reload, drops a space and signs out',
  // On a busy machine, Chromium keeps the room of about one dropped space in fifteen (F36). Only that is retried.
  // Without `freeRoom`, it keeps it every time.
  { retry: { count: 3, condition: /^F36:/ } },
  async () => {
    const root = temporaryDir();
    writeFileSync(join(root, 'index.html'), '<!doctype html><script type=module src=/main.js></script>');
    writeFileSync(join(root, 'main.js'), "import { open } from '/hearsay/index.js'; globalThis.app = { open };");
    const key = generateKey();
    const member = await openMember({
      key,
      authorize: () => 'write',
      listen: { host: '127.0.0.1', port: 0, serve: root },
    });
    await member.spaces.enable({ copies: 1 });
    const origin = `http://127.0.0.1:${member.port}`;
    const options = { join: [member.address as string], token: issueToken(key, { user: 'ann' }) };
    const profile = new Profile(command as string);
    later(() => profile.end());
    let browser = await profile.start();
    let page = await browser.newPage();
    const visit = async (): Promise<void> => {
      await page.goto(origin);
      await page.evaluate(async (given) => void (app.store = await app.open(given)), options);
    };
    const count = (): Promise<number> => page.evaluate(async () => (await app.store.space('small')).counter('n').get());
    /** Chromium caches the free room, so a lower quota needs a restart. */
    const restartWith = async (quotaSize: number): Promise<void> => {
      await page.evaluate(() => app.store.close());
      await profile.kill();
      browser = await profile.start();
      page = await browser.newPage();
      await (await browser.newCDPSession(page)).send('Storage.overrideQuotaForOrigin', { origin, quotaSize });
      await visit();
      await eventually(async () =>
        expect(await page.evaluate(() => app.store.status().failure?.code)).toBe('StorageFull'),
      );
    };

    await visit();
    await page.evaluate(async () => {
      const large = await app.store.space('large');
      for (let i = 0; i < 60; i++) void large.register(`${i}`).set(crypto.getRandomValues(new Uint8Array(50_000)));
      await (await app.store.space('small')).counter('n').add(1);
      await app.store.device.saved();
    });
    await restartWith(1_000_000);
    expect(await count()).toBe(1);
    await page.evaluate(async () => void (await app.store.space('small')).counter('n').add(1));
    await visit();
    expect([await count(), await page.evaluate(() => app.store.status().device?.isSaved)]).toEqual([2, false]);
    await page.evaluate(() => app.store.device.drop('large'));
    try {
      await page.evaluate(() => app.store.device.saved({ timeoutMs: 20_000 }));
    } catch (cause) {
      if ((await page.evaluate(() => app.store.status().failure?.code)) !== 'StorageFull') throw cause;
      excuse('F36');
      throw new Error('F36: the page is still full after it has dropped a space.', { cause });
    }
    expect((await member.space('small')).counter('n').get()).toBe(2);

    await restartWith(1);
    await page.evaluate(() => app.store.destroy());
    expect(await page.evaluate(() => indexedDB.databases())).toEqual([]);
  },
);
