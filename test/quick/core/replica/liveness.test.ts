/** How a replica uses the failure detector: suspect and down peers, the consequences, and the status. */
import { describe, expect, it } from 'vitest';
import type { MemberReport, ReplicaStatus } from '../../../../src/core/replica/contract.ts';
import { World, type WireNode } from '../../../support/replicas/wire.ts';

const NAMES = 'abcdefgh';

/** Members that are all connected and in sync. */
function mesh(count: number): { world: World; nodes: WireNode[] } {
  const world = new World();
  const nodes = Array.from({ length: count }, (_, i) => world.node(NAMES[i] as string, { cluster: '11'.repeat(16) }));
  for (const [i, a] of nodes.entries()) for (const b of nodes.slice(0, i)) world.connect(a, b);
  world.run(10_000);
  return { world, nodes };
}

const statusOf = (world: World, node: WireNode): ReplicaStatus => node.replica.status(world.now());

function reportOf(world: World, at: WireNode, of: WireNode): MemberReport {
  const report = statusOf(world, at).members.find(({ node }) => node === of.replica.node);
  if (report === undefined) throw new Error('no such member');
  return report;
}

/** Nothing that these nodes send arrives any more. */
const mute = (world: World, ...names: string[]): void => {
  world.tap = ({ from, bytes }) => (names.includes(from) ? null : bytes);
};

describe('a member that falls silent', () => {
  it('[DETECT] is suspect, and down once two others suspect it too; then its link is closed', () => {
    const { world, nodes } = mesh(4);
    const [a, b, c, d] = nodes as [WireNode, WireNode, WireNode, WireNode];
    mute(world, 'd');
    world.run(6_000);
    expect([a, b, c].map(({ livenessChanges }) => livenessChanges)).toEqual([
      ['d suspect'],
      ['d suspect'],
      ['d suspect'],
    ]);
    expect(d.livenessChanges).toEqual([]);
    expect(reportOf(world, a, d).peer).toMatchObject({ state: 'suspect', link: 'equal' });
    expect(a.closed).toEqual([]);
    world.run(9_000);
    expect(a.livenessChanges).toEqual(['d suspect', 'd down']);
    const { peer } = reportOf(world, a, d);
    expect(peer).toMatchObject({ state: 'down', link: null });
    expect(peer?.reason).toContain('2 of 2 others confirm');
    expect(peer?.silenceS).toBeGreaterThan(14);
    expect(peer?.phi).toBeGreaterThan(8);
    expect(a.closed).toEqual(['Down']);
  });

  it('[DETECT] is not marked down while others hear it, or for silence alone', () => {
    const { world, nodes } = mesh(3);
    const [a, b] = nodes as [WireNode, WireNode, WireNode];
    world.tap = ({ from, to, bytes }) => (from === 'c' && to === 'a' ? null : bytes);
    for (let i = 0; i < 4; i++) {
      world.run(3_000);
      a.replica.admin.dialFailed((nodes[2] as WireNode).replica.node, world.now());
    }
    expect(a.livenessChanges).toEqual(['c suspect']);
    expect(b.livenessChanges).toEqual([]);
    expect(a.count('verdict: down')).toBe(0);
  });

  it('[DETECT] in a cluster of two is down once three rounds of dials have failed', () => {
    const { world, nodes } = mesh(2);
    const [a, b] = nodes as [WireNode, WireNode];
    mute(world, 'b');
    world.run(14_900);
    expect(a.livenessChanges).toEqual(['b suspect']);
    for (let i = 0; i < 3; i++) a.replica.admin.dialFailed(b.replica.node, world.now());
    world.run(1_000);
    expect(a.livenessChanges).toEqual(['b suspect', 'b down']);
  });

  it('[DETECT] is alive again with its first message on a new link', () => {
    const { world, nodes } = mesh(4);
    const [a, , , d] = nodes as [WireNode, WireNode, WireNode, WireNode];
    mute(world, 'd');
    world.run(20_000);
    expect(a.livenessChanges.at(-1)).toBe('d down');
    world.tap = ({ bytes }) => bytes;
    world.connect(a, d);
    world.run(1_000);
    expect(a.livenessChanges.at(-1)).toBe('d alive');
    expect(reportOf(world, a, d).peer).toMatchObject({ state: 'alive', link: 'equal', secondsSinceEqual: 0 });
  });

  it('[DETECT] is forgotten when it is removed, and monitored again under its new id', () => {
    const { world, nodes } = mesh(3);
    const [a, b, c] = nodes as [WireNode, WireNode, WireNode];
    mute(world, 'c');
    world.run(6_000);
    expect(a.livenessChanges).toEqual(['c suspect']);
    const before = c.replica.node;
    b.replica.admin.remove(before, true, world.now());
    world.run(20_000);
    expect(a.livenessChanges).toEqual(['c suspect']);
    expect(statusOf(world, a).members.find(({ node }) => node === before)?.peer).toBeNull();
    world.tap = ({ bytes }) => bytes;
    world.connect(a, c);
    world.run(1_000);
    c.replica.admin.rejoin(world.now());
    world.settle();
    world.connect(a, c);
    world.run(5_000);
    expect(reportOf(world, a, c).peer).toMatchObject({ state: 'alive', link: 'equal' });
  });
});

