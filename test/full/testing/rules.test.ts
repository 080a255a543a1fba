/** Write rules in the simulator. mutants.test.ts checks that these runs notice each broken law. */
import { describe, expect, test } from 'vitest';
import {
  RULE_SCRIPT_NAMES,
  runRuleScript,
  simulateRules,
  simulateUploads,
  UPLOAD_SCRIPT_NAMES,
} from '../../support/rules/scripts.ts';
import { isDefaultSeed, runs, SEED } from '../../support/effort.ts';

/** Seeds that once failed. */
const KEPT = [85, 314, 439];

describe.each([
  ['leaves that upload', true],
  ['leaves without a history', false],
])('with %s', (_, isUploading) => {
  test.each(RULE_SCRIPT_NAMES)('%s', { timeout: 60_000 }, (name) => {
    expect(() => runRuleScript(name, 1, { isUploading })).not.toThrow();
  });

  test('the laws hold when a disk is restored from a backup', { timeout: 300_000 }, () => {
    for (const seed of [39, 251, 1_552_163_001, ...Array.from({ length: runs(4) }, (_, at) => 1_000 * (SEED - 1) + at)])
      expect(() => simulateRules(seed, { isUploading, isRollingBack: true }), `seed ${seed}`).not.toThrow();
  });

  test('the laws hold in random runs', { timeout: 300_000 }, () => {
    const seeds = [...KEPT, ...Array.from({ length: runs(10) }, (_, at) => 1_000 * (SEED - 1) + at)];
    const refusedCounts = seeds.map((seed) => {
      try {
        return simulateRules(seed, { isUploading }).get('rules: refused') ?? 0;
      } catch (error) {
        throw new Error(`simulateRules(${seed}) failed.`, { cause: error });
      }
    });
    if (isDefaultSeed) expect(refusedCounts.filter((count) => count > 0).length).toBeGreaterThan(seeds.length / 2);
  });
});

test.each([910_064, 910_072])('a notice that the members have lost does not break a link (seed %i)', (seed) => {
  expect(() => simulateRules(seed, { isRollingBack: true })).not.toThrow();
});

describe('uploads', () => {
  test.each(UPLOAD_SCRIPT_NAMES)('%s', { timeout: 60_000 }, (name) => {
    expect(() => runRuleScript(name, 1)).not.toThrow();
  });

  test.each([5_365, 5_377, 1_862_978_002])(
    'a reset after a restart cancels what a refused reset has left (seed %i)',
    (seed) => {
      expect(() => simulateUploads(seed)).not.toThrow();
    },
  );

  test('offline batches are validated one by one, and arrive whole', { timeout: 300_000 }, () => {
    let refusedCount = 0;
    for (const seed of Array.from({ length: runs(20) }, (_, at) => 1_000 * (SEED - 1) + at))
      expect(() => (refusedCount += simulateUploads(seed).get('rules: refused') ?? 0), `seed ${seed}`).not.toThrow();
    expect(refusedCount).toBeGreaterThan(0);
  });
});
