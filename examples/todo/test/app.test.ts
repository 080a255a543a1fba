/** Plays stories in which users edit the list while their devices go offline and crash. No work may be lost. */
import { type AppDevice, testApp } from 'hearsay/testing';
import { expect, test } from 'vitest';
import { todos } from '../src/schema.ts';

const collections = { todos };

/** Returns a random to-do that the device shows, if there is one. */
function anyTodo({ collections, random }: AppDevice<{ todos: typeof todos }>) {
  const all = collections.todos.query().get();
  return all.length > 0 ? random.pick(all) : undefined;
}

test('every change is saved or listed as unsaved, and all devices agree', async () => {
  const { counts } = await testApp({
    collections,
    users: { ann: {}, bob: {} },
    actions: {
      add: ({ collections, random }) => collections.todos.insert({ title: `To-do ${random.int(100)}` }),
      rename(device) {
        const todo = anyTodo(device);
        return todo && device.collections.todos.update(todo.id, { title: `${todo.title}!` });
      },
      tick(device) {
        const todo = anyTodo(device);
        return todo && device.collections.todos.update(todo.id, { done: !todo.done });
      },
      clearDone({ store, collections }) {
        const done = collections.todos.query({ where: { done: true } }).get();
        return store.batch(() => done.forEach(({ id }) => void collections.todos.delete(id)));
      },
    },
    // Without `seed`, each run plays new stories.
    seed: 1,
    runs: 5,
  });
  expect(counts['batches accepted']).toBeGreaterThan(0);
});
