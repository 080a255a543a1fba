/** Writes that a page makes while it is being left are kept, and applied once. */
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest';
import { Rescue, rescued } from '../../../../src/browser/storage/rescue.ts';
import type { ForwardedWrite } from '../../../../src/browser/tabs/tabs.ts';
import type { OpenOptions, Store } from '../../../../src/index.ts';
import {
  findWholeBrowser,
  openTab,
  Profile,
  serveSite,
  type Site,
  type Tab,
} from '../../../support/browser/browser.ts';
import { eventually } from '../../../support/eventually.ts';
import { fakeLocalStorage } from '../../../support/browser/local-storage.ts';

/** Globals of the page. */
declare const hearsay: { open(options: OpenOptions): Promise<Store> };
declare const store: Store;

const command = findWholeBrowser();

describe.skipIf(command === undefined)('in Chromium', { timeout: 60_000 }, () => {
  let site: Site;
  let profile: Profile;
  beforeAll(async () => {
    site = await serveSite();
    profile = new Profile(command as string);
    await profile.start();
  }, 60_000);
  afterAll(async () => {
    await profile.end();
    site.close();
  });

  const openStore = (tab: Tab, options: OpenOptions): Promise<void> =>
    tab.evaluate(async (given: OpenOptions) => {
      Object.assign(globalThis, { store: await hearsay.open(given) });
    }, options);

  async function newTab(options: OpenOptions): Promise<Tab> {
    const tab = await openTab(profile, site);
    await openStore(tab, options);
    return tab;
  }

  /** Each event adds 1 to a counter of its name, and 10 in a microtask. */
  const EVENTS = ['beforeunload', 'visibilitychange', 'pagehide'];
  const writeOnLeaving = (tab: Tab, events = EVENTS): Promise<void> =>
    tab.evaluate((names: string[]) => {
      for (const name of names)
        addEventListener(name, () => {
          void store.counter(name).add(1);
          queueMicrotask(() => void store.counter(name).add(10));
        });
    }, events);
  const counted = (tab: Tab): Promise<number[]> =>
    tab.evaluate((names: string[]) => names.map((name) => store.counter(name).get()), EVENTS);
  const copiesIn = (tab: Tab, name: string): Promise<string[]> =>
    tab.evaluate(
      (given: string) => Object.keys(localStorage).filter((key) => key.includes(`${given} (unsaved)`)),
      name,
    );

  test.each(['alone', 'leading', 'following'])('a tab that is %s keeps its writes across reloads', async (name) => {
    const first = await newTab({ name });
    const tab = name === 'following' ? await newTab({ name }) : first;
    if (name === 'leading') await newTab({ name });
    for (const sum of [11, 22]) {
      await writeOnLeaving(tab);
      await tab.reload();
      await openStore(tab, { name });
      expect(await counted(tab)).toEqual([sum, sum, sum]);
    }
    await eventually(async () => expect(await copiesIn(tab, name)).toEqual([]));
  });

  test('a page that the back button restores does not repeat the writes that the next page has applied', async () => {
    const name = 'back';
    const tab = await newTab({ name });
    await writeOnLeaving(tab, ['pagehide']);
    await tab.goto(`${site.origin}/?other`);
    await openStore(tab, { name });
    expect(await counted(tab)).toEqual([0, 0, 11]);
    await tab.back();
    await eventually(async () =>
      expect(await tab.evaluate(() => [location.search, typeof hearsay])).toEqual(['', 'object']),
    );
    // The browser decides whether it has kept the page.
    if (await tab.evaluate(() => typeof store === 'undefined')) await openStore(tab, { name });
    await tab.evaluate(async () => void (await store.counter('pagehide').add(100)));
    expect(await counted(tab)).toEqual([0, 0, 111]);
  });

  test('tabs that are left together keep the writes of both', async () => {
    const name = 'together';
    const [leader, follower] = [await newTab({ name }), await newTab({ name })];
    for (const tab of [leader, follower]) await writeOnLeaving(tab);
    await Promise.all([leader.reload(), follower.reload()]);
    await openStore(follower, { name });
    expect(await counted(follower)).toEqual([22, 22, 22]);
  });

  test('a tab that is closed keeps its writes, also when the handler closes the store', async () => {
    const name = 'closed';
    const tab = await newTab({ name });
    await tab.evaluate(() =>
      addEventListener('pagehide', () => {
        void store.counter('pagehide').add(1);
        void store.close();
      }),
    );
    await tab.close();
    expect(await counted(await newTab({ name }))).toEqual([0, 0, 1]);
  });

  test('the writes are kept when the next page holds other keys', async () => {
    const name = 'other keys';
    const tab = await newTab({ name, interests: EVENTS });
    await writeOnLeaving(tab);
    await tab.reload();
    await openStore(tab, { name, interests: ['other'] });
    await tab.evaluate(async () => void (await store.counter('other').add(1)));
    await tab.evaluate((names: string[]) => store.hold(names), EVENTS);
    expect(await counted(tab)).toEqual([11, 11, 11]);
  });

  test('the writes do not enter a new store after the database was deleted', async () => {
    const name = 'deleted';
    const tab = await newTab({ name });
    await writeOnLeaving(tab);
    await tab.reload();
    await tab.evaluate(
      () => new Promise<void>((resolve) => (indexedDB.deleteDatabase('hearsay: deleted').onsuccess = () => resolve())),
    );
    await openStore(tab, { name });
    expect([await counted(tab), await copiesIn(tab, name)]).toEqual([[0, 0, 0], []]);
  });

  test('a page that stays removes its copy, and its writes are applied once', async () => {
    const name = 'stays';
    const tab = await newTab({ name });
    await tab.evaluate(() => {
      void store.counter('pagehide').add(1);
      dispatchEvent(new Event('beforeunload'));
      if (!Object.keys(localStorage).some((key) => key.includes('stays'))) throw new Error('no copy was made');
    });
    await eventually(async () => expect(await copiesIn(tab, name)).toEqual([]));
    await tab.reload();
    await openStore(tab, { name });
    expect(await counted(tab)).toEqual([0, 0, 1]);
  });
});

