/**
 * The laws of `testApp`, on an app that uses all of hearsay's features together. These stories are the same for every
 * seed and effort. app-stories.test.ts has more.
 */
import { beforeEach, expect, test, vi } from 'vitest';
import { loadMutants } from '../../support/app-mutants.ts';
import { APP_SETTINGS, FIRST_STORY_COUNT, isWholeBoard } from '../../support/app-settings.ts';
import { RECORDED_STORIES } from '../../support/recorded-stories.ts';

const timeout = 1_200_000;
const boardWith = await loadMutants(RECORDED_STORIES);

// The previous version warns about each card whose state it does not know.
beforeEach(() => void vi.spyOn(console, 'warn').mockImplementation(() => {}));

test.each(APP_SETTINGS)('every law holds in %s', { timeout }, async (_, options) => {
  const { counts } = await boardWith().testBoard(options, { seed: 1_000, runs: FIRST_STORY_COUNT });
  expect(counts['batches accepted']).toBeGreaterThan(0);
  if (options.stocks) expect(counts['takes refused while enough was left']).toBeGreaterThan(0);
  else if (options.hasScripts) expect(counts['rows confirmed']).toBeGreaterThan(0);
  if (options.trash === 'all') expect(counts['purges by members']).toBeGreaterThan(0);
  if (!isWholeBoard(options)) return;
  const expected = ['saves of shown rows', 'times offline'];
  if (options.hasRules !== false) expected.push('batches refused');
  if (options.spaces) expected.push('spaces closed');
  if (options.tabs) expected.push('batches forwarded', 'leaders died', 'quorums confirmed');
  if (options.faults?.includes('outage')) expected.push('members stopped');
  for (const name of expected) expect(counts[name], name).toBeGreaterThan(0);
});

test.each(RECORDED_STORIES.map((story) => [story.name, story] as const))('%s', { timeout }, async (_, story) => {
  const { options, seed, replay, law } = story;
  await boardWith().testBoard(options, { seed, replay });
  const mutated = boardWith(story).testBoard(options, { seed, replay });
  await expect(mutated, 'The story no longer finds its bug.').rejects.toMatchObject({ facts: { violation: law } });
});
