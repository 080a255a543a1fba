/** Law 16 of `testApp`: a delete that is undone at once changes nothing. */
import { expect, test } from 'vitest';
import { defineCollection, rowRules } from '../../../src/app/collections/index.ts';
import { testApp } from '../../../src/testing/app/test-app.ts';
import { trashApp } from '../../support/test-app/trash-app.ts';

const timeout = 600_000;
const scenario = 'mistake';
const trash = { retentionMs: 30 * 86_400_000 };
const yes = (): true => true;

test('it holds for an app with children, moves, purges and refusals', { timeout }, async () => {
  const { counts } = await testApp({ ...trashApp(trash), scenario, seed: 1, runs: 2, steps: 24 });
  expect(counts['deletes undone']).toBeGreaterThan(0);
});

function editing(mayRestore: boolean): ReturnType<typeof testApp> {
  const tasks = defineCollection('tasks', { title: '' }, { trash });
  const ids = ['a', 'b', 'c', 'd', 'e', 'f'];
  return testApp({
    scenario,
    collections: { tasks },
    rules: [
      rowRules(tasks, { insert: yes, update: () => false, delete: ({ action }) => mayRestore || action !== 'restore' }),
    ],
    users: { ann: {} },
    setup: ({ collections }) => Promise.all(ids.map((id) => collections.tasks.insert({ id }))),
    actions: { edit: ({ collections }) => Promise.all(ids.map((id) => collections.tasks.update(id, { title: 'No' }))) },
    seed: 1,
    runs: 3,
    steps: 10,
  });
}

test('it holds although an earlier edit of the row is refused', { timeout }, async () => {
  expect((await editing(true)).counts['deletes undone']).toBeGreaterThan(0);
});

test("it holds although a rule refuses the delete of another user's row", { timeout }, async () => {
  const todos = defineCollection('todos', { author: '' });
  const { counts } = await testApp({
    scenario,
    collections: { todos },
    rules: rowRules(todos, { insert: yes, delete: ({ user, before }) => before.author === user || 'It is not yours.' }),
    users: { ann: {}, bob: {} },
    actions: { add: ({ collections, user }) => collections.todos.insert({ author: user }) },
    seed: 1,
    steps: 12,
    replay: [5, 14],
  });
  expect(counts['deletes undone']).toBeGreaterThan(0);
});

test('it fails if a rule refuses the undo, and prints the story', { timeout }, async () => {
  await expect(editing(false)).rejects.toMatchObject({
    facts: { violation: 'Law16' },
    message: expect.stringMatching(/In the end:[^]*tasks\/[^]*ann deletes tasks\/., and undoes that/),
  });
});
