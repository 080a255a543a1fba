/** A bound input shows its row, and writes only what its user has changed: in React, Vue and Svelte, in Chromium. */
import { describe, expect, test } from 'vitest';
import { collection, type Input } from '../../../../src/app/collections/index.ts';
import { generateKey, issueToken } from '../../../../src/index.ts';
import type { App } from '../../../support/bindings/app.ts';
import { cards, people } from '../../../support/bindings/cards.ts';
import { svelte } from '../../../support/bindings/svelte-plugin.ts';
import { findBrowser } from '../../../support/browser/browser.ts';
import { bundledSite } from '../../../support/browser/bundled-site.ts';
import { eventually } from '../../../support/eventually.ts';
import { afterEachTidy, openStore } from '../../../support/stores.ts';

afterEachTidy();

/** The global of the page. */
declare const app: App;

const CARD = {
  id: 'a',
  title: 'Tea',
  note: 'From the shop',
  isUrgent: true,
  size: 2,
  tags: ['home'],
  days: [2],
  due: new Date('2027-02-01'),
  start: new Date('2027-02-01T03:30Z'),
  votes: 12,
  hours: 2,
  address: { city: 'Bern', zip: '3000' },
};

/** What the form shows of `CARD` in New York. */
const FORM = {
  title: 'Tea',
  note: 'From the shop',
  isUrgent: true,
  size1: false,
  size2: true,
  home: true,
  shop: false,
  days: '2',
  due: '2027-02-01',
  start: '2027-01-31T22:30',
  votes: '12',
  hours: '2',
  owner: '',
  city: 'Bern',
  issues: '',
};

/** Runs in the page. A list gives the ids of its rows. */
function read(ids: string[]): object {
  const valueOf = (element: HTMLElement | null): unknown => {
    if (element instanceof HTMLSelectElement) return Array.from(element.selectedOptions, ({ value }) => value).join();
    if (element instanceof HTMLDivElement)
      return Array.from(element.querySelectorAll('input'), ({ name }) => name).join();
    if (element instanceof HTMLParagraphElement) return element.textContent;
    const input = element as HTMLInputElement | null;
    return input?.type === 'checkbox' || input?.type === 'radio' ? input.checked : input?.value;
  };
  return Object.fromEntries(ids.map((id) => [id, valueOf(document.getElementById(id))]));
}

let storeCount = 0;

