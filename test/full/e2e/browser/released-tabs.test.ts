/** A large store in Chromium, which tabs of every earlier release with a browser build have written and still have open. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import type { Page } from 'playwright-core';
import { expect, test } from 'vitest';
import type { open, Store } from '../../../../src/index.ts';
import { findBrowser, Profile, serveSite } from '../../../support/browser.ts';
import { eventually } from '../../../support/eventually.ts';
import { hasCommit } from '../../../support/released.ts';
import { afterEachTidy, later, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

declare const hearsay: { readonly open: typeof open };
declare const store: Store;

const ROOT = fileURLToPath(new URL('../../../..', import.meta.url));
const RELEASES = { '0.1.0b': '5fd3495', '0.1.0c': '40cd10a', '0.2.0': 'fb126d83', '0.3.0': '842c6690' };
const command = findBrowser();

async function scriptOf(commit: string): Promise<string> {
  const dir = temporaryDir();
  const input = execFileSync('git', ['-C', ROOT, 'archive', commit, 'src', 'crdts', 'package.json'], {
    maxBuffer: 2 ** 28,
  });
  execFileSync('tar', ['-x', '-C', dir], { input });
  const { outputFiles } = await build({
    stdin: { contents: "import * as all from './src/browser/index.ts'; window.hearsay = all;", resolveDir: dir },
    alias: { 'msgpackr/index-no-eval': join(dir, 'src/browser/msgpack.ts') },
    nodePaths: [join(ROOT, 'node_modules')],
    bundle: true,
    format: 'esm',
    write: false,
  });
  return outputFiles[0]?.text ?? '';
}

/** Returns the error code, if any. */
const openIn = (page: Page): Promise<string | undefined> =>
  page.evaluate(() =>
    hearsay.open({ name: 'large' }).then(
      (opened) => void Object.assign(globalThis, { store: opened }),
      ({ code }) => code,
    ),
  );

/** Writes 1.2 MB. */
const write = (page: Page, name: string): Promise<void> =>
  page.evaluate(async (prefix) => {
    await store.batch(() => {
      for (let i = 0; i < 300; i++) void store.register(prefix + i).set(`${i}`.padEnd(4_000, prefix));
    });
    await store.set('names').add(prefix);
  }, name);

/** Returns the names of the writes that the tab has in full. */
const namesIn = (page: Page): Promise<string[]> =>
  page.evaluate(() =>
    ['a', 'b', 'c', 'd'].filter(
      (prefix) =>
        store.set('names').has(prefix) &&
        Array.from({ length: 300 }).every((_, i) => store.register(prefix + i).get() === `${i}`.padEnd(4_000, prefix)),
    ),
  );

const layoutIn = (page: Page): Promise<{ version: number; isLogShort: boolean }> =>
  page.evaluate(async () => {
    const request = indexedDB.open('hearsay: large');
    await new Promise((resolve) => (request.onsuccess = resolve));
    const count = request.result.transaction('frames').objectStore('frames').count();
    await new Promise((resolve) => (count.onsuccess = resolve));
    request.result.close();
    return { version: request.result.version, isLogShort: count.result < 20 };
  });

for (const [version, commit] of Object.entries(RELEASES))
  test.skipIf(command === undefined || !hasCommit(commit))(
    `a store of ${version} converts once no tab of that release is open, and that release then refuses it`,
    async () => {
      const [site, older, profile] = [await serveSite(), await scriptOf(commit), new Profile(command as string)];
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
      await write(leader, 'b');
      await write(oldFollower, 'c');
      await eventually(async () => expect(await namesIn(oldFollower)).toEqual(['a', 'b', 'c']));
      expect(await layoutIn(leader)).toEqual({ version: 2, isLogShort: false });

      await oldFollower.close();
      const follower = await visit();
      await write(follower, 'd');
      await eventually(async () => expect(await layoutIn(leader)).toEqual({ version: 3, isLogShort: true }));
      expect(await namesIn(follower)).toEqual(['a', 'b', 'c', 'd']);
      await visit(older, 'FormatTooNew');

      // This starts another pass.
      await write(leader, 'a');
      await profile.kill();
      browser = await profile.start();
      await visit(older, 'FormatTooNew');
      expect(await namesIn(await visit())).toEqual(['a', 'b', 'c', 'd']);
    },
    120_000,
  );
