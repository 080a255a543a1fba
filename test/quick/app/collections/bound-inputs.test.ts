/** What a draft writes, and where its row is listed meanwhile. test/full/e2e/browser/forms.test.ts has the controls. */
import { expect, test } from 'vitest';
import { z } from 'zod';
import { Draft } from '../../../../src/app/binding/draft.ts';
import { enter } from '../../../../src/app/binding/input.ts';
import { merged } from '../../../../src/app/binding/merge.ts';
import {
  childCount,
  collection,
  type Definition,
  defineCollection,
  ref,
  set,
} from '../../../../src/app/collections/index.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { viewOf } from '../../../../src/app/live/view.ts';
import { eventually } from '../../../support/eventually.ts';
import { afterEachTidy, later, openStore } from '../../../support/stores.ts';

afterEachTidy();

const tasks = defineCollection(
  'tasks',
  { title: z.string().min(1), done: false },
  { search: ['title'], indexes: ['title'] },
);
const notes = defineCollection('notes', { task: ref(tasks, { onDelete: 'cascade' }) });

async function editing(titles: Record<string, string>, name = 'title') {
  const store = await openStore({ storage: 'memory' });
  const rows = collection(store, tasks);
  for (const [id, title] of Object.entries(titles)) await rows.insert({ id, title });
  const draft = new Draft(store, collection(store, tasks as Definition), 'a', name);
  const unmount = draft.shown.subscribe(() => {});
  later(unmount);
  const input = { type: 'text', value: '' };
  const type = (...texts: string[]): void => texts.forEach((value) => enter(draft, Object.assign(input, { value })));
  return { store, rows, draft, type, unmount };
}

const shapes = defineCollection('shapes', {
  tags: set(z.string().toLowerCase()),
  lines: z.array(z.string().trim()),
  point: z.array(z.number()),
  steps: z.array(z.object({ id: z.string(), text: z.string(), n: z.number().optional() })),
  place: z.object({ city: z.string().optional(), zip: z.string().optional() }),
});

test.each([
  ['tags', ['A'], ['B'], ['a', 'c'], ['b', 'c']],
  ['lines', ['a '], ['a b'], ['a'], ['a b']],
  ['lines', ['a', 'b'], ['b', 'a', 'c'], ['b'], ['b', 'c']],
  ['point', [0, 0], [1, 0], [0, 2], [1, 2]],
  [
    'steps',
    [{ id: 's', text: 'a' }],
    [{ id: 's', text: 'b' }],
    [{ id: 's', text: 'a', n: 1 }],
    [{ id: 's', text: 'b', n: 1 }],
  ],
  ['place', { city: 'a' }, {}, { city: 'a', zip: '1' }, { zip: '1' }],
  ['place', { city: 'a' }, { city: 'b' }, { city: 'c' }, { city: 'b' }],
])('%s: a change from %j to %j turns %j into %j', (name, base, mine, theirs, result) => {
  expect(merged(shapes.columns.get(name)!, base, mine, theirs)).toEqual(result);
});

test('only the view of a query keeps an edited row, with its current values, until the input unmounts', async () => {
  const { store, rows, type, unmount } = await editing({ a: 'Tea', b: 'Tea cups', c: 'Tea pots' });
  const query = rows.query({ search: 'tea', orderBy: 'title', limit: 2, include: { n: childCount(notes) } });
  let told: readonly string[] = [];
  later(viewOf(query.ids).subscribe((ids) => (told = ids)));
  type('R');
  await collection(store, notes).insert({ task: 'a' });
  expect(viewOf(query).get()).toMatchObject([{ title: 'R', n: 1 }, { id: 'b' }]);
  expect([told, query.ids.get()]).toEqual([
    ['a', 'b'],
    ['b', 'c'],
  ]);
  expect(viewOf(rows.query({ search: 'pots' }).ids).get()).toEqual(['c']);
  unmount();
  await eventually(() => expect(told).toEqual(['b', 'c']));
});

test('a row that a checkbox filters out leaves at once', async () => {
  const { rows, draft } = await editing({ a: 'Tea' }, 'done');
  enter(draft, { type: 'checkbox', value: '', checked: true });
  expect(viewOf(rows.query({ where: { done: false } })).get()).toEqual([]);
});

test('an undo fills a cleared input, and reverts no earlier step', async () => {
  const { store, rows, draft, type } = await editing({ a: 'Tea' });
  const history = undoHistory(store, { groupMs: 60_000 });
  await rows.insert({ id: 'b', title: 'Rice' });
  type('Te', 'T', '');
  expect(rows.get('a')?.title).toBe('Tea');
  await history.undo();
  expect([draft.shown.get().value, rows.get('b')?.title]).toEqual(['Tea', 'Rice']);
});

test('a text that was typed before the row arrived does not replace its value', async () => {
  const { rows, draft, type } = await editing({});
  type('R');
  await rows.insert({ id: 'a', title: 'Tea' });
  type('Ri');
  expect([draft.shown.get().value, rows.get('a')?.title]).toEqual(['Ri', 'Tea']);
  expect(draft.shown.get().issue).toContain('not saved');
  type('');
  expect(draft.shown.get()).toMatchObject({ value: 'Tea', issue: undefined });
});

test('a text that the user goes on typing in a deleted row is kept, and one that starts there is not written', async () => {
  const { store, rows, draft, type } = await editing({ a: 'Tea' });
  type('Tea c');
  await rows.delete('a');
  type('Tea cu', 'Tea cups');
  await rows.restore('a');
  expect([rows.get('a')?.title, draft.shown.get().issue]).toEqual(['Tea cups', undefined]);
  await rows.delete('a');
  draft.reset();
  type('X');
  await rows.restore('a');
  expect(collection(store, tasks).get('a')?.title).toBe('Tea cups');
});
