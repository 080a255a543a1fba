/**
 * Tabs of this build beside those of the previous release, in Chromium. An older tab loses the lead and is asked to reload.
 * Each of its writes counts once, whichever tab leads.
 */
import { beforeAll, describe, expect, test } from 'vitest';
import type { reloadApp } from '../../../../src/app/live/index.ts';
import type { open, Space, Store } from '../../../../src/index.ts';
import { findWholeBrowser, serveSite } from '../../../support/browser/browser.ts';
import { RawChromium, type RawTab } from '../../../support/browser/devtools.ts';
import { scriptOf } from '../../../support/devices/device.ts';
import { eventually } from '../../../support/eventually.ts';
import { hasRelease, type Version } from '../../../support/releases/released.ts';
import { afterEachTidy, later } from '../../../support/stores.ts';

afterEachTidy();

declare const hearsay: { readonly open: typeof open; readonly reloadApp: typeof reloadApp };
declare const store: Store;
declare const space: Space;

type Age = 'older' | 'current';

const PREVIOUS = '0.6.0';
const RELOAD = { reason: 'tab', appVersion: 0 };
const command = findWholeBrowser();

interface Tabs {
  visit(age: Age): Promise<RawTab>;
  /** Blocks the tab's thread. Resolves with a function that unblocks it. */
  hang(tab: RawTab): Promise<() => Promise<void>>;
}

/** Returns the script of a page that runs `version` if its query is `?older`, and this build otherwise. */
const scriptWith = async (version: Version): Promise<string> =>
  `if (location.search === '?older') { ${await scriptOf(version)} } else { ${await scriptOf()} }`;

const openIn = (tab: RawTab): Promise<void> =>
  tab.evaluate(async () => void Object.assign(globalThis, { store: await hearsay.open({ name: 'app' }) }));

const openSpaceIn = (tab: RawTab): Promise<void> =>
  tab.evaluate(async () => void Object.assign(globalThis, { space: await store.space('team') }));

async function startTabs(script: string): Promise<Tabs> {
  let onHang = (_end: () => void): void => {};
  const site = await serveSite(() => new Promise<void>((end) => onHang(end)), script);
  later(site.close);
  const browser = new RawChromium(command as string);
  later(() => browser.end());
  await browser.start();
  return {
    async visit(age) {
      const tab = await browser.newTab();
      await tab.goto(`${site.origin}/?${age}`);
      await openIn(tab);
      return tab;
    },
    hang: (tab) =>
      new Promise((resolve, reject) => {
        const ended = tab.evaluate(() => {
          const request = new XMLHttpRequest();
          request.open('GET', '/told/hang', false);
          request.send();
        });
        ended.catch(reject);
        onHang = (end) =>
          resolve(() => {
            end();
            return ended;
          });
      }),
  };
}

const setState = (tab: RawTab, state: 'frozen' | 'active'): Promise<unknown> =>
  tab.command('Page.setWebLifecycleState', { state });

const incrementIn = (tab: RawTab): Promise<void> => tab.evaluate(async () => void (await store.counter('n').add(1)));

const countIn = (tab: RawTab): Promise<number> => tab.evaluate(() => store.counter('n').get());

/** A new leader learns of an idle tab only once that tab is visible. */
async function expectCount(count: number, ...tabs: RawTab[]): Promise<void> {
  for (const tab of tabs) {
    await tab.command('Page.bringToFront', {});
    await eventually(async () => expect(await countIn(tab)).toBe(count));
  }
}

const updateIn = (tab: RawTab): Promise<unknown> => tab.evaluate(() => store.status().updateRequired ?? null);

const hasBlocks = (tab: RawTab): Promise<boolean> =>
  tab.evaluate(async () => {
    const request = indexedDB.open('hearsay: app');
    await new Promise((resolve) => (request.onsuccess = resolve));
    const count = request.result.transaction('owner').objectStore('owner').count(IDBKeyRange.bound(0, Infinity));
    await new Promise((resolve) => (count.onsuccess = resolve));
    request.result.close();
    return count.result > 0;
  });

// 0.2.0 stands for the releases without tab versions.
for (const version of ['0.2.0', PREVIOUS] as const)
  test.skipIf(command === undefined || !hasRelease(version))(
    `a tab takes the lead from a busy one of ${version}, also after a freeze, and each write counts once`,
    async () => {
      const tabs = await startTabs(await scriptWith(version));
      const old = await tabs.visit('older');
      const writing = old.evaluate(async () => {
        let count = 0;
        for (; !store.register('stop').get(); count++) await store.counter('n').add(1);
        return count;
      });
      const current = await tabs.visit('current');
      await incrementIn(current);
      await setState(current, 'frozen');
      await incrementIn(old);
      await setState(current, 'active');
      // An older leader ignores this call.
      await current.evaluate(() => store.pauseSync());
      await current.evaluate(async () => void (await store.register('stop').set(true)));
      await expectCount((await writing) + 2, old, current);
    },
  );