describe('heartbeats', () => {
  it('[BYTES] name suspects only when there are some', () => {
    const { world, nodes } = mesh(3);
    const beats = (from: string): number[] =>
      world.sent.flatMap((sent) => (sent.from === from && sent.message?.type === 'beat' ? [sent.bytes.length] : []));
    expect(Math.max(...beats('a'))).toBeLessThanOrEqual(13);
    mute(world, 'c');
    world.run(6_000);
    const last = world.sent.findLast(({ from, message }) => from === 'a' && message?.type === 'beat');
    expect(last?.message).toMatchObject({ suspects: expect.objectContaining({ length: 16 }) });
    expect(statusOf(world, nodes[1] as WireNode).counts).not.toHaveProperty('refused: message');
  });
});

describe('status', () => {
  it('[STATUS] summarises the sync state in one word', () => {
    const world = new World();
    const [a, b] = [world.node('a'), world.node('b')];
    a.data.register('x').set(1);
    b.data.register('y').set(1);
    world.settle();
    expect(statusOf(world, a).sync).toBe('in sync');
    const link = world.connect(a, b);
    world.run(1_000);
    expect(statusOf(world, a).sync).toBe('in sync');
    world.tap = ({ from, bytes }) => (from === 'b' ? null : bytes);
    a.data.register('x').set(2);
    world.settle();
    expect(statusOf(world, a).sync).toBe('catching up');
    expect(reportOf(world, a, b).peer).toMatchObject({ eventsToSend: 1, eventsToReceive: 0, link: 'syncing' });
    world.cut(link);
    expect(statusOf(world, a).sync).toBe('cut off');
    world.run(2_000);
    const { peer } = reportOf(world, a, b);
    expect(peer).toMatchObject({ link: null, eventsToSend: 1 });
    expect(peer?.secondsSinceEqual).toBeGreaterThanOrEqual(2);
    expect(peer?.bytesSent).toBeGreaterThan(100);
    expect(peer?.bytesReceived).toBeGreaterThan(100);
    world.tap = ({ bytes }) => bytes;
    world.connect(b, a);
    world.run(1_000);
    expect(statusOf(world, a).sync).toBe('in sync');
    expect(statusOf(world, a).members.filter(({ peer: report }) => report === null)).toHaveLength(1);
  });

  it('[STATUS] a disconnected member counts as not caught up until it is marked down', () => {
    const { world, nodes } = mesh(4);
    const [a, , , d] = nodes as [WireNode, WireNode, WireNode, WireNode];
    for (const link of [...d.links.keys()]) world.cut(link);
    expect(statusOf(world, a).sync).toBe('catching up');
    world.run(20_000);
    expect(a.livenessChanges.at(-1)).toBe('d down');
    expect(statusOf(world, a).sync).toBe('in sync');
    expect(statusOf(world, d).sync).toBe('cut off');
  });
});

describe('two links between the same processes', () => {
  it('[LINK] the newer link stays if the older one may be dead, whichever side dialled', () => {
    for (const isLesserDialling of [true, false]) {
      const { world, nodes } = mesh(2);
      const [lesser, greater] = nodes.toSorted((a, b) => (a.replica.node < b.replica.node ? -1 : 1)) as [
        WireNode,
        WireNode,
      ];
      for (const node of nodes) for (const link of [...node.links.keys()]) world.cut(link);
      const old = isLesserDialling ? world.connect(greater, lesser) : world.connect(lesser, greater);
      world.run(5_000);
      // Nothing gets through on the old one, either way, from now on.
      world.tap = () => null;
      world.run(6_000);
      world.tap = ({ bytes }) => bytes;
      const link = isLesserDialling ? world.connect(lesser, greater) : world.connect(greater, lesser);
      world.run(1_000);
      expect([...lesser.links.keys()]).toEqual([link]);
      expect([...greater.links.keys()]).toEqual([link]);
      expect(old).not.toBe(link);
      expect(lesser.livenessChanges).toEqual([`${greater.name} suspect`, `${greater.name} alive`]);
    }
  });
});
