/** The simulation of change feeds finds nothing in the real code, and finds each rule that is left out of it. */
import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import type * as simulation from '../../../src/testing/spaces/simulate.ts';
import { bundleMutants } from '../../support/mutants/bundled-mutants.ts';
import { isDefaultSeed, isThorough, runs, SEED } from '../../support/effort.ts';
import { excuseAll } from '../../support/test-app/excuses.ts';
import { FEED_MUTANTS } from '../../support/mutants/feed-mutants.ts';
import type { SpacesMutant } from '../../support/mutants/spaces-mutants.ts';

const timeout = 600_000;
const simulationWith = await bundleMutants<typeof simulation, SpacesMutant>(
  'src/testing/spaces/simulate.ts',
  FEED_MUTANTS,
);

async function passing(profile: string, count: number, seed: number): Promise<ReadonlyMap<string, number>> {
  const { simulateSpaces, formatSpacesReport } = simulationWith();
  const report = excuseAll(await simulateSpaces({ seed, runs: count, profile }));
  if (report.failures.length > 0) expect.fail(formatSpacesReport(report));
  expect(report.runs).toBe(count);
  return report.counts;
}

test("after any faults, what was delivered is the cluster's data", { timeout }, async () => {
  const counts = await passing('feed', runs(isThorough ? 4 : 2), SEED * 1_000);
  const reached = ['feed: set', 'feed: delete', 'feed: listing-ends', 'feed: caught up', 'consumer: late'];
  if (isDefaultSeed) expect(reached.filter((name) => !counts.has(name))).toEqual([]);
});

test('a seed gives the same run each time', async () => {
  expect(await passing('feed-stranded-holder', 1, 1)).toEqual(await passing('feed-stranded-holder', 1, 1));
});

describe('mutants: removing a rule is detected', () => {
  test('each rule has a mutant', () => {
    const text = readFileSync(new URL('../../../docs/internals/RULES.md', import.meta.url), 'utf8');
    const section = text.split(/^## /m).find((part) => part.startsWith('Change feeds\n')) ?? '';
    const rules = Array.from(section.matchAll(/^\| `([a-z-]+)` /gm), ([, rule]) => rule);
    expect(new Set(FEED_MUTANTS.map(({ rule }) => rule))).toEqual(new Set(rules));
  });

  test.each(FEED_MUTANTS)('$rule in $profile', { timeout }, async (mutant) => {
    const { profile, code } = mutant;
    const { simulateSpaces, formatSpacesReport } = simulationWith(mutant);
    const report = await simulateSpaces({ seed: 1, runs: 4, profile });
    const [failure] = report.failures;
    expect(failure?.code, formatSpacesReport(report)).toBe(code);
    await passing(profile, 1, failure?.seed as number);
  });
});
