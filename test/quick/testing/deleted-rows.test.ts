/** The store of `testConvergence` hides and restores rows as a real one does. */
import { expect, test } from 'vitest';
import { collection, counter, defineCollection, ref } from '../../../src/app/collections/index.ts';
import { type TestStore, testConvergence } from '../../../src/testing/index.ts';

const lists = defineCollection('lists', { name: '' });
const items = defineCollection('items', { list: ref(lists, { onDelete: 'cascade' }), votes: counter() });
const read = (store: TestStore): string[] => [...store.keys()];

test('an action sees a delete with its cascade, the trash, a restore and a purge', () => {
  let count = 0;
  const cycle = (store: TestStore): void => {
    const [parents, children, id] = [collection(store, lists), collection(store, items), `own${count++}`];
    const own = (): string[] => read(store).filter((key) => key.endsWith(`/${id}`));
    const isTrashed = (): boolean => parents.trashed.get().some(({ row }) => row.id === id);
    parents.insert({ id });
    children.insert({ id, list: id, votes: 2 });
    store.delete(`lists/${id}`);
    expect([own(), parents.get(id), isTrashed()]).toEqual([[], undefined, true]);
    parents.restore(id);
    expect([children.get(id)?.votes, isTrashed()]).toEqual([2, false]);
    parents.delete(id);
    if (count % 2 === 0) return;
    parents.purge(id);
    expect([own(), isTrashed()]).toEqual([[], false]);
  };
  const invariant = (keys: string[]): boolean => keys.length === 0;
  expect(testConvergence({ actions: { cycle }, read, invariant, runs: 3, seed: 1 }).idleActions).toEqual([]);
});
