/** A page that a node refuses says so in its console, once and with the remedy. */
import type * as Hearsay from '../../../../src/index.ts';
import { expect, test } from 'vitest';
import { generateKey } from '../../../../src/index.ts';
import { findBrowser, Profile, serveSite } from '../../../support/browser/browser.ts';
import { eventually } from '../../../support/eventually.ts';
import { afterEachTidy, later, openStore } from '../../../support/stores.ts';

afterEachTidy();

/** The global of the page. */
declare const hearsay: typeof Hearsay;

const command = findBrowser();

test.skipIf(command === undefined)('a refusal is logged once, unless the app has a logger of its own', async () => {
  const site = await serveSite();
  later(site.close);
  const profile = new Profile(command as string);
  later(() => profile.end());
  const page = await (await profile.start()).newPage();
  const warnings: string[] = [];
  page.on('console', (message) => message.type() === 'warning' && warnings.push(message.text()));
  await page.goto(site.origin);
  const plain = await openStore({ storage: 'memory', listen: { port: 0 } });
  const keyed = await openStore({ storage: 'memory', key: generateKey(), listen: { port: 0, cors: [site.origin] } });

  await page.evaluate(
    async ([first, second]) => {
      const logger = { debug() {}, info() {}, error() {}, warn: () => console.warn('own logger') };
      const all = [{ join: [first!] }, { join: [second!] }, { join: [first!], logger }];
      for (const more of all) await hearsay.open({ storage: 'memory', ...more });
    },
    [plain, keyed].map(({ port }) => `http://127.0.0.1:${port}`),
  );
  await eventually(async () => {
    // This makes the stores dial again without their usual pause.
    await page.evaluate(() => dispatchEvent(new Event('online')));
    expect(warnings.length).toBeGreaterThanOrEqual(3);
    expect(plain.status().refused.origin).toBeGreaterThanOrEqual(4);
  });
  expect(warnings).toHaveLength(3);
  expect(warnings).toEqual(
    expect.arrayContaining([
      expect.stringMatching(
        new RegExp(`${plain.port}.* rejects this page. OriginForbidden.*\nUse hearsay/vite.*--cors`),
      ),
      expect.stringMatching(new RegExp(`${keyed.port}.* rejects this page. KeyRequired.*Use a token`)),
      'own logger',
    ]),
  );
});
