/** TipTap and Lexical in two browsers, on one document that syncs through a node. CodeMirror: codemirror.test.ts. */
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { describe, expect, test } from 'vitest';
import type { HearsayProvider } from '../../../../src/app/documents/yjs.ts';
import { generateKey, open } from '../../../../src/index.ts';
import { findBrowser, openTab, Profile, serveSite, type Tab } from '../../../support/browser/browser.ts';
import { isThorough } from '../../../support/effort.ts';
import { eventually } from '../../../support/eventually.ts';
import { type Line, startProxy } from '../../../support/network/proxy.ts';
import { afterEachTidy, later } from '../../../support/stores.ts';

afterEachTidy();

/** Globals of the pages. */
declare function edit(given: { join: string; token: string; user: string }): Promise<void>;
declare function text(): string;
declare function type(words: string): void;
declare const provider: HearsayProvider;

const command = findBrowser();

async function start(page: string, line?: Line) {
  const { outputFiles } = await build({
    absWorkingDir: fileURLToPath(new URL('../../../..', import.meta.url)),
    entryPoints: [`test/support/browser/${page}`],
    bundle: true,
    write: false,
    format: 'esm',
    platform: 'browser',
    target: 'es2022',
    logLevel: 'warning',
  });
  const site = await serveSite(undefined, outputFiles[0]?.text);
  later(site.close);
  const cable = await startProxy(0, line);
  later(() => cable.close());
  const listen = { port: 0, cors: [site.origin] };
  const node = await open({ storage: 'memory', key: generateKey(), alone: true, listen, addresses: [cable.url] });
  later(() => node.close());
  cable.targetPort = node.port as number;
  const token = await node.createToken({ name: 'editor', mode: 'write' });
  const [ann, bob] = (await Promise.all(
    [0, 1].map(async () => {
      const browser = new Profile(command as string);
      later(() => browser.end());
      await browser.start();
      return openTab(browser, site);
    }),
  )) as [Tab, Tab];
  const openEditor = (tab: Tab, user: string): Promise<void> =>
    tab.evaluate((given: Parameters<typeof edit>[0]) => edit(given), { join: cable.url, token, user });
  return { ann, bob, cable, openEditor };
}

const typeIn = (tab: Tab, words: string): Promise<void> =>
  tab.evaluate(async (given: string) => {
    type(given);
    await provider.saved();
  }, words);

const shows = (tab: Tab, expected: RegExp): Promise<void> =>
  eventually(async () => expect(await tab.evaluate(() => text())).toMatch(expected));

describe.skipIf(command === undefined)('two browsers write one document', () => {
  const lines: [string, Line | undefined][] = [['a fast line', undefined]];
  if (isThorough) lines.push(['16 kbit/s with round trips of 5 s', { bytesPerS: 2_000, delayMs: 2_500 }]);

  test.each(lines)(
    'in TipTap over %s: both seed it offline, and see one template, both edits and a caret',
    async (_, line) => {
      const { ann, bob, cable, openEditor } = await start('tiptap-page.ts', line);
      cable.cut();
      await Promise.all([openEditor(ann, 'Ann'), openEditor(bob, 'Bob')]);
      await Promise.all([typeIn(ann, ' tea'), typeIn(bob, ' milk')]);
      cable.mend();
      for (const tab of [ann, bob]) await shows(tab, /^Agenda: (tea milk|milk tea)$/);
      await typeIn(ann, '!');
      await shows(bob, /!$/);
      await eventually(async () => {
        expect(await bob.evaluate(() => document.querySelector('.collaboration-carets__label')?.textContent)).toBe(
          'Ann',
        );
      });
    },
  );

  test('in Lexical: only the first visitor fills it, and it is rendered offline after a reload', async () => {
    const { ann, bob, cable, openEditor } = await start('lexical-page.ts');
    await openEditor(ann, 'Ann');
    await shows(ann, /^Agenda:$/);
    await ann.evaluate(() => provider.saved());
    await typeIn(ann, ' tea');
    await openEditor(bob, 'Bob');
    await shows(bob, /^Agenda: tea$/);
    await typeIn(bob, ' milk');
    await shows(ann, /^Agenda: tea milk$/);
    cable.cut();
    await bob.reload();
    await openEditor(bob, 'Bob');
    await shows(bob, /^Agenda: tea milk$/);
  });
});
