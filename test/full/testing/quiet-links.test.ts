/**
 * What quiet links cost and how fast they react, in simulated time. docs/internals/GOSSIP.md states these properties.
 * test/daily/testing/large.test.ts has the clusters that take minutes.
 */
import { describe, expect, test } from 'vitest';
import { contactOf } from '../../../src/api/diagnosis/contact.ts';
import type { Status } from '../../../src/api/client/index.ts';
import type { Step } from '../../../src/testing/core/schedule.ts';
import {
  indexOf,
  linksOf,
  onCluster,
  quietPeerOf,
  range,
  REST_MS,
  set,
  wait,
} from '../../support/replicas/large-cluster.ts';

describe('cost', { timeout: 300_000 }, () => {
  test('ten members have no quiet link, and eleven have some', () => {
    const quietCount = (members: number) =>
      onCluster(members, ({ cluster }) => cluster.processes.countOf('link: quiet'));
    expect(quietCount(10)).toBe(0);
    expect(quietCount(11)).toBeGreaterThan(0);
  });

  test('[base-turns] when a clock needs a new base, one member creates it', () => {
    const createdCount = onCluster(
      20,
      ({ during }) =>
        during(...range(20).flatMap((node) => [set(node, 'k', node), wait(1_000)])).count('base: created'),
      { baseIntervals: 3 },
    );
    expect(createdCount).toBeGreaterThan(2);
    expect(createdCount).toBeLessThan(10);
  });

  test('[quiet-round] a tombstone that a peer has not reported yet causes no full round', () => {
    onCluster(20, ({ during }) => {
      const overwrite = (node: number): Step => ({
        do: 'write',
        node,
        ops: [1, 2].map((value) => ({ op: 'set', at: `o${node}`, value })),
      });
      const remove: Step = { do: 'write', node: 0, ops: [{ op: 'unset', at: 'k' }] };
      const { count } = during(
        set(0, 'k', 1),
        wait(500),
        remove,
        wait(2_000),
        overwrite(0),
        wait(500),
        overwrite(1),
        wait(500),
      );
      expect(count('ghost: dropped')).toBeGreaterThan(0);
      expect(count('round: completed')).toBeGreaterThanOrEqual(2 * 19);
      expect(count('round: slow')).toBe(0);
    });
  });

  test('a member that returns gets each record about once', () => {
    onCluster(20, ({ cluster, take }) => {
      const bulk = (node: number): Step => ({
        do: 'write',
        node,
        ops: [{ op: 'insert', at: `s${node}`, element: 0, count: 300 }],
      });
      const received = (node: number) =>
        cluster.processes.statusOf(cluster.nodes[node]!).links.reduce((sum, link) => sum + link.bytesReceived, 0);
      take({ do: 'stop', node: 19 });
      const before = received(18);
      take(...range(6).map(bulk), wait(2_000));
      const once = received(18) - before;
      take({ do: 'start', node: 19 }, { do: 'progress' });
      expect(received(19)).toBeLessThan(2 * once);
    });
  });
});

describe('status', { timeout: 300_000 }, () => {
  test('all are in sync right after a write, and drop its tombstone within a rest', () => {
    onCluster(20, ({ cluster, during, take }) => {
      take(set(0, 'k', 1), wait(300));
      expect(cluster.nodes.map((node) => cluster.processes.statusOf(node).sync)).toEqual(
        range(20).map(() => 'in sync'),
      );
      const { count } = during({ do: 'write', node: 0, ops: [{ op: 'unset', at: 'k' }] }, wait(REST_MS + 2_000));
      expect(count('ghost: dropped')).toBe(20);
    });
  });

  test('a sync point asks the members at quiet links, and waits for one that lacks a write', () => {
    onCluster(20, (stage) => {
      const { cluster, take } = stage;
      const isReachedAfter = (ms: number) => {
        const node = cluster.nodes[1]!;
        const mark = node.core!.markSync();
        cluster.processes.after(node);
        take(wait(ms));
        return mark.isReached();
      };
      take(set(0, 'k', 1), wait(300));
      expect(isReachedAfter(20)).toBe(true);
      const slow = range(20).find(
        (node) => node > 1 && linksOf(stage, 1).some((link) => link.isQuiet && indexOf(stage, link.node) === node),
      )!;
      take({ do: 'hold-disk', node: slow }, set(0, 'k', 2), wait(300));
      expect(isReachedAfter(3_000)).toBe(false);
      take({ do: 'sync-disk', node: slow });
      expect(isReachedAfter(20)).toBe(true);
    });
  });

  test('a member leaves without waiting for a rest', () => {
    onCluster(20, ({ cluster, take }) => {
      take(set(0, 'k', 1), wait(300), { do: 'leave', node: 1 }, wait(1_000));
      expect(cluster.nodes[1]!.hasLeft).toBe(true);
    });
  });
});

describe('failures', { timeout: 300_000 }, () => {
  test('all suspect a hung member within 7 s and have it down within 17 s, and nobody else is suspected', () => {
    onCluster(30, ({ during }) => {
      const suspected = during({ do: 'pause', node: 3, ms: 18_000 }, wait(7_000));
      expect(suspected.count('verdict: suspect')).toBe(29);
      const down = during(wait(10_000));
      expect([down.count('verdict: suspect'), down.count('verdict: down')]).toEqual([0, 29]);
    });
  });

  test('no member takes a killed one for one that it reaches through others', () => {
    onCluster(20, ({ cluster, take }) => {
      const { id } = cluster.nodes[3]!;
      // Until all suspect it, the first ones are told that others still hear it.
      take(wait(40_000), { do: 'crash', node: 3, kept: 0 }, wait(5_000));
      for (let second = 6; second < 20; second++) {
        take(wait(1_000));
        for (const node of cluster.nodes.filter(({ core }) => core !== null)) {
          const status = { ...cluster.processes.statusOf(node), peers: { targets: [] } } as unknown as Status;
          expect(contactOf(status, status.members.find((member) => member.node === id)!), `after ${second} s`).not.toBe(
            'relayed',
          );
        }
      }
    });
  });

  test('a member that cannot hear its neighbour makes nobody else suspect that one', () => {
    onCluster(20, (stage) => {
      const neighbour = indexOf(stage, linksOf(stage, 0).find(({ isQuiet }) => !isQuiet)!.node);
      const { count } = stage.during({ do: 'hold', from: neighbour, to: 0 }, wait(12_000));
      expect(count('suspicion: member probed')).toBeGreaterThan(10);
      expect([count('verdict: suspect'), count('verdict: down')]).toEqual([1, 0]);
    });
  });

  test('a member that hears nobody does not make the others probe each other', () => {
    onCluster(30, ({ during }) => {
      const holds = range(29).map((i): Step => ({ do: 'hold', from: i + 1, to: 0 }));
      expect(during(...holds, wait(20_000)).count('suspicion: member probed')).toBeLessThan(30 * 8);
    });
  });

  test('a write reaches a member within a second although the quiet link to it is dead', () => {
    onCluster(20, (stage) => {
      const to = quietPeerOf(stage, 0);
      stage.take({ do: 'hold', from: 0, to }, set(0, 'k', 1), { do: 'spread', withinMs: 1_000 });
    });
  });
});
