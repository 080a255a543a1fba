/** One suite of behaviour for `hearsay/react`, `hearsay/vue` and `hearsay/svelte`, in Chromium. test/support/bindings has the pages. */
import type { Page } from 'playwright-core';
import { describe, expect, test } from 'vitest';
import { collection } from '../../../../src/app/collections/index.ts';
import { generateKey, issueToken, type OpenOptions } from '../../../../src/index.ts';
import type { App, State } from '../../../support/bindings/app.ts';
import { svelte } from '../../../support/bindings/svelte-plugin.ts';
import { tasks } from '../../../support/bindings/tasks.ts';
import { findBrowser } from '../../../support/browser/browser.ts';
import { bundledSite } from '../../../support/browser/bundled-site.ts';
import { eventually } from '../../../support/eventually.ts';
import { startProxy } from '../../../support/network/proxy.ts';
import { afterEachTidy, later, openStore } from '../../../support/stores.ts';

afterEachTidy();

/** The global of the page. */
declare const app: App;

const shows = (page: Page, texts: Record<string, string>): Promise<void> =>
  eventually(async () => {
    const read = (ids: string[]) =>
      ids.map((id) => {
        const element = document.getElementById(id);
        return [id, element?.tagName === 'P' ? element.textContent : (element as HTMLInputElement | null)?.value];
      });
    expect(Object.fromEntries(await page.evaluate(read, Object.keys(texts)))).toEqual(texts);
  });

const set = (page: Page, state: Partial<State>): Promise<void> => page.evaluate((each) => app.set(each), state);

let storeCount = 0;

