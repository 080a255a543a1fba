/** Stocks in the simulator. src/testing/core/stocks.ts and stock-checks.ts have the invariants. */
import { describe, expect, test } from 'vitest';
import { formatFailure, simulate } from '../../../src/testing/core/simulate.ts';
import { type RunResult, runSchedule } from '../../../src/testing/core/run.ts';
import type { Schedule, Step } from '../../../src/testing/core/schedule.ts';
import { isDefaultSeed, runs, SEED } from '../../support/effort.ts';
import { excuseAll } from '../../support/test-app/excuses.ts';

const RANDOM_RUNS = runs(20);
const REFUSED = 'stock: takes refused while enough was left';

test.each([
  ['stocks', ['stock: takes that had happened', 'stock: reservations', 'stock: hand-overs finished', REFUSED]],
  ['overdrafts', ['stock: oversold after a rollback or a clone', 'stock: share paid']],
] as const)(
  `all invariants hold in ${RANDOM_RUNS} random schedules of the profile %s`,
  { timeout: 2_000 * RANDOM_RUNS + 60_000 },
  (profile, reached) => {
    const { failures, counts } = excuseAll(simulate({ seed: SEED, runs: RANDOM_RUNS, profile, kept: [] }));
    expect(failures.map(formatFailure).join('\n')).toBe('');
    if (!isDefaultSeed) return;
    expect(reached.filter((name) => !counts.has(name))).toEqual([]);
    expect(counts.get('stock: hand-overs given up') ?? 0).toBeLessThan(counts.get('stock: hand-overs finished') ?? 0);
    // About 5 % are. Many more would mean that shares no longer move in time.
    expect(counts.get(REFUSED)).toBeLessThan(0.1 * (counts.get('stock: takes') ?? 0));
  },
);

const [A, B, LEAF] = [0, 1, 2];
const add = (node: number, amount: number): Step => ({ do: 'stock', node, how: 'add', at: 'ax', amount });
const take = (node: number, amount: number): Step => ({ do: 'stock', node, how: 'take', at: 'ax', amount });
const wait = (ms: number): Step => ({ do: 'wait', ms });

/** Two members and a leaf, which keeps no history of its unsent writes. */
const run = (steps: readonly Step[], setup: Partial<Schedule['setup']> = {}): RunResult =>
  runSchedule({
    format: 1,
    seed: 1,
    setup: {
      members: 2,
      leaves: [null],
      links: 'mesh',
      latencyMs: 1,
      jitterMs: 0,
      sealMs: 0,
      syncMs: 0,
      redialMs: 5,
      pace: { roundDelayMs: 10, sweepMs: 50, silenceMs: 60_000 },
      historyBytes: 0,
      ...setup,
    },
    steps,
  });

describe('the count of takes that are refused while enough is left', () => {
  const stocked = [add(A, 8), wait(1_000)];

  test.each([
    ['includes a take that needs the share of a member that has crashed', { do: 'crash', node: B, kept: 0 }, 8, 1],
    ['leaves out a take of more than there is', { do: 'crash', node: B, kept: 0 }, 9, undefined],
    ['stays 0 if that member has handed over instead', { do: 'hand-over', node: B }, 8, undefined],
  ] as const)('%s', (_, stop, amount, count) => {
    const { failure, counts } = run([...stocked, stop, wait(500), take(LEAF, amount), wait(6_000)]);
    expect([failure, counts.get(REFUSED)]).toEqual([null, count]);
  });
});

describe('a member accepts the takes of a leaf without a history', () => {
  const sell = (amount: number): Step => ({ do: 'stock', node: LEAF, how: 'sell', at: 'ax', amount });
  const release: Step = { do: 'stock', node: LEAF, how: 'release', at: 'ax', amount: 0 };
  const lenient: Step[] = [{ do: 'stock', node: A, how: 'allow', at: 'ax', amount: 0 }, take(LEAF, 1), wait(1_000)];
  const unreadable: Step = { do: 'refuse', from: LEAF, to: A };

  test('from its own addition, if it has added again', () => {
    expect(run([add(LEAF, 3), take(LEAF, 2), add(LEAF, 5)]).failure).toBeNull();
  });

  test('that have happened, if one record is unreadable', () => {
    expect(run([...lenient, sell(1), unreadable]).failure).toBeNull();
  });

  test.each([
    ['a take without the mark', [sell(1), add(LEAF, 3), take(LEAF, 2), add(LEAF, 1)]],
    ['a gift', [add(LEAF, 3), release, sell(2), add(LEAF, 1)]],
  ])('that have happened, beside %s', (_, steps) => {
    const offline: Step[] = [
      ...lenient,
      { do: 'partition', nodes: [LEAF] },
      { do: 'break', a: LEAF, b: A, arrives: 'none' },
      { do: 'break', a: LEAF, b: B, arrives: 'none' },
    ];
    expect(run([...offline, ...steps]).failure).toBeNull();
    expect(run([...lenient, ...steps, unreadable]).failure).toBeNull();
  });
});

describe('a leaf that drops the prefix of a stock strands no share', () => {
  const drop: Step = { do: 'prefixes', node: LEAF, prefixes: ['b'] };
  const stand: Step = { do: 'stock', node: LEAF, how: 'stand', at: 'ax', amount: 3 };

  test.each([
    ['while a gift is on its way', [add(A, 8), wait(1_000), take(LEAF, 2), drop]],
    ['with a standing reserve', [add(A, 8), wait(1_000), stand, wait(30), drop]],
    ['before it knows a member', [add(LEAF, 5), drop, wait(0)]],
  ])('%s', (_, steps) => {
    expect(run(steps, { historyBytes: 2 ** 20 }).failure).toBeNull();
  });
});

describe('forwarded lines', () => {
  test('do not keep a leaf from uploading, although its member had not met their writer', () => {
    const steps: Step[] = [
      { do: 'connect', a: LEAF, b: A },
      { do: 'connect', a: LEAF, b: B },
      add(B, 8),
      wait(300),
      { do: 'stock', node: B, how: 'add', at: 'bx', amount: 3 },
      { do: 'break', a: B, b: LEAF, arrives: 'all' },
      wait(5),
      add(LEAF, 1),
    ];
    expect(run(steps, { links: 'none', redialMs: null, historyBytes: 2 ** 20 }).failure).toBeNull();
  });
});
