/** Scripts for a simulated cluster with quiet links, at the timings of a LAN. */
import { expect } from 'vitest';
import type { Cluster } from '../../../src/testing/core/cluster.ts';
import { LAN } from '../../../src/testing/core/profiles.ts';
import { takeStep } from '../../../src/testing/core/run.ts';
import type { Setup } from '../../../src/testing/core/schedule.ts';
import { runSchedule } from '../../../src/testing/core/run.ts';
import type { Step } from '../../../src/testing/core/schedule.ts';

export const REST_MS = 25_000;

export const range = (count: number) => Array.from({ length: count }, (_, i) => i);
export const wait = (ms: number): Step => ({ do: 'wait', ms });
export const set = (node: number, at: string, value: number): Step => ({
  do: 'write',
  node,
  ops: [{ op: 'set', at, value }],
});

export interface Stage {
  readonly cluster: Cluster;
  readonly take: (...steps: readonly Step[]) => void;
  /** Takes the steps, and returns the messages per member and how much the named counts have grown. */
  readonly during: (...steps: readonly Step[]) => {
    readonly messages: number;
    readonly count: (name: string) => number;
  };
}

export const linksOf = ({ cluster }: Stage, node: number) => cluster.processes.statusOf(cluster.nodes[node]!).links;
export const indexOf = ({ cluster }: Stage, id: string | null) => cluster.nodes.findIndex((node) => node.id === id);
export const quietPeerOf = (stage: Stage, node: number) =>
  indexOf(stage, linksOf(stage, node).find(({ isQuiet }) => isQuiet)!.node);

/** Runs `play` on a cluster that has settled. All checks of the simulator follow. */
export function onCluster<Result>(members: number, play: (stage: Stage) => Result, more: Partial<Setup> = {}): Result {
  const network = { links: 'mesh', latencyMs: 1, jitterMs: 1, redialMs: null, dialMs: 1_000 } as const;
  const setup: Setup = { members, leaves: [], sealMs: 0, syncMs: 0, ...network, ...LAN, ...more };
  let result: Result | undefined;
  const run = (cluster: Cluster): void => {
    const take: Stage['take'] = (...steps) => steps.forEach((step) => takeStep(cluster, step, 0));
    const counts = () =>
      cluster.nodes.flatMap((node) => (node.core ? Object.entries(cluster.processes.statusOf(node).counts) : []));
    const sum = (all: [string, number][], name: string) =>
      all.reduce((total, [key, count]) => total + (key === name ? count : 0), 0);
    const during: Stage['during'] = (...steps) => {
      const [messagesBefore, before] = [cluster.messageCount, counts()];
      take(...steps);
      const after = counts();
      return {
        messages: (cluster.messageCount - messagesBefore) / members,
        count: (name) => sum(after, name) - sum(before, name),
      };
    };
    take({ do: 'progress' }, wait(3_000));
    result = play({ cluster, take, during });
  };
  expect(runSchedule({ format: 1, seed: 1, setup, steps: [] }, { play: run }).failure).toBeNull();
  return result as Result;
}
