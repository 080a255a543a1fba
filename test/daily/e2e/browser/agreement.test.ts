/** Agreement in Chromium, with the minified page bundle and encrypted connections. */
import { expect, test } from 'vitest';
import { generateKey, type OpenOptions, type Store } from '../../../../src/index.ts';
import { findBrowser, openTab, Profile, serveSite, type Tab } from '../../../support/browser/browser.ts';
import { eventually } from '../../../support/eventually.ts';
import { openLeaf, openProxied } from '../../../support/features/files.ts';
import { afterEachTidy, later, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

/** What runs in the page finds these there. */
declare const hearsay: { open(options: OpenOptions): Promise<Store> };
declare const store: Store;

/** Claims a name, then adds to a count three times. Only the lock keeps additions from getting lost. */
async function compete(who: number, leaf: Store = store): Promise<{ isWinner: boolean; tokens: number[] }> {
  const patient = { timeoutMs: 20_000 };
  const isWinner = await leaf.agreed('name').create(who, patient);
  const count = leaf.agreed<number>('count');
  const tokens: number[] = [];
  for (let i = 0; i < 3; i++) {
    await leaf.lock('count', async ({ token }) => {
      await count.set(((await count.get(patient)).value ?? 0) + 1, patient);
      tokens.push(token);
    });
  }
  return { isWinner, tokens };
}

const command = findBrowser();
test.skipIf(command === undefined)('two tabs and a leaf on Node compete for a name and a lock', async () => {
  const site = await serveSite();
  later(site.close);
  const listen = { host: '127.0.0.1', port: 0, cors: [site.origin] };
  const paces = { pace: 'lan', detector: 'lan' } as const;
  const { member, proxy } = await openProxied({ key: generateKey(), dir: temporaryDir(), listen, ...paces });
  await member.agreement.init();
  const token = await member.createToken({ name: 'leaves', mode: 'write' });
  const browser = new Profile(command as string);
  later(() => browser.end());
  await browser.start();
  const newTab = async (): Promise<Tab> => {
    const tab = await openTab(browser, site);
    const openIn = async (given: OpenOptions) => void Object.assign(globalThis, { store: await hearsay.open(given) });
    await tab.evaluate(openIn, { join: [proxy.url], token });
    return tab;
  };
  const [first, second, leaf] = [await newTab(), await newTab(), await openLeaf(proxy.url, { token, ...paces })];
  const isLoaded = () => performance.getEntriesByType('resource').some(({ name }) => name.includes('/agreement-'));
  expect(await first.evaluate(isLoaded)).toBe(false);

  const results = await Promise.all([first.evaluate(compete, 0), second.evaluate(compete, 1), compete(2, leaf)]);
  const winner = (await member.agreed('name').get()).value;
  expect(results.map(({ isWinner }) => isWinner)).toEqual([0, 1, 2].map((who) => who === winner));
  expect([(await member.agreed('count').get()).value, new Set(results.flatMap(({ tokens }) => tokens)).size]).toEqual([
    9, 9,
  ]);

  // The lease of a closed tab expires, and the other tab takes over the sync link.
  await first.evaluate(async () => void (await store.lease('leader').acquire({ ttlMs: 2_000 })));
  await first.close();
  expect(await second.evaluate(() => store.lock('leader', ({ isHeld }) => isHeld(), { timeoutMs: 20_000 }))).toBe(true);

  const readLocally = async () => (await store.agreed('count').get({ isLocal: true })).value;
  await eventually(async () => expect(await second.evaluate(readLocally)).toBe(9));
  proxy.cut();
  const third = await newTab();
  await eventually(async () => expect(await third.evaluate(readLocally)).toBe(9));
  expect(await third.evaluate(() => store.destroy().then(() => indexedDB.databases()))).toEqual([]);
});
