/** A collection whose delete erases more than its row gets a warning, until the app chooses a trash or `trash: false`. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { checkSchema, collection, defineCollection, ref, stock } from '../../../../src/app/collections/index.ts';
import { testApp } from '../../../../src/testing/app/test-app.ts';
import { afterEachTidy, openStore } from '../../../support/stores.ts';

afterEachTidy();
let warnings: string[] = [];
beforeEach(() => {
  warnings = [];
  vi.spyOn(console, 'warn').mockImplementation((text: string) => void warnings.push(text));
});
afterEach(() => void vi.unstubAllEnvs());

function parentOf(name: string, trash?: false | { retentionMs: number }, onDelete: 'cascade' | 'clear' = 'cascade') {
  const parent = defineCollection(name, {}, { trash });
  defineCollection('steps', { parent: ref(parent, { onDelete: onDelete as 'cascade' }) });
  return parent;
}

test('development warns once of children, documents, files and a stock, also under prefixes', async () => {
  const store = await openStore();
  const plans = parentOf('plans');
  for (const each of [plans.under('a/'), plans.under('b/'), plans]) collection(store, each);
  collection(store, defineCollection('pages', {}, { documents: ['body'], files: ['files'] }));
  collection(store, defineCollection('wares', { left: stock() }));
  expect(warnings).toEqual([
    expect.stringMatching(/in plans .* children in steps.*trash: false/),
    expect.stringMatching(/in pages .* documents and files/),
    expect.stringMatching(/in wares .* stock/),
  ]);
});

test('a choice, a clearing reference and production are silent, and trash: false erases', async () => {
  const store = await openStore();
  collection(store, parentOf('kept', { retentionMs: 1 }));
  collection(store, parentOf('cleared', undefined, 'clear'));
  const erased = collection(store, parentOf('erased', false).under('a/'));
  await erased.delete(erased.insert({}).id);
  expect([...store.keys()]).toEqual([]);
  vi.stubEnv('NODE_ENV', 'production');
  collection(store, parentOf('shipped'));
  expect(warnings).toEqual([]);
});

test('the check of a schema has the warning, which is no change', async () => {
  const client = new Client(`http://127.0.0.1:${(await openStore({ storage: 'memory', listen: { port: 0 } })).port}`);
  expect(await checkSchema(client, parentOf('checked'))).toMatchObject({
    changes: [],
    warnings: [expect.stringContaining('in checked')],
  });
  expect(await checkSchema(client, parentOf('checked', false))).not.toHaveProperty('warnings');
});

test('testApp warns also in production, and passes', async () => {
  vi.stubEnv('NODE_ENV', 'production');
  await testApp({
    collections: { tested: parentOf('tested') },
    users: { ann: {} },
    actions: { add: ({ collections }) => collections.tested.insert({}) },
    seed: 1,
    runs: 1,
    steps: 2,
  });
  expect(warnings).toEqual([expect.stringContaining('in tested')]);
});