describe.skipIf(command === undefined || !hasRelease(PREVIOUS))(`beside ${PREVIOUS}`, () => {
  let script: string;
  beforeAll(async () => void (script = await scriptWith(PREVIOUS)), 180_000);

  test('the fingerprint gets version 2 once no older tab is open, and such a tab then refuses the store', async () => {
    const tabs = await startTabs(script);
    const versionIn = (tab: RawTab): Promise<unknown> => tab.evaluate(() => store.status().fingerprintVersion);
    const old = await tabs.visit('older');
    await incrementIn(old);
    const beside = await tabs.visit('current');
    await incrementIn(beside);
    await eventually(async () => expect(await versionIn(beside)).toBe(1));
    for (const tab of [old, beside]) await tab.evaluate(() => store.close());
    const alone = await tabs.visit('current');
    await eventually(async () => expect(await versionIn(alone)).toBe(2));
    await incrementIn(alone);
    await alone.evaluate(() => store.close());
    await expect(tabs.visit('older')).rejects.toThrow('A newer version of this app has written the store');
    await expectCount(3, await tabs.visit('current'));
  });

  test.each<Age>(['older', 'current'])('each tab outlasts the other, if the %s one closes first', async (first) => {
    const tabs = await startTabs(script);
    const [old, current] = [await tabs.visit('older'), await tabs.visit('current')];
    const [a, b] = first === 'older' ? [old, current] : [current, old];
    for (const tab of [a, b]) await incrementIn(tab);
    await expectCount(2, a, b);
    expect([await updateIn(old), await updateIn(current)]).toEqual([RELOAD, null]);
    await a.evaluate(() => store.close());
    await incrementIn(b);
    const c = await tabs.visit(first);
    await incrementIn(c);
    await expectCount(4, b, c);
    await b.evaluate(() => store.close());
    await incrementIn(c);
    await expectCount(5, c);
  });

  test('an older tab saves its work in all spaces and reloads, but its other calls fail', async () => {
    const tabs = await startTabs(script);
    const old = await tabs.visit('older');
    await openSpaceIn(old);
    await old.evaluate(async () => void (await space.counter('n').add(1)));
    const current = await tabs.visit('current');
    await eventually(async () => expect(await updateIn(old)).toEqual(RELOAD));
    const errors = await old.evaluate(() => {
      const calls = [store.synced(), store.device.saved(), store.pauseSync()];
      return Promise.all(calls.map((call) => call.catch(({ code }) => code)));
    });
    expect(errors).toEqual(['VersionMismatch', 'VersionMismatch', 'VersionMismatch']);
    expect(await old.evaluate(() => store.device.list())).not.toEqual([]);

    await old.evaluate(() => {
      for (const each of [store, space]) void each.counter('n').add(10);
      history.replaceState(null, '', '?current');
      void hearsay.reloadApp(store);
    });
    await eventually(async () =>
      expect(await old.evaluate(() => 'hearsay' in window && !('store' in window))).toBe(true),
    );
    await openIn(old);
    expect(await updateIn(old)).toBeNull();
    for (const tab of [old, current]) {
      await openSpaceIn(tab);
      expect([await countIn(tab), await tab.evaluate(() => space.counter('n').get())]).toEqual([10, 11]);
    }
  });

  test('a tab takes the lead of a store that the older one keeps in blocks', async () => {
    const tabs = await startTabs(script);
    const old = await tabs.visit('older');
    await old.evaluate(async () => {
      for (let i = 0; i < 300; i++) void store.register(`filler/${i}`).set(`${i}`.padEnd(4_000, '.'));
      await store.flush();
    });
    await eventually(async () => expect(await hasBlocks(old)).toBe(true));
    const current = await tabs.visit('current');
    for (const tab of [old, current]) await incrementIn(tab);
    await expectCount(2, old, current);
    expect(await updateIn(old)).toEqual(RELOAD);
    expect(await old.evaluate(() => store.destroy().catch(({ code }) => code))).toBe('VersionMismatch');
  });

  test('a write that an older tab leaves while the leader hangs counts once', async () => {
    const tabs = await startTabs(script);
    const [old, current] = [await tabs.visit('older'), await tabs.visit('current')];
    await eventually(async () => expect(await updateIn(old)).toEqual(RELOAD));
    await incrementIn(old);
    // A tab that hangs inside a transaction blocks all others.
    await hasBlocks(current);
    const endHang = await tabs.hang(current);
    await old.evaluate(() => void store.counter('n').add(1));
    await old.goto('about:blank');
    await endHang();
    // A new tab makes the leader look for the writes of closed ones.
    await expectCount(2, await tabs.visit('current'), current);
  });

  test('a hung older leader hands over its write when it wakes', async () => {
    const tabs = await startTabs(script);
    const old = await tabs.visit('older');
    await incrementIn(old);
    await hasBlocks(old);
    const endHang = await tabs.hang(old);
    const current = await tabs.visit('current');
    await incrementIn(current);
    await endHang();
    await incrementIn(old);
    await expectCount(3, old, current);
  });
});
