/** Simulated clusters that take minutes. test/full/testing/quiet-links.test.ts has the smaller ones. */
import { expect, test } from 'vitest';
import { formatFailure, simulate } from '../../../src/testing/core/simulate.ts';
import { excuseAll } from '../../support/test-app/excuses.ts';
import { onCluster, wait } from '../../support/replicas/large-cluster.ts';

// The seeds are fixed, because the schedules of some others take many minutes and over 2 GB.
test('every invariant holds among 60 members, in two random schedules', { timeout: 1_800_000 }, () => {
  const { failures, counts } = excuseAll(simulate({ seed: 1, runs: 2, profile: 'larger', kept: [] }));
  expect(failures.map(formatFailure).join('\n')).toBe('');
  expect(counts.get('noticed')).toBeGreaterThanOrEqual(4);
});

test('80 members reach quorums, and all notice a hung one', { timeout: 600_000 }, () => {
  onCluster(80, ({ cluster, during, take }) => {
    take(
      { do: 'quorum-write', node: 7, ops: [{ op: 'set', at: 'k', value: 1 }], w: 80 },
      wait(200),
      { do: 'pause', node: 3, ms: 18_000 },
      { do: 'quorum-write', node: 8, ops: [{ op: 'set', at: 'k', value: 2 }], w: 0 },
      { do: 'quorum-read', node: 79, key: 'k', r: 0 },
    );
    const { count } = during({ do: 'noticed', withinMs: 7_000 }, wait(10_200));
    expect([count('verdict: suspect'), count('verdict: down')]).toEqual([79, 79]);
    expect(Object.fromEntries(cluster.clients.counts)).toMatchObject({
      'quorum: write reached': 2,
      'quorum: read reached': 1,
    });
  });
});
