/** The laws of `testApp` on fixed stories, in the settings that test/full/testing/app-laws.test.ts leaves out. */
import { beforeEach, test, vi } from 'vitest';
import { loadMutants } from '../../support/mutants/app-mutants.ts';
import { APP_SETTINGS } from '../../support/test-app/app-settings.ts';
import { checkFirstStories, isInFullTier } from '../../support/test-app/first-stories.ts';

const { testBoard } = (await loadMutants([]))();
const settings = APP_SETTINGS.filter((setting) => !isInFullTier(setting));

// The previous version warns about each card whose state it does not know.
beforeEach(() => void vi.spyOn(console, 'warn').mockImplementation(() => {}));

test.each(settings)('every law holds in %s', { timeout: 1_200_000 }, (_, options) =>
  checkFirstStories(testBoard, options),
);
