/**
 * CodeMirror on a Yjs document in the store. Two tabs and another browser edit one text concurrently through a node,
 * and see each other's cursors.
 */
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { afterEach, expect, test } from 'vitest';
import type { HearsayProvider } from '../../../../src/app/documents/yjs.ts';
import { generateKey, open } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { findBrowser, openTab, Profile, serveSite, type Tab } from '../../../support/browser/browser.ts';

const undo: (() => unknown)[] = [];
afterEach(async () => {
  for (const step of undo.splice(0).toReversed()) await step();
});

/** What runs in the page finds these there. */
declare function edit(given: { join: string; token: string; user: string }): Promise<void>;
declare const provider: HearsayProvider;
declare const view: {
  readonly state: { readonly doc: { toString(): string; readonly length: number } };
  dispatch(change: { changes: { from: number; insert: string }; selection?: { anchor: number } }): void;
  focus(): void;
};

async function appScript(): Promise<string> {
  const { outputFiles } = await build({
    absWorkingDir: fileURLToPath(new URL('../../../..', import.meta.url)),
    entryPoints: ['test/support/browser/editor-page.ts'],
    bundle: true,
    write: false,
    format: 'esm',
    platform: 'browser',
    target: 'es2022',
    logLevel: 'warning',
  });
  return outputFiles[0]?.text ?? '';
}

const type = (tab: Tab, text: string): Promise<void> =>
  tab.evaluate((insert: string) => {
    view.focus();
    const from = view.state.doc.length;
    view.dispatch({ changes: { from, insert }, selection: { anchor: from + insert.length } });
  }, text);

const textIn = (tab: Tab): Promise<string> => tab.evaluate(() => view.state.doc.toString());

const command = findBrowser();
test.skipIf(command === undefined)('several people write in CodeMirror, and see each other', async () => {
  const site = await serveSite(undefined, await appScript());
  undo.push(site.close);
  const node = await open({
    storage: 'memory',
    key: generateKey(),
    alone: true,
    listen: { port: 0, cors: [site.origin] },
  });
  undo.push(() => node.close());
  const join = node.address as string;
  const token = await node.createToken({ name: 'editor', mode: 'write' });
  const browsers = [new Profile(command as string), new Profile(command as string)] as const;
  for (const browser of browsers) {
    undo.push(() => browser.end());
    await browser.start();
  }
  const tabs = [
    await openTab(browsers[0], site),
    await openTab(browsers[0], site),
    await openTab(browsers[1], site),
  ] as const;
  const names = ['Ann', 'Bob', 'Cem'];
  for (const [i, tab] of tabs.entries())
    await tab.evaluate((given: Parameters<typeof edit>[0]) => edit(given), { join, token, user: names[i] as string });

  await Promise.all(tabs.map((tab, i) => type(tab, `${names[i]} `)));
  await eventually(async () => {
    const texts = await Promise.all(tabs.map(textIn));
    expect(new Set(texts).size).toBe(1);
    expect(texts[0]?.trim().split(' ').toSorted()).toEqual(names);
  });
  await eventually(async () => {
    const cursors = await tabs[2].evaluate(() => document.querySelectorAll('.cm-ySelectionInfo').length);
    expect(cursors).toBe(2);
  });
  await tabs[0].evaluate(() => provider.saved());
  expect(await textIn(tabs[1])).toBe(await textIn(tabs[0]));
});
