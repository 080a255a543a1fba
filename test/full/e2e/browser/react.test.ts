/** `hearsay/react` in Chromium, with React's development build and Strict Mode, with and without the React Compiler. */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import type { Plugin } from 'esbuild';
import type { Page } from 'playwright-core';
import { createElement } from 'react';
import { renderToString } from 'react-dom/server';
import { describe, expect, test } from 'vitest';
import { collection } from '../../../../src/app/collections/index.ts';
import { generateKey, type Store } from '../../../../src/index.ts';
import { StoreProvider, type StoreProviderProps } from '../../../../src/app/react/index.ts';
import { findBrowser } from '../../../support/browser/browser.ts';
import { eventually } from '../../../support/eventually.ts';
import { Summary, tasks } from '../../../support/browser/react-app.tsx';
import type { App } from '../../../support/browser/react-page.tsx';
import { bundledSite } from '../../../support/browser/bundled-site.ts';
import { afterEachTidy, later, openStore } from '../../../support/stores.ts';

afterEachTidy();

/** The global of the page. */
declare const app: App;

const babel = createRequire(import.meta.url)('@babel/core') as {
  transformSync(source: string, options: object): { code: string };
};

/** Fails the build if the compiler skips a component. */
const reactCompiler: Plugin = {
  name: 'react-compiler',
  setup: (bundler) =>
    bundler.onLoad({ filter: /react-app\.tsx$/ }, ({ path }) => {
      const { code } = babel.transformSync(readFileSync(path, 'utf8'), {
        filename: path,
        parserOpts: { plugins: ['typescript', 'jsx'] },
        plugins: [['babel-plugin-react-compiler', { panicThreshold: 'all_errors' }]],
      });
      expect(code).toContain('react/compiler-runtime');
      return { contents: code, loader: 'tsx' };
    }),
};

function fill(store: Store, count: number): PromiseLike<unknown> {
  return store.batch(() => {
    void store.counter('visits').add(3);
    for (let rank = 0; rank < count; rank++)
      void collection(store, tasks).insert({ id: `t${rank}`, title: `task ${rank}`, rank });
  });
}

const SUMMARY = '3 visits, 1 key, task 0+task 1, task 0, null, 0 others';

const shows = (page: Page, text: string, selector = 'main'): Promise<void> =>
  eventually(async () => expect(await page.textContent(selector)).toBe(text));

const rendersOf = (page: Page): Promise<string[]> => page.evaluate(() => app.renders.splice(0));

const command = findBrowser();

