/** Simulated clusters that take minutes. test/full/testing/quiet-links.test.ts has the smaller ones. */
import { describe, expect, test, vi } from 'vitest';
import { formatFailure, simulate } from '../../../src/testing/core/simulate.ts';
import { excuseAll } from '../../support/test-app/excuses.ts';
import { onCluster, quietPeerOf, range, REST_MS, set, type Stage, wait } from '../../support/replicas/large-cluster.ts';

// A timeout cannot interrupt a synchronous test. It would only fail a finished one on a slow machine.
vi.setConfig({ testTimeout: 0 });

// The seeds are fixed, because the schedules of some others take many minutes and over 2 GB.
test('every invariant holds among 25 members, in two random schedules', () => {
  const { failures, counts } = excuseAll(simulate({ seed: 1, runs: 2, profile: 'large', kept: [] }));
  expect(failures.map(formatFailure).join('\n')).toBe('');
  expect(counts.get('noticed')).toBeGreaterThanOrEqual(6);
  expect(counts.get('link: quiet')).toBeGreaterThan(800);
});

test('every invariant holds among 60 members, in two random schedules', () => {
  const { failures, counts } = excuseAll(simulate({ seed: 1, runs: 2, profile: 'larger', kept: [] }));
  expect(failures.map(formatFailure).join('\n')).toBe('');
  expect(counts.get('noticed')).toBeGreaterThanOrEqual(4);
});

test('80 members reach quorums, and all notice a hung one', () => {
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

describe('quiet links', () => {
  test('among 40 members, idling and a write take no more messages per member than among ten', () => {
    const measure = ({ during }: Stage) => {
      const idle = during(wait(2 * REST_MS)).messages;
      const writes = range(20).flatMap((i) => [set(i % 10, `k${i}`, i), wait(1_000)]);
      return { idle, write: (during(...writes, wait(2 * REST_MS - 20_000)).messages - idle) / 20 };
    };
    const [small, large] = [onCluster(10, measure), onCluster(40, measure)];
    expect(large.idle).toBeLessThan(small.idle);
    expect(large.write).toBeLessThan(small.write);
  });

  test('both ends of a dead link stay current', () => {
    onCluster(45, (stage) => {
      const { cluster, take } = stage;
      const to = quietPeerOf(stage, 0);
      take({ do: 'hold', from: 0, to }, { do: 'hold', from: to, to: 0 }, wait(60_000));
      const states = range(60).map(
        () => (take(wait(2_000)), cluster.processes.statusOf(cluster.nodes[0]!).freshness?.state),
      );
      expect(new Set(states)).toEqual(new Set(['current']));
    });
  });

  test('the one link between two sites becomes a bridge, and writes then cross it within two seconds', () => {
    onCluster(40, (stage) => {
      const far = range(20).map((i) => 20 + i);
      stage.take(
        { do: 'partition', nodes: far },
        { do: 'release', from: 0, to: 20 },
        { do: 'release', from: 20, to: 0 },
        wait(2 * REST_MS),
      );
      for (const node of [5, 25]) stage.take(set(node, 'k', node), { do: 'spread', withinMs: 2_000 });
    });
  });
});
