/** Each law of `testApp` notices the faults that it is meant for. */
import { beforeEach, expect, test, vi } from 'vitest';
import type { HearsayError } from '../../../src/index.ts';
import { APP_MUTANTS, type AppMutant, loadMutants } from '../../support/mutants/app-mutants.ts';

const boardWith = await loadMutants(APP_MUTANTS);

// The previous version warns about each card whose state it does not know.
beforeEach(() => void vi.spyOn(console, 'warn').mockImplementation(() => {}));

const SEEDS_MAX = 30;
/** With `replay`, a failing story is not shrunk. */
const ALL_STEPS = Array.from({ length: 40 }, (_, i) => i + 1);

test.each(APP_MUTANTS)('$law fails if $fault', { timeout: 1_200_000 }, async (mutant) => {
  let story = { seed: mutant.seed, replay: mutant.replay };
  const violationWith = (active?: AppMutant): Promise<unknown> =>
    boardWith(active)
      .testBoard(mutant.options, story)
      .then(
        () => undefined,
        ({ facts }: HearsayError) => facts['violation'],
      );
  let violation = await violationWith(mutant);
  // If the short story has drifted, whole ones take its place.
  for (let seed = mutant.seed; violation === undefined && seed <= mutant.seed + SEEDS_MAX; seed++) {
    story = { seed, replay: ALL_STEPS };
    violation = await violationWith(mutant);
  }
  expect(violation).toBe(mutant.law);
  expect(await violationWith(), 'without the mutant').toBeUndefined();
});