describe('the copy in localStorage', () => {
  afterEach(() => {
    vi.unstubAllGlobals();
    vi.restoreAllMocks();
  });

  /** Leaves a page with these pending writes. Returns the items of a `localStorage` that takes `quota` characters. */
  function leave(
    whats: readonly ForwardedWrite['what'][],
    quota: number,
    event = new Event('pagehide'),
  ): Record<string, string> {
    const items = fakeLocalStorage(quota);
    const page = new EventTarget();
    vi.stubGlobal('localStorage', items);
    vi.stubGlobal('addEventListener', page.addEventListener.bind(page));
    const writes = whats.map((what, i) => ({ number: i + 1, what, w: 2, timeoutMs: 1, operationId: undefined }));
    const never = new Promise<void>(() => {});
    void new Rescue({ name: 'x', tab: 'a', storeId: () => 'born', pending: () => writes, flush: () => never });
    page.dispatchEvent(event);
    return items;
  }

  const body = Uint8Array.from({ length: 256 }, (_, i) => i);
  const path = 'k\0\xff';

  test('holds every kind of write', () => {
    const whats = [
      [{ path, body, expires: 5 }, { path, amount: -3 }, { path }],
      [
        { path, replaces: new Set(['\0\xfe']), body },
        { path, replaces: new Set<string>(), body: undefined },
      ],
      { removeUnder: path },
    ];
    leave(whats, 10_000);
    expect(rescued('x', 'born', 'a')).toEqual([]);
    expect(rescued('x', 'born', 'b')[0]?.writes).toEqual(whats.map((what, i) => ({ number: i + 1, what })));
  });

  test('holds the oldest writes when not all fit, with a warning', () => {
    const warn = vi.spyOn(console, 'warn').mockImplementation(() => {});
    leave(Array(8).fill([{ path, body, expires: 0 }]), 1_000);
    expect(rescued('x', 'born', 'b')[0]?.writes.map(({ number }) => number)).toEqual([1, 2]);
    expect(warn).toHaveBeenCalledOnce();
  });

  test.each([1, 8])('makes the browser ask the user only if not all of %i writes fit', (count) => {
    vi.spyOn(console, 'warn').mockImplementation(() => {});
    const event = new Event('beforeunload', { cancelable: true });
    leave(Array(count).fill([{ path, body, expires: 0 }]), 1_000, event);
    expect(event.defaultPrevented).toBe(count === 8);
  });

  test.each(['[[', 'null', '[["born","a"],null]'])('is removed when it is corrupt: %s', (text) => {
    const items = leave([[{ path }]], 1_000);
    for (const key of Object.keys(items)) items[key] = text;
    expect([rescued('x', 'born', 'b'), Object.keys(items)]).toEqual([[], []]);
  });
});
