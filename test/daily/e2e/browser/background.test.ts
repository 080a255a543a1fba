/**
 * The browser freezes background pages and removes their data. These tests trigger both through Chromium's DevTools.
 */
import { afterEach, describe, expect, test } from 'vitest';
import type { OpenOptions, Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { findWholeBrowser, serveSite, type Site } from '../../../support/browser/browser.ts';
import { RawChromium, type RawTab } from '../../../support/browser/devtools.ts';
import { isThorough } from '../../../support/effort.ts';

const undo: (() => unknown)[] = [];
afterEach(async () => {
  for (const step of undo.splice(0).toReversed()) await step();
});

/** What runs in the page finds these there. */
declare const hearsay: { open(options: OpenOptions): Promise<Store> };
declare let store: Store;
declare let failures: string[];
declare let writing: { acknowledged: number; isOver: boolean; done: Promise<void> };

const command = findWholeBrowser();
if (command === undefined) console.log('pages in the background: not run, there is no Chromium here');

describe.skipIf(command === undefined)('a page in the background', () => {
  async function start(): Promise<{ site: Site; openTab: () => Promise<RawTab> }> {
    const site = await serveSite();
    undo.push(site.close);
    const browser = new RawChromium(command as string);
    undo.push(() => browser.end());
    await browser.start();
    const openTab = async (): Promise<RawTab> => {
      const tab = await browser.newTab();
      await tab.goto(site.origin);
      await openStore(tab);
      return tab;
    };
    return { site, openTab };
  }

  const openStore = (tab: RawTab): Promise<void> =>
    tab.evaluate(async () => {
      Object.assign(globalThis, { store: await hearsay.open({ name: 'todo' }), failures: [] });
      store.on('error', ({ code }) => failures.push(code));
    });

  const setState = (tab: RawTab, state: 'frozen' | 'active'): Promise<unknown> =>
    tab.command('Page.setWebLifecycleState', { state });

  /** Adds 1 again and again, each time once the last one is acknowledged. */
  const beginWriting = (tab: RawTab): Promise<void> =>
    tab.evaluate(() => {
      const made = { acknowledged: 0, isOver: false, done: Promise.resolve() };
      const write = async (): Promise<void> => {
        while (!made.isOver) {
          await store.counter('n').add(1);
          made.acknowledged++;
        }
      };
      made.done = write();
      Object.assign(globalThis, { writing: made });
    });

  const acknowledgedIn = (tab: RawTab): Promise<number> => tab.evaluate(() => writing.acknowledged);

  const endWriting = (tab: RawTab): Promise<number> =>
    tab.evaluate(async () => {
      writing.isOver = true;
      await writing.done;
      return writing.acknowledged;
    });

  const countIn = (tab: RawTab): Promise<number> => tab.evaluate(() => store.counter('n').get());

  test('that is frozen as leader hands the store to another tab, loses no write and applies none twice', async () => {
    const { openTab } = await start();
    const tabs = [await openTab(), await openTab()] as const;
    for (const tab of tabs) await beginWriting(tab);
    for (let round = 0; round < (isThorough ? 20 : 4); round++) {
      const [leading, other] = round % 2 === 0 ? tabs : tabs.toReversed();
      await setState(leading as RawTab, 'frozen');
      const before = await acknowledgedIn(other as RawTab);
      // The first of them may have been on its way.
      await eventually(async () => expect(await acknowledgedIn(other as RawTab)).toBeGreaterThan(before + 1));
      await setState(leading as RawTab, 'active');
    }
    const sum = (await endWriting(tabs[0])) + (await endWriting(tabs[1]));
    for (const tab of tabs) await eventually(async () => expect(await countIn(tab)).toBe(sum));
    for (const tab of tabs) expect(await tab.evaluate(() => failures)).toEqual([]);
  }, 120_000);

  test('that is frozen as the only tab does not block a later tab', async () => {
    const { openTab } = await start();
    const first = await openTab();
    await beginWriting(first);
    await setState(first, 'frozen');
    const second = await openTab();
    await second.evaluate(() => store.counter('n').add(1));
    await setState(first, 'active');
    const sum = 1 + (await endWriting(first));
    for (const tab of [first, second]) await eventually(async () => expect(await countIn(tab)).toBe(sum));
  }, 60_000);

  test('whose data is removed reports that in each tab, and only a newly opened store starts afresh', async () => {
    const { site, openTab } = await start();
    const [first, second] = [await openTab(), await openTab()];
    await first.evaluate(() => store.counter('n').add(1));
    const nodeIn = (tab: RawTab): Promise<string> => tab.evaluate(() => store.status().node);
    const node = await nodeIn(first);
    await first.command('Storage.clearDataForOrigin', { origin: site.origin, storageTypes: 'all' });
    const expectFailed = async (tab: RawTab): Promise<void> => {
      const told = await tab.evaluate(() => [failures, store.status().failure?.code, store.status().node]);
      expect(told).toEqual([['StorageCleared'], 'StorageCleared', node]);
    };
    for (const tab of [first, second]) await eventually(() => expectFailed(tab));
    const third = await openTab();
    await third.evaluate(() => store.counter('n').add(10));
    expect([await countIn(third), (await nodeIn(third)) === node]).toEqual([10, false]);
    for (const tab of [first, second]) {
      const write = tab.evaluate(async () => {
        try {
          await store.counter('n').add(100);
          return 'written';
        } catch (error) {
          return (error as { code?: string }).code;
        }
      });
      expect(await write).toBe('StorageCleared');
      await expectFailed(tab);
      await tab.evaluate(() => store.close());
      await openStore(tab);
      expect([await countIn(tab), await nodeIn(tab)]).toEqual([10, await nodeIn(third)]);
    }
  }, 60_000);
});
