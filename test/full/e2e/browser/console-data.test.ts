/** The console's Data page in Chromium, on a real node. */
import type { Page } from 'playwright-core';
import { describe, expect, test } from 'vitest';
import { Doc } from 'yjs';
import { fromByteString, toByteString } from '../../../../crdts/encoding/bytes.ts';
import { generateKey } from '../../../../src/index.ts';
import { HearsayProvider } from '../../../../src/app/documents/yjs.ts';
import { consoleBrowser, hasChromium, openNode } from '../../../support/browser/console.ts';
import { FaultStorage } from '../../../support/storage/fault-storage.ts';
import { openMember } from '../../../support/features/spaces.ts';

const browser = consoleBrowser();
const hashOf = (params: Record<string, string>): string => `#/data?${new URLSearchParams(params).toString()}`;
const go = (page: Page, params: Record<string, string>) => page.evaluate((to) => location.assign(to), hashOf(params));
// Dispatching skips Playwright's wait for two still frames, which would dominate the time of these tests.
const press = (page: Page, name: string) =>
  page.getByRole('button', { name, exact: true }).last().dispatchEvent('click');
const answer = (page: Page, name: string) =>
  page.getByRole('dialog').getByRole('button', { name, exact: true }).last().dispatchEvent('click');
const field = (page: Page, name: string) => page.getByRole('dialog').getByLabel(new RegExp(`^${name}`));
const poll = <T>(read: () => T) => expect.poll(read, { timeout: 10_000, interval: 20 });
const closed = (page: Page) => poll(() => page.getByRole('dialog').count()).toBe(0);

async function create(page: Page, button: string, name: string, type: string): Promise<void> {
  await press(page, button);
  await field(page, 'Name').fill(name);
  await field(page, 'Type').selectOption(type);
  if (type === 'register') return;
  await answer(page, 'Continue');
  await page.getByRole('heading', { name }).waitFor();
  await closed(page);
}

async function enter(page: Page, text: string, action: string): Promise<void> {
  await field(page, 'Value').fill(text);
  await answer(page, action);
  await closed(page);
}

