/** The behaviour of the to-do app of `hearsay new`, which is the same in every framework. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { expect, test } from 'vitest';
import { startDev, VITE } from './apps.ts';
import { run, startNode } from '../processes/cli-process.ts';
import { startProxy } from '../network/proxy.ts';
import { eventually } from '../eventually.ts';
import { checkTypes, create, edit, exec, fitsScreen, type PhoneAt } from './new-app.ts';
import { later } from '../stores.ts';

export function testTodoApp(framework: string, phoneAt: PhoneAt): void {
  const component = `src/App.${framework === 'react' ? 'tsx' : framework}`;

  test('to-do: the development server syncs two phones and the command line', async () => {
    const app = await create('todo', framework);
    // The checkers of Vue and Svelte need a real install (test/daily/project/frameworks.test.ts).
    const [{ origin, nodePort }] = await Promise.all([startDev(app), framework === 'react' && checkTypes(app)]);
    const [one, two] = await Promise.all([phoneAt(origin), phoneAt(origin)]);
    const long = `<b>Tea</b> ${'long '.repeat(30)}`.trim();
    await add(one, 'Milk');
    await add(one, long);
    await lists(two, ['Milk', long]);
    await two.getByLabel('Title', { exact: true }).first().fill('Oat milk');
    await one.getByLabel('Done: Oat milk').check();
    await two.getByRole('button', { name: 'Open' }).click();
    await lists(two, [long]);
    await fitsScreen(one);
    const title = one.getByLabel('Title', { exact: true }).last();
    expect(await title.evaluate((text) => text.scrollHeight - text.clientHeight)).toBeLessThanOrEqual(1);
    expect((await run(['ls', '--url', nodePort])).out).toContain('Oat milk');
    await two.getByRole('button', { name: 'Clear 1 done' }).click();
    await lists(one, [long]);
    await one.getByLabel(`Delete ${long}`).click();
    await lists(two, []);
    await hasStatus(one, /^Synced$/);

    // Editing a component keeps the page and its state. Svelte resets the state of the edited component.
    await one.evaluate(() => (document.title = 'Not reloaded'));
    await one.getByLabel('New to-do').fill('half typed');
    edit(join(app, component), '<h1>To-do', '<h1>Chores');
    await one.getByRole('heading', { name: 'Chores' }).waitFor();
    expect(await one.title()).toBe('Not reloaded');
    if (framework !== 'svelte') expect(await one.getByLabel('New to-do').inputValue()).toBe('half typed');

    const denied = await phoneAt('about:blank', /Storage is denied|ErrorBoundary/);
    await denied.addInitScript(() => {
      indexedDB.open = () => {
        throw new DOMException('Storage is denied.', 'SecurityError');
      };
    });
    await denied.goto(origin);
    expect(await denied.getByRole('alert').textContent()).toMatch(/^Something went wrong.*Storage is denied/s);
  });

  test('to-do: offline edits that meet a delete or an edit return, and items are deleted, moved and undone', async () => {
    const app = await create('todo', framework);
    await exec(app, VITE, 'build');
    const node = await startNode(['--serve', 'dist', '--host', '127.0.0.1'], { cwd: app });
    later(() => node.stop());
    const line = await startProxy(node.port);
    later(() => line.close());
    const [one, two] = await Promise.all([phoneAt(`http://localhost:${node.port}`), phoneAt(line.url)]);
    await add(one, 'Milk');
    await lists(two, ['Milk']);
    await two.waitForFunction(() => navigator.serviceWorker.controller !== null);
    line.cut();
    await hasStatus(two, /^Offline/);
    await two.getByLabel('Title', { exact: true }).fill('Oat milk');
    await one.getByLabel('Delete Milk').click();
    await hasStatus(one, /^Synced$/);
    line.mend();
    const notice = two.getByRole('region', { name: 'Not saved (1)' });
    await notice.getByRole('alert').getByText('“Oat milk” was not saved. It was deleted').waitFor();
    await hasStatus(two, /^Needs attention$/);
    await lists(two, []);
    await fitsScreen(two);
    await notice.getByRole('button', { name: 'Restore' }).click();
    for (const page of [one, two]) await lists(page, ['Oat milk']);
    await notice.waitFor({ state: 'detached' });

    line.cut();
    await hasStatus(two, /^Offline/);
    await two.getByLabel('Title', { exact: true }).fill('Soy milk');
    await two.getByRole('img', { name: 'Not uploaded yet' }).waitFor();
    await one.getByLabel('Title', { exact: true }).fill('Milk');
    await hasStatus(one, /^Synced$/);
    line.mend();
    await notice.getByText('Soy milk').waitFor();
    await hasStatus(two, /^Needs attention$/);
    await notice.getByRole('button', { name: 'Dismiss' }).click();
    await hasStatus(two, /^Synced$/);

    for (const title of ['Tea', 'Rice']) await add(one, title);
    await lists(one, ['Milk', 'Tea', 'Rice']);
    await one.getByLabel('Delete Milk').dblclick({ delay: 100 });
    await one.getByLabel('Move Tea').press('ArrowDown');
    await lists(two, ['Rice', 'Tea']);
    await one.getByLabel('Move Tea').and(one.locator(':focus')).waitFor();
    await one.keyboard.press('Control+z');
    await lists(one, ['Tea', 'Rice']);
    await one.getByRole('button', { name: 'Undo' }).click();
    await lists(two, ['Milk', 'Tea', 'Rice']);
    await two.getByLabel('Move Rice').dragTo(two.getByLabel('Move Milk'), { targetPosition: { x: 9, y: 4 } });
    await lists(one, ['Rice', 'Milk', 'Tea']);
  });

  test('to-do: the build is served by a node, loads and writes without it, and takes an update', async () => {
    const app = await create('todo', framework);
    await exec(app, VITE, 'build');
    const serve = async (...more: string[]) => {
      const node = await startNode(['--serve', 'dist', '--host', '127.0.0.1', ...more], { cwd: app });
      later(() => node.stop());
      return node;
    };
    const first = await serve();
    const page = await phoneAt(`http://localhost:${first.port}`, /Update the app to version 2/);
    await add(page, 'Milk');
    await hasStatus(page, /^Synced$/);
    // The heading of index.html has given way to the app's.
    expect(await page.getByRole('heading').count()).toBe(1);
    await page.waitForFunction(() => navigator.serviceWorker.controller !== null);
    await first.stop();
    await page.reload();
    await add(page, 'Tea');
    await lists(page, ['Milk', 'Tea']);
    await hasStatus(page, /^Offline/);
    const marks = page.getByRole('listitem').filter({ has: page.getByRole('img', { name: 'Not uploaded yet' }) });
    expect(await marks.getByLabel('Title', { exact: true }).inputValue()).toBe('Tea');

    edit(join(app, component), '<h1>To-do', '<h1>Chores');
    await exec(app, VITE, 'build');
    const second = await serve('--port', String(first.port));
    await page.reload();
    expect(await page.getByRole('main').getByRole('heading').textContent()).toBe('Chores');
    await eventually(async () => expect((await run(['ls', '--url', second.url])).out).toContain('Tea'));
    const script = readdirSync(join(app, 'dist/assets')).find((name) => /^index-.*\.js$/.test(name));
    await eventually(async () => {
      const isCurrent = await page.evaluate(async (url) => {
        const { installing, waiting } = await navigator.serviceWorker.ready;
        return (await caches.match(url)) !== undefined && installing === null && waiting === null;
      }, `/assets/${script}`);
      expect(isCurrent).toBe(true);
    });
    await second.stop();
    await page.goto(`http://localhost:${first.port}/some/route`);
    expect(await page.getByRole('main').getByRole('heading').textContent()).toBe('Chores');

    await page.goto(`http://localhost:${first.port}`);
    edit(join(app, 'src/store.ts'), 'appVersion: 1', 'appVersion: 2');
    await exec(app, VITE, 'build');
    await serve('--port', String(first.port), '--min-app-version', '2');
    await hasStatus(page, /^Update needed/);
    const banner = page.getByRole('alert').filter({ hasText: 'This app has a new version.' });
    await Promise.all([page.waitForEvent('load'), banner.getByRole('button', { name: 'Reload' }).click()]);
    await hasStatus(page, /^Synced$/);
    expect((await banner.count()) + (await marks.count())).toBe(0);
  });
}

const hasStatus = (page: Page, text: RegExp): Promise<void> =>
  eventually(async () => expect(await page.getByRole('status').textContent()).toMatch(text));

async function add(page: Page, title: string): Promise<void> {
  await page.getByLabel('New to-do').fill(title);
  await page.keyboard.press('Enter');
}

const lists = (page: Page, titles: readonly string[]): Promise<void> =>
  eventually(async () => {
    const inputs = page.getByLabel('Title', { exact: true });
    expect(await inputs.evaluateAll((all) => all.map((input) => (input as HTMLInputElement).value))).toEqual(titles);
  });
