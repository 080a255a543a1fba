/** `useField` and `useSearchInput` in Chromium, with real key presses, in a tab that follows another. */
import { build } from 'esbuild';
import type { BrowserContext, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { generateKey, type Rule, type Value } from '../../../../src/index.ts';
import { findBrowser, Profile, serveSite, type Site } from '../../../support/browser/browser.ts';
import { eventually } from '../../../support/eventually.ts';
import type { App } from '../../../support/browser/field-page.tsx';
import { repository } from '../../../support/templates/package.ts';
import { afterEachTidy, later, openStore } from '../../../support/stores.ts';

afterEachTidy();

/** The global of the page. */
declare const app: App;

const command = findBrowser();

describe.skipIf(command === undefined)('an input bound with useField', () => {
  let profile: Profile;
  let browser: BrowserContext;
  let site: Site;
  let storeCount = 0;
  beforeAll(async () => {
    browser = await (profile = new Profile(command as string)).start();
    const entryPoints = ['test/support/browser/field-page.tsx'];
    const options = { absWorkingDir: repository, entryPoints, bundle: true, format: 'esm', target: 'es2022' } as const;
    site = await serveSite(undefined, (await build({ ...options, write: false })).outputFiles[0]?.text);
  });
  afterAll(() => profile.end());
  afterAll(() => site.close());

  const longEnough: Rule = ({ fields, newValue }) =>
    fields[0] !== 'plain' || (newValue as string).length > 1 || 'Too short.';

  async function start() {
    const listen = { port: 0, cors: [site.origin] };
    const node = await openStore({ storage: 'memory', key: generateKey(), alone: true, listen, validate: longEnough });
    for (const [id, required] of Object.entries({ a: 'Tea', b: 'Milk' }))
      for (const [name, value] of Object.entries({ id, plain: '[]', required, trimmed: 'Buy', price: 5 }))
        void node.map(`tasks/${id}`).set(name, value);
    const token = await node.createToken({ name: 'page', mode: 'write' });
    const options = { name: `store ${storeCount++}`, join: [`http://127.0.0.1:${node.port}`], token };
    const newTab = async (): Promise<Page> => {
      const tab = await browser.newPage();
      const errors: string[] = [];
      tab.on('pageerror', (error) => errors.push(String(error)));
      tab.on('console', (message) => message.type() === 'error' && errors.push(message.text()));
      later(async () => {
        await tab.close();
        expect(errors.filter((text) => !/data:,|^WebSocket connection/.test(text))).toEqual([]);
      });
      await tab.goto(site.origin);
      await tab.evaluate((given) => app.open(given), options);
      return tab;
    };
    await newTab();
    const page = await newTab();
    await page.evaluate(() => app.show('a'));
    const stateOf = async (name: string) => [
      await page.inputValue(`#${name}`),
      await page.textContent(`#${name}-issue`),
    ];
    const shows = (name: string, text: string, issue = '') =>
      eventually(async () => expect(await stateOf(name)).toEqual([text, issue]));
    await shows('price', '5');
    const arrives = (name: string, value: Value) =>
      eventually(async () => expect(await page.evaluate(() => app.row('a'))).toMatchObject({ [name]: value }));
    return {
      page,
      shows,
      arrives,
      node,
      pause: () => page.evaluate(() => app.pause()),
      stores: (name: string, value: Value) => eventually(() => expect(node.map('tasks/a').get(name)).toBe(value)),
      setRemotely: async (name: string, value: Value) => {
        void node.map('tasks/a').set(name, value);
        await arrives(name, value);
      },
      /** `\b` is the backspace key. */
      type: async (name: string, keys: string, at?: number) => {
        await page.focus(`#${name}`);
        await page.$eval(
          `#${name}`,
          (input: HTMLInputElement, to = input.value.length) => input.setSelectionRange(to, to),
          at,
        );
        for (const key of keys) await (key === '\b' ? page.keyboard.press('Backspace') : page.keyboard.type(key));
      },
    };
  }

  test('keeps what is typed while it is invalid or normalised, and edits the input of a transform', async () => {
    const { page, type, shows, stores, pause, setRemotely } = await start();
    await type('required', '\b\b\b');
    await pause();
    await shows('required', '', 'Enter a title.');
    expect(await page.getAttribute('#required', 'aria-invalid')).toBe('true');
    await type('required', 'Rice');
    await shows('required', 'Rice');
    await stores('required', 'Rice');

    await type('trimmed', ' more ');
    await pause();
    await setRemotely('required', 'Oats');
    await type('trimmed', 'tea ');
    await shows('trimmed', 'Buy more tea ');
    await type('plain', 'in the middle', 1);
    await shows('plain', '[in the middle]');
    await shows('trimmed', 'Buy more tea');

    await page.fill('#price', '500');
    await stores('price', 500);
    await type('price', '.0x');
    await shows('price', '500.0x', 'expected a number');
    await type('price', '\b5');
    await stores('price', 500.05);
  });

  test.each(['done', 'urgent'])('saves a checkbox, and shows an undo and a remote change (%s)', async (name) => {
    const { page, stores, setRemotely } = await start();
    const isTicked = (is: boolean) => eventually(async () => expect(await page.isChecked(`#${name}`)).toBe(is));
    await page.click(`#${name}`);
    await stores(name, true);
    await isTicked(true);
    await page.click(`#${name}`);
    await stores(name, false);
    await page.evaluate(() => app.undo());
    await isTicked(true);
    await stores(name, true);
    await setRemotely(name, false);
    await isTicked(false);
  });

  test('an empty number input clears an optional field, and does not write a default', async () => {
    const { page, node, shows, stores } = await start();
    for (const name of ['amount', 'limit']) {
      await page.fill(`#${name}`, '500');
      await stores(name, 500);
      await page.fill(`#${name}`, '');
    }
    await eventually(() => expect(node.map('tasks/a').get('limit')).toBeUndefined());
    await shows('limit', '');
    await shows('amount', '', 'expected a number');
    await stores('amount', 500);
  });

  test('a text input takes the type of its field, also while the field has no value', async () => {
    const { page, node, shows, stores } = await start();
    for (const age of [20, 30]) {
      await page.fill('#age', '2');
      await shows('age', '2', 'Too young.');
      await page.fill('#age', '');
      await shows('age', '');
      await page.fill('#age', String(age));
      await stores('age', age);
      await page.fill('#age', '');
      await eventually(() => expect(node.map('tasks/a').get('age')).toBeUndefined());
    }
    await page.fill('#zip', '123');
    await shows('zip', '123', 'Too short.');
    await page.fill('#zip', '12345');
    await stores('zip', '12345');
  });

  test('follows an undo at once, and a remote change when the user pauses', async () => {
    const { page, type, shows, stores, pause, setRemotely } = await start();
    await type('trimmed', ' it');
    await page.evaluate(() => app.undo());
    await shows('trimmed', 'Buy');
    await type('trimmed', ' more');
    await stores('trimmed', 'Buy more');
    await setRemotely('trimmed', 'Sell');
    await shows('trimmed', 'Buy more');
    await pause();
    await shows('trimmed', 'Sell');

    await type('required', '\b\b');
    await stores('required', 'T');
    await type('required', '\b');
    await stores('required', 'Tea');
    await setRemotely('required', 'Oats');
    await page.focus('#plain');
    await shows('required', '', 'Enter a title.');
    await setRemotely('required', 'Rye');
    await shows('required', '', 'Enter a title.');
  });

  test('keeps a text that a rule refuses, and gives the reason', async () => {
    const { page, type, shows, stores, arrives, pause, setRemotely } = await start();
    await page.fill('#plain', 'R');
    await arrives('plain', '[]');
    await page.focus('#trimmed');
    await shows('plain', 'R', 'Too short.');
    await type('plain', 'ice');
    await stores('plain', 'Rice');
    await shows('plain', 'Rice');
    await pause();
    await setRemotely('plain', 'Oats');
    await shows('plain', 'Oats');
  });

  test('leaves an IME composition alone', async () => {
    const { page, type, shows, stores, pause, setRemotely } = await start();
    const ime = await browser.newCDPSession(page);
    const compose = (text: string) =>
      ime.send('Input.imeSetComposition', { text, selectionStart: text.length, selectionEnd: text.length });
    await type('trimmed', ' ');
    await compose('ち');
    await stores('trimmed', 'Buy ち');
    await setRemotely('trimmed', 'Sell');
    await pause();
    await compose('ちゃ');
    await ime.send('Input.insertText', { text: '茶' });
    await shows('trimmed', 'Buy 茶');
    await stores('trimmed', 'Buy 茶');
  });

  test('a filtered search keeps its rows while the composed text matches only other rows', async () => {
    const { page, node } = await start();
    for (const [id, name] of Object.entries({ a: '北京', b: 'Beirut', c: 'Bern' }))
      for (const [field, value] of Object.entries({ id, name, isOpen: id !== 'b' }))
        void node.map(`places/${id}`).set(field, value);
    await eventually(async () => expect(await page.textContent('#found')).toBe('a,c'));
    const ime = await browser.newCDPSession(page);
    await page.focus('#search');
    for (const text of ['be', 'bei']) {
      await ime.send('Input.imeSetComposition', { text, selectionStart: text.length, selectionEnd: text.length });
      expect([await page.inputValue('#search'), await page.textContent('#found')]).toEqual([text, 'c']);
    }
    await ime.send('Input.insertText', { text: '北' });
    await eventually(async () => expect(await page.textContent('#found')).toBe('a'));
  });

  test('does not take a draft to another row, and says when the row is gone', async () => {
    const { page, node, type, shows } = await start();
    await page.fill('#required', '');
    await page.evaluate(() => app.show('b'));
    await shows('required', 'Milk');
    await page.evaluate(() => app.show('a'));
    await shows('required', 'Tea');
    void node.delete('tasks/a');
    await shows('required', '');
    await type('required', 'Rice');
    await shows('required', 'Rice', 'The row does not exist.');
  });
});
