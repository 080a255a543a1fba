/** `hearsay/files` in Chromium, with the minified page bundle, an encrypted link and a browser that is killed. */
import { createWriteStream } from 'node:fs';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { expect, test } from 'vitest';
import { type Files, filesOf } from '../../../../src/app/files/index.ts';
import { generateKey, type OpenOptions, restore, type Store } from '../../../../src/index.ts';
import type { undoHistory } from '../../../../src/app/live/index.ts';
import { findBrowser, openTab, Profile, serveSite, type Tab } from '../../../support/browser/browser.ts';
import { eventually } from '../../../support/eventually.ts';
import { contentsOf, digestOf, digestOfBlob, openMember, openProxied } from '../../../support/features/files.ts';
import { afterEachTidy, later, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

/** What runs in the page finds these there. */
declare const hearsay: {
  open(options: OpenOptions): Promise<Store>;
  filesOf: typeof filesOf;
  undoHistory: typeof undoHistory;
};
declare const store: Store;
declare const files: Files;

async function appScript(): Promise<string> {
  const { outputFiles } = await build({
    absWorkingDir: fileURLToPath(new URL('../../../..', import.meta.url)),
    entryPoints: ['test/support/browser/files-page.ts'],
    bundle: true,
    write: false,
    format: 'esm',
    platform: 'browser',
    target: 'es2022',
    logLevel: 'warning',
  });
  return outputFiles[0]?.text ?? '';
}

const digestIn = (tab: Tab, key: string): Promise<string> =>
  tab.evaluate(async (given: string) => {
    const bytes = await ((await files.get(given)) as File).arrayBuffer();
    const digest = new Uint8Array(await crypto.subtle.digest('SHA-256', bytes));
    return Array.from(digest, (byte) => byte.toString(16).padStart(2, '0')).join('');
  }, key);

const command = findBrowser();
test.skipIf(command === undefined)('a file stored offline survives a crash, and any tab transfers files', async () => {
  const site = await serveSite(undefined, await appScript());
  later(site.close);
  const listen = { host: '127.0.0.1', port: 0, cors: [site.origin] };
  const { member, proxy } = await openProxied({ key: generateKey(), listen, pace: 'lan', detector: 'lan' });
  const options = { join: [proxy.url], token: await member.createToken({ name: 'page', mode: 'write' }) };
  const browser = new Profile(command as string);
  later(() => browser.end());
  const newTab = async (): Promise<Tab> => {
    const tab = await openTab(browser, site);
    await tab.evaluate(async (given: OpenOptions) => {
      const opened = await hearsay.open(given);
      Object.assign(globalThis, { store: opened, files: hearsay.filesOf(opened) });
    }, options);
    return tab;
  };

  proxy.cut();
  await browser.start();
  await (await newTab()).evaluate(async () => {
    // As on a page that is served over plain HTTP.
    Object.defineProperty(crypto, 'subtle', { value: undefined });
    const bytes = Uint8Array.from({ length: 1_500_000 }, (_, i) => i % 251);
    await files.put('photos/whole', new File([bytes], 'cat.jpg', { type: 'image/jpeg' }));
    // This one never gets past its first block.
    const stuck = new Blob([bytes]);
    const slice = stuck.slice.bind(stuck);
    stuck.slice = (start, end) =>
      start === 0 ? slice(start, end) : ({ arrayBuffer: () => new Promise(() => {}) } as Blob);
    await new Promise((onProgress) => void files.put('photos/half', stuck, { onProgress }));
  });
  await browser.kill();

  proxy.mend();
  await browser.start();
  const [leader, follower] = [await newTab(), await newTab()];
  await follower.evaluate(() => files.uploaded());
  const stored = { key: 'photos/whole', name: 'cat.jpg', type: 'image/jpeg', upload: null };
  expect(await leader.evaluate(() => files.list())).toMatchObject([stored]);
  const expected = digestOf(Uint8Array.from({ length: 1_500_000 }, (_, i) => i % 251));
  expect(await digestOfBlob(await filesOf(member).get('photos/whole'))).toBe(expected);

  await filesOf(member).put('report', contentsOf(1_500_000));
  await follower.evaluate(async () => {
    while ((await files.info('report')) === undefined) await store.synced();
    await files.prefetch('report');
  });
  proxy.cut();
  expect(await digestIn(leader, 'report')).toBe(digestOf(contentsOf(1_500_000)));
});

test.skipIf(command === undefined)('undo restores a file in any tab, and skips a refused step', async () => {
  const site = await serveSite(undefined, await appScript());
  later(site.close);
  const listen = { host: '127.0.0.1', port: 0, cors: [site.origin] };
  const validate: OpenOptions['validate'] = ({ newValue }) => newValue !== 'bad';
  const { member, proxy } = await openProxied({ key: generateKey(), listen, validate, pace: 'lan', detector: 'lan' });
  const options = { join: [proxy.url], token: await member.createToken({ name: 'page', mode: 'write' }) };
  const browser = new Profile(command as string);
  later(() => browser.end());
  await browser.start();
  for (const key of ['leader', 'follower']) {
    const bytes = contentsOf(100_000);
    await filesOf(member).put(key, bytes);
    const tab = await openTab(browser, site);
    const sizes = await tab.evaluate(
      async ([opening, given]: [OpenOptions, string]) => {
        const opened = await hearsay.open(opening);
        const [own, history] = [hearsay.filesOf(opened), hearsay.undoHistory(opened, { groupMs: 0 })];
        Object.assign(globalThis, { files: own });
        while (!opened.has(given)) await new Promise((resolve) => setTimeout(resolve, 10));
        await own.put(given, new Uint8Array(5));
        await own.uploaded();
        await own.delete(given);
        await opened.register('note').set('bad');
        await opened.synced();
        const seen: unknown[] = [];
        while (await history.undo()) seen.push((await own.get(given))?.size);
        await own.uploaded();
        const count = opened.counter(`${given} count`);
        await count.add(7);
        void opened.batch(() => [count.add(5), opened.register('note').set('bad')]);
        await history.undo();
        await opened.flush();
        for (const _ of [1, 2]) await opened.synced();
        return [...seen, count.get()];
      },
      [options, key] as [OpenOptions, string],
    );
    expect(sizes).toEqual([5, bytes.length, 7]);
    expect([await digestIn(tab, key), await digestOfBlob(await filesOf(member).get(key))]).toEqual([
      digestOf(bytes),
      digestOf(bytes),
    ]);
  }
});

test.skipIf(command === undefined)('a page returns a file that is newer than the backup of a lost member', async () => {
  const site = await serveSite(undefined, await appScript());
  later(site.close);
  const listen = { host: '127.0.0.1', port: 0, cors: [site.origin] };
  const key = generateKey();
  const { member, proxy } = await openProxied({ key, listen });
  const options = { join: [proxy.url], token: await member.createToken({ name: 'page', mode: 'write' }) };
  const [backup, dir, bytes] = [join(temporaryDir(), 'backup'), temporaryDir(), contentsOf(200_000)];
  await pipeline(member.backup(), createWriteStream(backup));
  await filesOf(member).put('menu', bytes);
  const browser = new Profile(command as string);
  later(() => browser.end());
  await browser.start();
  const tab = await openTab(browser, site);
  await tab.evaluate(async (given: OpenOptions) => {
    const opened = await hearsay.open(given);
    await opened.synced();
    await hearsay.filesOf(opened).get('menu');
  }, options);

  await member.close();
  await restore({ files: [backup], dir });
  const restored = await openMember({ dir, key, listen, addresses: [proxy.url] });
  proxy.targetPort = restored.port as number;
  await eventually(async () => expect(await digestOfBlob(await filesOf(restored).get('menu'))).toBe(digestOf(bytes)));
});
