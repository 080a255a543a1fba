/** A few runs of each simulator, for every change. test/daily/testing has the long ones, and the mutants. */
import { expect, test } from 'vitest';
import { simulate } from '../../../src/testing/core/simulate.ts';
import { simulateAgreement } from '../../../src/testing/agreement/simulate.ts';
import { simulateSpaces } from '../../../src/testing/spaces/simulate.ts';

/** The daily runs begin at 1 and 1,000. */
const seed = 5_000;

test('replication keeps its invariants', () => {
  expect(simulate({ seed, runs: 100 })).toMatchObject({ runs: 100, failures: [] });
});

test.each(['storm', 'mixed', 'leaves'])('agreement keeps its invariants: %s', async (profile) => {
  expect(await simulateAgreement({ seed, runs: 2, profile })).toMatchObject({ runs: 2, failures: [] });
});

test.each(['one-slot', 'mixed', 'changing', 'feed'])('spaces keep their invariants: %s', async (profile) => {
  expect(await simulateSpaces({ seed, runs: 1, profile })).toMatchObject({ runs: 1, failures: [] });
});