describe.skipIf(findBrowser() === undefined).each(['react-page.tsx', 'vue-page.ts', 'svelte-page.js'])('%s', (file) => {
  const site = bundledSite(`test/support/bindings/${file}`, { plugins: [svelte], conditions: ['development'] });

  /** The rows arrive after the form has mounted. */
  async function start(...more: Input<typeof cards.fields>[]) {
    const key = generateKey();
    const listen = { host: '127.0.0.1', port: 0, cors: [site.origin] };
    const member = await openStore({ storage: 'memory', key, listen });
    await member.spaces.enable({ copies: 1 });
    const home = await member.space('home');
    const rows = collection(home, cards);
    const token = issueToken(key, { user: 'ann', spaces: [{ name: 'home', mode: 'write' }] });
    const page = await site.newPage(/Failed to load resource/);
    const browser = await page.context().newCDPSession(page);
    await browser.send('Emulation.setTimezoneOverride', { timezoneId: 'America/New_York' });
    const options = { name: `s${++storeCount}`, join: [`http://127.0.0.1:${member.port}`], token };
    await page.evaluate((given) => app.start(given, { isForm: true }), options);
    await page.waitForSelector('#title');
    for (const row of [CARD, ...more]) await rows.insert(row);
    const shows = (values: object): Promise<void> =>
      eventually(async () => expect(await page.evaluate(read, Object.keys(values))).toEqual(values));
    await shows(FORM);
    return {
      page,
      browser,
      home,
      rows,
      shows,
      stores: (values: object, id = 'a') => eventually(() => expect(rows.get(id)).toMatchObject(values)),
      /** Writes a colleague's change, and waits until the page has it. */
      arrives: async (changes: Parameters<typeof rows.update>[1]): Promise<void> => {
        const note = `${rows.get('a')?.note}.`;
        await rows.update('a', { ...changes, note });
        await shows({ note });
      },
      backspace: async (selector: string, count: number): Promise<void> => {
        await page.focus(selector);
        await page.keyboard.press('End');
        for (let i = 0; i < count; i++) await page.keyboard.press('Backspace');
      },
    };
  }

  test('each kind of control shows a row that arrives late, and writes its own type', async () => {
    const { page, home, rows, shows, stores } = await start();
    for (const id of ['ann', 'bob']) await collection(home, people).insert({ id });
    await page.waitForSelector('#owner option:nth-child(2)', { state: 'attached' });
    await shows({ owner: '' });
    await page.selectOption('#owner', 'bob');
    await page.uncheck('#isUrgent');
    await page.check('#size1');
    await page.selectOption('#days', ['1', '2']);
    await page.focus('#due');
    await page.keyboard.type('03042028');
    await page.fill('#start', '2027-03-04T10:00');
    await page.fill('#hours', '1.5');
    const dates = { due: new Date('2028-03-04'), start: new Date('2027-03-04T15:00Z') };
    await stores({ owner: 'bob', isUrgent: false, size: 1, days: [1, 2], hours: 1.5, ...dates });

    for (const id of ['#due', '#hours']) await page.fill(id, '');
    await eventually(() => expect([rows.get('a')?.due, rows.get('a')?.hours]).toEqual([undefined, undefined]));
    await shows({ due: '', hours: '', issues: '' });

    // A date input changes only the day of a moment.
    await page.focus('#title');
    await rows.update('a', { due: new Date('2027-02-01T03:30Z') });
    await shows({ due: '2027-01-31' });
    await page.fill('#due', '2027-01-20');
    await stores({ due: new Date('2027-01-21T03:30Z') });
  });

  test('a form that mounts on empty fields writes nothing', async () => {
    const { page, home, rows, shows, stores } = await start();
    await collection(home, people).insert({ id: 'ann' });
    await rows.update('a', { isUrgent: undefined });
    await shows({ isUrgent: false });
    await page.evaluate(() => app.set({ isForm: false }));
    await page.waitForSelector('#titles', { state: 'attached' });
    await page.evaluate(() => app.set({ isForm: true }));
    await shows({ ...FORM, isUrgent: false });
    await page.fill('#title', 'Rice');
    await stores({ title: 'Rice' });
    expect([rows.get('a')?.isUrgent, rows.get('a')?.owner]).toEqual([undefined, undefined]);
  });

  test("an edit keeps a colleague's change of the same set, array, counter or object", async () => {
    const { page, shows, stores, arrives } = await start();
    await page.check('#shop');
    await stores({ tags: ['home', 'shop'] });
    // No checkbox has the tag `urgent`, and no option the day 7.
    await arrives({ tags: { add: ['soon', 'urgent'] } });
    await shows({ soon: true });
    await page.uncheck('#home');
    await stores({ tags: ['shop', 'soon', 'urgent'] });

    await page.selectOption('#days', '1');
    await stores({ days: [1] });
    await arrives({ days: [1, 7] });
    await page.selectOption('#days', '2');
    await stores({ days: [2, 7] });
    await page.selectOption('#days', '1');
    await stores({ days: [1, 7] });

    await page.press('#votes', 'ArrowUp');
    await stores({ votes: 13 });
    await arrives({ votes: { add: 100 } });
    await page.press('#votes', 'ArrowUp');
    await stores({ votes: 114 });
    await page.evaluate(() => app.pause());
    await shows({ votes: '114' });

    await page.fill('#city', 'New ');
    await stores({ address: { city: 'New' } });
    await arrives({ address: { city: 'New', zip: '10001' } });
    await page.keyboard.type('York');
    await stores({ address: { city: 'New York', zip: '10001' } });
  });

  test('a reset shows the row again and writes nothing, and only that of a submit keeps an invalid text', async () => {
    const { page, rows, shows, stores, arrives } = await start();
    await arrives({ size: 1, tags: ['shop'] });
    const form = { ...FORM, note: 'From the shop.', size1: true, size2: false, home: false, shop: true };
    const row = rows.get('a');
    await page.fill('#title', ' ');
    await page.click('#save');
    await shows({ ...form, title: ' ', issues: 'Enter a title.' });
    await page.click('#cancel');
    await shows(form);
    await page.evaluate(() => document.forms[0]!.reset());
    await shows({ ...form, ...(file.startsWith('vue') && { isUrgentModel: true, sizeModel: true }) });
    await page.focus('#note');
    await page.keyboard.press('End');
    await page.keyboard.type('!');
    await stores({ ...row, note: 'From the shop.!' });
  });

  test('clearing a required field leaves its whole value stored', async () => {
    const { page, shows, stores, backspace } = await start();
    await backspace('#title', 2);
    await stores({ title: 'T' });
    await page.evaluate(() => app.pause());
    await page.keyboard.press('Backspace');
    await stores({ title: 'Tea' });
    await page.keyboard.type('R');
    await stores({ title: 'R' });
    await page.keyboard.press('Backspace');
    await stores({ title: 'Tea' });
    await backspace('#votes', 1);
    await stores({ votes: 1 });
    await page.keyboard.press('Backspace');
    await stores({ votes: 12 });
    await shows({ title: '', votes: '', issues: 'Enter a title.,expected a number' });
    await page.keyboard.type('7');
    await stores({ votes: 7 });
  });

  test('a row keeps its place in a search, a sorted list and a page while it is typed in', async () => {
    const { page, browser, rows, shows, stores, backspace } = await start(
      { id: 'b', title: 'Black tea' },
      { id: 'c', title: 'Coffee' },
    );
    const leave = async (lists: object): Promise<void> => {
      await page.focus('#note');
      await eventually(async () => {
        await page.evaluate(() => app.pause());
        expect(await page.evaluate(read, Object.keys(lists))).toEqual(lists);
      });
    };
    const lists = { found: 'a,b', sorted: 'b,c,a', paged: 'b,c' };
    await shows(lists);
    await page.locator('#found [name=b]').selectText();
    await page.keyboard.type('Water');
    await page.evaluate(() => (app.pause(), app.pause()));
    await browser.send('Input.imeSetComposition', { text: 'み', selectionStart: 1, selectionEnd: 1 });
    await browser.send('Input.insertText', { text: '水' });
    await stores({ title: 'Water水' }, 'b');
    await shows(lists);
    // The click that ends the edit must not hit another row.
    await page.click('#note');
    await shows(lists);
    await leave({ found: 'a', sorted: 'c,a,b', paged: 'c,a' });

    await backspace('#paged [name=c]', 'Coffee'.length);
    await page.keyboard.type('Yogurt');
    await stores({ title: 'Yogurt' }, 'c');
    await shows({ sorted: 'c,a,b', paged: 'c,a' });
    await leave({ sorted: 'a,b,c', paged: 'a,b' });

    await backspace('#sorted [name=b]', 1);
    await stores({ title: 'Water' }, 'b');
    await rows.delete('b');
    await shows({ sorted: 'a,c', paged: 'a,c' });
  });
});

describe.skipIf(findBrowser() === undefined)('a Vue component that hydrates after the store has opened', () => {
  const site = bundledSite('test/support/bindings/late-page.ts', { conditions: ['development'] });

  test("shows the device's rows, with their own attributes", async () => {
    const page = await site.newPage();
    const list = '<ul class="open"><li class="">Apples</li><li class="done">Bread</li></ul>';
    await eventually(async () => expect(await page.innerHTML('main')).toContain(list));
  });
});