describe.skipIf(!hasChromium)('the Data page', { timeout: 90_000 }, () => {
  test('creates and edits every type', async () => {
    const node = await openNode();
    const page = await browser.open(node, { hash: '#/data' });
    await create(page, 'New key', 'r', 'register');
    await field(page, 'Format').selectOption('json');
    await enter(page, '[{"$bigint": "12"}, {"$date": "1970-01-01T00:00:00Z"}, {"$bytes": "AQ=="}]', 'Create');
    expect(node.register('r').get()).toEqual([12n, new Date(0), Uint8Array.of(1)]);

    await create(page, 'New key', 'visits', 'counter');
    await page.getByLabel('Amount').fill('5');
    await press(page, 'Subtract');
    await poll(() => page.locator('output').textContent()).toBe('-5');

    for (const [wins, flag, set] of [
      ['on', 'flag', 'set'],
      ['off', 'flag-disable-wins', 'set-remove-wins'],
    ] as const) {
      await create(page, 'New key', `switch-${wins}`, flag);
      await press(page, 'Turn on');
      await poll(() => node.flag(`switch-${wins}`, { wins }).get()).toBe(true);
      await create(page, 'New key', `tags-${wins}`, set);
      await press(page, 'Add element');
      await enter(page, '12', 'Add');
      expect(node.set(`tags-${wins}`, { wins }).has('12')).toBe(true);
    }
    await press(page, 'Remove "12"');
    await answer(page, 'Remove');
    await poll(() => node.set('tags-off', { wins: 'off' }).has('12')).toBe(false);

    await create(page, 'New key', 'plan', 'map');
    await create(page, 'New field', 'steps', 'list');
    const list = node.map('plan').field('steps').list();
    for (const item of 'bc') list.push(item);
    await press(page, 'Insert item');
    await field(page, 'Position').fill('1');
    await enter(page, 'a', 'Insert');
    await press(page, 'Move "c" up');
    await poll(() => [...list]).toEqual(['a', 'c', 'b']);
    await poll(() => page.getByRole('list', { name: 'Items' }).getByRole('link').allTextContents()).toEqual([
      '"a"',
      '"c"',
      '"b"',
    ]);
    await press(page, 'Remove "c"');
    list.insert(0, 'shift');
    await answer(page, 'Remove');
    await poll(() => [...list]).toEqual(['shift', 'a', 'b']);
    await page.getByRole('link', { name: '"b"', exact: true }).click();
    await press(page, 'Edit');
    await enter(page, 'B', 'Save');
    expect([...list]).toEqual(['shift', 'a', 'B']);

    await go(page, { key: 'plan' });
    await page.getByRole('list', { name: 'Fields' }).waitFor();
    await press(page, 'Delete');
    expect([...node.keys('plan')]).toEqual(['plan']);
    await answer(page, 'Delete');
    await poll(() => [...node.keys('plan')]).toEqual([]);
  });

  test('an edit keeps the expiry time and the typed text, and asks before it changes the type', async () => {
    const node = await openNode();
    await node.register('n').set(1n, { ttlMs: 600_000 });
    const page = await browser.open(node, { hash: hashOf({ key: 'n' }) });
    const { fingerprint } = node.status();
    await press(page, 'Edit');
    await answer(page, 'Save');
    await field(page, 'Value').waitFor({ state: 'detached' });
    expect(node.status().fingerprint).toBe(fingerprint);
    await press(page, 'Edit');
    await field(page, 'Value').fill('7');
    await node.register('n').set(2n, { ttlMs: 900_000 });
    const [before] = (await node.inspect().explain('n')).items;
    await page.getByText('The value changed while you were editing').waitFor();
    expect(await field(page, 'Value').inputValue()).toBe('7');
    await answer(page, 'Overwrite');
    await page.getByText('Change the type from bigint to number?').waitFor();
    await answer(page, 'Change type');
    await closed(page);
    expect((await node.inspect().explain('n')).items).toMatchObject([{ value: 7, expiresMs: before?.expiresMs }]);
  });

  test('shows unusual keys and values as text', async () => {
    const node = await openNode();
    const markup = '<img src=x onerror=alert(1)>';
    const keys = ['', '..', markup, 'a/b#c%20+&?', 'x\0\n\u202egnp'];
    for (const [i, key] of keys.entries()) node.register(key).set(`${markup}${i}`);
    node.register('z-big').set('v'.repeat(2 ** 20 - 16));
    await node.register('y-file').set({ file: 'f', name: markup, type: '', size: 3, hash: 'h', storedMs: 1 });
    const page = await browser.open(node, { hash: '#/data' });
    const links = page.getByRole('list', { name: 'Keys' }).getByRole('link');
    for (const i of keys.keys()) {
      await links.nth(i).dispatchEvent('click');
      await poll(() => page.locator('pre').allTextContents()).toEqual([`${markup}${i}`]);
    }
    expect(await page.locator('h2').textContent()).toBe('x\\u0000\\u000a\\u202egnp');
    await links.nth(5).click();
    await page.getByText('The description of the file').waitFor();
    expect(
      await page
        .locator('main img')
        .or(page.getByRole('button', { name: 'Edit' }))
        .count(),
    ).toBe(0);
    await links.nth(6).click();
    await page.getByRole('button', { name: 'Show all 1,048,560 characters' }).waitFor();
  });

  test('marks a corrupt record, and shows and deletes a document', async () => {
    const storage = new FaultStorage();
    const node = await openNode({ storage });
    node.register('bad').set('MARKER');
    const doc = new Doc();
    const provider = new HearsayProvider(node, 'notes', doc);
    doc.getText('text').insert(0, 'Tea');
    await provider.saved();
    provider.destroy();
    await node.flush();
    for (const [name, row] of [...storage.range('', '\xff')])
      storage.put(name, fromByteString(toByteString(row).replaceAll('MARKER', 'MARK\xffR')));
    await storage.commit();
    const page = await browser.open(node, { hash: '#/data', expected: /status of 503/ });
    await page.getByRole('link', { name: /bad.*corrupt/ }).dispatchEvent('click');
    await poll(() => page.getByRole('region', { name: 'Open value' }).getByRole('alert').allTextContents()).toEqual([
      expect.stringMatching(/corrupt/),
    ]);
    await page.getByRole('link', { name: /notes.*document/ }).dispatchEvent('click');
    await poll(() => page.locator('pre').allTextContents()).toEqual(['Tea']);
    await press(page, 'Delete');
    await answer(page, 'Delete');
    await poll(() => node.key('notes').has()).toBe(false);
  });

  test('a read token starts at its prefix, pages both ways and follows a flood of writes', async () => {
    const node = await openNode({ key: generateKey() });
    const keyOf = (i: number): string => `k:${String(i).padStart(5, '0')}`;
    for (let i = 0; i < 120; i++) node.register(keyOf(i)).set(i);
    node.register('hidden').set(1);
    const token = await node.createToken({ name: 'reader', mode: 'read', prefixes: ['k:'] });
    const page = await browser.open(node, { token, hash: '#/data' });
    const first = () => page.getByRole('list', { name: 'Keys' }).locator('bdi').first().textContent();
    await poll(first).toBe(keyOf(0));
    for (const [button, i] of [
      ['Next', 50],
      ['Last', 70],
      ['Previous', 20],
      ['Previous', 0],
    ] as const) {
      await press(page, button);
      await poll(first).toBe(keyOf(i));
    }
    await go(page, { key: keyOf(3) });
    await poll(() => page.locator('pre').textContent()).toBe('3');
    expect(await page.getByRole('button', { name: /New key|Edit|Delete/ }).count()).toBe(0);
    let requests = 0;
    page.on('request', () => requests++);
    for (let i = 120; i < 5_000; i++) node.register(keyOf(i)).set(i);
    await node.register(keyOf(3)).set('last');
    await poll(() => page.locator('pre').textContent()).toBe('last');
    expect(requests).toBeLessThan(100);
  });

  test('chooses a space by a paged search, and keeps it across links and pages', async () => {
    const node = await openMember({ key: generateKey(), listen: { port: 0 } });
    await node.spaces.enable();
    const odd = '<img src=x>/#%';
    await Promise.all(
      [odd, ...Array.from({ length: 25 }, (_, i) => `team:${10 + i}`)].map(async (name) => {
        await using space = await node.space(name);
        await space.register('name').set(name);
      }),
    );
    const page = await browser.open(node, { hash: '#/data' });
    const listed = () => page.getByRole('list', { name: 'Spaces' }).getByRole('link').allTextContents();
    await press(page, 'Choose space');
    await poll(async () => (await listed()).slice(0, 3)).toEqual(['Default space', odd, 'team:10']);
    await answer(page, 'Next');
    await poll(async () => (await listed())[0]).toBe('team:29');
    await field(page, 'Space name').fill('<');
    await poll(listed).toEqual([odd, 'Open by name: <']);
    await page.getByRole('link', { name: odd }).dispatchEvent('click');
    await page.getByRole('list', { name: 'Keys' }).getByRole('link').dispatchEvent('click');
    await poll(() => page.locator('pre').textContent()).toBe(odd);
    await page.getByRole('link', { name: 'Why this value?' }).dispatchEvent('click');
    await page.getByRole('region', { name: 'Explanation' }).getByText(odd).waitFor();
    expect(new URLSearchParams(page.url().split('?')[1]).get('space')).toBe(odd);
    expect(await page.locator('main img').count()).toBe(0);
    await page.getByRole('link', { name: 'Cluster' }).dispatchEvent('click');
    await poll(() => page.locator('main').textContent()).toMatch(/Owns 100% of the slots: (\S+) of \1 in place/);

    const token = await node.issueToken({ user: 'ann', spaces: [{ name: 'team:11', mode: 'read' }] });
    const reader = await browser.open(node, {
      token,
      hash: hashOf({ space: 'team:11', key: 'name' }),
      expected: /403/,
    });
    await poll(() => reader.locator('pre').textContent()).toBe('team:11');
    expect(await reader.getByRole('button', { name: /New key|Edit|Delete/ }).count()).toBe(0);
    await go(reader, { space: 'team:12' });
    await reader.getByText('Your token does not cover this space').waitFor();
  });
});
