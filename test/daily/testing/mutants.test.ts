/**
 * Mutation tests of the simulator. Each mutant removes one rule of docs/internals/RULES.md from the source, and the
 * simulator must find a failing schedule, among the saved ones or at random within a small budget. The first failure
 * must be the one that the mutant names.
 *
 * A run at effort 1 tries a tenth of the mutants, `npm run test:daily` all of them. support/mutants/mutant-catchers.json names the schedule to
 * run first for each mutant. It only saves time: if that schedule passes, the other kept ones run, then random ones.
 *
 * A rule whose mutant survives is either not tested or not needed; both are worth knowing.
 */
import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import type { Schedule } from '../../../src/testing/core/schedule.ts';
import { bundleSources } from '../../support/mutants/bundled-mutants.ts';
import type * as simulator from '../../support/mutants/mutated-simulator.ts';
import { MUTANTS, type Mutant } from '../../support/mutants/mutants.ts';
import { KEPT } from '../../support/replicas/schedules.ts';
import { isThorough, runs, sample } from '../../support/effort.ts';
import { switchedSources } from '../../support/mutants/switched-sources.ts';

/** Random schedules in which a mutant has to be noticed, at most. The slowest needs about a third of them. */
const RUNS_MAX = 3_000;
const FIRST_SEED = 1_000_000;

/** By mutant: the name of a script, or a path below test/schedules. */
const CATCHERS = JSON.parse(
  readFileSync(new URL('../../support/mutants/mutant-catchers.json', import.meta.url), 'utf8'),
) as Readonly<Record<string, string>>;

/** The scripts and the kept schedules, by the names that `CATCHERS` uses. */
const byName = (scripts: readonly Schedule[]): Map<string | undefined, Schedule> =>
  new Map([...scripts.map((script) => [script.name, script] as const), ...KEPT]);

/** Throws if a patch does not apply to the current source. */
const simulatorWith = await bundleSources<typeof simulator, Mutant>(
  'test/support/mutants/mutated-simulator.ts',
  MUTANTS,
  switchedSources(MUTANTS),
);

/** The first takes long. For the second, uploads have a mechanism and a mutant of their own. In the third, they wait. */
const SCRIPTS_WITHOUT_UPLOADS = [
  'megabytes of offline batches are each allowed or refused whole',
  'the members of a leaf take turns to refuse a reset, so nobody counts it twice',
  'a value that one member has accepted is removed when another refuses its overwrite early in a round',
];

/** The values of `isUploading` with which a mutant of write rules must be noticed. A seed holds for one of them. */
function modesOf({ ruled, isUploading }: Mutant): boolean[] {
  if (isUploading) return [true];
  return typeof ruled === 'string' && !SCRIPTS_WITHOUT_UPLOADS.includes(ruled) ? [false, true] : [false];
}

describe('mutants: removing a rule is detected', () => {
  test.each(sample(MUTANTS))('$rule: $without', { timeout: 120_000 }, (mutant) => {
    const { ruled } = mutant;
    if (ruled !== undefined) {
      const { runRuleScript, simulateRules, simulateUploads } = simulatorWith(mutant);
      const run = (isUploading: boolean): unknown => {
        if (typeof ruled === 'string') return runRuleScript(ruled, 1, { isUploading });
        return isUploading ? simulateUploads(ruled) : simulateRules(ruled, { isUploading });
      };
      for (const isUploading of modesOf(mutant))
        expect(() => run(isUploading), `isUploading: ${isUploading}`).toThrow(
          expect.objectContaining({ code: mutant.failure }),
        );
      return;
    }
    const { simulate, SCRIPTS } = simulatorWith(mutant);
    const schedules = byName(SCRIPTS);
    const catcher = schedules.get(CATCHERS[`${mutant.rule}: ${mutant.without}`]);
    const kept = [...new Set([...(catcher === undefined ? [] : [catcher]), ...schedules.values()])];
    const report = simulate({ seed: FIRST_SEED, runs: RUNS_MAX, kept, profile: mutant.profile, isShrinking: false });
    expect(report.failures.map(({ code }) => code)).toEqual([mutant.failure]);
  });

  test.runIf(isThorough)('the same schedules pass without a mutant', () => {
    const { simulate, SCRIPTS } = simulatorWith();
    const kept = [...byName(SCRIPTS).values()];
    const report = simulate({ seed: FIRST_SEED, runs: runs(20), kept });
    expect(report.failures.map(({ message }) => message)).toEqual([]);
  });
});
