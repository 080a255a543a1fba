/** Losing and regaining rights in the simulator. src/testing/core/rights.ts has the invariants. */
import { describe, expect, test } from 'vitest';
import { withheldIn } from '../../../src/api/store/space/withheld-items.ts';
import type { Cluster } from '../../../src/testing/core/cluster.ts';
import { formatFailure, simulate } from '../../../src/testing/core/simulate.ts';
import { runSchedule } from '../../../src/testing/core/run.ts';
import type { Schedule, Step } from '../../../src/testing/core/schedule.ts';
import { hasUnconfirmed } from '../../../src/testing/core/rights.ts';
import { takeStep } from '../../../src/testing/core/run.ts';
import type { SimulatedNode } from '../../../src/testing/core/simulated-node.ts';
import { runs, SEED } from '../../support/effort.ts';

const RANDOM_RUNS = runs(12);

test(`all invariants hold in ${RANDOM_RUNS} random schedules with changing rights`, {
  timeout: 500 * RANDOM_RUNS + 60_000,
}, () => {
  const report = simulate({ seed: SEED, runs: RANDOM_RUNS, profile: 'rights', kept: [] });
  expect(report.failures.map(formatFailure).join('\n')).toBe('');
});

test.each([34, 110, 195, 227])('the checks expect a split batch to be refused or withheld (seed %i)', (seed) => {
  const report = simulate({ seed, runs: 1, profile: 'rights', kept: [] });
  expect(report.failures.map(formatFailure).join('\n')).toBe('');
});

describe('a crash at any commit of a change of rights and the discarding of withheld writes loses nothing', () => {
  const [A, B, LEAF] = [0, 1, 2];
  const set = (node: number, at: string, value: number): Step => ({
    do: 'write',
    node,
    ops: [{ op: 'set', at, value }],
  });
  const SCHEDULE: Schedule = {
    format: 1,
    seed: 1,
    setup: {
      members: 2,
      leaves: [null],
      links: 'mesh',
      latencyMs: 1,
      jitterMs: 0,
      sealMs: 1,
      syncMs: 3,
      redialMs: 5,
      pace: { roundDelayMs: 10, sweepMs: 50 },
    },
    // The leaf has sent one write under b. Those after it are durable but never sent.
    steps: [
      set(B, 'b1', 1),
      set(LEAF, 'b2', 2),
      { do: 'wait', ms: 300 },
      { do: 'hold', from: LEAF, to: A },
      set(LEAF, 'a1', 3),
      set(LEAF, 'b1', 4),
      { do: 'write', node: LEAF, ops: [{ op: 'unset', at: 'b2' }] },
      set(LEAF, 'b3', 5),
      { do: 'sync-disk', node: LEAF },
      { do: 'break', a: LEAF, b: A, arrives: 'none' },
      { do: 'release', from: LEAF, to: A },
    ],
  };

  /** Crashes `victim` when it has closed `commits` batches since the change. Returns false if the discarding ends first. */
  function crashAt(victim: number, commits: number, kept: number, read: string[]): boolean {
    let hasCrashed = false;
    const play = (cluster: Cluster): void => {
      const [node, leaf] = [cluster.nodes[victim], cluster.nodes[LEAF]] as [SimulatedNode, SimulatedNode];
      SCHEDULE.steps.forEach((step, i) => takeStep(cluster, step, i));
      const last = node.run.batchClosed + commits;
      takeStep(cluster, { do: 'regrant', node: LEAF, write: ['a'], read }, 0);
      const isOver = (): boolean =>
        !hasUnconfirmed(leaf) && [...withheldIn(leaf.disk)].length > 0 && cluster.isQuiescent;
      while (node.run.batchClosed < last && !isOver()) cluster.runToNext();
      hasCrashed = node.run.batchClosed >= last;
      if (hasCrashed) cluster.disasters.crash(node, kept);
    };
    const where = `commit ${commits}, ${kept > 0 ? 'kept' : 'lost'}`;
    const check = ({ nodes }: Cluster): void => {
      const withheld = [...withheldIn((nodes[LEAF] as SimulatedNode).disk)];
      expect(withheld, where).toMatchObject([
        { key: 'b1', value: 4, isFinal: true },
        { key: 'b2', isDelete: true, isFinal: true },
        { key: 'b3', value: 5, isFinal: true },
      ]);
    };
    expect(runSchedule(SCHEDULE, { play, check }).failure?.message, where).toBeUndefined();
    return hasCrashed;
  }

  test.each([
    ['the leaf, which may not read', LEAF, []],
    ['the leaf, which may only read', LEAF, ['b']],
    ['the member that confirms', A, []],
    ['the other member', B, []],
  ])('%s', { timeout: 60_000 }, (_, victim, read) => {
    let commits = 1;
    // The closed batches are lost, or have all reached the disk.
    while ([0, 100].every((kept) => crashAt(victim, commits, kept, read))) commits++;
    expect(commits).toBeGreaterThan(2);
  });
});
