/** The fixed stories of each setting of app-settings.ts. The two files named app-laws.test.ts divide the settings between them. */
import { expect } from 'vitest';
import { type APP_SETTINGS, FIRST_STORY_COUNT, isWholeBoard } from './app-settings.ts';
import type * as Board from './board-app.ts';

/** These run at every change. They take a few seconds each, and together use most features. */
const IN_FULL_TIER = new Set([
  'the default space',
  'a named space',
  'the default space of three members',
  'an app with relations, in two tabs with redo',
  'an app with a trash',
  'an app with a trash, on members alone',
  'an app with stocks',
]);

export const isInFullTier = ([name]: (typeof APP_SETTINGS)[number]): boolean => IN_FULL_TIER.has(name);

/** Checks the laws, and that the stories have reached what the setting is about. */
export async function checkFirstStories(testBoard: typeof Board.testBoard, options: Board.BoardOptions): Promise<void> {
  const { counts } = await testBoard(options, { seed: 1_000, runs: FIRST_STORY_COUNT });
  expect(counts[options.scenario === 'members' ? 'batches written' : 'batches accepted']).toBeGreaterThan(0);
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
}
