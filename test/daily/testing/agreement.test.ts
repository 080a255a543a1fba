/** The simulation of agreement finds nothing in the real code, and finds each rule that is left out of it. */
import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { FAULTS } from '../../../src/testing/agreement/faults.ts';
import {
  AGREEMENT_PROFILES,
  formatAgreementReport,
  simulateAgreement,
} from '../../../src/testing/agreement/simulate.ts';
import {
  AGREEMENT_MUTANTS,
  type AgreementMutant,
  loadMutant,
  patchedSources,
  RUNS_MAX,
} from '../../support/mutants/agreement-mutants.ts';
import { isDefaultSeed, isThorough, runs, SEED, sample } from '../../support/effort.ts';

const timeout = 600_000;

/** As one bundle, the simulation runs much faster than through the test runner's imports. */
const bundled = await loadMutant({ rule: 'none', profile: 'mixed', patches: [] });

async function passing(profile: string, count: number, seed = SEED * 1_000): Promise<ReadonlyMap<string, number>> {
  const report = await bundled.simulateAgreement({ seed, runs: count, profile });
  if (report.failures.length > 0) expect.fail(formatAgreementReport(report));
  expect(report.runs).toBe(count);
  return report.counts;
}

test('every invariant holds under random faults', { timeout }, async () => {
  const counts = new Map([
    ...(await passing('storm', runs(isThorough ? 20 : 3))),
    ...(await passing('mixed', runs(isThorough ? 8 : 1))),
    ...(await passing('leaves', runs(1))),
    ...(await passing('wan', runs(1))),
  ]);
  const reached = ['histories checked', 'key calls: done', 'leaf views checked', 'leaf views compared with the table'];
  if (isThorough) {
    reached.push(...FAULTS.map((fault) => `fault: ${fault}`), 'competing bootstraps', 'unsynced writes lost');
    reached.push('answers: forgotten', 'answers: lost', 'key calls: unknown', 'key calls: refused', 'dead letters');
    reached.push('grants lost while in use', 'voters succeeded', 'recover succeeded');
  }
  if (isDefaultSeed) expect(reached.filter((name) => !counts.has(name))).toEqual([]);
});

test.each(AGREEMENT_PROFILES.filter((profile) => !/^(mixed|storm|leaves|wan)$/.test(profile)))(
  'scenario %s',
  { timeout },
  async (profile) => {
    await passing(profile, runs(0.25));
  },
);

test.each(['retries', 'lagging-member'])('a seed gives the same run of %s each time', async (profile) => {
  const { counts } = await simulateAgreement({ seed: SEED, runs: 1, profile });
  expect(await passing(profile, 1, SEED)).toEqual(counts);
});

describe('mutants: removing a rule is detected', () => {
  test('each rule has a mutant that applies to the source', () => {
    const text = readFileSync(new URL('../../../docs/internals/RULES.md', import.meta.url), 'utf8');
    const rules = Array.from(text.matchAll(/^\| `agreed-([a-z]+)` /gm), ([, rule]) => rule);
    expect(rules).toHaveLength(31);
    expect(new Set(AGREEMENT_MUTANTS.map(({ rule }) => rule))).toEqual(new Set(rules));
    for (const mutant of AGREEMENT_MUTANTS) expect(patchedSources(mutant).size).toBeGreaterThan(0);
  });

  test.each(sample(AGREEMENT_MUTANTS).map((each) => [each.rule, each] as const))(
    'agreed-%s',
    { timeout },
    async (_, mutant) => {
      const mutated = await loadMutant(mutant);
      const report = await mutated.simulateAgreement({ seed: 1, runs: RUNS_MAX, profile: mutant.profile });
      const [failure] = report.failures;
      expect(failure, 'The mutant survived.').toBeDefined();
      // A mutant that only crashes does not count.
      expect(failure?.code).not.toMatch(/Crashed|Malformed|Stuck/);
      expect(mutated.formatAgreementReport(report)).toContain(
        `--seed ${failure?.seed} --runs 1 --profile ${mutant.profile}`,
      );
      await passing(mutant.profile, 1, failure?.seed);
    },
  );

  test('the linearizability check alone notices a write that is executed twice', { timeout }, async () => {
    const { patches } = AGREEMENT_MUTANTS.find(({ rule }) => rule === 'floor') as AgreementMutant;
    const withoutLedger = ['testing/agreement/ledger', 'hasIslands = false', 'hasIslands = true'] as const;
    const withoutCount = ['testing/agreement/workload', 'count > done + unknown', 'false'] as const;
    const all = [...patches, withoutLedger, withoutCount];
    const mutated = await loadMutant({ rule: 'floor', profile: 'retries', patches: all });
    const { failures } = await mutated.simulateAgreement({ seed: 1, runs: RUNS_MAX, profile: 'retries' });
    expect(failures.map(({ code }) => code)).toEqual(['NotLinearizable']);
  });
});
