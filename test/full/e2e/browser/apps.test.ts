/** The React apps of `hearsay new`, which are examples/todo and examples/notes, as a user runs them in Chromium. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { describe, expect, test } from 'vitest';
import { startDev, VITE } from '../../../support/templates/apps.ts';
import { run, startNode } from '../../../support/processes/cli-process.ts';
import { eventually } from '../../../support/eventually.ts';
import { checkTypes, create, edit, exec, fitsScreen, phones } from '../../../support/templates/new-app.ts';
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

describe.skipIf(!hasBrowser)('a new app', () => {
  testTodoApp('react', phoneAt);

  test('notes: two phones edit one note, and see the cursor and the presence of the other', async () => {
    const app = await create('notes');
    const [{ origin, nodePort }] = await Promise.all([startDev(app), checkTypes(app)]);
    const [one, two] = await Promise.all([phoneAt(origin), phoneAt(origin)]);
    const textOf = (page: Page) => page.getByRole('textbox', { name: 'Text' });
    const reads = (page: Page, text: string): Promise<void> =>
      eventually(async () => {
        const shown = await textOf(page).evaluate((element) =>
          (element as unknown as { editor: { getText(): string } }).editor.getText(),
        );
        expect(shown).toBe(text);
      });
    await one.getByRole('button', { name: 'New note' }).click();
    await one.getByLabel('Title').fill('Trip');
    await textOf(one).pressSequentially('Pack');
    await reads(two, 'Pack');
    await textOf(two).click();
    await two.getByRole('button', { name: 'Bold' }).click();
    await two.keyboard.type(' boots');
    await reads(one, 'Pack boots');
    expect(await textOf(one).locator('strong').first().textContent()).toContain('boots');
    for (const page of [one, two]) {
      await textOf(page).focus();
      const other = page === one ? two : one;
      const name = await other.locator('.visitor').getAttribute('title');
      expect(await other.locator('.collaboration-carets__label').textContent()).toBe(name);
      await fitsScreen(page);
    }

    await two.getByRole('button', { name: 'New note' }).click();
    await reads(two, '');
    await one.locator('.visitor').waitFor({ state: 'detached' });
    await two.getByRole('button', { name: 'Trip' }).click();
    await reads(two, 'Pack boots');

    // The text returns from the trash, and goes with a purge.
    await one.getByLabel('Delete note').click();
    await two.getByRole('button', { name: 'Trip' }).waitFor({ state: 'detached' });
    await two.getByText('Recently deleted (1)').click();
    await fitsScreen(two);
    await two.getByRole('button', { name: 'Restore' }).click();
    await reads(two, 'Pack boots');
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
    expect(await one.getByRole('button', { name: 'Restore' }).count()).toBe(2);
    one.on('dialog', (dialog) => void dialog.accept());
    await one.getByRole('button', { name: 'Empty the trash' }).click();
    await two.getByText('Recently deleted').waitFor({ state: 'detached' });
    await eventually(async () =>
      expect((await run(['ls', '--keys', '--url', nodePort])).out).toMatch(/^notes\/[^/]+\n$/),
    );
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
