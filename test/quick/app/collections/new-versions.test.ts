/** A new version of an app reads the rows that the last one has stored. */
import { expect, test } from 'vitest';
import * as v from 'valibot';
import { z } from 'zod';
import { collection, defineCollection, type Fields } from '../../../../src/app/collections/index.ts';
import { Layout } from '../../../../src/app/collections/indexes/layout.ts';
import { upkeepOf } from '../../../../src/app/collections/indexes/upkeep.ts';
import { sourceOf } from '../../../../src/app/live/source.ts';
import type { Store } from '../../../../src/index.ts';
import { afterEachTidy, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const indexed = (store: Store) => new Promise<void>((resolve) => upkeepOf(sourceOf(store)).wake(resolve));

test.each([0, 5_000])('queries follow a changed constant in the transform of prices above %i', async (above) => {
  const dir = temporaryDir();
  for (const factor of [1, 2]) {
    const price = z.number().transform((net) => (net > above ? net * factor : net));
    const store = await openStore({ dir });
    const rows = collection(store, defineCollection('products', { price }, { indexes: ['price'] }));
    if (factor === 1) await rows.insert({ id: 'a', price: 6_000 });
    const found = (name: 'gte' | 'gt') => rows.sum('price', { range: { price: { [name]: 6_000 * factor - 1 } } }).get();
    expect(found('gte')).toBe(6_000 * factor);
    await indexed(store);
    expect(found('gt')).toBe(6_000 * factor);
    await store.close();
  }
});

test('only a function of the app makes each start check the indexes, and indexVersion ends that', () => {
  const isChecked = (title: Fields[string], indexVersion?: number) =>
    new Layout(defineCollection('rows', { title }, { indexes: ['title'], indexVersion })).checker !== undefined;
  const refined = z.string().refine((text) => text !== '');
  const plain = ['', z.string().trim().min(1), z.email(), z.enum(['a']).default('a'), v.pipe(v.string(), v.trim())];
  expect(plain.map((title) => isChecked(title))).toEqual(plain.map(() => false));
  expect([isChecked(refined), isChecked(v.pipe(v.string(), v.transform(Number))), isChecked(refined, 1)]).toEqual([
    true,
    true,
    false,
  ]);
});

test('a row that is older than a field shows the same varying default to every reader', async () => {
  const store = await openStore();
  const before = Date.now();
  const { id } = collection(store, defineCollection('rows', {})).insert({});
  const constants = { half: 0.5, nil: '00000000-0000-0000-0000-000000000000', due: new Date(before + 86_400_000) };
  const reader = () =>
    collection(
      store,
      defineCollection(
        'rows',
        {
          ms: z.number().default(Date.now),
          date: z.date().default(() => new Date()),
          nested: z.object({ at: z.string() }).default(() => ({ at: new Date().toISOString() })),
          code: z.string().default(() => crypto.randomUUID()),
          luck: z.number().default(Math.random),
          constants: z.unknown().default(constants),
        },
        { indexes: ['code'] },
      ),
    );
  const row = reader().get(id)!;
  await indexed(store);
  expect(
    reader()
      .query({ where: { code: row.code } })
      .get(),
  ).toEqual([row]);
  const date = new Date(Number.parseInt(id.slice(0, 9), 32));
  expect(row).toMatchObject({ ms: +date, date, nested: { at: date.toISOString() }, constants });
  expect(z.uuidv4().safeParse(row.code).success).toBe(true);
});
