/** The React apps of `hearsay new`, which are examples/todo and examples/notes, as a user runs them in Chromium. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { describe, expect, test } from 'vitest';
import { startDev, VITE } from '../../../support/templates/apps.ts';
import { run, startNode } from '../../../support/processes/cli-process.ts';
import { eventually } from '../../../support/eventually.ts';
import { checkTypes, create, edit, exec, fitsScreen, phones } from '../../../support/templates/new-app.ts';
import { startProxy } from '../../../support/network/proxy.ts';
import { afterEachTidy, later } from '../../../support/stores.ts';
import { testTodoApp } from '../../../support/templates/todo-app.ts';

afterEachTidy();

const { hasBrowser, phoneAt } = phones();

/** Builds the app, and runs its script `start` on a free port. */
async function startBuilt(app: string): Promise<{ origin: string; nodePort: string }> {
  await exec(app, VITE, 'build');
  const { scripts } = JSON.parse(readFileSync(join(app, 'package.json'), 'utf8')) as { scripts: { start: string } };
  const program = join(app, 'node_modules/hearsay/dist/bin/hearsay.js');
  const node = await startNode([...scripts.start.split(' ').slice(2), '--host', '127.0.0.1'], { cwd: app, program });
  later(() => node.stop());
  return { origin: `http://localhost:${node.port}`, nodePort: String(node.port) };
}

const textOf = (page: Page) => page.getByRole('textbox', { name: 'Text' });

/** Waits for the editor's text, without the cursors of others. */
const reads = (page: Page, text: string): Promise<void> =>
  eventually(async () => {
    const shown = await textOf(page).evaluate((element) => {
      const copy = element.cloneNode(true) as Element;
      for (const caret of copy.querySelectorAll('.cm-ySelectionCaret')) caret.remove();
      return Array.from(copy.children, (line) => line.textContent).join('\n');
    });
    expect(shown).toBe(text);
  });

const hasStatus = (page: Page, text: RegExp): Promise<void> => page.locator('.status', { hasText: text }).waitFor();

/** Two phones on the built notes app. The second is behind a line that the test can cut. */
async function twoPhones() {
  const { origin, nodePort } = await startBuilt(await create('notes'));
  const line = await startProxy(Number(nodePort));
  later(() => line.close());
  const [one, two] = await Promise.all([
    phoneAt(origin),
    phoneAt(line.url, /The row was deleted|WebSocket is already in CLOS/),
  ]);
  return { one, two, line };
}

