/** Machines that are switched off, in the simulator. src/testing/core/progress.ts has the checks. */
import { describe, expect, test } from 'vitest';
import type { Cluster } from '../../../src/testing/core/cluster.ts';
import type { Setup } from '../../../src/testing/core/schedule.ts';
import { SimulatedHost, SimulatedStore } from '../../../src/testing/core/simulated-store.ts';
import { takeStep } from '../../../src/testing/core/run.ts';
import { formatFailure, simulate } from '../../../src/testing/core/simulate.ts';
import { runSchedule } from '../../../src/testing/core/run.ts';
import type { Step } from '../../../src/testing/core/schedule.ts';
import { runs, SEED } from '../../support/effort.ts';
import { excuseAll } from '../../support/test-app/excuses.ts';

const RANDOM_RUNS = runs(3);

test(`the machines that are on keep working, in ${RANDOM_RUNS} random schedules`, {
  timeout: 10_000 * RANDOM_RUNS + 60_000,
}, () => {
  const { failures, counts } = excuseAll(simulate({ seed: SEED, runs: RANDOM_RUNS, profile: 'nights', kept: [] }));
  expect(failures.map(formatFailure).join('\n')).toBe('');
  expect(counts.get('progress')).toBeGreaterThanOrEqual(8 * RANDOM_RUNS);
});

const [A, B, TILL] = [0, 1, 2];
const SETUP: Setup = {
  members: 2,
  leaves: [['p', 'monday']],
  links: 'mesh',
  latencyMs: 1,
  jitterMs: 0,
  sealMs: 0,
  syncMs: 0,
  redialMs: 50,
  pace: {},
  detector: { heartbeatS: 1 },
  historyBytes: 2 ** 20,
};

const PROGRESS: Step = { do: 'progress' };
const start = (node: number): Step => ({ do: 'start', node });
const stop = (node: number): Step => ({ do: 'stop', node });
const wait = (ms: number): Step => ({ do: 'wait', ms });
const set = (node: number, at: string, value: number): Step => ({ do: 'write', node, ops: [{ op: 'set', at, value }] });
const stock = (node: number, how: 'add' | 'take' | 'stand' | 'allow' | 'sell', amount: number): Step => ({
  do: 'stock',
  node,
  how,
  at: 'p-ticket',
  amount,
});

/** Takes the steps, and returns what `read` finds on B before the other nodes start again. */
function onB<T>(steps: readonly Step[], read: (store: SimulatedStore) => T): T | undefined {
  let found: T | undefined;
  const play = (cluster: Cluster): void => {
    steps.forEach((step, i) => takeStep(cluster, step, i));
    found = read(new SimulatedStore(new SimulatedHost().attach(cluster.writes, cluster.nodes[B]!)));
  };
  expect(runSchedule({ format: 1, seed: 1, setup: SETUP, steps: [] }, { play }).failure).toBeNull();
  return found;
}

test.each([
  [15, undefined],
  [14, 'ShareBlocked'],
])('the last of three members to stop has 15 of 30 tickets, so a limit of %i gives the failure %s', (amount, code) => {
  const evening = [0, 1, 2].flatMap((node): Step[] => [{ do: 'hand-over', node }, wait(3_100), stop(node)]);
  const morning: Step[] = [start(A), start(B), PROGRESS, { do: 'blocked-at-most', at: 'p-ticket', amount }];
  const steps = [PROGRESS, stock(A, 'add', 30), wait(2_000), ...evening, ...morning];
  const setup = { ...SETUP, members: 3, leaves: [] };
  expect(runSchedule({ format: 1, seed: 1, setup, steps }).failure?.code).toBe(code);
});

test('a till forwards a stock, although its member lacks the events of an actor that the till has disowned', () => {
  expect(simulate({ seed: 101, runs: 1, profile: 'nights', kept: [] }).failures.map(formatFailure)).toEqual([]);
});

describe('a till at a member that was off the day before', () => {
  /** A runs without B, under an actor that B does not know. */
  const monday = (...work: Step[]): Step[] => [
    PROGRESS,
    stop(B),
    stop(A),
    start(A),
    PROGRESS,
    stock(A, 'add', 8),
    ...work,
    wait(2_000),
    PROGRESS,
    stop(TILL),
    stop(A),
    start(B),
  ];
  const tuesday: Step[] = [{ do: 'prefixes', node: TILL, prefixes: ['p', 'tuesday'] }, start(TILL), PROGRESS];

  test('saves a take from the share that the other member has given it', () => {
    const steps = [...monday(stock(TILL, 'stand', 3)), ...tuesday, stock(TILL, 'take', 1), PROGRESS];
    expect(onB(steps, (store) => store.stock('p-ticket').get())).toBe(7);
  });

  test('saves a sale without a share, which the other member has allowed', () => {
    const steps = [...monday(stock(A, 'allow', 0)), start(TILL), stock(TILL, 'sell', 1), PROGRESS];
    expect(onB(steps, (store) => store.stock('p-ticket').get())).toBe(7);
  });

  /** B cannot tell A's older price from a compensating write, so it waits for A. */
  const twoPrices = [
    ...monday(stock(A, 'take', 8), set(A, 'p-price', 1), set(TILL, 'monday-1', 1)),
    set(B, 'p-price', 2),
    start(TILL),
    PROGRESS,
  ];

  test('[defer-forwards] gets in sync and saves its writes, although the member postpones a forwarded one', () => {
    const steps = [...twoPrices, set(TILL, 'p-name', 3), set(TILL, 'p-name', 4), PROGRESS];
    const read = (store: SimulatedStore): unknown => [
      store.register('p-name').get(),
      store.register('p-price').conflicts(),
    ];
    expect(onB(steps, read)).toEqual([4, [2]]);
  });

  test('forwards a new stock, although the member postpones another write of its creator', () => {
    expect(onB(twoPrices, (store) => store.stock('p-ticket').exists)).toBe(true);
  });

  test('[narrow-safe] keeps a deferred write under a prefix that it has dropped, until the member has it', () => {
    const steps: Step[] = [
      ...monday(stock(A, 'take', 8), set(A, 'monday-note', 1)),
      set(B, 'monday-note', 2),
      { do: 'prefixes', node: TILL, prefixes: ['p', 'tuesday'] },
      start(TILL),
      { do: 'dial' },
      wait(20_000),
      { do: 'remove', node: A, by: B },
      wait(60_000),
      PROGRESS,
    ];
    expect(onB(steps, (store) => store.register('monday-note').conflicts())).toEqual([2, 1]);
  });

  test('[defer-forwards] delivers that write once the other member is removed', () => {
    const steps: Step[] = [...twoPrices, { do: 'remove', node: A, by: B }, wait(60_000)];
    expect(onB(steps, (store) => store.register('p-price').conflicts())).toEqual([2, 1]);
  });
});
