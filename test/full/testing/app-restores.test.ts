/** The rule `restore` in a whole app, with tabs, restarts and two members. */
import { expect, test } from 'vitest';
import { counter, defineCollection, rowRules, set } from '../../../src/app/collections/index.ts';
import { testApp } from '../../../src/testing/app/test-app.ts';

const cards = defineCollection('cards', { title: '', votes: counter(), tags: set<string>() }, { isOrdered: true });
const IDS = ['a', 'b', 'c', 'd'];

test.each([6, 17])('each deleted row that returns is a restore (seed %i)', async (seed) => {
  const asked: string[] = [];
  await testApp({
    collections: { cards },
    rules: rowRules(cards, {
      insert: () => asked.push('insert') > 0,
      restore: () => asked.push('restore') > 0,
      update: () => true,
      delete: () => true,
    }),
    users: { ann: {}, bob: {} },
    setup: ({ collections }) => Promise.all(IDS.map((id) => collections.cards.insert({ id, votes: 2, tags: ['1'] }))),
    actions: {
      change({ collections, user, random }) {
        const id = random.pick(IDS);
        if (collections.cards.get(id) === undefined) return undefined;
        if (user === 'ann') return collections.cards.delete(id);
        const title = String(random.int(4));
        return collections.cards.update(id, { title, votes: { add: 1 }, tags: [title] });
      },
    },
    hasUndo: true,
    hasRedo: true,
    tabs: 2,
    members: 2,
    steps: 80,
    seed,
    runs: 1,
  });
  expect(new Set(asked)).toEqual(new Set(['restore']));
});
