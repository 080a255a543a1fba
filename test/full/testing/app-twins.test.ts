/** Law 15 of `testApp`, on short stories that are the same for every seed. The daily tier has all settings. */
import { beforeEach, expect, test, vi } from 'vitest';
import { testApp } from '../../../src/testing/app/test-app.ts';
import { bundleMutants, type Patch } from '../../support/mutants/bundled-mutants.ts';
import type * as twins from '../../support/test-app/twin-settings.ts';

const timeout = 600_000;
const WITHOUT_WINDOW = {
  patches: [['testing/app/twins/members', '{ copies, recovery }', '{ copies }']] satisfies Patch[],
};
const KEEPS_NOTHING = {
  patches: [['core/sync/author-wait', 'peer.behind.minus(this.#givenUp.dots)', 'new Clock()']] satisfies Patch[],
};
const load = await bundleMutants<typeof twins, typeof WITHOUT_WINDOW>('test/support/test-app/twin-settings.ts', [
  WITHOUT_WINDOW,
  KEEPS_NOTHING,
]);

// The previous version warns about each card whose state it does not know.
beforeEach(() => void vi.spyOn(console, 'warn').mockImplementation(() => {}));

test.each(['board with prefixes', 'trash'] as const)('a restore ends like a restart: %s', { timeout }, async (name) => {
  const { counts } = await load().TWIN_SETTINGS[name]({ seed: 2, runs: 1, steps: 24 });
  expect(counts['restores compared']).toBe(1);
  expect(counts['records that the backup lacks']).toBeGreaterThan(0);
});

test("without the window, law 15 fails because a member's row stays on the devices, and prints the story", {
  timeout,
}, async () => {
  const story = { seed: 1, runs: 1, replay: [6] };
  await load().TWIN_SETTINGS.tasks(story);
  await expect(load(WITHOUT_WINDOW).TWIN_SETTINGS.tasks(story)).rejects.toMatchObject({
    facts: { violation: 'Law15', seed: 1, replay: [6] },
    message: expect.stringMatching(/has unsent writes[^]*takes a backup[^]*a script: batch[^]*the cluster is restored/),
  });
});

test("[history-kept] law 15 fails if devices revert a member's row before the window opens", { timeout }, async () => {
  await expect(load(KEEPS_NOTHING).TWIN_SETTINGS.tasks({ seed: 1, runs: 1, replay: [6] })).rejects.toMatchObject({
    facts: { violation: 'Law15' },
    message: expect.stringContaining('the cluster is restored without a recovery window'),
  });
});

const likes = { scenario: 'restore', collections: {}, users: { ann: {} }, seed: 1, steps: 6 } as const;

test('an action that plays differently in the second run is reported as such', { timeout }, async () => {
  let count = 0;
  const report = testApp({ ...likes, replay: [1], actions: { like: ({ space }) => space.counter('n').add(++count) } });
  await expect(report).rejects.toMatchObject({ facts: { violation: 'Unrepeatable' } });
});

test.each([{ scenario: 'flood' as 'restore' }, { faults: ['outage'] as const }])('%j is refused', async (options) => {
  const report = testApp({ ...likes, ...options, actions: { like: ({ space }) => space.counter('n').add(1) } });
  await expect(report).rejects.toMatchObject({ code: 'InvalidOption' });
});
