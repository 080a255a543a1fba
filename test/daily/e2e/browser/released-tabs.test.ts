/** Tabs of this build beside those of every earlier release with a browser build, in Chromium. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import type { Page } from 'playwright-core';
import { describe, expect, test } from 'vitest';
import type { open, Store } from '../../../../src/index.ts';
import { findBrowser, findWholeBrowser, Profile, serveSite, type Tab } from '../../../support/browser/browser.ts';
import { RawChromium, type RawTab } from '../../../support/browser/devtools.ts';
import { eventually } from '../../../support/eventually.ts';
import { extractRelease, hasRelease, type Version } from '../../../support/releases/released.ts';
import { afterEachTidy, later, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

declare const hearsay: { readonly open: typeof open };
declare const store: Store;
declare const estimates: { count: number };

type AnyTab = Pick<Tab, 'evaluate'>;

const ROOT = fileURLToPath(new URL('../../../..', import.meta.url));
/** These store the log in the old layout, which this build converts. */
const RELEASES = ['0.1.0b', '0.1.0c', '0.2.0', '0.3.0-early'] as const;
const command = findBrowser();

async function scriptOf(version: Version): Promise<string> {
  const dir = temporaryDir();
  extractRelease(version, dir, ['src', 'crdts', 'package.json']);
  const codec = ['platform/msgpack.ts', 'msgpack.ts'].map((file) => join(dir, 'src/browser', file));
  const { outputFiles } = await build({
    stdin: { contents: "import * as all from './src/browser/index.ts'; window.hearsay = all;", resolveDir: dir },
    alias: { 'msgpackr/index-no-eval': codec.find(existsSync) ?? codec[1]! },
    nodePaths: [join(ROOT, 'node_modules')],
    bundle: true,
    format: 'esm',
    write: false,
  });
  return outputFiles[0]?.text ?? '';
}

/** Returns the error code, if any. */
const openIn = (page: AnyTab): Promise<string | undefined> =>
  page.evaluate(() =>
    hearsay.open({ name: 'large' }).then(
      (opened) => void Object.assign(globalThis, { store: opened }),
      ({ code }) => code,
    ),
  );

/** Writes 1.2 MB. */
const write = (page: AnyTab, name: string): Promise<void> =>
  page.evaluate(async (prefix) => {
    await store.batch(() => {
      for (let i = 0; i < 300; i++) void store.register(prefix + i).set(`${i}`.padEnd(4_000, prefix));
    });
    await store.set('names').add(prefix);
  }, name);

/** Writes until the leader's second attempt to convert the store. Each attempt asks for the quota twice. */
async function writeUntilRefused(leader: AnyTab, name: string): Promise<void> {
  await leader.evaluate(() => {
    const estimate = navigator.storage.estimate.bind(navigator.storage);
    Object.assign(globalThis, { estimates: { count: 0 } });
    navigator.storage.estimate = () => estimate().finally(() => estimates.count++);
  });
  do await write(leader, name);
  while (await leader.evaluate(() => estimates.count < 3));
}

/** Returns the names of the writes that the tab has in full. */
const namesIn = (page: AnyTab): Promise<string[]> =>
  page.evaluate(() =>
    ['a', 'b', 'c', 'd'].filter(
      (prefix) =>
        store.set('names').has(prefix) &&
        Array.from({ length: 300 }).every((_, i) => store.register(prefix + i).get() === `${i}`.padEnd(4_000, prefix)),
    ),
  );

const layoutIn = (page: AnyTab): Promise<{ hasBlocks: boolean; isLogShort: boolean }> =>
  page.evaluate(async () => {
    const request = indexedDB.open('hearsay: large');
    await new Promise((resolve) => (request.onsuccess = resolve));
    const [frameCount, segmentCount] = await Promise.all(
      ['frames', 'owner'].map((table) => {
        const count = request.result.transaction(table).objectStore(table).count(IDBKeyRange.bound(0, Infinity));
        return new Promise<number>((resolve) => (count.onsuccess = () => resolve(count.result)));
      }),
    );
    request.result.close();
    return { hasBlocks: segmentCount! > 0, isLogShort: frameCount! < 20 };
  });

