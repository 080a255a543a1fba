/** Runs before every test file: properties and fixtures draw from the seed of the run, `fetch` acts as the owner of the test's nodes, and excuses are printed. */
import { relative } from 'node:path';
import fc from 'fast-check';
import { afterAll, beforeEach, expect, vi } from 'vitest';
import { ownerFetch } from './api/owner.ts';
import { SEED } from './effort.ts';
import { takeExcuses } from './test-app/excuses.ts';
import { restartSeeds } from './seeds.ts';

globalThis.fetch = ownerFetch;
fc.configureGlobal({ seed: SEED });
restartSeeds('');
beforeEach(({ task }) => restartSeeds(task.fullTestName));
// The next file may run in this process.
afterAll(() => void vi.restoreAllMocks());
afterAll(() => {
  const excuses = takeExcuses();
  const file = relative('.', expect.getState().testPath ?? '');
  // Some reporters hide the console of a test that passes.
  if (excuses !== '') process.stderr.write(`Known faults excused in ${file}: ${excuses}\n`);
});
// Promises have no visible state, so a comparison that lacks an `await` would pass whatever they hold.
expect.addEqualityTesters([(a, b) => (a instanceof Promise && b instanceof Promise ? a === b : undefined)]);
