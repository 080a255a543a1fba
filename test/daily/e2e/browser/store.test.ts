/**
 * `hearsay` in each installed browser, against real nodes. These tests cover what fakes cannot: crashed tabs, a process
 * that is killed during a commit, and reloads.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test, vi } from 'vitest';
import { generateKey, open, type OpenOptions, type Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { NEXT, openTab, serveSite, type Site, type Tab } from '../../../support/browser/browser.ts';
import { BROWSERS } from '../../../support/browser/browsers.ts';
import { isThorough } from '../../../support/effort.ts';

const undo: (() => unknown)[] = [];
afterEach(async () => {
  for (const step of undo.splice(0).toReversed()) await step();
});

/** The name of this test's store. An earlier test may have had the same port, and so the same origin. */
let todo = '';
beforeEach(({ task }) => void (todo = `todo ${task.id}`));

/** What runs in the page finds these there. */
declare const hearsay: { open(options: OpenOptions): Promise<Store> };
declare let store: Store;

async function startSite(hear?: (what: string) => unknown): Promise<Site> {
  const site = await serveSite(hear);
  undo.push(site.close);
  return site;
}

function newDirectory(): string {
  const dir = mkdtempSync(join(tmpdir(), 'hearsay-page-'));
  undo.push(() => rmSync(dir, { recursive: true, force: true }));
  return dir;
}

/** A node with a key, and an app that imports hearsay from it. */
async function serveApp(): Promise<Store> {
  const app = newDirectory();
  writeFileSync(join(app, 'index.html'), '<!doctype html><title>x</title><script type=module src=app.js></script>');
  writeFileSync(join(app, 'app.js'), "import * as all from '/hearsay/index.js'; window.hearsay = all;");
  const node = await open({ storage: 'memory', key: generateKey(), alone: true, listen: { port: 0, serve: app } });
  undo.push(() => node.close());
  return node;
}

const openStore = (tab: Tab, options: OpenOptions): Promise<void> =>
  tab.evaluate(async (given: OpenOptions) => {
    Object.assign(globalThis, { store: await hearsay.open(given) });
  }, options);

/** Of one counter and one set. */
const contentsIn = (tab: Tab): Promise<unknown> =>
  tab.evaluate(() => [store.counter('n').get(), [...store.set<string>('s')]]);

const contentsOf = (node: Store): unknown => [node.counter('n').get(), [...node.set<string>('s')]];

