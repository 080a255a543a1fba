/** The laws of `testApp` on random stories. With seed 1, they follow those of app-laws.test.ts. */
import { beforeEach, expect, test, vi } from 'vitest';
import { loadMutants } from '../../support/mutants/app-mutants.ts';
import { APP_SETTINGS, FIRST_STORY_COUNT, isWholeBoard } from '../../support/test-app/app-settings.ts';
import { isDefaultSeed, isThorough, runs, SEED } from '../../support/effort.ts';
import { excuse } from '../../support/test-app/excuses.ts';

/** As one bundle, the app runs much faster than through the test runner's imports. */
const { testBoard } = (await loadMutants([]))();

// The previous version warns about each card whose state it does not know.
beforeEach(() => void vi.spyOn(console, 'warn').mockImplementation(() => {}));

/** Plays each story, also after a new one that has met a known fault. Returns the names of what the others have reached. */
async function playStories(options: Parameters<typeof testBoard>[0], first: number, count: number): Promise<string[]> {
  if (count === 0) return [];
  try {
    return Object.keys((await testBoard(options, { seed: first, runs: count })).counts);
  } catch (error) {
    const { knownFault, seed = first } = (error as { facts?: { knownFault?: string; seed?: number } }).facts ?? {};
    if (knownFault === undefined || isDefaultSeed) throw error;
    excuse(knownFault);
    const before = await playStories(options, first, seed - first);
    return [...before, ...(await playStories(options, seed + 1, first + count - seed - 1))];
  }
}

test.each(APP_SETTINGS)('every law holds in %s', { timeout: 1_200_000 }, async (_, options, count) => {
  const storyCount = Math.max(1, runs(count) - FIRST_STORY_COUNT);
  const reached = await playStories(options, SEED * 1_000 + FIRST_STORY_COUNT, storyCount);
  // All of a new seed's few stories may meet a known fault.
  const expected = isDefaultSeed || reached.length > 0 ? ['batches written'] : [];
  if (isDefaultSeed && isThorough && isWholeBoard(options))
    expected.push('undos of certain steps', 'crashes', 'devices lost', 'changes of rights', 'action type');
  expect(expected.filter((name) => !reached.includes(name))).toEqual([]);
});

test('a story with scripts plays the same way twice, also where members forward requests', {
  timeout: 1_200_000,
}, async () => {
  const play = () =>
    testBoard(
      { hasScripts: true, space: 'team:7', members: 4, faults: ['outage'] },
      { seed: SEED, runs: 1, steps: 20 },
    );
  expect(await play()).toEqual(await play());
});

test('closing an app while its storage is full for a long time is no failure, and loses no write', async () => {
  const story = { seed: 403_303_004, runs: 1, replay: [23, 24, 25] };
  const { counts } = await testBoard({ tabs: 2, hasRedo: true, faults: ['storage'] }, story);
  expect(counts).toMatchObject({ closes: 1, 'batches accepted': 1 });
});

test('an addition to a stock need not be listed as unsaved if its own device has deleted the row', async () => {
  const story = { seed: 100_146, runs: 1, replay: [11, 16] };
  expect((await testBoard({ stocks: 'deleted', hasRules: false }, story)).counts).toMatchObject({ 'action relist': 2 });
});

test("a device gets back its addition to a deleted row's stock", async () => {
  const story = { seed: 403_303_002, runs: 1, replay: [19, 21, 31, 38] };
  expect((await testBoard({ stocks: 'deleted', hasRules: false }, story)).counts).toMatchObject({
    'action restock': 1,
  });
});

test('a returning member without rules may check the stocks of several batches at once', async () => {
  const story = { seed: 300_022, runs: 1, replay: [3, 4, 9, 10, 15, 16, 17, 18] };
  const report = await testBoard({ stocks: 'deleted', hasRules: false, members: 2, faults: ['outage'] }, story);
  expect(report).toMatchObject({ counts: { 'action relist': 4 }, excused: { F106: 1 } });
});

test('a restored value outlives several refused writes, also on a member that has the tombstone of its undo', async () => {
  const story = { seed: 106_134_002, runs: 1, replay: Array.from({ length: 40 }, (_, i) => i + 1) };
  expect((await testBoard({ space: 'team:7', members: 3 }, story)).counts['batches refused']).toBe(4);
});

test("a script may skip a value that the member's view still holds back", async () => {
  const story = { seed: 542_460, runs: 1, replay: [5, 9, 13, 14] };
  const { counts } = await testBoard({ hasScripts: true, space: 'team:7', members: 4, faults: ['outage'] }, story);
  expect(counts).toMatchObject({ 'rows confirmed': 1 });
});

test('a reset that has seen the first compensating value of a counter cancels the second', async () => {
  const story = { seed: 795_113_002, runs: 1, replay: [2, 5, 6, 16, 18, 19, 20, 22, 25, 40] };
  expect((await testBoard({ members: 3 }, story)).counts['batches refused']).toBe(3);
});

test('a batch that has closed its own commit counts as durable with that commit', async () => {
  const story = { seed: 300_458_002, runs: 1, replay: [9, 22, 36, 38] };
  expect((await testBoard({ trash: 'none' }, story)).counts).toMatchObject({ crashes: 1 });
});

test('a saved row is listed although its device was offline when an earlier delete of its parent arrived', async () => {
  const story = { seed: 1_410_800_002, runs: 1, replay: [7, 21, 32, 33, 34] };
  expect((await testBoard({ relations: 'all', hasRules: false }, story)).excused).toEqual({});
});

test('a row can be inserted over the stock that a recount has given a deleted row', async () => {
  const story = { seed: 1_656_856_002, runs: 1, replay: [27, 40] };
  const report = await testBoard({ stocks: 'deleted', tabs: 2, hasRedo: true }, story);
  expect(report).toMatchObject({ counts: { 'batches accepted': 6 } });
});

test("a delete that hides a compensating flag spares another user's flag with the same bytes", async () => {
  const story = { seed: 1_309_931_003, runs: 1, replay: [17, 20, 25, 31, 33] };
  expect((await testBoard({}, story)).excused).toEqual({});
});
