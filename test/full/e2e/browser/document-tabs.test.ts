/** Documents in the tabs of one browser. A follower tab learns of a refusal only after the write has been shown to its readers. */
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { expect, test } from 'vitest';
import * as Y from 'yjs';
import { HearsayProvider } from '../../../../src/app/documents/yjs.ts';
import { generateKey, open, type Store } from '../../../../src/index.ts';
import { findBrowser, openTab, Profile, serveSite } from '../../../support/browser/browser.ts';
import { afterEachTidy, later } from '../../../support/stores.ts';

afterEachTidy();

/** Globals of the page. */
declare const page: { open: typeof open; provide(key: string): HearsayProvider; refusedText(key: string): string };
declare let store: Store;
declare let provider: HearsayProvider;

const APP = `
  import { open } from 'hearsay';
  import { HearsayProvider, refusedDocument } from 'hearsay/yjs';
  import { Doc } from 'yjs';
  self.page = { open, provide: (key) => new HearsayProvider(store, key, new Doc()).on('error', () => {}) };
  self.page.refusedText = (key) => refusedDocument(store, key).getText('text').toJSON();
  self.store = self.provider = null;`;

const command = findBrowser();
test.skipIf(command === undefined)(
  'text that was refused is stored once the user may write, in both kinds of tab',
  async () => {
    const resolveDir = fileURLToPath(new URL('../../../..', import.meta.url));
    const bundle = await build({ stdin: { contents: APP, resolveDir }, bundle: true, write: false, format: 'esm' });
    const site = await serveSite(undefined, bundle.outputFiles[0]?.text);
    later(site.close);
    const node = await open({
      storage: 'memory',
      key: generateKey(),
      alone: true,
      listen: { port: 0, cors: [site.origin] },
    });
    later(() => node.close());
    const provide = (key: string): Y.Text => new HearsayProvider(node, key, new Y.Doc()).doc.getText('text');
    const browser = new Profile(command as string);
    later(() => browser.end());
    await browser.start();
    const type = (words: string): Promise<unknown> => {
      const text = provider.doc.getText('text');
      text.insert(text.length, words);
      return provider.saved().then(
        () => 'saved',
        (error: { code: string }) => error.code,
      );
    };

    const tabs = [];
    const given = { join: [node.address as string], token: await node.createToken({ name: 'reader', mode: 'read' }) };
    for (const key of ['leader', 'follower']) {
      provide(key).insert(0, 'a');
      const tab = await openTab(browser, site);
      tabs.push(tab);
      const loaded = await tab.evaluate(
        async ({ key: name, ...options }: typeof given & { key: string }) => {
          store = await page.open(options);
          provider = page.provide(name);
          await store.synced();
          return provider.doc.getText('text').toJSON();
        },
        { ...given, key },
      );
      expect([loaded, await tab.evaluate(type, 'b')]).toEqual(['a', 'NotPermitted']);
    }
    const token = await node.createToken({ name: 'writer', mode: 'write' });
    await tabs[0]?.evaluate(async (writer: string) => (await page.open({ token: writer })).synced(), token);
    for (const tab of tabs) {
      expect(await tab.evaluate(type, 'c')).toBe('saved');
      await tab.evaluate(() => store.synced());
    }
    expect([provide('leader').toJSON(), provide('follower').toJSON()]).toEqual(['abc', 'abc']);
  },
);

test.skipIf(command === undefined)(
  'text that a rule has refused is handed back, in both kinds of tab',
  async () => {
    const resolveDir = fileURLToPath(new URL('../../../..', import.meta.url));
    const bundle = await build({ stdin: { contents: APP, resolveDir }, bundle: true, write: false, format: 'esm' });
    const site = await serveSite(undefined, bundle.outputFiles[0]?.text);
    later(site.close);
    const listen = { port: 0, cors: [site.origin] };
    const node = await open({ storage: 'memory', key: generateKey(), alone: true, listen, validate: () => 'Locked.' });
    later(() => node.close());
    const browser = new Profile(command as string);
    later(() => browser.end());
    await browser.start();
    const given = { join: [node.address as string], token: await node.createToken({ name: 'writer', mode: 'write' }) };
    for (const key of ['leader', 'follower']) {
      const tab = await openTab(browser, site);
      const outcome = await tab.evaluate(
        async ({ key: name, ...options }: typeof given & { key: string }) => {
          store = await page.open(options);
          provider = page.provide(name);
          const refused = new Promise((resolve) => provider.once('refused', resolve));
          provider.doc.getText('text').insert(0, 'one ');
          const refusal = await refused;
          provider.doc.getText('text').insert(4, 'two');
          const code = await provider.saved().catch((error: { code: string }) => error.code);
          await store.synced();
          return [refusal, code, page.refusedText(name)];
        },
        { ...given, key },
      );
      expect(outcome).toEqual([{ reason: 'Locked.' }, 'WriteRefused', 'one two']);
    }
  },
  60_000,
);
