/** Whatever ends a simulated run, the report names the seed and says how to repeat it. */
import { expect, test } from 'vitest';
import { formatReport, simulate } from '../../../src/testing/core/simulate.ts';
import { randomSchedule } from '../../../src/testing/core/random-schedule.ts';
import type { Schedule } from '../../../src/testing/core/schedule.ts';
import { testAgreement, testApp, testConvergence } from '../../../src/testing/index.ts';
import { formatSeries, runSeries } from '../../../src/testing/kit/series.ts';
import { Timeline } from '../../../src/testing/kit/timeline.ts';

const rejectUnhandled = (): void => void Promise.reject(new Error('Nobody waits.'));

test('a crash of the simulator is shrunk and reported like a violation', () => {
  const broken = { do: 'explode', node: 0 };
  const schedule = { ...randomSchedule(7), steps: [{ do: 'heal' }, broken] } as unknown as Schedule;
  const report = simulate({ seed: 1, runs: 0, kept: [schedule] });
  expect(report.failures).toMatchObject([{ code: 'Crashed', shrunk: { steps: [broken] } }]);
  expect(formatReport(report)).toMatch(/FAILED: Crashed[^]*seed 7[^]*To reproduce: hearsay simulate --schedule </);
});

test('only a random schedule is repeated by its seed', () => {
  const create = () => {
    throw new Error('No replica.');
  };
  const kept = [randomSchedule(1), { ...randomSchedule(2), name: 'named' }];
  const report = simulate({ seed: 7, runs: 1, profile: 'stocks', kept, create, failuresMax: 3, isShrinking: false });
  expect(report.failures.map(({ command }) => command)).toEqual([
    'hearsay simulate --schedule <the file of this schedule>',
    'hearsay simulate --schedule <the file of "named">',
    'hearsay simulate --seed 7 --runs 1 --profile stocks',
  ]);
});

test.each([
  ['throws something that is no error', () => Promise.reject(undefined)],
  ['leaves a rejection unhandled', rejectUnhandled],
])('a series names the run that %s', async (_, crash) => {
  const create = (seed: number) => {
    const timeline = new Timeline();
    return { seed, timeline, run: (main: () => Promise<void>) => timeline.run(main) };
  };
  const listenerCount = process.listenerCount('unhandledRejection');
  const report = await runSeries(
    { seed: 5, runs: 4 },
    { create, profileOf: () => 'one', profiles: { one: async ({ seed }) => (seed === 7 ? crash() : undefined) } },
  );
  expect(formatSeries(report, '--spaces')).toMatch(
    /Crashed[^]*hearsay simulate --spaces --seed 7 --runs 1 --profile one/,
  );
  expect(process.listenerCount('unhandledRejection')).toBe(listenerCount);
});

test('testConvergence names the seed of an error outside the functions of the app', () => {
  const unstorable = (): never => Symbol('value') as never;
  expect(() => testConvergence({ seed: 7, actions: { idle: () => {} }, read: unstorable })).toThrow(
    '{ seed: 7, runs: 1',
  );
});

test('testAgreement names the seed of an unhandled rejection', async () => {
  const run = testAgreement({
    seed: 7,
    durationMs: 600,
    setup: () => 0,
    processes: { rejectUnhandled },
    invariant: () => true,
  });
  await expect(run).rejects.toThrow(/Nobody waits[^]*seed: 7, runs: 1/);
});

test('testApp names the seed of an unhandled rejection', async () => {
  const run = testApp({ seed: 7, steps: 4, collections: {}, users: { ann: {} }, actions: { rejectUnhandled } });
  await expect(run).rejects.toThrow(/Nobody waits[^]*seed: 7, runs: 1, replay: \[\d\]/);
});
