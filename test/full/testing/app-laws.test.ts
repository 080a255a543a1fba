/**
 * The laws of `testApp`, on an app that uses all of hearsay's features together. These stories are the same for every
 * seed and effort. test/daily/testing has the other settings, and more stories.
 */
import { beforeEach, expect, test, vi } from 'vitest';
import { loadMutants } from '../../support/mutants/app-mutants.ts';
import { APP_SETTINGS } from '../../support/test-app/app-settings.ts';
import { checkFirstStories, isInFullTier } from '../../support/test-app/first-stories.ts';
import { RECORDED_STORIES } from '../../support/test-app/recorded-stories.ts';

const timeout = 1_200_000;
const stories = RECORDED_STORIES.map(({ timing = [], patches, ...story }) => ({
  ...story,
  healthy: { patches: timing },
  mutant: { patches: [...timing, ...patches] },
}));
const boardWith = await loadMutants(stories.flatMap(({ healthy, mutant }) => [healthy, mutant]));

// The previous version warns about each card whose state it does not know.
beforeEach(() => void vi.spyOn(console, 'warn').mockImplementation(() => {}));

test.each(APP_SETTINGS.filter(isInFullTier))('every law holds in %s', { timeout }, (_, options) =>
  checkFirstStories(boardWith().testBoard, options),
);

test.each(stories.map((story) => [story.name, story] as const))('%s', { timeout }, async (_, story) => {
  const { options, seed, replay, law, healthy, mutant } = story;
  await boardWith(healthy).testBoard(options, { seed, replay });
  const mutated = boardWith(mutant).testBoard(options, { seed, replay });
  await expect(mutated, 'The story no longer finds its bug.').rejects.toMatchObject({ facts: { violation: law } });
});
