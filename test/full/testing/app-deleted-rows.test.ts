/** An update of a row in the trash is kept, and listed as unsaved. */
import { expect, test } from 'vitest';
import { counter, defineCollection, set } from '../../../src/app/collections/index.ts';
import { testApp } from '../../../src/testing/index.ts';

const tasks = defineCollection('tasks', { votes: counter(), tags: set<string>() });

test('the laws hold if any tab updates a deleted row, and undoes that', { timeout: 120_000 }, async () => {
  const { counts } = await testApp({
    collections: { tasks },
    users: { ann: {} },
    actions: {
      change({ collections }) {
        const { id } = collections.tasks.insert({ tags: ['old'] });
        void collections.tasks.delete(id);
        return collections.tasks.update(id, { tags: ['new'], votes: { add: 1 } });
      },
    },
    hasUndo: true,
    tabs: 2,
    seed: 1,
    runs: 2,
    steps: 12,
  });
  expect(counts['action change']).toBeGreaterThan(0);
});
