/** New members without a cluster key that start together end up in one cluster, however their messages interleave. */
import { describe, expect, test } from 'vitest';
import type { LinkId } from '../../../../src/core/protocol/terms.ts';
import { runs } from '../../../support/effort.ts';
import { type Sent, type WireNode, World } from '../../../support/replicas/wire.ts';

/** For each member, the members that it joins. */
type Joins = readonly (readonly number[])[];

function newMember(world: World, name: string, isAlone: boolean): WireNode {
  const node = world.node(name, { cluster: undefined });
  if (isAlone) node.replica.admin.standAlone(world.now());
  node.replica.admin.announce([`http://${name}`], world.now());
  return node;
}

const upCount = ({ replica }: WireNode): number => replica.members().filter(({ status }) => status === 'up').length;

/** Dials, redials and delivers in a random order until all members know that all are up. */
function start(joins: Joins, { areAllAlone = false, spreadMs = 20 } = {}): WireNode[] {
  const world = new World();
  const { random } = world;
  const nodes = joins.map((others, i) => newMember(world, `n${i}`, areAllAlone || others.length === 0));
  for (const [i, others] of joins.entries()) nodes[i]!.replica.identity.isJoining = others.length > 0;
  const dials = joins.flatMap((others, i) =>
    others.map((j) => ({ from: nodes[i]!, to: nodes[j]!, link: 0 as LinkId, dueMs: random.int(spreadMs) })),
  );
  let underWay: Sent[] = [];
  world.tap = (sent) => (underWay.push(sent), null);
  while (world.monoMs < 20_000 && nodes.some((node) => upCount(node) < nodes.length)) {
    for (const dial of dials) {
      if ([...dial.from.links.values()].includes(dial.to) && dial.link !== 0) dial.dueMs = world.monoMs + 50;
      else if (world.monoMs >= dial.dueMs) dial.link = world.connect(dial.from, dial.to);
    }
    const chosen = underWay[random.int(Math.max(1, underWay.length))];
    const next = underWay.find(({ link, to }) => link === chosen?.link && to === chosen.to);
    underWay = underWay.filter((sent) => sent !== next);
    if (next) nodes.find(({ name }) => name === next.to)!.replica.receive(next.link, next.bytes, world.now());
    world.run(next ? 1 : 25);
  }
  return nodes;
}

describe('members that start together form one cluster', () => {
  test.each<[string, Joins, { areAllAlone?: boolean; spreadMs?: number }?]>([
    ['each joins all earlier ones', [[], [0], [0, 1], [0, 1, 2]]],
    ['each joins the one before', [[], [0], [1], [2], [3], [4]]],
    ['each reaches the one before within 2.5 s', [[], [0], [1], [2], [3], [4]], { spreadMs: 2_500 }],
    ['each is opened alone, and then told to join the one before', [[], [0], [1], [2]], { areAllAlone: true }],
    ['all join each other', [0, 1, 2, 3].map((i) => [0, 1, 2, 3].filter((j) => j !== i))],
    ['two join each other', [[1], [0]]],
    ['one joins two that join nobody', [[], [], [0, 1]]],
  ])('%s', (_, joins, options) => {
    for (let run = 0; run < runs(15); run++) {
      const nodes = start(joins, options);
      expect(new Set(nodes.map(({ replica }) => replica.cluster)).size).toBe(1);
      expect(nodes.map(upCount)).toEqual(joins.map(() => joins.length));
    }
  });
});

describe('a member that has yet to reach the cluster that it joins', () => {
  test('passes that cluster on to a peer that has been waiting, on the same connection', () => {
    const world = new World();
    const [a, b, c] = [newMember(world, 'a', true), newMember(world, 'b', false), newMember(world, 'c', false)];
    world.connect(c, b);
    world.run(2_500);
    expect([b.replica.cluster, c.replica.cluster]).toEqual([null, null]);
    world.connect(b, a);
    world.settle();
    expect([b.replica.cluster, c.replica.cluster]).toEqual([a.replica.node, a.replica.node]);
    expect([...a.closed, ...b.closed, ...c.closed]).toEqual([]);
  });

  test('founds a cluster within 4 s, so that a leaf can sync', () => {
    const world = new World();
    const [member, leaf] = [newMember(world, 'm', false), world.node('l', { role: 'leaf', cluster: undefined })];
    leaf.data.register('x').set(1);
    world.connect(leaf, member);
    world.run(4_000);
    expect(leaf.replica.cluster).toBe(member.replica.node);
    world.run(1_000);
    expect(member.data.register('x').get()).toBe(1);
  });

  test('founds nothing for a peer that has gone', () => {
    const world = new World();
    const [b, c] = [newMember(world, 'b', false), newMember(world, 'c', false)];
    const link = world.connect(c, b);
    world.run(100);
    world.cut(link);
    world.run(5_000);
    expect(b.replica.cluster).toBeNull();
    world.connect(c, b);
    world.run(2_500);
    expect(b.replica.cluster).toBeNull();
  });

  test('founds nothing with a peer whose hello waits for its disk', () => {
    const world = new World();
    const [b, c] = [newMember(world, 'b', false), newMember(world, 'c', false)];
    world.isDiskStalled = true;
    world.connect(c, b);
    world.run(2_000);
    world.isDiskStalled = false;
    world.run(500);
    expect([b.replica.cluster, c.replica.cluster]).toEqual([null, null]);
  });

  test('founds nothing for a member that redials an address which it has taken over', () => {
    const world = new World();
    const [b, other] = [newMember(world, 'b', false), world.node('other')];
    const { replica } = other;
    const connect = replica.connect.bind(replica);
    replica.connect = (link, now) => connect(link, now, true, null, { nodes: ['f'.repeat(32)] });
    world.connect(other, b);
    world.run(5_000);
    expect([other.closed, b.replica.cluster]).toEqual([['ClusterMismatch'], null]);
  });

  test('learns of the cluster that a waiting peer has joined meanwhile', () => {
    const world = new World();
    const a = newMember(world, 'a', true);
    // The lower id would found a cluster if it acted on the outdated hello.
    const [b, c] = ['x', 'y']
      .map((name) => newMember(world, name, false))
      .toSorted((x, y) => x.replica.node.localeCompare(y.replica.node)) as [WireNode, WireNode];
    world.connect(c, b);
    world.connect(c, a);
    world.settle();
    expect([c.closed, b.replica.cluster]).toEqual([['ClusterFounded'], null]);
    world.connect(c, b);
    world.settle();
    expect(b.replica.cluster).toBe(a.replica.node);
  });

  test('answers a peer that has a cluster at once', () => {
    const world = new World();
    const [b, established] = [newMember(world, 'b', false), world.node('e')];
    world.connect(established, b);
    world.settle();
    expect(b.replica.cluster).toBe(established.replica.cluster);
  });

  test('closes a connection that sends garbage', () => {
    const world = new World();
    const b = newMember(world, 'b', false);
    const link = world.newLink();
    b.replica.connect(link, world.now(), false);
    b.replica.receive(link, Uint8Array.of(255, 255), world.now());
    world.settle();
    expect(b.closed).toEqual(['Malformed']);
  });
});