for (const version of RELEASES)
  test.skipIf(command === undefined || !hasRelease(version))(
    `a store of ${version} converts once no tab of that release is open, and that release then refuses it`,
    async () => {
      const [site, older, profile] = [await serveSite(), await scriptOf(version), new Profile(command as string)];
      later(site.close);
      later(() => profile.end());
      let browser = await profile.start();
      const visit = async (body?: string, refusal?: string): Promise<Page> => {
        const page = await browser.newPage();
        if (body) await page.route('**/app.js', (route) => route.fulfill({ body, contentType: 'text/javascript' }));
        await page.goto(site.origin);
        expect(await openIn(page)).toBe(refusal);
        return page;
      };
      const old = await visit(older);
      await write(old, 'a');
      const leader = await visit();
      const oldFollower = await visit(older);
      await old.close();
      await writeUntilRefused(leader, 'b');
      await write(oldFollower, 'c');
      await eventually(async () => expect(await namesIn(oldFollower)).toEqual(['a', 'b', 'c']));
      expect(await layoutIn(leader)).toEqual({ hasBlocks: false, isLogShort: false });

      await oldFollower.close();
      const follower = await visit();
      await write(follower, 'd');
      await eventually(async () => expect(await layoutIn(leader)).toEqual({ hasBlocks: true, isLogShort: true }));
      expect(await namesIn(follower)).toEqual(['a', 'b', 'c', 'd']);
      await visit(older, 'StorageFailed');

      // This starts another pass.
      await write(leader, 'a');
      await profile.kill();
      browser = await profile.start();
      await visit(older, 'StorageFailed');
      expect(await namesIn(await visit())).toEqual(['a', 'b', 'c', 'd']);
    },
    120_000,
  );

const wholeCommand = findWholeBrowser();

interface Tabs {
  visit(release: 'older' | 'current'): Promise<RawTab>;
  /** Blocks the tab's thread. Resolves with a function that unblocks it. */
  hang(tab: RawTab): Promise<() => Promise<void>>;
}

