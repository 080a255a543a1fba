/** The simulator's profiles with many short leaf runs and idle leaves, and the aged store of the benchmarks. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { buildAgedStore, VISITS } from '../../../bench/storage/aged-store.ts';
import { open } from '../../../src/index.ts';
import { Feed } from '../../../src/core/replica/data/feed.ts';
import { formatSchedule, parseSchedule, type Schedule } from '../../../src/testing/core/schedule.ts';
import type { ProfileName } from '../../../src/testing/index.ts';
import { randomSchedule } from '../../../src/testing/core/random-schedule.ts';
import { runSchedule } from '../../../src/testing/core/run.ts';
import { simulate } from '../../../src/testing/core/simulate.ts';
import type { Step } from '../../../src/testing/core/schedule.ts';
import { EFFORT, isDefaultSeed, isThorough, SEED } from '../../support/effort.ts';

/** The effort of `npm run test:explore`. */
const EXPLORE_EFFORT = 20;

function expectInvariants(profile: ProfileName, runs: number, actorsEach: number): void {
  const { failures, counts } = simulate({ seed: SEED, runs, profile, kept: [], isShrinking: false });
  expect(failures.map((failure) => `${failure.code}: ${failure.message} ${failure.command}`)).toEqual([]);
  if (!isDefaultSeed) return;
  expect(counts.get('actor: begun')).toBeGreaterThanOrEqual(runs * actorsEach);
  for (const name of ['depart', 'watch', 'crash', 'session']) expect(counts.get(name), name).toBeGreaterThan(0);
}

describe('many short leaf runs beside idle leaves', () => {
  test('every invariant holds with 100 runs', () => expectInvariants('aged-small', isThorough ? 2 : 1, 100));

  test.runIf(EFFORT >= EXPLORE_EFFORT)('every invariant holds with 2,000 runs', { timeout: 1_800_000 }, () =>
    expectInvariants('aged', 1, 2_000),
  );

  test('a seed determines the schedule, which can be saved', () => {
    expect(parseSchedule(formatSchedule(randomSchedule(7, 'aged')))).toEqual(randomSchedule(7, 'aged'));
  });
});

describe('the steps of those profiles', () => {
  const { setup } = randomSchedule(1, 'aged-small');
  const scheduleOf = (...steps: Step[]): Schedule => ({
    format: 1,
    seed: 1,
    setup: { ...setup, members: 1, leaves: [null] },
    steps,
  });
  const write: Step = { do: 'write', node: 1, ops: [{ op: 'set', at: 'ax', value: 1 }] };
  const wait: Step = { do: 'wait', ms: 500 };
  const departure: Step[] = [
    { do: 'stop', node: 1 },
    { do: 'depart', node: 1 },
  ];

  test('a leaf departs only after a member has its writes', () => {
    const early = runSchedule(scheduleOf(write, ...departure));
    const late = runSchedule(scheduleOf(write, wait, ...departure));
    expect([early.failure, late.failure]).toEqual([null, null]);
    expect([early.counts.get('depart'), late.counts.get('depart')]).toEqual([undefined, 1]);
  });

  test('a feed that skips a change is caught', () => {
    const schedule = scheduleOf(wait, { do: 'watch', node: 0 }, write, wait, { do: 'watch', node: 0 });
    expect(runSchedule(schedule).failure).toBeNull();
    const silent = vi.spyOn(Feed.prototype, 'hasMore', 'get').mockReturnValue(false);
    onTestFinished(() => silent.mockRestore());
    expect(runSchedule(schedule).failure?.code).toBe('WatchMissed');
  });
});

test('a leaf syncs with a built aged store and reads its notes and its counter', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'hearsay-aged-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  await buildAgedStore(dir, 300);
  const member = await open({ dir, listen: { port: 0 } });
  onTestFinished(() => member.close());
  const leaf = await open({
    storage: 'memory',
    role: 'leaf',
    interests: ['u299/', VISITS],
    join: [member.address as string],
  });
  onTestFinished(() => leaf.close());
  await leaf.synced();
  expect([leaf.register('u299/note').get(), leaf.counter(VISITS).get()]).toEqual(['tea', 300]);
});