describe.skipIf(command === undefined).each([
  ['plain', []],
  ['compiled', [reactCompiler]],
])('%s components', (_, plugins) => {
  const site = bundledSite('test/support/browser/react-page.tsx', { plugins });
  let storeCount = 0;

  /** Starts a node with `count` rows. The first tab leads, and later ones follow. */
  async function start(count: number) {
    const listen = { port: 0, cors: [site.origin] };
    const node = await openStore({
      storage: 'memory',
      key: generateKey(),
      alone: true,
      listen,
      pace: 'lan',
      detector: 'lan',
    });
    await fill(node, count);
    const token = await node.createToken({ name: 'page', mode: 'write' });
    const options = { name: `store ${storeCount++}`, join: [`http://127.0.0.1:${node.port}`], token };
    const newTab = async (): Promise<Page> => {
      const page = await site.newPage();
      await page.evaluate(async (given) => (await app.open(given)).synced(), options);
      return page;
    };
    return { node, newTab };
  }

  test('the first render has the data, and one change among 1,000 rows renders one row', async () => {
    const { node, newTab } = await start(1_000);
    const page = await newTab();
    expect(await page.evaluate(() => app.show(app.stores[0]!, 'summary'))).toBe(SUMMARY);
    await page.evaluate(() => app.show(app.stores[0]!, 'tasks'));
    expect(new Set((await rendersOf(page)).filter((entry) => entry.startsWith('list')))).toEqual(
      new Set(['list of 1000']),
    );

    await page.evaluate(() => void app.tasks().update('t500', { votes: { add: 1 } }));
    await shows(page, '1', '#t500-votes');
    await page.evaluate(() => app.stores[0]?.synced());
    expect(await rendersOf(page)).toEqual(['t500']);

    await collection(node, tasks).update('t7', { votes: { add: 2 } });
    await shows(page, '2', '#t7-votes');
    expect(await rendersOf(page)).toEqual(['t7']);

    await collection(node, tasks).delete('t8');
    await page.waitForSelector('#t8', { state: 'detached' });
    expect(await rendersOf(page)).toEqual(['list of 999']);
  });

  test('a list in a follower tab loads more, follows a row that moves, and starts again with another filter', async () => {
    const { node, newTab } = await start(5);
    const [leader, page] = [await newTab(), await newTab()];
    await leader.evaluate(() => void app.tasks());
    const show = (least: string): Promise<string> => page.evaluate((n) => app.show(app.stores[0]!, 'paged', n), least);
    await show('0');
    await shows(page, 't0,t1 of 5, more');
    await page.click('button');
    await shows(page, 't0,t1,t2,t3 of 5, more');
    await collection(node, tasks).update('t0', { rank: 9 });
    await shows(page, 't1,t2,t3,t4 of 5, more');
    await page.click('button');
    await shows(page, 't1,t2,t3,t4,t0 of 5');
    expect(await show('2')).toBe('t2,t3 of 4, more');
    expect(await show('0')).toBe('t1,t2 of 5, more');
  });

  test('a list whose range follows the clock loads more, and keeps its rows when newer ones arrive', async () => {
    const { node, newTab } = await start(5);
    const page = await newTab();
    const post = (n: number) => collection(node, tasks).insert({ id: `m${n}`, title: 'message', rank: 2e12 + n });
    const show = (beforeMs: number) => page.evaluate((ms) => app.show(app.stores[0]!, 'recent', `${ms}`), beforeMs);
    for (const n of [1, 2, 3, 4]) await post(n);
    await show(3e12);
    await shows(page, 'm4,m3, more');
    await page.click('button');
    await shows(page, 'm4,m3,m2,m1, more');
    await node.batch(() => [5, 6, 7].forEach((n) => void post(n)));
    await shows(page, 'm7,m6,m5,m4,m3,m2,m1, more');
    expect(await show(1e12)).toBe('t4,t3, more');
    await page.click('button');
    await shows(page, 't4,t3,t2,t1, more');
  });

  test.runIf(plugins.length === 0)('spaces work side by side, in two tabs, and after switching', async () => {
    const { node } = await start(0);
    await node.spaces.enable();
    const token = await node.issueToken({ user: 'ann', spaces: [{ prefix: '', mode: 'write' }] });
    const options = { name: `store ${storeCount++}`, join: [`http://127.0.0.1:${node.port}`], token };
    const show = (page: Page, spaces: string[]): Promise<void> =>
      page.evaluate(([names, rest]) => app.showSpaces(names, rest), [spaces, options] as const);
    const [leader, follower] = [await site.newPage(), await site.newPage()];
    await show(leader, ['a', 'b']);
    await shows(leader, '[a connected 0][b connected 0]');
    await show(follower, ['a']);
    await follower.click('#a');
    await using b = await node.space('b');
    await b.counter('visits').add(5);
    await shows(leader, '[a connected 1][b connected 5]');
    expect(node.status().spaceLeaves?.attached).toBe(2);

    await show(leader, ['c', 'b']);
    await shows(leader, '[c connected 0][b connected 5]');
    await follower.click('#a');
    await using a = await node.space('a');
    await eventually(() => expect(a.counter('visits').get()).toBe(2));

    await show(follower, ['b']);
    await shows(follower, '[b connected 5]');
    await node.spaces.delete('b');
    await shows(follower, '[b deleted 5]');
    await follower.evaluate(() => app.stores[0]?.destroy());
    await node.close();
    await show(leader, ['a']);
    await shows(leader, '[a connecting 2]');
    const names = await leader.evaluate(async () => (await indexedDB.databases()).map(({ name }) => name ?? ''));
    const ofSpaces = names.filter((name) => name.includes(`"${options.name}"`));
    expect(ofSpaces.map((name) => /space "(.)"/.exec(name)?.[1] ?? '').toSorted()).toEqual(['a', 'c']);
    // Earlier builds refuse such a long name.
    for (const name of ofSpaces) expect(name.replace('hearsay: ', '').length).toBeGreaterThan(64);
  });

  test('typing in the middle of an input keeps its text and caret during remote changes, in a leader and a follower', async () => {
    const { node, newTab } = await start(2);
    const pages = [await newTab(), await newTab()];
    const rows = collection(node, tasks);
    // Each change renders the very rows that are being edited.
    const vote = (): void => void node.batch(() => ['t0', 't1'].map((id) => rows.update(id, { votes: { add: 1 } })));
    const timer = setInterval(vote, 40);
    later(() => clearInterval(timer));
    const typed = 'the quick brown fox jumps';
    for (const [i, page] of pages.entries()) {
      await page.bringToFront();
      await page.evaluate(() => app.show(app.stores[0]!, 'tasks'));
      const input = page.locator(`#t${i}`);
      await input.focus();
      await input.evaluate((element: HTMLInputElement) => element.setSelectionRange(2, 2));
      const votes = (): Promise<string | null> => page.textContent(`#t${i}-votes`);
      for (const part of typed.split(/(?= )/)) {
        const before = await votes();
        await page.keyboard.type(part);
        await eventually(async () => expect(await votes()).not.toBe(before));
      }
      const title = `ta${typed}sk ${i}`;
      await eventually(() => expect(rows.get(`t${i}`)?.title).toBe(title));
      const state = await input.evaluate(({ value, selectionStart }: HTMLInputElement) => [value, selectionStart]);
      expect(state).toEqual([title, 2 + typed.length]);
    }
  });

  test('inline options and functions follow the props and the data, and do not loop', async () => {
    const { node, newTab } = await start(4);
    const page = await newTab();
    const filter = (least: string) => page.evaluate((given) => app.show(app.stores[0]!, 'filtered', given), least);
    await filter('2');
    await shows(page, 't3,t2 t2 leaf 2');
    await rendersOf(page);
    await filter('1');
    await shows(page, 't3,t2,t1 t1 leaf 1');
    await collection(node, tasks).update('t0', { rank: 1 });
    await shows(page, 't3,t2,t0,t1 t0,t1 leaf 1');
    // Each of the two changes renders once for itself and once for the effect's state.
    expect(await rendersOf(page)).toHaveLength(4);
  });

  test('presence shows the other tab without a gap between its states, and the status follows the node', async () => {
    const { node, newTab } = await start(0);
    const [one, two] = [await newTab(), await newTab()];
    const visit = (page: Page, ...given: [room: string, name?: string]) =>
      page.evaluate((args) => app.show(app.stores[0]!, 'visitor', ...args), given);
    await visit(one, 'hall', 'one');
    await visit(two, 'hall', 'two');
    await Promise.all([shows(one, '[two][two]'), shows(two, '[one][one]')]);
    await rendersOf(one);
    await visit(two, 'hall', 'second');
    await shows(one, '[second][second]');
    expect(await rendersOf(one)).toEqual(['[second]', '[second]']);
    await visit(two, 'hall');
    await shows(one, '[][]');
    expect(await visit(two, 'yard', 'two')).toBe('[][]');
    await visit(one, 'yard', 'one');
    await shows(one, '[two][two]');
    await two.evaluate(() => app.show(app.stores[0]!, 'sync'));
    await Promise.all([shows(one, '[][]'), shows(two, 'in sync')]);
    await node.close();
    await shows(two, 'cut off');
  });

  test('an inline function opens one store, which closes with the provider, and a failure reaches the boundary', async () => {
    const page = await site.newPage(/InvalidOption|NotInBrowser|Not available in a browser/);
    const show = () => page.evaluate(() => app.show(() => app.open({ name: 'owned' }), 'sync'));
    expect(await show()).toBe('opening');
    await shows(page, 'in sync');
    expect(await show()).toBe('in sync');
    await page.evaluate(() => app.unmount());
    await eventually(async () => expect(await page.evaluate(() => app.events)).toEqual(['open', 'closing']));

    // A promise belongs to the caller.
    await page.evaluate(() => app.show(app.open({ name: 'lent' }), 'sync'));
    await shows(page, 'in sync');
    await page.evaluate(() => app.show(() => app.open({ dir: 'none' }), 'sync'));
    await shows(page, 'failed: NotInBrowser');
    expect(await page.evaluate(() => app.events.slice(2))).toEqual(['open', 'open']);
  });

  test("hydration adopts the server's HTML, of the fallback and of an open store", async () => {
    const htmlOf = (store: StoreProviderProps['store']): string =>
      renderToString(
        createElement(StoreProvider, { store, fallback: createElement('p', null, 'opening') }, createElement(Summary)),
      );
    const { node, newTab } = await start(3);
    const page = await newTab();

    const fallback = htmlOf(() => expect.unreachable('the server must not open a store'));
    expect(fallback).toBe('<p>opening</p>');
    await page.evaluate((html) => void app.hydrate(async () => app.stores[0]!, html), fallback);
    await shows(page, SUMMARY);

    const other = await newTab();
    expect(htmlOf(node)).toBe(`<p>${SUMMARY}</p>`);
    const element = await other.evaluateHandle((html) => app.hydrate(app.stores[0]!, html), htmlOf(node));
    await eventually(async () => expect(await rendersOf(other)).toContain(SUMMARY));
    await node.counter('visits').add(1);
    await shows(other, SUMMARY.replace('3', '4'));
    expect(await element.evaluate((adopted) => adopted?.isConnected)).toBe(true);
  });
});

test('a hook without a provider says what is missing', () => {
  expect(() => renderToString(createElement(Summary))).toThrow('<StoreProvider>');
});
