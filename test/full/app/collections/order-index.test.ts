/** Placing a row in an ordered collection gives the same order with and without its index, and reads only its neighbours with it. */
import { expect, test } from 'vitest';
import { z } from 'zod';
import { collection, defineCollection } from '../../../../src/app/collections/index.ts';
import { upkeepOf } from '../../../../src/app/collections/indexes/upkeep.ts';
import { sourceOf } from '../../../../src/app/live/source.ts';
import type { Store } from '../../../../src/index.ts';
import { afterEachTidy, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const decoded = new Set<string>();
const fields = {
  note: z
    .string()
    .refine((text) => decoded.add(text).size > 0)
    .default(''),
};
const unordered = defineCollection('items', fields);
const items = defineCollection('items', fields, { isOrdered: true });

const whenBuilt = (store: Store): Promise<void> => new Promise((done) => upkeepOf(sourceOf(store)).wake(done));

test.each([1, 2, 3])('random inserts and moves give the order of an array (seed %i)', async (seed) => {
  let state = seed;
  const pick = <T>(choices: readonly T[]): T =>
    choices[((state = (state * 48_271) % 2_147_483_647) >> 4) % choices.length]!;
  const store = await openStore();
  // These have no position.
  let order = Array.from({ length: 30 }, (_, i) => `old${10 + i}`);
  for (const id of order) void collection(store, unordered).insert({ id });
  const rows = collection(store, items);
  const act = (step: number): void => {
    const [isNew, after] = [pick([true, false]), pick([pick(order), pick(order), pick(order), null, undefined])];
    const id = isNew ? `new${step}` : pick(order);
    if (id === after) return;
    void (isNew ? rows.insert({ id }, { after }) : rows.move(id, { after }));
    order = order.filter((each) => each !== id);
    order.splice(after === undefined ? order.length : order.indexOf(after as string) + 1, 0, id);
  };
  for (let step = 0; step < 150; step += 3) {
    if (step === (seed - 1) * 30) await whenBuilt(store);
    if (pick([true, false])) void store.batch(() => [act(step), act(step + 1), act(step + 2)]);
    else act(step);
    expect(rows.query({ limit: 1_000 }).ids.get(), `step ${step}`).toEqual(order);
  }
});

test('a batch of many moves and appends keeps its order', async () => {
  const store = await openStore();
  const rows = collection(store, items);
  const ids = Array.from({ length: 600 }, (_, i) => `i${i}`);
  await store.batch(() => ids.map((id) => rows.insert({ id })));
  await whenBuilt(store);
  await store.batch(() => ids.map((id, i) => rows.move(id, { after: i % 50 === 0 ? undefined : null })));
  const [appended, others] = [true, false].map((is) => ids.filter((_, i) => (i % 50 === 0) === is));
  expect(rows.query().ids.get()).toEqual([...others!.reverse(), ...appended!]);
});

test('an insert and a move read only the rows next to them', async () => {
  const dir = temporaryDir();
  const first = await openStore({ dir });
  const { insert } = collection(first, items);
  await first.batch(() => Array.from({ length: 300 }, (_, i) => insert({ id: `i${i}`, note: `n${i}` })));
  await whenBuilt(first);
  await first.close();
  const rows = collection(await openStore({ dir }), items);
  decoded.clear();
  await rows.insert({ id: 'last' });
  await rows.insert({ id: 'middle' }, { after: 'i150' });
  await rows.move('i200', { after: null });
  expect([...decoded].filter((note) => note !== '').sort()).toEqual(['n0', 'n150', 'n151', 'n299']);
  const ids = rows.query().ids.get();
  expect([ids[0], ids[152], ids.at(-1)]).toEqual(['i200', 'middle', 'last']);
});
