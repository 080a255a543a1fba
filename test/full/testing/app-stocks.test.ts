/** What `testApp` reports about an app with stocks. app-laws.test.ts checks the laws on stock-app.ts. */
import { expect, test } from 'vitest';
import { defineCollection, stock } from '../../../src/app/collections/index.ts';
import type { HearsayError } from '../../../src/index.ts';
import { type AppTestOptions, testApp } from '../../../src/testing/index.ts';
import { isDefaultSeed, SEED } from '../../support/effort.ts';

const products = defineCollection('products', { left: stock() });
const LEFT = 1_000;

const shop: Omit<AppTestOptions<{ products: typeof products }>, 'actions'> = {
  collections: { products },
  users: { ann: {}, bob: {} },
  setup: ({ collections }) => collections.products.insert({ id: 'teapot', left: LEFT }),
  seed: SEED,
  runs: 2,
};

test.each([undefined, 2])(
  'it counts the refused takes that the app catches (tabs: %s)',
  { timeout: 120_000 },
  async (tabs) => {
    const caught = { few: 0, tooMany: 0 };
    const tallied = (name: keyof typeof caught, write: PromiseLike<unknown>): PromiseLike<unknown> =>
      write.then(undefined, ({ code }: HearsayError) => {
        if (code === 'SoldOut' || code === 'ShareUnreachable') caught[name]++;
      });
    const { counts } = await testApp({
      ...shop,
      tabs,
      actions: {
        update: ({ collections }) => tallied('few', collections.products.update('teapot', { left: { take: 1 } })),
        order: ({ space, collections }) =>
          tallied(
            'few',
            space.withStock(() => collections.products.stock('teapot', 'left').take(2)),
          ),
        tooMany: ({ collections }) => tallied('tooMany', collections.products.stock('teapot', 'left').take(LEFT + 1)),
      },
    });
    expect(counts['takes refused'] ?? 0).toBe(caught.few + caught.tooMany);
    expect(counts['takes refused while enough was left'] ?? 0).toBe(caught.few);
    if (isDefaultSeed) expect(Math.min(caught.few, caught.tooMany)).toBeGreaterThan(0);
  },
);

test('a take in a plain batch, which cannot wait for a share, fails the test', async () => {
  const run = testApp({
    ...shop,
    actions: {
      order: ({ space, collections }) => space.batch(() => collections.products.stock('teapot', 'left').take()),
    },
    seed: 1,
    runs: 1,
    replay: [1, 2, 3, 4, 5, 6, 7, 8],
  });
  await expect(run).rejects.toMatchObject({ facts: { violation: 'Threw' }, cause: { code: 'ShareTooSmall' } });
});

test('the undo of a take from a stock outside any row is no violation', { timeout: 120_000 }, async () => {
  const { counts } = await testApp({
    ...shop,
    hasUndo: true,
    runs: 6,
    setup: ({ store }) => store.stock('cup').add(LEFT),
    actions: {
      order: ({ space }) => space.withStock(() => [space.stock('cup').take(2), space.register('last').set(2)]),
    },
  });
  if (isDefaultSeed) expect(counts['undos of open steps']).toBeGreaterThan(0);
});
