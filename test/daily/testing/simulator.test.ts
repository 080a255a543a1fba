/** The simulator on random schedules. In `npm run test:daily`, they and the scripts must reach every fault and branch. */
import { describe, expect, test } from 'vitest';
import { SimulatedDisk } from '../../../src/testing/core/disk.ts';
import { formatFailure, formatReport, BRANCHES, simulate } from '../../../src/testing/core/simulate.ts';
import { FAULTS, formatSchedule, parseSchedule } from '../../../src/testing/core/schedule.ts';
import { PROFILE_NAMES } from '../../../src/testing/core/profiles.ts';
import { randomSchedule } from '../../../src/testing/core/random-schedule.ts';
import { runSchedule } from '../../../src/testing/core/run.ts';
import { SCRIPTS } from '../../../src/testing/core/scripts.ts';
import { shrink } from '../../../src/testing/core/shrink.ts';
import { testConvergence } from '../../../src/testing/index.ts';
import { isDefaultSeed, isThorough, runs, SEED } from '../../support/effort.ts';
import { excuseAll } from '../../support/test-app/excuses.ts';

/** A schedule takes about 40 ms. */
const RANDOM_RUNS = runs(isThorough ? 400 : 60);
/** The branches of the guard come up once in a thousand schedules, but once in thirty of the profile `rot`. */
const ROT_RUNS = isThorough ? runs(40) : 0;
/** Only the profiles `large` and `larger` have these faults. */
const OF_LARGE_CLUSTERS: readonly string[] = ['pause-neighbours', 'starve'];

describe('random schedules', () => {
  test(`keep all invariants, in ${RANDOM_RUNS} runs`, { timeout: 500 * RANDOM_RUNS + 60_000 }, () => {
    const rot = Array.from({ length: ROT_RUNS }, (_, i) => randomSchedule(SEED + i, 'rot'));
    const report = excuseAll(simulate({ seed: SEED, runs: RANDOM_RUNS, kept: [...SCRIPTS, ...rot] }));
    console.log(formatReport(report));
    expect(report.failures.map(formatFailure).join('\n')).toBe('');
    const missing = [...FAULTS, ...BRANCHES].filter(
      (name) => !report.counts.get(name) && !OF_LARGE_CLUSTERS.includes(name),
    );
    if (isThorough && isDefaultSeed) expect(missing).toEqual([]);
  });

  // aged.test.ts has the long profiles. `larger` takes minutes, and differs from `large` only in its size.
  test.each(PROFILE_NAMES.filter((name) => !name.startsWith('aged') && name !== 'larger'))(
    'of profile %s are the same for the same seed',
    (profile) => {
      const schedule = randomSchedule(7, profile);
      expect(randomSchedule(7, profile)).toEqual(schedule);
      const first = runSchedule(schedule);
      const again = runSchedule(parseSchedule(formatSchedule(schedule)));
      expect(again).toEqual(first);
    },
  );
});

describe('the simulator itself', () => {
  const text = (bytes: Uint8Array | undefined): string | undefined => bytes && new TextDecoder().decode(bytes);
  const bytes = (value: string): Uint8Array => new TextEncoder().encode(value);

  test('a crashed disk keeps all durable batches, and at most a prefix of the others', () => {
    for (const kept of [0, 1, 2]) {
      const disk = new SimulatedDisk();
      disk.put('ra', bytes('1'));
      disk.put('rb', bytes('1'));
      disk.commit();
      disk.sync();
      disk.put('ra', bytes('2'));
      disk.delete('rb');
      disk.commit();
      disk.put('ra', bytes('3'));
      disk.commit();
      disk.put('ra', bytes('never closed'));
      const backup = disk.backup();
      disk.crash(kept);
      expect([text(disk.get('ra')), text(disk.get('rb'))]).toEqual(
        [
          ['1', '1'],
          ['2', undefined],
          ['3', undefined],
        ][kept],
      );
      expect([text(backup.get('ra')), text(backup.get('rb'))]).toEqual(['1', '1']);
    }
  });

  test('shrinking keeps the steps that cause the failure', () => {
    const schedule = randomSchedule(1, 'mixed');
    const writes = schedule.steps.filter((step) => step.do === 'write').length;
    const shrunk = shrink(schedule, ({ steps }) => steps.filter((step) => step.do === 'write').length === writes);
    expect(shrunk.steps).toHaveLength(writes);
    expect(shrunk.steps.every((step) => step.do === 'write')).toBe(true);
  });

  test('an invalid schedule is refused', () => {
    expect(() => parseSchedule('{"format":2}')).toThrow(expect.objectContaining({ code: 'InvalidSchedule' }));
    expect(() => parseSchedule('nonsense')).toThrow(expect.objectContaining({ code: 'InvalidSchedule' }));
  });
});

describe('testConvergence', () => {
  test('passes an app that converges and keeps its invariant', () => {
    const report = testConvergence({
      seed: SEED,
      runs: 50,
      actions: {
        add: (store, random) => store.set('tags').add(random.int(3)),
        remove: (store, random) => store.set('tags').remove(random.int(3)),
        count: (store) => store.counter('visits').add(1),
      },
      read: (store) => ({ tags: [...store.set('tags')], visits: store.counter('visits').get() }),
      invariant: ({ visits }) => visits >= 0,
    });
    expect(report.runs).toBe(50);
  });

  test('finds an invariant that holds on every replica but breaks after a merge', () => {
    const withdraw = (): unknown =>
      testConvergence({
        seed: 1,
        actions: {
          deposit: (store) => {
            if (store.counter('account').get() < 3) store.counter('account').add(3);
          },
          withdraw: (store) => {
            if (store.counter('account').get() >= 3) store.counter('account').subtract(3);
          },
        },
        read: (store) => store.counter('account').get(),
        invariant: (balance) => balance >= 0 || `the account is overdrawn: ${balance}`,
      });
    expect(withdraw).toThrow(expect.objectContaining({ code: 'NotConverged' }));
    expect(withdraw).toThrow(/the account is overdrawn[^]*To reproduce: testConvergence\(\{ seed: /);
  });
});

test('lists converge', () => {
  const report = testConvergence({
    actions: {
      push: (store, random) => store.list('todo').push(random.int(100)),
      insert: (store, random) => store.list('todo').insert(random.int(5), random.int(100)),
      delete: (store, random) => store.list('todo').delete(random.int(5)),
      move: (store, random) => store.list('todo').length > 0 && store.list('todo').move(0, random.int(5)),
      rename: (store, random) => store.list('todo').at(random.int(5))?.map().set('title', random.int(9)),
    },
    read: (store) => [...store.list('todo')],
    runs: runs(60),
    seed: 1,
  });
  expect(report.runs).toBeGreaterThan(0);
});