describe.each(BROWSERS)('a page in $name', ({ name, command, Profile }) => {
  if (command === undefined) {
    console.log(`a page in ${name}: not run, it is not here`);
    return test.skip('is not tried');
  }
  // Firefox takes ten seconds of processor time to start, so the tests share one browser.
  const shared = new Profile(command);
  beforeAll(async () => void (await shared.start()));
  afterAll(() => shared.end());
  const browser = {
    async newTab(): Promise<Tab> {
      const tab = await shared.newTab();
      // The test may have closed it.
      undo.push(() => tab.close().catch(() => {}));
      return tab;
    },
  };

  const ends = name === 'Chromium' ? 'crashes' : 'ends';
  test(`with two tabs and a node that all write while disconnected: a tab ${ends}, the page reloads, and all converge`, async () => {
    const site = await startSite();
    const key = generateKey();
    const dir = newDirectory();
    let node = await open({ dir, key, alone: true, listen: { port: 0, cors: [site.origin] } });
    const port = node.port as number;
    const token = await node.createToken({ name: 'page', mode: 'write' });
    const options = { name: todo, join: [`http://127.0.0.1:${port}`], token };
    const [first, second] = [await openTab(browser, site), await openTab(browser, site)];
    await openStore(first, options);
    await openStore(second, options);
    await second.evaluate(() => store.synced());
    await node.close();

    node = await open({ dir, key, alone: true });
    await node.counter('n').add(1);
    await node.set('s').add('node');
    await node.close();
    await first.evaluate(async () => {
      await store.counter('n').add(10);
      await store.set('s').add('first');
    });
    await first.crash();
    await second.evaluate(async () => {
      await store.counter('n').add(100);
      await store.set('s').add('second');
    });
    expect(await contentsIn(second)).toEqual([110, ['first', 'second']]);
    const asked = Date.now();
    await second.reload();
    await openStore(second, options);
    expect(await contentsIn(second)).toEqual([110, ['first', 'second']]);
    const leaf = await second.evaluate(() => store.status().leaf);
    expect(leaf).toMatchObject({ onlyHere: 4, savedOn: 0 });
    expect(leaf?.offlineSinceMs).toBeLessThan(asked);

    node = await open({ dir, key, alone: true, listen: { port, cors: [site.origin] } });
    undo.push(() => node.close());
    const all = [111, ['first', 'node', 'second']];
    await eventually(async () => expect([contentsOf(node), await contentsIn(second)]).toEqual([all, all]));
    const saved = { onlyHere: 0, savedOn: 1, offlineSinceMs: null };
    await eventually(async () => expect(await second.evaluate(() => store.status().leaf)).toEqual(saved));

    const leftMs = Date.now();
    await second.reload();
    const goneMs = Date.now();
    await node.close();
    await openStore(second, options);
    const remembered = await second.evaluate(() => store.status().leaf);
    expect(remembered?.offlineSinceMs).toBeGreaterThanOrEqual(leftMs);
    expect(remembered?.offlineSinceMs).toBeLessThanOrEqual(goneMs);
  }, 120_000);

  test('that was offline while its node was replaced loses no write, and restores nothing deleted', async () => {
    const site = await startSite();
    const key = generateKey();
    const other = await open({ storage: 'memory', key, alone: true, listen: { port: 0 } });
    undo.push(() => other.close());
    const join = [String(other.address)];
    const startNode = (port: number): Promise<Store> =>
      open({ storage: 'memory', key, join, listen: { port, cors: [site.origin] } });
    const lost = await startNode(0);
    await lost.synced();
    const port = lost.port as number;
    const token = await lost.createToken({ name: 'page', mode: 'write' });
    const options = { name: todo, join: [`http://127.0.0.1:${port}`], token };
    const tab = await openTab(browser, site);
    await openStore(tab, options);
    await tab.evaluate(async () => {
      await store.counter('n').add(1);
      await store.set('s').add('old');
      await store.set('s').add('kept');
      await store.synced();
    });
    await eventually(() => expect(contentsOf(other)).toEqual([1, ['kept', 'old']]));
    await lost.close();
    await tab.evaluate(async () => {
      await store.counter('n').add(10);
      await store.set('s').add('page');
    });
    await tab.reload();

    await other.remove(lost.status().node, { isForced: true });
    await other.counter('n').add(100);
    await other.set('s').remove('old');
    const node = await startNode(port);
    undo.push(() => node.close());
    await node.synced();
    await openStore(tab, options);
    const all = [111, ['kept', 'page']];
    const contents = async (): Promise<unknown[]> => [contentsOf(other), contentsOf(node), await contentsIn(tab)];
    await eventually(async () => expect(await contents()).toEqual([all, all, all]));
  }, 60_000);

  test.each([
    ['IndexedDB', {}],
    ['memory', { storage: 'memory' }],
  ] as const)(
    'that is reloaded reuses its writer id, with a store in %s',
    async (_, storage) => {
      const site = await startSite();
      const key = generateKey();
      const node = await open({ storage: 'memory', key, alone: true, listen: { port: 0, cors: [site.origin] } });
      undo.push(() => node.close());
      const token = await node.createToken({ name: 'page', mode: 'write' });
      const options = { name: todo, join: [`http://127.0.0.1:${node.port}`], token, ...storage };
      const tab = await openTab(browser, site);
      for (let visit = 1; visit <= 5; visit++) {
        await openStore(tab, options);
        await tab.evaluate(async () => {
          await store.synced();
          await store.counter('n').add(1);
          await store.synced();
        });
        // Firefox sends nothing after `beforeunload`, and until then a page with a store in memory may still need its id.
        if (name === 'Firefox' && 'storage' in storage) await tab.evaluate(() => store.close());
        await tab.reload();
      }
      expect(node.counter('n').get()).toBe(5);
      expect(node.status().actors).toBe(2);
    },
    60_000,
  );

  // The others wait for five seconds before they take over.
  test.skipIf(!isThorough)(
    'whose leader tab hangs continues in the other tab, and counts nothing twice',
    async () => {
      let letGo = (): void => {};
      let isHanging = false;
      const site = await startSite(() => {
        isHanging = true;
        return new Promise<void>((resolve) => (letGo = resolve));
      });
      const [first, second] = [await openTab(browser, site), await openTab(browser, site)];
      for (const tab of [first, second]) await openStore(tab, { name: todo });
      await first.evaluate(async () => {
        await store.counter('n').add(1);
        setTimeout(() => {
          void store.counter('n').add(10);
          // As behind a dialog: in Firefox messages still reach the tab, and promises and timers stand still.
          const request = new XMLHttpRequest();
          request.open('GET', '/told/hangs', false);
          request.send();
        });
      });
      await eventually(() => expect(isHanging).toBe(true));
      await second.evaluate(() => store.counter('n').add(100));
      letGo();
      await first.evaluate(() => store.counter('n').add(1_000));
      const all = [1_111, []];
      const both = async (): Promise<unknown> => [await contentsIn(first), await contentsIn(second)];
      await eventually(async () => expect(await both()).toEqual([all, all]));
    },
    60_000,
  );

  test('keeps working after back navigation, with or without the back/forward cache', async () => {
    const site = await startSite();
    const [first, second] = [await openTab(browser, site), await openTab(browser, site)];
    for (const tab of [first, second]) await openStore(tab, { name: todo });
    await first.evaluate(() => store.counter('n').add(1));
    await first.goto(`${site.origin}/?elsewhere`);
    await second.evaluate(() => store.counter('n').add(10));
    await first.back();
    await eventually(async () => expect(await first.evaluate(() => location.search + typeof hearsay)).toBe('object'));
    if (!(await first.evaluate(() => 'store' in globalThis))) await openStore(first, { name: todo });
    await first.evaluate(() => store.counter('n').add(100));
    await eventually(async () => expect(await contentsIn(second)).toEqual([111, []]));
    expect(await contentsIn(first)).toEqual([111, []]);
  });

  test('with a later version takes over the store from an older tab, and loses nothing', async () => {
    const site = await startSite();
    const first = await openTab(browser, site);
    await openStore(first, { name: todo });
    await first.evaluate(() => store.set('s').add('first'));
    const second = await openTab(browser, { origin: `${site.origin}/${NEXT}` });
    await openStore(second, { name: todo });
    await second.evaluate(() => store.set('s').add('second'));
    expect(await contentsIn(second)).toEqual([0, ['first', 'second']]);
    const failure = (): Promise<unknown> => first.evaluate(() => store.status().failure?.code);
    await eventually(async () => expect(await failure()).toBe('FormatTooNew'));
    await second.evaluate(() => store.counter('n').add(1));
    expect(await second.evaluate(() => store.status().state)).toBe('open');
  });

  test('is told why it is refused', async () => {
    const site = await startSite();
    const node = await open({ storage: 'memory', alone: true, listen: { port: 0 } });
    undo.push(() => node.close());
    const page = await openTab(browser, site);
    await openStore(page, { name: todo, join: [String(node.address)] });
    const refusal = (): Promise<unknown> => page.evaluate(() => store.status().peers.targets[0]?.refusal);
    await eventually(async () => expect(await refusal()).toMatch(/^OriginForbidden: A web page from http/));
  });

  test('whose content security policy forbids an address reports it as unreachable at once', async () => {
    const page = await openTab(browser, await startSite());
    await page.evaluate(() => {
      const policy = document.createElement('meta');
      policy.httpEquiv = 'content-security-policy';
      policy.content = "connect-src 'self'";
      document.head.append(policy);
    });
    await openStore(page, { name: todo, join: [(await startSite()).origin] });
    const lastError = (): Promise<unknown> => page.evaluate(() => store.status().peers.targets[0]?.lastError);
    await eventually(async () => expect(String(await lastError())).toMatch(/Cannot reach/));
  });

  test('of an app that a node serves signs in once through an invitation link, and stays signed in', async () => {
    const node = await serveApp();
    const { code } = node.createInvitation();
    for (const link of [`/#invite=${code}`, '/']) {
      const page = await openTab(browser, { origin: `${node.address}${link}` });
      const count = await page.evaluate(async (given: string) => {
        Object.assign(globalThis, { store: await hearsay.open({ name: given, join: [location.origin] }) });
        await store.counter('visits').add(1);
        await store.synced();
        return store.counter('visits').get();
      }, todo);
      expect([count, node.counter('visits').get(), await page.evaluate(() => location.hash)]).toEqual([
        count,
        count,
        '',
      ]);
      await page.close();
    }
    expect(node.counter('visits').get()).toBe(2);
    expect(node.tokens()).toMatchObject([{ name: expect.stringMatching(/^todo/), mode: 'write' }]);
  });

  test('that is invited while another tab is open shares the token with it', async () => {
    const node = await serveApp();
    const visit = async (link: string): Promise<Tab> => {
      const page = await openTab(browser, { origin: `${node.address}${link}` });
      await page.evaluate(async (given: string) => {
        Object.assign(globalThis, { store: await hearsay.open({ name: given, join: [location.origin] }) });
        await store.counter('visits').add(1);
      }, todo);
      return page;
    };
    const old = await visit('/');
    const invited = await visit(`/#invite=${node.createInvitation().code}`);
    await eventually(() => expect(node.counter('visits').get()).toBe(2));
    await invited.close();
    await old.evaluate(() => void store.counter('visits').add(1));
    await eventually(() => expect(node.counter('visits').get()).toBe(3));
  });

  test('uses the most recently given token and nodes, from any tab', async () => {
    const site = await startSite();
    const key = generateKey();
    const node = await open({ storage: 'memory', key, alone: true, listen: { port: 0, cors: [site.origin] } });
    undo.push(() => node.close());
    const join = [`http://127.0.0.1:${node.port}`];
    const first = await openTab(browser, site);
    await openStore(first, { name: todo });
    let token: string | undefined;
    for (const [i, name] of ['one', 'two'].entries()) {
      token = await node.createToken({ name, mode: 'write' });
      await openStore(await openTab(browser, site), { name: todo, join, token });
      await first.evaluate(() => store.counter('n').add(1));
      await eventually(() => expect(node.counter('n').get()).toBe(i + 1));
      if (name === 'one') await node.revokeToken(String(node.tokens()[0]?.id));
    }
  }, 60_000);

  // WebKit keeps nothing of a session that is driven.
  test.skipIf(name === 'WebKit')(
    'keeps what it has acknowledged when the browser is killed, and counts nothing twice',
    async () => {
      let acknowledged = 0;
      let begun = 0;
      const site = await startSite((what) => {
        if (what === 'begun') begun++;
        else acknowledged++;
      });
      const profile = new Profile(command);
      undo.push(() => profile.end());
      const often = name === 'Firefox' ? 10 : 12;
      for (let i = 0; i < (isThorough ? often : 3); i++) {
        await profile.start();
        const page = await openTab(profile, site);
        await openStore(page, { name: todo });
        const count = await page.evaluate(() => store.counter('n').get());
        expect(count).toBeGreaterThanOrEqual(acknowledged);
        expect(count).toBeLessThanOrEqual(begun);
        // What was durable and not told is counted from here on.
        acknowledged = begun = count;
        const enough = acknowledged + 1 + ((i * 7) % 20);
        void page
          .evaluate(async () => {
            for (;;) {
              await fetch('/told/begun');
              await store.counter('n').add(1);
              await fetch('/told/acknowledged');
            }
          })
          .catch(() => {});
        await vi.waitFor(() => expect(acknowledged).toBeGreaterThanOrEqual(enough), { timeout: 30_000, interval: 1 });
        await profile.kill();
      }
    },
    300_000,
  );
});
