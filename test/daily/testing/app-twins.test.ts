/** Law 15 of `testApp` on random stories, in every setting. */
import { beforeEach, expect, test, vi } from 'vitest';
import { excuseOf } from '../../../src/testing/kit/excuses.ts';
import { bundleMutants } from '../../support/mutants/bundled-mutants.ts';
import { isDefaultSeed, runs, SEED } from '../../support/effort.ts';
import { excuse, excuseAll } from '../../support/test-app/excuses.ts';
import type * as twins from '../../support/test-app/twin-settings.ts';

const timeout = 1_200_000;
/** As one bundle, the apps run much faster than through the test runner's imports. */
const { TWIN_SETTINGS } = (await bundleMutants<typeof twins, never>('test/support/test-app/twin-settings.ts', []))();

// The previous version warns about each card whose state it does not know.
beforeEach(() => void vi.spyOn(console, 'warn').mockImplementation(() => {}));

/** Returns the counts of one story. They are empty if it is a new one, and fails by a known fault. */
async function countsOf(
  play: (typeof TWIN_SETTINGS)['trash'],
  seed: number,
): Promise<Readonly<Record<string, number>>> {
  try {
    return excuseAll(await play({ seed, runs: 1 })).counts;
  } catch (error) {
    const { knownFault } = (error as { facts?: { knownFault?: string } }).facts ?? {};
    if (knownFault === undefined || isDefaultSeed) throw error;
    excuse(knownFault);
    return {};
  }
}

test.each(Object.entries(TWIN_SETTINGS))('a restore ends like a restart: %s', { timeout }, async (_, play) => {
  const reached: string[] = [];
  // A story may have written nothing after its backup. Then up to nine more are played.
  const isDone = (run: number) => run >= runs(1) + (reached.includes('records that the backup lacks') ? 0 : 9);
  for (let run = 0; !isDone(run); run++) reached.push(...Object.keys(await countsOf(play, SEED + 1 + run)));
  expect(reached).toContain('records that the backup lacks');
  if (isDefaultSeed) expect(reached).toContain('restores compared');
});

test('law 15 reports the known fault F79: an offline delete misses a value that a lost member has rewritten', {
  timeout,
}, async () => {
  const story = { seed: 5, runs: 1, replay: [8, 12, 25, 30, 33] };
  await expect(TWIN_SETTINGS['relations without undo'](story)).rejects.toMatchObject({
    facts: { violation: 'Law15', knownFault: 'F79' },
    message: expect.stringContaining("tasks/e.code is '', but nothing after a restart"),
  });
});

test('law 15 names F79 if a note outlives its folder, because lost members had refused its move', {
  timeout,
}, async () => {
  const story = { seed: 1_309_932, runs: 1, replay: [2, 4, 6, 8, 9, 13, 14, 17, 23, 24, 26] };
  await expect(TWIN_SETTINGS.trash(story)).rejects.toMatchObject({ facts: { violation: 'Law15', knownFault: 'F79' } });
});

test('law 15 excuses F138: without a window, a card is accepted although lost members had locked the board', {
  timeout,
}, async () => {
  const story = { seed: 1_656_857, runs: 1, replay: [16, 22, 35, 36] };
  const { counts } = await TWIN_SETTINGS['board in two tabs'](story);
  expect(counts).toMatchObject({ [excuseOf('F138')]: 1 });
});

test('a stock that lost members have sold out shows no overdraft after the restore', { timeout }, async () => {
  const story = { seed: 1_958_418, runs: 1, replay: [3, 4] };
  const { counts } = await TWIN_SETTINGS['stocks in a space of two members'](story);
  expect(counts['restores compared']).toBe(1);
});

test('a story of a restore plays the same way twice', { timeout }, async () => {
  const play = () => TWIN_SETTINGS['board in two tabs']({ seed: SEED, runs: 1, steps: 20 });
  expect(await play()).toEqual(await play());
});
