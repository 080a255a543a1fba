/** The console in Chromium, on a member whose rules describe the app's collections. */
import { expect, test } from 'vitest';
import { z } from 'zod';
import {
  collection,
  counter,
  defineCollection,
  ref,
  schemaRule,
  set,
  stock,
  storedAs,
} from '../../../../src/app/collections/index.ts';
import { consoleBrowser, hasChromium, openNode } from '../../../support/browser/console.ts';

const browser = consoleBrowser();
const poll = <T>(read: () => T) => expect.poll(read, { timeout: 20_000, interval: 20 });

const projects = defineCollection('projects', { name: z.string() });
const tasks = defineCollection(
  'tasks',
  {
    title: storedAs(
      't',
      z.string().refine((title) => title !== 'Nap', 'not at work'),
    ),
    project: ref(projects, { onDelete: 'cascade' }),
    state: z.enum(['open', 'blocked']).default('open'),
    done: false,
    due: z.date().optional(),
    votes: counter(),
    seats: stock(),
    tags: set(z.string()),
  },
  { isOrdered: true },
);

test.skipIf(!hasChromium)(
  'an operator creates, edits and deletes rows of a named space by their types',
  async () => {
    const store = await openNode({ validate: [schemaRule(projects), schemaRule(tasks)] });
    await store.spaces.enable();
    const space = await store.space('team');
    const rows = collection(space, tasks);
    await collection(space, projects).insert({ id: 'home', name: 'At home' });
    await rows.insert({ id: 'a', title: 'Rice', project: 'home' });
    const page = await browser.open(store, {
      hash: '#/data?space=team&view=table&prefix=tasks/',
      timezoneId: 'Asia/Tokyo',
      expected: /Failed to load resource/,
    });
    const press = (name: string) => page.getByRole('button', { name, exact: true }).last().click();
    const control = (name: string) => page.getByLabel(name, { exact: true });
    const issueOf = (name: string) =>
      page
        .locator('label', { has: control(name) })
        .getByRole('alert')
        .allInnerTexts();
    const textsOf = async (selector: string) =>
      (await page.locator(selector).allInnerTexts()).map((text) => text.trim());
    await poll(() => textsOf('thead th')).toEqual([
      'Key',
      'title',
      'project',
      'state',
      'done',
      'due',
      'votes counter',
      'seats stock',
      'tags set',
    ]);
    expect(await textsOf('tbody td')).toEqual(['Rice', 'home', 'open', 'false', '', '0', '0', 'none']);

    await press('New row');
    await control('votes').fill('1.5');
    await control('due').press('1');
    await press('Create');
    await poll(() => issueOf('title')).toEqual(['A value is required.']);
    expect(await issueOf('votes')).toEqual([expect.stringContaining('whole number')]);
    expect(await issueOf('due')).toEqual(['Enter a complete date and time.']);
    await poll(() => page.locator('datalist option').allTextContents()).toEqual(['At home']);
    const typed = {
      id: 'b',
      title: 'Nap',
      project: 'home',
      due: '2030-01-31T09:30',
      votes: '2',
      seats: '5',
      tags: '12\nred',
    };
    for (const [name, text] of Object.entries(typed)) await control(name).fill(text);
    await control('state').selectOption({ label: 'blocked' });
    // Only the member knows the refinement.
    await press('Create');
    await poll(() => issueOf('title')).toEqual(['Not at work.']);
    await control('title').fill('007');
    await press('Create');
    const due = new Date('2030-01-31T09:30Z');
    const created = {
      ...typed,
      title: '007',
      state: 'blocked',
      done: false,
      due,
      votes: 2,
      seats: 5,
      tags: ['12', 'red'],
    };
    await poll(() => rows.get('b')).toEqual(created);

    await page.locator('tbody td').nth(3).click();
    await control('New value of done').selectOption('true');
    await press('Save');
    await poll(() => rows.get('a')?.done).toBe(true);

    // The app changes the row while its form is open.
    await page.getByRole('link', { name: 'b', exact: true }).click();
    await press('Edit row');
    for (const [name, text] of Object.entries({ title: 'Mine', due: '', votes: '3', seats: '4', tags: 'red' }))
      await control(name).fill(text);
    await rows.update('b', { title: 'Theirs', state: 'open', votes: { add: 10 }, tags: ['12', 'red', 'tea'] });
    await press('Save');
    await page.getByText('The value of title changed to "Theirs"').waitFor();
    await press('Overwrite');
    await poll(() => rows.get('b')).toEqual({
      ...created,
      title: 'Mine',
      state: 'open',
      due: undefined,
      votes: 13,
      seats: 4,
      tags: ['red', 'tea'],
    });
    await page.getByText('Stored fields').click();
    await poll(() => textsOf('[aria-label=Fields] .data-name')).toEqual([
      'done',
      'id',
      'project',
      'seats',
      'state',
      't',
      'tags',
      'votes',
    ]);

    await page.getByRole('link', { name: 'At home' }).click();
    await page.getByRole('heading', { name: 'projects/home' }).waitFor();
    await press('Delete');
    await page.getByText('This also deletes its tasks').waitFor();
    await press('Move to trash');
    await poll(() => [...space.keys('')]).toEqual([]);
  },
  120_000,
);

test.skipIf(!hasChromium)('a form that is altered after a lost response does not add to a counter twice', async () => {
  const store = await openNode({ validate: [schemaRule(projects), schemaRule(tasks)] });
  const rows = collection(store, tasks);
  await collection(store, projects).insert({ id: 'home', name: 'At home' });
  await rows.insert({ id: 'a', title: 'Rice', project: 'home' });
  const page = await browser.open(store, {
    hash: '#/data?view=table&prefix=tasks/',
    expected: /Failed to load resource/,
  });
  const press = (name: string) => page.getByRole('button', { name, exact: true }).last().click();
  await page.getByRole('link', { name: 'a', exact: true }).click();
  await press('Edit row');
  await page.route(/\/v1\/rows\//, async (route) => {
    if (route.request().method() !== 'POST') return route.continue();
    await route.fetch();
    return route.abort();
  });
  await page.getByLabel('votes', { exact: true }).fill('5');
  await press('Save');
  await page.locator('form').getByRole('alert').waitFor();
  await page.unrouteAll({ behavior: 'wait' });
  await page.getByLabel('title', { exact: true }).fill('Tea');
  await press('Save');
  await page.getByText('An earlier try was saved').waitFor();
  expect(rows.get('a')).toMatchObject({ title: 'Rice', votes: 5 });
});

test.skipIf(!hasChromium)(
  'an operator moves a row to the trash, restores it and purges it',
  async () => {
    const notes = defineCollection('notes', { name: '' });
    const store = await openNode({ validate: [schemaRule(notes)] });
    const rows = collection(store, notes);
    for (const id of ['a', 'b']) await rows.insert({ id, name: 'Garden' });
    const page = await browser.open(store, { hash: '#/data?view=table&prefix=notes/' });
    const press = (name: string) => page.getByRole('button', { name, exact: true }).last().click();
    const open = () => page.getByRole('link', { name: 'a', exact: true }).click();
    await open();
    await press('Delete');
    await page.getByText('You can restore it').waitFor();
    await press('Move to trash');
    await press('Restore');
    await poll(() => rows.get('a')).toBeDefined();

    await rows.delete('a');
    await page.getByText('in the trash', { exact: true }).waitFor();
    await press('Delete');
    await press('Purge');
    await poll(() => rows.trashed.get()).toEqual([]);
    expect(rows.count().get()).toBe(1);
  },
  60_000,
);
