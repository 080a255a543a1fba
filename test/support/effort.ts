/**
 * How much the randomized tests try, and from which seed. vitest.config.ts sets both for each command (docs/internals/TESTING.md).
 * The same effort and seed give the same cases on every machine.
 */
const FULL_EFFORT = 2;

/** 1 in `npm test`, 2 in `npm run test:full` and `test:daily`. */
export const EFFORT = Number(process.env['HEARSAY_TEST_EFFORT'] ?? 1);
if (!(EFFORT > 0)) throw new RangeError('HEARSAY_TEST_EFFORT must be a number above 0');

/** The seed of every random choice in a test. `npm run test:seeds` and `test:explore` pick a new one. */
export const SEED = Number(process.env['HEARSAY_TEST_SEED'] ?? 1);
if (!Number.isSafeInteger(SEED) || SEED < 0) throw new RangeError('HEARSAY_TEST_SEED must be a whole number');

/** Guards assertions that random runs have reached a rare fault or branch. Another seed may miss it by chance. */
export const isDefaultSeed = SEED === 1;

/** Guards scenarios that take about ten seconds or more. A run at effort 1 skips them. */
export const isThorough = EFFORT >= FULL_EFFORT;

/** The number of runs of a property: `count` at effort 1. */
export const runs = (count: number): number => Math.ceil(count * EFFORT);

/** All of `items` in a thorough run. Otherwise a tenth for each unit of effort, chosen by the seed. */
export function sample<Item>(items: readonly Item[]): Item[] {
  return items.filter((_, i) => isThorough || (i * 7 + SEED) % 10 < EFFORT);
}
