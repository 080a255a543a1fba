/** A test of an app under Node's own test runner. test/daily/testing/test-app.test.ts starts it. */
import assert from 'node:assert';
import { test } from 'node:test';
import type { AppTestOptions } from '../../../src/testing/app/options.ts';
import { testApp } from '../../../src/testing/app/test-app.ts';

const app: AppTestOptions = {
  collections: {},
  users: { ann: {} },
  actions: { count: ({ store }) => store.counter('count').add(1) },
  seed: 1,
  runs: 1,
  steps: 3,
};

await test('a correct app passes', async () => void (await testApp(app)));
await test('a wrong one fails', () => assert.rejects(testApp({ ...app, invariant: () => false }), /does not hold/));
