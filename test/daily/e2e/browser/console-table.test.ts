/** The table of the console's Data page in Chromium, on real nodes. */
import { readFileSync } from 'node:fs';
import { parse } from 'csv-parse/sync';
import type { Locator, Page } from 'playwright-core';
import { describe, expect, test } from 'vitest';
import { fromByteString, toByteString } from '../../../../crdts/encoding/bytes.ts';
import { collection, counter, defineCollection, field, rowRules, set } from '../../../../src/app/collections/index.ts';
import { generateKey, type Store } from '../../../../src/index.ts';
import { run } from '../../../support/processes/cli-process.ts';
import { consoleBrowser, hasChromium, openNode, PHONE, urlOf } from '../../../support/browser/console.ts';
import { FaultStorage } from '../../../support/storage/fault-storage.ts';
import { startProxy } from '../../../support/network/proxy.ts';
import { openMember } from '../../../support/features/spaces.ts';
import { later, openStore } from '../../../support/stores.ts';

const browser = consoleBrowser();
const poll = <T>(read: () => T) => expect.poll(read, { timeout: 20_000, interval: 20 });
const hashOf = (params: Record<string, string>): string =>
  `#/data?${new URLSearchParams({ view: 'table', ...params }).toString()}`;
const press = (page: Page, name: string) => page.getByRole('button', { name, exact: true }).dispatchEvent('click');
const keysOn = async (page: Page) => (await page.locator('tbody th').allTextContents()).map((text) => text.trim());
const headersOn = async (page: Page) => (await page.locator('thead th').allInnerTexts()).map((text) => text.trim());
const editorOn = (page: Page) => page.getByLabel(/^New value/);

async function cellOf(page: Page, id: string, column: string): Promise<Locator> {
  const row = page.locator('tbody tr').filter({ has: page.getByRole('link', { name: id, exact: true }) });
  await row.waitFor();
  return row.locator('th, td').nth((await headersOn(page)).findIndex((text) => text.split(' ')[0] === column));
}

async function type(page: Page, id: string, column: string, text: string): Promise<void> {
  await (await cellOf(page, id, column)).dispatchEvent('click');
  if (text === 'true') await editorOn(page).selectOption(text);
  else await editorOn(page).fill(text);
}

async function edit(page: Page, id: string, column: string, text: string): Promise<void> {
  await type(page, id, column, text);
  await editorOn(page).press('Enter');
  await editorOn(page).waitFor({ state: 'detached' });
}

async function download(page: Page): Promise<string> {
  const [file] = await Promise.all([page.waitForEvent('download'), press(page, 'Download CSV')]);
  return readFileSync(await file.path(), 'utf8');
}

/** Holds back the requests that match until `release` is called. */
async function hold(page: Page, matches: (url: URL, method: string) => boolean) {
  let [reach, release] = [(): void => {}, (): void => {}];
  const reached = new Promise<void>((resolve) => (reach = resolve));
  const released = new Promise<void>((resolve) => (release = resolve));
  await page.route('**/v1/rows**', async (route) => {
    if (matches(new URL(route.request().url()), route.request().method())) {
      reach();
      await released;
    }
    await route.continue().catch(() => {});
  });
  return { reached, release };
}

/** Two members whose link can be cut. */
async function pair() {
  const key = generateKey();
  const proxy = await startProxy(0);
  later(() => proxy.close());
  const near = await openNode({ key, addresses: [proxy.url] });
  const far = await openStore({ key, storage: 'memory' });
  proxy.targetPort = near.port as number;
  const mend = (): void => {
    proxy.mend();
    far.join(proxy.url);
  };
  mend();
  await far.synced();
  return { near, far, cut: () => proxy.cut(), mend };
}

const TASKS = defineCollection(
  'tasks',
  {
    title: '',
    done: false,
    hours: 0,
    due: field<Date | undefined>(undefined),
    icon: field<Uint8Array | undefined>(undefined),
    meta: field<{ big: bigint } | undefined>(undefined),
    votes: counter(),
    tags: set<string>(),
  },
  { isOrdered: true },
);