describe.skipIf(findBrowser() === undefined).each(['react-page.tsx', 'vue-page.ts', 'svelte-page.js'])('%s', (file) => {
  const site = bundledSite(`test/support/bindings/${file}`, { plugins: [svelte], conditions: ['development'] });

  /** The space `home` has the rows `a` and `b`, and `work` has `w`. */
  async function setUp(delayMs = 0) {
    const key = generateKey();
    const proxy = await startProxy(0, { delayMs, bytesPerS: 1e8 });
    later(() => proxy.close());
    const listen = { host: '127.0.0.1', port: 0, cors: [site.origin] };
    const member = await openStore({ storage: 'memory', key, listen, addresses: [proxy.url] });
    proxy.targetPort = member.port as number;
    await member.spaces.enable({ copies: 1 });
    const home = collection(await member.space('home'), tasks);
    await home.insert({ id: 'a', title: 'Tea', amount: 1 });
    await home.insert({ id: 'b', title: 'Rice', amount: 2, done: true });
    await collection(await member.space('work'), tasks).insert({ id: 'w', title: 'Report' });
    const spaces = ['home', 'work'].map((name) => ({ name, mode: 'write' as const }));
    const options = { name: `s${++storeCount}`, join: [proxy.url], token: issueToken(key, { user: 'ann', spaces }) };
    const page = await site.newPage(/Failed to load resource/);
    const start = (state: Partial<State> = {}, more: Pick<OpenOptions, 'appVersion'> = {}): Promise<void> =>
      page.evaluate(([all, first]) => app.start(all, first), [{ ...options, ...more }, state] as const);
    const stores = (changes: object): Promise<void> => eventually(() => expect(home.get('a')).toMatchObject(changes));
    return { page, proxy, home, start, stores };
  }

  async function started() {
    const parts = await setUp();
    await parts.start();
    await shows(parts.page, { titles: 'Tea', title: 'Tea', state: 'caught up' });
    return parts;
  }

  test('queries, rows, counts and sums follow the data and their arguments', async () => {
    const { page, home } = await started();
    await shows(page, { ids: 'a,b', above: '2', sum: '3', row: 'Tea', loading: 'false', update: 'none' });
    await home.update('a', { title: 'Green tea', amount: 10 });
    await shows(page, { titles: 'Green tea', row: 'Green tea', title: 'Green tea', sum: '12' });
    await page.click('#add');
    await shows(page, { titles: 'Green tea,New', ids: 'a,b,new', above: '3' });
    await set(page, { done: true, id: 'b', floor: 4 });
    await shows(page, { titles: 'Rice', row: 'Rice', title: 'Rice', above: '2' });
    await home.update('b', { title: 'Brown rice', amount: 9 });
    await shows(page, { titles: 'Brown rice', row: 'Brown rice', above: '3' });
    await home.delete('b');
    await shows(page, { titles: '', row: 'none', title: '' });
  });

  test('the status tells what is saved and what is current', async () => {
    const { page, proxy } = await started();
    await shows(page, { saved: 'true', unsent: 'false' });
    proxy.cut();
    await page.check('#done');
    await shows(page, { state: 'offline', saved: 'false', unsent: 'true' });
    proxy.mend();
    await shows(page, { state: 'caught up', saved: 'true', unsent: 'false' });
  });

  test('the provider shows a text that has lost in a space, unless its notice is off', async () => {
    const { page, proxy, home } = await started();
    proxy.cut();
    await page.fill('#title', 'Green tea');
    await shows(page, { state: 'offline', unsent: 'true' });
    await home.update('a', { title: 'Black tea' });
    proxy.mend();
    const notice = page.getByRole('region', { name: 'Not saved (1)' });
    await notice.getByText('Green tea').waitFor();
    await shows(page, { unsent: 'false', saved: 'false' });
    await set(page, { visit: 2, notice: false });
    await notice.waitFor({ state: 'detached' });
    await shows(page, { saved: 'true' });
    await set(page, { visit: 3, notice: true });
    await notice.getByRole('button', { name: 'Dismiss' }).click();
    await shows(page, { row: 'Black tea', saved: 'true' });
  });

  test('another space gets new components, and the store opens once and closes on unmount', async () => {
    const { page, home } = await started();
    await page.fill('#title', '');
    const input = await page.locator('#title').elementHandle();
    await set(page, { space: 'work' });
    await shows(page, { space: 'work', titles: 'Report', issue: '' });
    expect(await input?.evaluate((element) => element.isConnected)).toBe(false);
    await page.click('#add');
    await shows(page, { titles: 'New,Report', saved: 'true' });
    expect(home.get('new')).toBeUndefined();
    const openSpaces = async () => (await app.stores[0]!.device.list()).filter((each) => each.isOpen);
    await eventually(async () => expect(await page.evaluate(openSpaces)).toMatchObject([{ name: 'work' }]));
    await page.evaluate(() => app.unmount());
    const states = () => app.stores.map((store) => store.status().state);
    await eventually(async () => expect(await page.evaluate(states)).toEqual(['closed']));
  });

  test('a provider with a new key opens its store after the old one has closed', async () => {
    const { page } = await started();
    await page.focus('#title');
    await page.keyboard.type(' ');
    await set(page, { visit: 2 });
    await eventually(async () => expect(await page.evaluate(() => app.earlier)).toEqual([[], ['closed']]));
    await shows(page, { title: 'Tea' });
  });

  test('a failure to open reaches the error boundary', async () => {
    const { page, start } = await setUp();
    await start({}, { appVersion: -1 });
    await expect(page.textContent('#error')).resolves.toContain('appVersion');
  });

  test('a text keeps its draft and its caret', async () => {
    const { page, home, stores } = await started();
    await page.focus('#title');
    await page.keyboard.press('Home');
    await page.keyboard.type(' Hot ');
    await stores({ title: 'Hot Tea' });
    await home.update('a', { title: 'Coffee' });
    await set(page, { floor: 1 });
    await shows(page, { row: 'Coffee', above: '1', title: ' Hot Tea' });
    await page.keyboard.type('green ');
    await shows(page, { title: ' Hot green Tea' });
    await stores({ title: 'Hot green Tea' });
    await page.locator('#title').blur();
    await shows(page, { title: 'Hot green Tea' });
  });

  test('an invalid draft stays until it is reset or the id changes', async () => {
    const { page, home } = await started();
    await page.fill('#title', ' ');
    await page.evaluate(() => app.pause());
    await home.update('a', { title: 'Coffee' });
    await shows(page, { row: 'Coffee', title: ' ', issue: 'Enter a title.' });
    expect(await page.getAttribute('#title', 'aria-invalid')).toBe('true');
    await page.click('#reset');
    await shows(page, { title: 'Coffee', issue: '' });
    await page.fill('#title', '');
    await set(page, { id: 'b' });
    await shows(page, { title: 'Rice', issue: '' });
  });

  test('a remote change leaves an IME composition alone', async () => {
    const { page, home, stores } = await started();
    const ime = await page.context().newCDPSession(page);
    const compose = (text: string) =>
      ime.send('Input.imeSetComposition', { text, selectionStart: text.length, selectionEnd: text.length });
    await page.focus('#title');
    await page.keyboard.press('End');
    await compose('ち');
    await stores({ title: 'Teaち' });
    await home.update('a', { title: 'Coffee' });
    await shows(page, { row: 'Coffee' });
    await page.evaluate(() => app.pause());
    await compose('ちゃ');
    await ime.send('Input.insertText', { text: '茶' });
    await stores({ title: 'Tea茶' });
  });

  test('a number, a checkbox and a select are bound in both directions', async () => {
    const { page, home, stores } = await started();
    await shows(page, { amount: '1', size: 'small' });
    await page.fill('#amount', '');
    await page.keyboard.type('-1.05');
    await page.check('#done');
    await page.selectOption('#size', 'large');
    await stores({ amount: -1.05, done: true, size: 'large' });
    await page.evaluate(() => app.pause());
    await home.update('a', { amount: 7, done: false, size: 'small' });
    await shows(page, { amount: '7', size: 'small' });
    expect(await page.isChecked('#done')).toBe(false);
  });

  test("a returning device never shows its older rows after the server's", async () => {
    const { page, home, start } = await setUp(100);
    await start();
    await shows(page, { titles: 'Tea', state: 'caught up' });
    await page.evaluate(() => app.stores[0]!.flush());
    await page.reload();
    await home.insert({ id: 'c', title: 'Milk' });
    const serverRows = home.query({ where: { done: false } }).get();
    await home.insert({ id: 'd', title: 'Salt' });
    await start({ serverRows });
    await shows(page, { titles: 'Tea,Milk,Salt' });
    expect(await page.evaluate(() => app.shown)).toEqual(['Tea,Milk', 'Tea,Milk,Salt']);
  });
});
