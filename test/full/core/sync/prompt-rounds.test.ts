/** A keystroke reaches another device's view without waiting for the delay of a round. All times are simulated. */
import { expect, test } from 'vitest';
import { Handles } from '../../../../crdts/handles/handles.ts';
import type { Cluster } from '../../../../src/testing/core/cluster.ts';
import { runSchedule } from '../../../../src/testing/core/run.ts';
import type { SimulatedNode } from '../../../../src/testing/core/simulated-node.ts';

interface Case {
  readonly members: number;
  /** Each leaf is connected to every member, instead of the writer to the first and the reader to the second. */
  readonly isLinkedToAll?: boolean;
  /** The interval at which each member overwrites a key, or 0. */
  readonly othersMs?: number;
  /** The reader also holds those keys. */
  readonly readsOthers?: boolean;
  readonly keystrokeMs: number;
}

/** Returns the delay of each keystroke. Two are typed at a time, so the first is overwritten before it is sent. */
function delaysOf(cluster: Cluster, { members, isLinkedToAll, othersMs = 0, keystrokeMs }: Case): number[] {
  const { nodes, writes, views } = cluster;
  const [writer, reader] = nodes.slice(members) as [SimulatedNode, SimulatedNode];
  for (const leaf of isLinkedToAll === true ? [writer, reader] : [])
    for (const member of nodes.slice(0, members))
      if (cluster.network.between(leaf.index, member.index).length === 0) cluster.connect(leaf, member);
  const at = (node: SimulatedNode): Handles<void> => new Handles(writes.hostOf(node));
  const view = views.of(reader);
  const shown = new Handles({ ...writes.hostOf(reader), entries: (path) => view.entries(path) }).register<number>('a');
  at(writer).register('a').set(0);
  cluster.run(2_500);
  const typedMs: number[] = [];
  const delays: number[] = [];
  for (let ms = 0; ms < 500; ms++) {
    for (const member of othersMs === 0 ? [] : nodes.slice(0, members))
      if ((ms + 3 * member.index) % othersMs === 0)
        for (const value of [-ms, ms]) at(member).register(`b${member.index}`).set(value);
    if (ms % keystrokeMs === 0 && ms < 450) for (const _ of 'ab') at(writer).register('a').set(typedMs.push(ms));
    cluster.run(1);
    while (delays.length < (shown.get() ?? 0)) delays.push(ms + 1 - (typedMs[delays.length] as number));
    expect(view.wait.isLoading).toBe(false);
  }
  expect(delays).toHaveLength(typedMs.length);
  return delays;
}

test.each<Case>([
  { members: 1, keystrokeMs: 5, othersMs: 7 },
  { members: 2, keystrokeMs: 97, othersMs: 17 },
  { members: 2, keystrokeMs: 7, othersMs: 17, readsOthers: true },
  { members: 2, keystrokeMs: 97, othersMs: 17, isLinkedToAll: true },
  { members: 2, keystrokeMs: 7, othersMs: 17, isLinkedToAll: true, readsOthers: true },
  { members: 3, keystrokeMs: 31, othersMs: 17 },
  { members: 3, keystrokeMs: 31, othersMs: 17, isLinkedToAll: true, readsOthers: true },
])('every keystroke is shown within 20 ms: %j', (given) => {
  let delays: number[] = [];
  const { failure } = runSchedule(
    {
      format: 1,
      seed: 1,
      setup: {
        members: given.members,
        leaves: [['a'], given.readsOthers === true ? null : ['a']],
        links: 'mesh',
        latencyMs: 0.5,
        jitterMs: 0.2,
        sealMs: 0.2,
        syncMs: 0.5,
        redialMs: null,
        pace: {},
      },
      steps: [],
    },
    { play: (cluster) => void (delays = delaysOf(cluster, given)) },
  );
  expect(failure).toBeNull();
  expect(Math.max(...delays)).toBeLessThanOrEqual(20);
});