describe.skipIf(!hasBrowser)('a new app', () => {
  testTodoApp('react', phoneAt);

  test('notes: two phones edit one note, and see the cursor and the presence of the other', async () => {
    const app = await create('notes');
    const [{ origin, nodePort }] = await Promise.all([startDev(app), checkTypes(app)]);
    const [one, two] = await Promise.all([phoneAt(origin), phoneAt(origin)]);
    await one.getByRole('button', { name: 'New note' }).click();
    await one.getByLabel('Title').fill('Trip');
    await textOf(one).pressSequentially('Pack');
    await reads(two, 'Pack');
    await textOf(two).click();
    await two.keyboard.type(' ');
    await two.getByRole('button', { name: 'Bold' }).click();
    await two.keyboard.type('boots');
    await reads(one, 'Pack **boots**');
    expect(await textOf(one).locator('.bold').first().textContent()).toContain('boots');
    for (const page of [one, two]) {
      await textOf(page).focus();
      const other = page === one ? two : one;
      const name = await other.locator('.visitor').getAttribute('title');
      expect(await other.locator('.cm-ySelectionInfo').textContent()).toBe(name);
      await fitsScreen(page);
    }

    await two.getByRole('button', { name: 'New note' }).click();
    await reads(two, '');
    await one.locator('.visitor').waitFor({ state: 'detached' });
    await two.getByRole('button', { name: 'Trip' }).click();
    await reads(two, 'Pack **boots**');

    // The text returns from the trash, and goes with a purge.
    await one.getByLabel('Delete note').click();
    await two.getByRole('button', { name: 'Trip' }).waitFor({ state: 'detached' });
    await two.getByText('Recently deleted (1)').click();
    await fitsScreen(two);
    await two.getByRole('button', { name: 'Restore', exact: true }).click();
    await reads(two, 'Pack **boots**');
    await two.getByLabel('Delete note').click();
    two.on('dialog', (dialog) => void dialog.accept());
    await two.getByText('Recently deleted (1)').click();
    await two.getByRole('button', { name: 'Delete for good' }).click();
    await eventually(async () =>
      expect((await run(['ls', '--keys', '--url', nodePort])).out).toMatch(/^notes\/\S+\n$/),
    );

    // Emptying the trash leaves the other notes alone, and does nothing unless the user confirms it.
    for (const text of ['First', 'Second']) {
      await two.getByRole('button', { name: 'New note' }).click();
      await textOf(two).fill(text);
      await two.getByLabel('Delete note').click();
    }
    await one.getByText('Recently deleted (2)').click();
    await one.getByRole('button', { name: 'Empty the trash' }).click();
    expect(await one.getByRole('button', { name: 'Restore', exact: true }).count()).toBe(2);
    one.on('dialog', (dialog) => void dialog.accept());
    await one.getByRole('button', { name: 'Empty the trash' }).click();
    await two.getByText('Recently deleted').waitFor({ state: 'detached' });
    await eventually(async () =>
      expect((await run(['ls', '--keys', '--url', nodePort])).out).toMatch(/^notes\/[^/]+\n$/),
    );
  });

  test('notes: nothing that is typed is lost to a join of paragraphs, a delete or a reload', async () => {
    const { one, two, line } = await twoPhones();
    const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });
    for (const title of ['Other', 'Trip']) {
      await button(one, 'New note').dblclick();
      await one.getByLabel('Title').fill(title);
    }
    await textOf(one).fill('Pack.\nBook.');
    await button(two, 'Trip').click();
    await reads(two, 'Pack.\nBook.');
    expect(await two.locator('nav button').allInnerTexts()).toEqual(['New note', 'Other', 'Trip']);
    await two.waitForFunction(() => navigator.serviceWorker.controller !== null);

    line.cut();
    await hasStatus(two, /^Offline/);
    await textOf(two).press('Control+End');
    await two.keyboard.type(' Call Ann.');
    await two.reload();
    await reads(two, 'Pack.\nBook. Call Ann.');
    await textOf(one).press('Control+End');
    for (const key of ['Home', 'Backspace']) await one.keyboard.press(key);
    await button(one, 'List').click();
    line.mend();
    for (const page of [one, two]) await reads(page, '- Pack.Book. Call Ann.');

    // The note stays open for the user who is typing, and a restore has all of it.
    await textOf(two).press('Control+End');
    await one.getByLabel('Delete note').dblclick();
    await two.getByText('This note was deleted.').waitFor();
    await two.keyboard.type(' Pay.');
    expect(await two.getByLabel('Title').inputValue()).toBe('Trip');
    await hasStatus(two, /^Needs attention$/);
    await fitsScreen(two);
    expect(await two.locator('nav button').allInnerTexts()).toEqual(['New note', 'Other']);
    await button(two, 'Restore it').click();
    await reads(one, '- Pack.Book. Call Ann. Pay.');
    await hasStatus(two, /^Synced$/);

    // So it does for a user who was offline, and had begun a new title.
    line.cut();
    await hasStatus(two, /^Offline/);
    await textOf(two).press('Control+End');
    await two.keyboard.type('\nEat.');
    await two.getByLabel('Title').fill('Trip back');
    await one.getByLabel('Delete note').click();
    await hasStatus(one, /^Synced$/);
    line.mend();
    await button(two, 'Save as a new note').waitFor();
    await two.reload();
    await hasStatus(two, /^Needs attention$/);
    await two.getByText('Your change to “Trip').first().waitFor();
    await button(two, 'Restore it').click();
    await button(one, 'Trip back').waitFor();
    await reads(one, '- Pack.Book. Call Ann. Pay.\n- Eat.');

    // After a purge, only the open editor has the whole text.
    await one.getByLabel('Delete note').click();
    one.on('dialog', (dialog) => void dialog.accept());
    await one.getByText('Recently deleted (1)').click();
    await two.getByText('Recently deleted (1)').waitFor();
    await button(one, 'Delete for good').click();
    await two.getByText('Recently deleted').waitFor({ state: 'detached' });
    await textOf(two).press('Control+End');
    await two.keyboard.type(' Go.');
    await button(two, 'Save as a new note').dblclick();
    await button(one, 'Trip back').click();
    await reads(one, '- Pack.Book. Call Ann. Pay.\n- Eat. Go.');
  });

  test.each(['dev', 'start'])('notes: the node of npm run %s purges a note after the retention', async (script) => {
    const app = await create('notes');
    edit(join(app, 'src/schema.ts'), 'TRASH_DAYS * 86_400_000', '1_000');
    const { origin, nodePort } = await (script === 'dev' ? startDev(app) : startBuilt(app));
    const page = await phoneAt(origin);
    const keys = async (): Promise<string> => (await run(['ls', '--keys', '--url', nodePort])).out;
    await page.getByRole('button', { name: 'New note' }).click();
    await page.getByRole('textbox', { name: 'Text' }).fill('Pack');
    await eventually(async () => expect(await keys()).toMatch(/^notes\/\S+\/text$/m));
    await page.getByLabel('Delete note').click();
    await eventually(async () => expect(await keys()).toBe(''));
    await page.getByText('Recently deleted').waitFor({ state: 'detached' });
  });
});