describe.skipIf(!hasChromium)('the table', { timeout: 120_000 }, () => {
  test('an edit changes one field of a row and keeps its type', async () => {
    const node = await openNode();
    const tasks = collection(node, TASKS);
    const [due, icon] = [new Date(0), Uint8Array.of(1)];
    await tasks.insert({ id: 'a', title: '7', due, icon, meta: { big: 1n }, votes: 2, tags: ['x', 'y'] });
    await tasks.insert({ id: 'b', title: '<img src=x>' });
    const page = await browser.open(node, { hash: '#/data' });
    await page.getByRole('link', { name: 'Table' }).click();
    await page.getByRole('link', { name: 'tasks/', exact: true }).click();
    await poll(() => keysOn(page)).toEqual(['a', 'b']);
    expect((await headersOn(page)).join()).toBe('Key,title,done,due,hours,icon,meta,tags set,votes counter');
    expect(await page.locator('main img').count()).toBe(0);
    const other = tasks.get('b');

    await type(page, 'a', 'hours', 'soon');
    await press(page, 'Save');
    await page.getByRole('alert').getByText('Enter a number').waitFor();
    await press(page, 'Cancel');
    await edit(page, 'a', 'title', '12');
    await edit(page, 'a', 'hours', '1.5');
    await edit(page, 'a', 'done', 'true');
    await edit(page, 'a', 'due', '2030-01-31T12:00:00+01:00');
    await edit(page, 'a', 'icon', 'aGk=');
    await edit(page, 'a', 'meta', '{"big": {"$bigint": "5"}}');
    // What others add to a counter or a set during the edit survives it.
    await type(page, 'a', 'votes', '5');
    await tasks.update('a', { votes: { add: 10 } });
    await editorOn(page).press('Enter');
    await editorOn(page).waitFor({ state: 'detached' });
    await type(page, 'a', 'tags', '["y", "z"]');
    await tasks.update('a', { tags: { add: ['w'] } });
    await editorOn(page).press('Enter');
    await editorOn(page).waitFor({ state: 'detached' });
    expect(tasks.get('a')).toEqual({
      id: 'a',
      title: '12',
      hours: 1.5,
      done: true,
      due: new Date('2030-01-31T11:00:00Z'),
      icon: Uint8Array.of(104, 105),
      meta: { big: 5n },
      votes: 15,
      tags: ['w', 'y', 'z'],
    });
    expect(tasks.get('b')).toBe(other);

    // An empty cell takes the kind of its column.
    await edit(page, 'b', 'due', '1970-01-01T00:00:00Z');
    expect(tasks.get('b')).toEqual({ ...other, due });
    expect(tasks.problems.get()).toEqual([]);
    await poll(async () => (await cellOf(page, 'a', 'votes')).innerText()).toBe('15');
  });

  test('an edit loses to a delete, and asks before it replaces a newer value', async () => {
    const { near, far, cut, mend } = await pair();
    // This node must not remove the remains of a deleted row, so only the other one has the collection.
    const tasks = collection(far.with({ w: 2 }), TASKS);
    for (const id of 'abcde') await tasks.insert({ id, title: 'old' });
    const page = await browser.open(near, { hash: hashOf({ prefix: 'tasks/' }) });

    await type(page, 'a', 'title', 'mine');
    await tasks.update('a', { title: 'theirs' });
    await press(page, 'Save');
    await page.getByRole('alert').getByText('changed to "theirs"').waitFor();
    expect(await editorOn(page).inputValue()).toBe('mine');
    await press(page, 'Overwrite');
    await poll(() => tasks.get('a')?.title).toBe('mine');
    await editorOn(page).waitFor({ state: 'detached' });

    // The first row is deleted before Save, and the second between the console's check and its write.
    await type(page, 'b', 'title', 'late');
    await tasks.delete('b');
    await press(page, 'Save');
    await page.getByRole('alert').getByText('This row was deleted').waitFor();
    await press(page, 'Cancel');
    await type(page, 'c', 'title', 'late');
    const write = await hold(page, (_, method) => method === 'POST');
    await press(page, 'Save');
    await write.reached;
    await tasks.delete('c');
    write.release();
    await page.getByRole('alert').getByText('This row was deleted').waitFor();
    await press(page, 'Cancel');
    expect([near.key('tasks/b').has(), near.key('tasks/c').has()]).toEqual([false, false]);

    cut();
    await collection(far, TASKS).delete('d');
    await collection(far, TASKS).update('e', { title: 'there' });
    await edit(page, 'd', 'title', 'concurrent');
    await edit(page, 'e', 'title', 'here');
    mend();
    await poll(() => keysOn(page)).toEqual(['a', 'e']);
    await page.getByRole('link', { name: 'conflict' }).waitFor();
    expect(await download(page)).not.toContain('concurrent');
    await page.getByText('Only the winning version is included for 1 conflict.').waitFor();
    await edit(page, 'e', 'title', 'settled');
    await poll(() => tasks.get('e')?.title).toBe('settled');
    expect(near.map('tasks/e').field('title').register().conflicts()).toEqual(['settled']);
    expect([tasks.get('d'), tasks.problems.get()]).toEqual([undefined, []]);
  });

  test('a plain map gains no fields, and keeps its expiry time', async () => {
    const node = await openNode();
    const map = node.map('m/1');
    map.field('id').register().set(7);
    map.field('name').register().set('a\r\nb', { ttlMs: 600_000 });
    map.field('n').counter().add(1);
    map.field('on').flag().enable();
    map.field('s').set({ wins: 'off' }).add(1);
    map.field('inner').map().field('x').register().set(1);
    node.list('m/list').push('not a row');
    await node.map('m/2').field('n').register().set('text');
    const expiry = async () => (await node.inspect().explain('m/1', { fields: ['name'] })).items[0]?.expiresMs;
    const before = await expiry();
    const page = await browser.open(node, { hash: hashOf({ prefix: 'm/' }) });
    await poll(() => keysOn(page)).toEqual(['1', '2']);
    await edit(page, '1', 'name', '"b\\r\\nc"');
    await edit(page, '1', 'n', '-3');
    await edit(page, '1', 's', '[2]');
    await edit(page, '2', 'on', 'true');
    expect(map.toObject()).toEqual({ id: 7, name: 'b\r\nc', n: -3, on: true, s: [2], inner: { x: 1 } });
    expect(node.map('m/2').field('on').flag().get()).toBe(true);
    expect(await expiry()).toBe(before ?? 'a time');
    await download(page);
    await page.getByText('They are missing in 1 row.').waitFor();
    await (await cellOf(page, '1', 'inner')).press('Enter');
    await page.getByRole('heading', { name: 'm/1 › inner' }).waitFor();
  });

  test('a corrupt row is marked in its place, and the download reports it', async () => {
    const storage = new FaultStorage();
    const node = await openNode({ storage });
    for (const [id, text] of Object.entries({ a: 'x', b: 'MARKER', c: 'y' }))
      await node.map(`m/${id}`).field('text').register().set(text);
    for (const [name, row] of [...storage.range('', '\xff')])
      storage.put(name, fromByteString(toByteString(row).replaceAll('MARKER', 'MARK\xffR')));
    await storage.commit();
    const page = await browser.open(node, { hash: hashOf({ prefix: 'm/' }) });
    await poll(() => keysOn(page)).toEqual(['a', 'corrupt b', 'c']);
    expect(await download(page)).toBe('\ufeff~key,text\r\nm/a,x\r\nm/c,y\r\n');
    await page.getByText('Rows left out as corrupt or too wide: 1.').waitFor();
  });

  test('in a space, a rule refuses an edit, and a reader can filter and download but not edit', async () => {
    const update = ({ after }: { after: { title: string } }) => after.title !== '' || 'A task needs a title.';
    const validate = rowRules(TASKS, { insert: () => true, update });
    const node = await openMember({ key: generateKey(), listen: { port: 0 }, validate });
    await node.spaces.enable();
    await using space = await node.space('team/1');
    const tasks = collection(space, TASKS);
    for (const title of ['tea', 'milk']) await tasks.insert({ id: title[0], title });
    const visit = async (mode: 'read' | 'write', options = {}) =>
      browser.open(node, {
        token: await node.issueToken({ user: 'ann', spaces: [{ name: 'team/1', mode }] }),
        hash: hashOf({ space: 'team/1', prefix: 'tasks/' }),
        expected: /status of 4\d\d/,
        ...options,
      });
    const writer = await visit('write');
    await type(writer, 't', 'title', '');
    await press(writer, 'Save');
    await writer.getByRole('alert').getByText('A task needs a title.').waitFor();
    expect(tasks.get('t')?.title).toBe('tea');
    await editorOn(writer).fill('green tea');
    await press(writer, 'Save');
    await poll(() => tasks.get('t')?.title).toBe('green tea');

    const reader = await visit('read', PHONE);
    await poll(() => keysOn(reader)).toEqual(['m', 't']);
    expect(await reader.evaluate(() => document.documentElement.scrollWidth)).toBe(PHONE.viewport.width);
    await reader.getByLabel('Value', { exact: true }).fill('GREEN');
    await reader.keyboard.press('Enter');
    await poll(() => keysOn(reader)).toEqual(['t']);
    expect(await download(reader)).toMatch(/^[^\n]*\ntasks\/t,[^\n]*green tea[^\n]*\n$/);
    expect(await reader.locator('td:not([aria-readonly=true])').count()).toBe(0);
    await (await cellOf(reader, 't', 'title')).press('Enter');
    await poll(() => reader.locator('pre').textContent()).toBe('green tea');
  });

  test('the keyboard moves between cells, edits one, and keeps its place', async () => {
    const node = await openNode();
    for (const id of 'ab')
      for (const name of 'xy') await node.map(`k/${id}`).field(name).register().set(`${id}${name}`);
    const page = await browser.open(node, { hash: hashOf({ prefix: 'k/' }) });
    const focused = () => page.evaluate(() => (document.activeElement as HTMLElement).innerText.trim());
    await poll(() => keysOn(page)).toEqual(['a', 'b']);
    await page.getByRole('columnheader').getByRole('link', { name: 'y' }).focus();
    const steps = { Tab: 'a', ArrowRight: 'ax', ArrowDown: 'bx', End: 'by', ArrowUp: 'ay' };
    for (const [key, text] of Object.entries(steps)) {
      await page.keyboard.press(key);
      await poll(focused).toBe(text);
    }
    await page.keyboard.press('Enter');
    await editorOn(page).pressSequentially('dropped');
    await page.keyboard.press('Escape');
    await poll(focused).toBe('ay');
    await page.keyboard.press('F2');
    await editorOn(page).waitFor();
    for (const key of ['1', 'Shift+Enter', '2', 'Enter']) await page.keyboard.press(key);
    await poll(focused).toBe('1 ↵ 2');
    expect(node.map('k/a').field('y').register().get()).toBe('1\n2');
    await node.key('k/a').delete();
    await poll(focused).toBe('by');
  });

  test('pages, and the filter and the download cover all rows and can be cancelled', async () => {
    const node = await openNode();
    const idOf = (i: number): string => String(i).padStart(4, '0');
    for (let i = 0; i < 2_100; i++)
      node
        .map(`n/${idOf(i)}`)
        .field('n')
        .register()
        .set(i);
    await node.map('n/2099').field('rare').register().set('yes');
    const page = await browser.open(node, { hash: hashOf({ prefix: 'n/' }) });
    const first = async () => (await keysOn(page))[0];
    await poll(first).toBe('0000');
    for (const [button, i] of Object.entries({ Next: 50, Last: 2_050, Previous: 2_000, First: 0 })) {
      await press(page, button);
      await poll(first).toBe(idOf(i));
    }

    const secondPage = await hold(page, ({ searchParams }) => searchParams.has('after'));
    await page.getByLabel('Column').selectOption('n');
    await page.getByLabel('Test').selectOption('is greater than');
    await page.getByLabel('Value', { exact: true }).fill('989');
    await press(page, 'Filter');
    await page.getByText('Searching: 10 matches in 1,000 rows so far').waitFor();
    await press(page, 'Stop');
    await page.getByText('The search stopped early: 10 matches in the first 1,000 rows.').waitFor();
    let downloadCount = 0;
    page.on('download', () => downloadCount++);
    await press(page, 'Download CSV');
    await page.getByText('Preparing the CSV file: 1,000 rows read').waitFor();
    await press(page, 'Cancel download');
    await page.getByText('The download was cancelled.').waitFor();
    secondPage.release();

    await press(page, 'Search again');
    await page.getByText('1,110 matches in 2,100 rows.').waitFor();
    await press(page, 'Last');
    await poll(first).toBe('2090');
    await edit(page, '2099', 'n', '1');
    await poll(async () => (await cellOf(page, '2099', 'n')).innerText()).toBe('1');
    await node.map('n/2098').field('last').register().set(true);
    const records = parse(await download(page), { bom: true }) as string[][];
    expect([records.length, records[0], records.at(-1)]).toEqual([
      1_110,
      ['~key', 'n', 'last'],
      ['n/2098', '2098', 'true'],
    ]);
    expect(downloadCount).toBe(1);
  });

  test('the CSV file has no formulas, and `hearsay import` restores its rows', async () => {
    const [from, to] = [await openNode(), await openNode()];
    const titles = ['=1+1', '+1', '-1', '@a', '\t=1', 'a;=1', '007', 'a,"b"\nc', '', 'é😀'];
    for (const [i, title] of titles.entries()) {
      const rest = { due: new Date(i), icon: Uint8Array.of(i), meta: { big: 2n ** 70n }, votes: i, tags: [title] };
      collection(from, TASKS).insert({ id: `${i}`, title, ...rest });
    }
    // A listing has no room for this set.
    for (let i = 0; i < 10_001; i++) from.map('=odd').field('=many').set().add(i);
    await from.flush();
    const page = await browser.open(from, { hash: hashOf({}) });
    const text = await download(page);
    const cells = (parse(text, { bom: true, record_delimiter: '\r\n' }) as string[][]).flat();
    expect(cells.filter((cell) => /^[=+\-@\t\r]|;=/.test(cell))).toEqual([]);
    expect((await run(['import', '-'], { env: { HEARSAY_URL: urlOf(to) }, input: text })).code).toBe(0);
    const contents = (node: Store) => [collection(node, TASKS).query().get(), node.map('=odd').toObject()];
    expect(contents(to)).toEqual(contents(from));
  });
});