async function startTabs(version: Version): Promise<Tabs> {
  let onHang = (_end: () => void): void => {};
  const site = await serveSite(
    () => new Promise<void>((end) => onHang(end)),
    `import * as current from '/hearsay/index.js'; window.hearsay = current;
    if (location.search === '?older') { ${await scriptOf(version)} }`,
  );
  later(site.close);
  const browser = new RawChromium(wholeCommand as string);
  later(() => browser.end());
  await browser.start();
  return {
    async visit(release) {
      const tab = await browser.newTab();
      await tab.goto(`${site.origin}/?${release}`);
      expect(await openIn(tab)).toBeUndefined();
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

/** Returns the error code, if any. */
const incrementIn = (tab: RawTab): Promise<string | undefined> =>
  tab.evaluate(async () => {
    try {
      return void (await store.counter('n').add(1));
    } catch (error) {
      return (error as { code: string }).code;
    }
  });

const countIn = (tab: RawTab): Promise<number> => tab.evaluate(() => store.counter('n').get());

const converted = (tab: RawTab): Promise<void> =>
  eventually(async () => expect(await layoutIn(tab)).toEqual({ hasBlocks: true, isLogShort: true }));

async function convertUnlessOlder(leader: RawTab, otherRelease: 'older' | 'current'): Promise<void> {
  if (otherRelease === 'current') return write(leader, 'a').then(() => converted(leader));
  await writeUntilRefused(leader, 'a');
  expect(await layoutIn(leader)).toMatchObject({ hasBlocks: false });
}

// The last one is the last release without tab versions.
for (const version of [...RELEASES, '0.3.0'] as const)
  test.skipIf(wholeCommand === undefined || !hasRelease(version))(
    `a tab takes the lead from a busy one of ${version}, also after a freeze, and each write counts once`,
    async () => {
      const tabs = await startTabs(version);
      const old = await tabs.visit('older');
      const writing = old.evaluate(async () => {
        let count = 0;
        for (; !store.register('stop').get(); count++) await store.counter('n').add(1);
        return count;
      });
      const current = await tabs.visit('current');
      expect(await incrementIn(current)).toBeUndefined();
      await setState(current, 'frozen');
      expect(await incrementIn(old)).toBeUndefined();
      await setState(current, 'active');
      // An older leader would ignore this write.
      await current.evaluate(async () => void (await store.register('stop').set(true)));
      const count = (await writing) + 2;
      await eventually(async () => expect([await countIn(old), await countIn(current)]).toEqual([count, count]));
    },
    60_000,
  );

// A tab of 0.3.0 meets F163 here.
for (const version of ['0.4.0', '0.5.0'] as const)
  test.skipIf(wholeCommand === undefined || !hasRelease(version)).each(['older', 'current'] as const)(
    `tabs of ${version} and of this build share a store that the %s one has opened, and each outlasts the other`,
    async (first) => {
      const tabs = await startTabs(version);
      const second = first === 'older' ? 'current' : 'older';
      const [a, b] = [await tabs.visit(first), await tabs.visit(second)];
      const expectCount = (count: number, ...all: RawTab[]): Promise<void> =>
        eventually(async () => expect(await Promise.all(all.map(countIn))).toEqual(all.map(() => count)));
      expect([await incrementIn(a), await incrementIn(b)]).toEqual([undefined, undefined]);
      await expectCount(2, a, b);
      await a.evaluate(() => store.close());
      expect(await incrementIn(b)).toBeUndefined();
      const c = await tabs.visit(first);
      expect(await incrementIn(c)).toBeUndefined();
      await expectCount(4, b, c);
      await b.evaluate(() => store.close());
      expect(await incrementIn(c)).toBeUndefined();
      await expectCount(5, c);
    },
    60_000,
  );

for (const version of ['0.1.0b', '0.1.0c', '0.2.0'] as const)
  test.skipIf(wholeCommand === undefined || !hasRelease(version))(
    `a tab of ${version} that was frozen during the conversion fails, and only its acknowledged writes count`,
    async () => {
      const tabs = await startTabs(version);
      const [first, old] = [await tabs.visit('current'), await tabs.visit('older')];
      expect(await incrementIn(old)).toBeUndefined();
      await setState(old, 'frozen');
      // The command returns before the tab has left the lock's queue. If it got the lock just then, the next leader would take it
      // for a hung one, and postpone the conversion (older-tabs.ts).
      await eventually(async () => expect((await first.evaluate(() => navigator.locks.query())).pending).toEqual([]));
      // The next leader has never heard of the frozen tab, so it sends no frames.
      await first.evaluate(() => store.close());
      const leader = await tabs.visit('current');
      await write(leader, 'a');
      await converted(leader);
      const follower = await tabs.visit('current');
      await setState(old, 'active');
      expect(await incrementIn(old)).toBe('VersionMismatch');
      expect(await incrementIn(follower)).toBeUndefined();
      expect(await countIn(leader)).toBe(2);
    },
    60_000,
  );

describe.skipIf(wholeCommand === undefined || !hasRelease('0.3.0-early'))('beside 0.3.0', { timeout: 120_000 }, () => {
  test.each(['older', 'current'] as const)('a frozen %s leader keeps working, and delays no write', async (release) => {
    const tabs = await startTabs('0.3.0-early');
    const frozen = await tabs.visit(release);
    await frozen.evaluate(() => document.addEventListener('freeze', () => void store.counter('n').add(1)));
    await setState(frozen, 'frozen');
    const leader = await tabs.visit('current');
    await convertUnlessOlder(leader, release);
    await setState(frozen, 'active');
    expect(await incrementIn(frozen)).toBeUndefined();
    expect([await countIn(frozen), await namesIn(frozen)]).toEqual([2, ['a']]);
    if (release === 'older') await frozen.evaluate(() => store.close());
    await write(leader, 'b');
    await converted(leader);
  });

  test('an unnoticed tab that hangs delays neither the conversion, nor a write, nor a new tab', async () => {
    const tabs = await startTabs('0.3.0-early');
    const hung = await tabs.visit('older');
    await incrementIn(hung);
    await layoutIn(hung);
    // It learns that it is hidden only when it wakes, at about the time of its write. It would then copy that write for the
    // leader (rescue.ts), and reject it too. Only the older release could avoid that known fault (F37).
    await hung.evaluate(() => void (Storage.prototype.setItem = () => {}));
    const endHang = await tabs.hang(hung);
    const other = await tabs.visit('current');
    await incrementIn(other);
    // This removes the record of the hung leader.
    await other.evaluate(() => localStorage.clear());
    await write(other, 'a');
    await converted(other);
    expect(await incrementIn(await tabs.visit('current'))).toBeUndefined();
    await endHang();
    expect(['VersionMismatch', 'StorageFailed']).toContain(await incrementIn(hung));
    expect(await incrementIn(other)).toBeUndefined();
    expect([await countIn(other), await namesIn(other)]).toEqual([4, ['a']]);
  });

  test.each([
    ['older', 'follower'],
    ['older', 'leader'],
    ['current', 'follower'],
  ] as const)('a hung %s %s keeps working, and delays no write', async (release, role) => {
    const tabs = await startTabs('0.3.0-early');
    const leader = role === 'follower' ? await tabs.visit('current') : undefined;
    const hung = await tabs.visit(release);
    // A tab that hangs inside a transaction blocks all others, in any release.
    await incrementIn(hung);
    await layoutIn(hung);
    const endHang = await tabs.hang(hung);
    const other = leader ?? (await tabs.visit('current'));
    await convertUnlessOlder(other, release);
    await endHang();
    await write(hung, 'b');
    for (const tab of [hung, other]) await eventually(async () => expect(await namesIn(tab)).toEqual(['a', 'b']));
  });
});
