/** The app of `hearsay new --template team` under `npm run dev`, with two users in Chromium. */
import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Locator, Page } from 'playwright-core';
import { expect, test } from 'vitest';
import { installApp, startDev } from '../../../support/templates/apps.ts';
import { findBrowser, Profile } from '../../../support/browser/browser.ts';
import { run } from '../../../support/processes/cli-process.ts';
import { eventually } from '../../../support/eventually.ts';
import { repository } from '../../../support/templates/package.ts';
import { startProxy } from '../../../support/network/proxy.ts';
import { afterEachTidy, later, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const command = findBrowser();

async function enter(page: Page, label: string, text: string): Promise<void> {
  await page.getByLabel(label).fill(text);
  await page.getByLabel(label).press('Enter');
}

const click = (page: Page, name: string): Promise<void> => page.getByRole('button', { name, exact: true }).click();
const go = (page: Page, name: string | RegExp): Promise<void> => page.getByRole('link', { name, exact: true }).click();
const has = (locator: Locator, text: string | RegExp): Promise<void> => locator.filter({ hasText: text }).waitFor();
const hasStatus = (page: Page, text: RegExp): Promise<void> => has(page.getByRole('status'), text);
const hasTasks = (page: Page, titles: readonly string[]): Promise<void> =>
  eventually(async () => expect(await page.locator('.task .title span').allTextContents()).toEqual(titles));
/** An effect fills the box after it has appeared. */
const hasNoteDraft = (card: Locator, text: string): Promise<void> =>
  eventually(async () => expect(await card.getByLabel('Your version of the note').textContent()).toBe(text));

/** Deletes the open task for good, and returns to the tasks. */
async function purge(page: Page, title: string): Promise<void> {
  await page.locator('.task', { hasText: title }).getByRole('button', { name: 'Delete task' }).click();
  await go(page, 'Recently deleted');
  await click(page, `Delete for good: ${title}`);
  await page.getByText('No deleted tasks.').waitFor();
  await go(page, 'Tasks');
}

async function download(page: Page, button: string): Promise<string> {
  const [file] = await Promise.all([page.waitForEvent('download'), click(page, button)]);
  return readFileSync(await file.path(), 'utf8');
}

const attach = (page: Page, name: string, text: string): Promise<void> =>
  page.getByLabel('Attach a file').setInputFiles({ name, mimeType: 'text/plain', buffer: Buffer.from(text) });

test.skipIf(command === undefined)('two users work in a team, until one is demoted and removed offline', async () => {
  const app = join(temporaryDir(), 'my team');
  expect(await run(['new', app, '--template', 'team'])).toMatchObject({ code: 0 });
  installApp(app);
  // A developer adds a field.
  const edit = (file: string, from: string, to: string): void =>
    writeFileSync(join(app, file), readFileSync(join(app, file), 'utf8').replace(from, to));
  edit('src/schema.ts', 'done: false,', 'done: false, priority: z.number().optional(),');
  edit('src/Tasks.tsx', '{ done: !done }', "{ done: !done, ...(title === 'Buy cups' && { priority: 2 }) }");
  // Each render of a task is logged.
  edit('src/Tasks.tsx', 'const [isOpen,', 'console.debug(`render ${title}`); const [isOpen,');
  const profile = new Profile(command as string);
  later(() => profile.end());
  const tsc = join(repository, 'node_modules/typescript/bin/tsc');
  const types = promisify(execFile)(process.execPath, [tsc], { cwd: app }).catch((error: { stdout: string }) => error);
  const [{ origin }, started] = await Promise.all([startDev(app), profile.start()]);
  expect((await types).stdout).toBe('');
  // Vite passes a call on as a remote one, which needs a token.
  const post = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{"name":"createTeam"}' };
  expect((await fetch(`${origin}/v1/call`, post)).status).toBe(401);
  const errors: string[] = [];
  const visit = async (url: string, width: number): Promise<Page> => {
    const context = await started.browser()!.newContext({ viewport: { width, height: 760 } });
    context.setDefaultTimeout(30_000);
    context.on('weberror', (error) => errors.push(String(error.error())));
    context.on('dialog', (dialog) => void dialog.accept());
    const page = await context.newPage();
    await page.goto(url);
    return page;
  };

  const ann = await visit(origin, 1200);
  await enter(ann, 'Your name', 'Ann');
  await enter(ann, 'New team', 'Kitchen');
  await enter(ann, 'New task', 'Order <b>tea</b>');
  await go(ann, 'People');
  await click(ann, 'Create invitation');
  const link = await ann.getByLabel('Invitation link').inputValue();

  // Bob's sync goes through a line that the test can cut. Vite's own socket does not, or the page would reload.
  const line = await startProxy(Number(new URL(origin).port));
  later(() => line.close());
  const bob = await visit('about:blank', 360);
  await bob.addInitScript((port) => {
    globalThis.WebSocket = new Proxy(WebSocket, {
      construct: (Socket, [url, protocols]) => new Socket(String(url).replace(/:\d+(?=\/v1\/)/, `:${port}`), protocols),
    });
  }, new URL(line.url).port);
  await bob.goto(`${origin}/#/join/abc/def`);
  await enter(bob, 'Your name', 'Bob');
  await click(bob, 'Join team');
  await has(bob.getByRole('alert'), /^This invitation link is not valid/);
  await bob.goto(link);
  await click(bob, 'Join team');
  await hasTasks(bob, ['Order <b>tea</b>']);
  await ann.getByRole('list', { name: 'Here now' }).getByRole('listitem', { name: 'Bob' }).waitFor();

  // An attachment and somebody else's comment go with their task, and return with it.
  await go(ann, 'Tasks');
  await ann.getByLabel('Assignee: Order').selectOption({ label: 'Bob' });
  await click(ann, 'Open: Order <b>tea</b>');
  await attach(ann, 'list.txt', 'Assam');
  await has(bob.locator('.task'), '1 file');
  await click(bob, 'Open: Order <b>tea</b>');
  await enter(bob, 'New comment', 'Which <i>kind</i>?');
  await has(ann.locator('.task .title'), '1 comment');
  await hasStatus(ann, /^Saved$/);
  // So does a half-typed comment, which is offered back meanwhile.
  await bob.getByLabel('New comment').fill('Or perhaps');
  await click(ann, 'Delete task');
  await hasTasks(bob, []);
  await bob.reload();
  const unsent = bob.getByLabel('Unsent comment');
  await has(unsent, 'Or perhaps');
  await hasStatus(bob, /^Needs attention$/);
  await click(ann, 'Undo');
  await unsent.waitFor({ state: 'detached' });
  await click(bob, 'Open: Order <b>tea</b>');
  expect(await bob.getByLabel('New comment').inputValue()).toBe('Or perhaps');
  await bob.getByLabel('New comment').fill('');
  expect(await download(bob, 'list.txt')).toBe('Assam');
  await has(bob.getByRole('region', { name: 'Comments' }), 'BobWhich <i>kind</i>?');
  expect(await bob.locator('main').evaluate((main) => main.scrollWidth - main.clientWidth)).toBe(0);

  // Search and tags narrow the list, and a comment renders only its own task.
  await enter(bob, 'New task', 'Descale');
  await click(ann, 'Open: Descale');
  await enter(ann, 'New tag', 'Café');
  await click(bob, 'Filter by café');
  await hasTasks(bob, ['Descale']);
  await bob.getByLabel('Search').fill('ORD');
  await bob.getByText('No task matches.').waitFor();
  await click(bob, 'Stop filtering by café');
  await hasTasks(bob, ['Order <b>tea</b>']);
  await bob.getByLabel('Search').fill('cafe desc');
  await hasTasks(bob, ['Descale']);
  // The list stays while an input method composes, and follows once that ends.
  const keyboard = await bob.context().newCDPSession(bob);
  await keyboard.send('Input.imeSetComposition', { text: "bei'j", selectionStart: 5, selectionEnd: 5 });
  expect(await bob.getByLabel('Search').inputValue()).toBe("cafe descbei'j");
  await hasTasks(bob, ['Descale']);
  await keyboard.send('Input.insertText', { text: '北京' });
  await bob.getByText('No task matches.').waitFor();
  await bob.getByLabel('Search').fill('');
  await click(bob, 'Open: Order <b>tea</b>');
  const renders = new Set<string>();
  ann.on('console', (message) => message.text().startsWith('render ') && renders.add(message.text()));
  await enter(ann, 'New comment', 'Use vinegar');
  await has(ann.locator('.task .title'), 'Descale1 comment');
  expect([...renders]).toEqual(['render Descale']);

  // Offline, what the device lacks says so. A file and a comment that meet the delete of their task are restored with it.
  await attach(ann, 'manual.txt', 'Vinegar');
  await click(bob, 'Open: Descale');
  await has(bob.locator('.details'), 'manual.txt');
  await hasStatus(bob, /^Saved$/);
  line.cut();
  await hasStatus(bob, /^Offline$/);
  await click(bob, 'manual.txt');
  await has(bob.getByRole('alert'), 'needs a connection');
  expect(await download(bob, 'list.txt')).toBe('Assam');
  await bob.locator('.task', { hasText: 'Descale' }).getByRole('button', { name: 'Delete task' }).click();
  await attach(ann, 'receipt.txt', 'Paid');
  await has(ann.locator('.task'), '2 files');
  await enter(ann, 'New comment', 'It is paid');
  await hasStatus(ann, /^Saved$/);
  const kitchen = bob.url();
  await bob.goto(`${origin}/#/teams/unopened`);
  await bob.getByText('This team is not on this device yet.').waitFor();
  await bob.goto(kitchen);
  line.mend();
  await hasTasks(ann, ['Order <b>tea</b>']);
  // These entries move the tabs down, so a click that comes before them can miss.
  const handedBack = ann.getByRole('region', { name: 'Not saved' });
  for (const text of ['receipt.txt', 'It is paid']) await has(handedBack, text);
  for (const page of [ann, bob]) await go(page, 'Recently deleted');
  await has(bob.getByRole('list', { name: 'Recently deleted' }), 'Descale');
  expect(await bob.locator('main').evaluate((main) => main.scrollWidth - main.clientWidth)).toBe(0);
  await click(ann, 'Restore: Descale');
  await bob.getByText('No deleted tasks.').waitFor();
  for (const page of [ann, bob]) await go(page, 'Tasks');
  await has(bob.locator('.task .title'), 'Descale2 comments2 files');
  for (const page of [ann, bob]) await click(page, 'Open: Descale');
  expect(await download(bob, 'receipt.txt')).toBe('Paid');
  expect(await handedBack.count()).toBe(0);

  // A file that a purge has not seen is handed back.
  line.cut();
  await purge(bob, 'Descale');
  await attach(ann, 'invoice.txt', 'Due');
  await has(ann.locator('.task'), '3 files');
  await hasStatus(ann, /^Saved$/);
  line.mend();
  await has(handedBack, /attached to was deleted[^“]*Download invoice\.txt/);
  expect(await handedBack.locator('p, button').count()).toBe(2);
  expect(await Promise.all([ann, bob].map((page) => page.getByText('invoice.txt').count()))).toEqual([1, 0]);
  expect(await download(ann, 'Download invoice.txt')).toBe('Due');
  await click(ann, 'Dismiss');

  // So is a comment that reaches the server after the purge.
  await enter(ann, 'New task', 'Sweep');
  await click(bob, 'Open: Sweep');
  await hasStatus(bob, /^Saved$/);
  line.cut();
  await enter(bob, 'New comment', 'Where is the broom?');
  await click(ann, 'Open: Sweep');
  await purge(ann, 'Sweep');
  await hasTasks(ann, ['Order <b>tea</b>']);
  await hasStatus(ann, /^Saved$/);
  line.mend();
  const notSaved = bob.getByRole('region', { name: 'Not saved' });
  await has(notSaved, 'Your new comment “Where is the broom?” was not saved, because “Sweep” was deleted.');
  // The name outlives a reload, and the comment can go to another task.
  await bob.reload();
  await has(notSaved, 'because “Sweep” was deleted.');
  await notSaved.getByLabel('Another task').selectOption({ label: 'Order <b>tea</b>' });
  await click(bob, 'Save there');
  await has(ann.locator('.task .title'), '2 comments');
  await notSaved.waitFor({ state: 'detached' });

  // Two users who add the same tag offline end with one.
  for (const page of [ann, bob]) await click(page, 'Open: Order <b>tea</b>');
  await hasStatus(bob, /^Saved$/);
  line.cut();
  await enter(bob, 'New tag', 'Bug');
  await enter(ann, 'New tag', 'bug');
  await hasStatus(bob, /^Offline, changes on this device$/);
  line.mend();
  for (const page of [bob, ann]) await hasStatus(page, /^Saved$/);
  for (const page of [ann, bob]) await click(page, 'Open: Order <b>tea</b>');
  for (const page of [ann, bob]) expect(await page.locator('.task .tag').allTextContents()).toEqual(['bug']);

  // A title that loses against a colleague's is offered back, and the status does not say "Saved".
  await enter(bob, 'New task', 'Mop');
  for (const page of [ann, bob]) await click(page, 'Open: Mop');
  await hasStatus(bob, /^Saved$/);
  line.cut();
  await bob.getByLabel('Title', { exact: true }).fill('Mop the hall');
  await click(bob, 'Open: Mop the hall');
  await ann.getByLabel('Title', { exact: true }).fill('Mop the stairs');
  await hasStatus(ann, /^Saved$/);
  line.mend();
  await has(bob.locator('.hearsay-notice'), 'Mop the hall');
  await hasStatus(bob, /^Needs attention$/);
  await click(bob, 'Dismiss');
  await purge(ann, 'Mop the stairs');

  // A restore that comes after the purge is handed back.
  await enter(bob, 'New task', 'Dust');
  await click(bob, 'Open: Dust');
  await click(bob, 'Delete task');
  for (const page of [ann, bob]) await go(page, 'Recently deleted');
  await hasStatus(bob, /^Saved$/);
  line.cut();
  await click(bob, 'Restore: Dust');
  await click(ann, 'Delete for good: Dust');
  await hasStatus(ann, /^Saved$/);
  line.mend();
  await has(notSaved, /Your restore of “Dust” was not saved, because it was deleted\.Dismiss$/);
  await click(bob, 'Dismiss');

  for (const page of [ann, bob]) await go(page, 'Note');
  await ann.getByLabel('Team note').fill('Agenda');
  await has(bob.getByLabel('Team note'), 'Agenda');

  // An offline sentence survives when somebody joins its paragraph.
  await ann.keyboard.insertText('\nTea');
  await has(bob.getByLabel('Team note'), 'Tea');
  line.cut();
  await bob.getByLabel('Team note').press('Control+End');
  await bob.keyboard.insertText(' and cups');
  for (const key of ['Home', 'Backspace']) await ann.keyboard.press(key);
  line.mend();
  await has(ann.getByLabel('Team note').locator('.cm-line'), /^Agenda.*Tea.* and cups/);
  await go(ann, 'People');
  await go(bob, 'Tasks');

  // A viewer's offline work is validated by the new role.
  await hasStatus(bob, /^Saved$/);
  line.cut();
  await enter(bob, 'New task', 'Buy cups');
  await bob.getByLabel('Done: Buy cups').check();
  await bob.getByLabel('Assignee: Buy cups').selectOption({ label: 'Ann' });
  await bob.getByLabel('Done: Order').check();
  await go(bob, 'Note');
  await bob.getByLabel('Team note').fill('Cups first');
  await hasStatus(bob, /^Offline, changes on this device$/);
  await ann.getByLabel('Role: Bob').selectOption('viewer');
  await eventually(async () => expect(await ann.getByLabel('Role: Bob').inputValue()).toBe('viewer'));
  line.mend();
  await has(notSaved, /Not saved in Kitchen.*A viewer can only.*Your version of the note/);
  expect(await notSaved.locator('.stack > p').allTextContents()).toEqual([
    'Your new task “Buy cups” (done: yes, priority: 2, assignee: Ann) was not saved.',
  ]);
  expect(await notSaved.textContent()).not.toContain('no such row');
  await hasStatus(bob, /^Needs attention$/);
  await has(bob.getByLabel('Team note'), /^Agenda/);
  await hasNoteDraft(notSaved, 'Cups first');
  await go(bob, 'Tasks');
  await hasTasks(bob, ['Order <b>tea</b>']);
  expect(await bob.getByLabel('Done: Order').isChecked()).toBe(true);
  await click(bob, 'Dismiss');
  await hasStatus(bob, /^Saved$/);

  // A removed user loses the team, and gets back what they wrote offline.
  await ann.getByLabel('Role: Bob').selectOption('editor');
  await bob.getByLabel('New task').waitFor();
  line.cut();
  await enter(bob, 'New task', 'Buy milk');
  await click(bob, 'Open: Buy milk');
  await attach(bob, 'milk.txt', 'Oat');
  await has(bob.locator('.details'), 'Not uploaded yet');
  await click(bob, 'Open: Buy milk');
  await click(bob, 'Open: Order <b>tea</b>');
  await attach(bob, 'green.txt', 'Sencha');
  await has(bob.locator('.details'), 'green.txt');
  await go(bob, 'Note');
  await bob.getByLabel('Team note').fill('My last words');
  await go(bob, 'Tasks');
  await click(ann, 'Remove Bob');
  await ann.getByLabel('Role: Bob').waitFor({ state: 'detached' });
  line.mend();
  await bob.getByText('You are not in this team.').waitFor();
  await has(notSaved, /no longer in the team.*Buy milk/);
  await bob.goto(origin);
  await hasNoteDraft(notSaved, 'My last words');
  expect(await download(bob, 'Download milk.txt')).toBe('Oat');
  await notSaved.getByText('Download green.txt').waitFor();
  await has(bob.getByRole('navigation', { name: 'My teams' }), 'Create a team');
  await go(bob, 'Inbox');
  await bob.getByText('Tasks that are assigned to you appear here.').waitFor();
  await go(ann, 'Tasks');
  await hasTasks(ann, ['Order <b>tea</b>']);

  // The old link does not work, and a new one does.
  await bob.goto(link);
  await click(bob, 'Join team');
  await has(bob.getByRole('alert'), 'expired or was used');
  await go(ann, 'People');
  await click(ann, 'Create invitation');
  const newLink = await ann.getByLabel('Invitation link').inputValue();
  await bob.goto(newLink);
  await click(bob, 'Join team');
  await hasTasks(bob, ['Order <b>tea</b>']);

  // The file of a task that exists is uploaded after all, and the card says only what is still true.
  await go(ann, 'Tasks');
  await has(ann.locator('.task'), '2 files');
  await notSaved.getByText('Download green.txt').waitFor({ state: 'detached' });
  await has(notSaved, /in Kitchen.*You were out of the team.*Buy milk.*Download milk/);
  await click(bob, 'Dismiss');
  await hasStatus(bob, /^Saved$/);

  await ann.goto(newLink);
  await click(ann, 'Join team');
  await ann.getByText('Your role is still owner.').waitFor();

  // The open tasks of both teams come first.
  await go(bob, /Teams and inbox/);
  await enter(bob, 'New team', 'Garden');
  await bob.getByRole('heading', { name: 'Garden' }).waitFor();
  for (const title of ['Mow', 'Rake']) await enter(bob, 'New task', title);
  await bob.getByLabel('Assignee: Mow').selectOption({ label: 'Bob' });
  await go(bob, /Teams and inbox/);
  await go(bob, 'My tasks');
  const mine = bob.getByRole('list', { name: 'My tasks' });
  await has(mine, /^MowGardenOrder <b>tea<\/b>Kitchen2 comments$/);
  // The first click moves the other task under the pointer.
  await bob.getByLabel('Done: Order').dblclick({ delay: 100 });
  await has(mine, /^Order.*MowGarden$/);
  expect(await mine.getByRole('checkbox', { checked: true }).count()).toBe(0);

  await go(bob, /Teams and inbox/);
  await go(bob, 'Inbox 2');
  await has(bob.getByRole('list', { name: 'Notifications' }), /Order.*in Kitchen/);
  await click(bob, 'Mark all as read');
  await go(bob, /Teams and inbox/);
  await bob.getByRole('link', { name: 'Inbox', exact: true }).waitFor();
  await hasStatus(bob, /^Saved$/);
  await Promise.all([bob.waitForEvent('load'), click(bob, 'Sign out')]);
  await bob.getByLabel('Your name').waitFor();
  expect(await bob.evaluate(async () => [await indexedDB.databases(), Object.keys(localStorage)])).toEqual([[], []]);
  expect(errors).toEqual([]);
});
