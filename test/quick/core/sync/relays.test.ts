/**
 * Forwarding between members that cannot reach each other: a write arrives without waiting for an anti-entropy round,
 * and no node receives it twice.
 */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { readRecords } from '../../../../crdts/records/record.ts';
import { Reader } from '../../../../crdts/encoding/bytes.ts';
import { runs } from '../../../support/effort.ts';
import { type WireNode, World } from '../../../support/replicas/wire.ts';

function members(world: World, count: number): WireNode[] {
  const nodes = Array.from({ length: count }, (_, i) => world.node(`n${i}`));
  return nodes;
}

/** How many times the record was sent, over all links. */
function copiesOf(world: World, path: string): number {
  return world.sent
    .flatMap(({ message }) => (message?.type === 'records' ? readRecords(new Reader(message.records), 1024) : []))
    .filter((record) => record.path.includes(path) && record.entries.some(({ kind }) => kind === 'live')).length;
}

const peersOf = (node: WireNode): WireNode[] => [...node.links.values()];

/** A ring of four members, with two routes from the first to the third. */
function ring(world: World): [WireNode, WireNode, WireNode, WireNode] {
  const nodes = members(world, 4);
  for (const [i, node] of nodes.entries()) world.connect(node, nodes[(i + 1) % 4] as WireNode);
  world.run(3_000);
  return nodes as [WireNode, WireNode, WireNode, WireNode];
}

/** For each member, the earlier members that it dials. */
const topologies = fc.array(fc.array(fc.nat(), { minLength: 1, maxLength: 3 }), { minLength: 2, maxLength: 6 });

describe('two hops away', () => {
  test('a write arrives immediately and only once, in any topology and after any idle time', () => {
    const property = fc.property(topologies, fc.array(fc.nat(), { maxLength: 2 }), (dialled, homes) => {
      const world = new World();
      const nodes = members(world, dialled.length + 1);
      for (const [i, picks] of dialled.entries())
        for (const pick of new Set(picks.map((each) => each % (i + 1))))
          world.connect(nodes[i + 1] as WireNode, nodes[pick] as WireNode);
      for (const [i, home] of homes.entries())
        world.connect(world.node(`leaf${i}`, { role: 'leaf' }), nodes[home % nodes.length] as WireNode);
      world.run(70_000);
      for (const writer of nodes) {
        const key = `of ${writer.name}`;
        writer.data.register(key).set(1);
        world.settle();
        const near = peersOf(writer).flatMap(peersOf);
        const reached = world.nodes.filter(({ data }) => data.register(key).get() === 1);
        expect(near.filter((node) => !reached.includes(node)).map(({ name }) => name)).toEqual([]);
        expect(copiesOf(world, key)).toBe(reached.length - 1);
      }
    });
    fc.assert(property, { numRuns: runs(10), seed: 13 });
  });

  test.each([1, 3])('the other route is used when member %i of a ring goes silent', (index) => {
    const world = new World();
    const nodes = ring(world);
    const silent = nodes[index]?.name;
    world.tap = ({ from, to, bytes }) => (from === silent || to === silent ? null : bytes);
    world.run(6_000);
    nodes[0].data.register('a').set(1);
    world.settle();
    expect(nodes[2].data.register('a').get()).toBe(1);
  });

  test('forwarding stops once the two have a direct link, and unchanged links are not advertised again', () => {
    const world = new World();
    const [first, , third] = ring(world);
    world.connect(first, third);
    world.run(70_000);
    world.sent.length = 0;
    first.data.register('once').set(1);
    world.run(5_000);
    expect(copiesOf(world, 'once')).toBe(3);
    expect(world.sent.filter(({ message }) => message?.type === 'linked')).toEqual([]);
  });

  test('a write arrives even if peers do not advertise their links', () => {
    const world = new World();
    world.tap = ({ message, bytes }) => (message?.type === 'linked' ? null : bytes);
    const [first, , third] = ring(world);
    first.data.register('a').set(1);
    world.run(1_000);
    expect(third.data.register('a').get()).toBe(1);
  });
});

describe('a write', () => {
  test('from a leaf immediately reaches a leaf of another member', () => {
    const world = new World();
    const [first, second] = members(world, 2) as [WireNode, WireNode];
    const [writer, reader] = [world.node('writer', { role: 'leaf' }), world.node('reader', { role: 'leaf' })];
    world.connect(first, second);
    world.connect(writer, first);
    world.connect(reader, second);
    world.run(3_000);
    writer.data.register('a').set(1);
    world.settle();
    expect(reader.data.register('a').get()).toBe(1);
  });

  test('immediately crosses a line of members, once they have detected that there is no other route', () => {
    const world = new World();
    const nodes = members(world, 4);
    for (let i = 1; i < nodes.length; i++) world.connect(nodes[i - 1] as WireNode, nodes[i] as WireNode);
    world.run(2_000);
    const [first, , , last] = nodes as [WireNode, WireNode, WireNode, WireNode];
    first.data.register('found').set('out');
    last.data.register('found').set('out');
    world.run(2_000);
    first.data.register('a').set(1);
    last.data.register('b').set(2);
    world.settle();
    expect([last.data.register('a').get(), first.data.register('b').get()]).toEqual([1, 2]);
    // After a long pause, the route is detected again.
    world.run(120_000);
    first.data.register('c').set(3);
    world.run(1_000);
    first.data.register('d').set(4);
    world.settle();
    expect(last.data.register('d').get()).toBe(4);
  });

  test('is sent once to each member of a full mesh, even after one link was delayed', () => {
    const world = new World();
    const nodes = members(world, 4);
    for (const a of nodes) for (const b of nodes) if (a.name < b.name) world.connect(a, b);
    world.run(2_000);
    const [first, second, third] = nodes as [WireNode, WireNode, WireNode];
    // Hold back messages from the first member to the third, so that other members deliver the write.
    const held: (() => void)[] = [];
    world.tap = (sent) => {
      if (sent.from !== first.name || sent.to !== third.name) return sent.bytes;
      const [link = 0] = [...third.links].find(([, node]) => node === first) ?? [];
      held.push(() => third.replica.receive(link, sent.bytes, world.now()));
      return null;
    };
    first.data.register('late').set(1);
    world.run(1_000);
    expect(third.data.register('late').get()).toBe(1);
    world.tap = ({ bytes }) => bytes;
    for (const deliver of held) deliver();
    world.run(1_000);
    for (let i = 0; i < 3; i++) {
      first.data.register(`found${i}`).set(1);
      world.run(500);
    }
    first.data.register('once').set(1);
    world.run(1_000);
    expect(copiesOf(world, 'once')).toBe(3);
    expect(second.data.register('once').get()).toBe(1);
  });
});
