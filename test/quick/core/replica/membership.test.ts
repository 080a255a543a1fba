/**
 * Members that join, leave and return, and reads on members that were offline. No schedule of the simulator covers
 * these rules.
 */
import { describe, expect, it } from 'vitest';
import type { Clock } from '../../../../crdts/causality/clock.ts';
import { MemoryStore } from '../../../../crdts/ordered/memory.ts';
import { endOfPrefix, keyPrefix } from '../../../../crdts/encoding/path.ts';
import type { OrderedStore } from '../../../../crdts/ordered/store.ts';
import { namesOf } from '../../../../src/core/cluster/membership.ts';
import type { ReplicaOptions } from '../../../../src/core/replica/contract.ts';
import { type WireNode, World } from '../../../support/replicas/wire.ts';

const OPTIONS: Partial<ReplicaOptions> = { cluster: '11'.repeat(16), pace: { roundDelayMs: 500 } };

function copyOf(store: OrderedStore): OrderedStore {
  const copy = new MemoryStore();
  for (const [key, value] of store.range('', '\xff\xff')) copy.put(key, value.slice());
  return copy;
}

function mesh(world: World, ...names: string[]): WireNode[] {
  const nodes = names.map((name) => world.node(name, OPTIONS));
  for (const [i, a] of nodes.entries()) for (const b of nodes.slice(0, i)) world.connect(a, b);
  world.run(5_000);
  return nodes;
}

const cutAll = (world: World, node: WireNode): void => {
  for (const link of [...node.links.keys()]) world.cut(link);
};

const statusOf = (world: World, { replica }: WireNode) => replica.status(world.now());

it('[MEMBER] nodes with the same name are distinguished by a prefix of their ids', () => {
  const members = ['vm', 'nas', 'vm'].map((name, i) => ({ node: String(i).repeat(32), name }));
  expect([...namesOf(members).values()]).toEqual(['vm 00000000', 'nas', 'vm 22222222']);
});

describe('a member that left', () => {
  it('[MEMBER] and returns sends nothing until it has caught up with an established member', () => {
    const world = new World();
    const [a, , c] = mesh(world, 'a', 'b', 'c') as [WireNode, WireNode, WireNode];
    c.data.register('x').set(1);
    c.replica.admin.leave(world.now());
    world.run(2_000);
    expect(c.count('member: left')).toBe(1);
    cutAll(world, c);
    a.data.delete('x');
    world.run(5_000);
    const back = world.node('back', { ...OPTIONS, store: c.store });
    // Somebody whom the returning one does not know is nobody to catch up with.
    const stranger = world.node('stranger', OPTIONS);
    world.connect(back, stranger);
    const before = world.sent.length;
    world.run(3_000);
    const said = world.sent.slice(before).flatMap(({ from, message }) => (from === 'back' ? [message?.type] : []));
    expect(statusOf(world, back).isReturning).toBe(true);
    expect(said).not.toContain('records');
    expect(said).not.toContain('begin');
    expect(stranger.data.has('x')).toBe(false);
    world.connect(back, a);
    world.run(5_000);
    expect(statusOf(world, back).isReturning).toBe(false);
    expect(statusOf(world, a).members.find(({ node }) => node === back.replica.node)).toMatchObject({ status: 'up' });
    expect([back, a, stranger].map(({ data }) => data.has('x'))).toEqual([false, false, false]);
  });
});

describe('a session', () => {
  /** Goes on at `node` with a token, and tells whether it may be read there by now. */
  const goOn = (world: World, node: WireNode, token: Clock): (() => boolean) => {
    const request = node.replica.awaitClock(token, false, Number.POSITIVE_INFINITY, world.now());
    return () => node.outcomes.some((outcome) => outcome.request === request && outcome.isReached);
  };

  it('[SESSION] continues at a new member only once it has caught up, and syncing with another new member is not enough', () => {
    const world = new World();
    const [a, b] = mesh(world, 'a', 'b') as [WireNode, WireNode];
    a.data.register('cart').set('tea');
    world.run(5_000);
    const token = a.replica.seenHere();
    const [c, d] = [world.node('c', OPTIONS), world.node('d', OPTIONS)];
    // Clocks are compared, and the first sync takes its time.
    const isData = (type = ''): boolean => ['records', 'begin', 'complete', 'alive-range', 'fetched'].includes(type);
    const stalled = new Set<string>();
    world.tap = ({ from, to, bytes, message }) => {
      if ((from === 'a' || from === 'b') && isData(message?.type)) stalled.add(from + to);
      return stalled.has(from + to) ? null : bytes;
    };
    const links = [a, b].flatMap((old) => [world.connect(old, c), world.connect(old, d)]);
    world.connect(c, d);
    world.run(500);
    const isReady = goOn(world, c, token);
    world.run(500);
    expect(isReady()).toBe(false);
    expect(c.data.has('cart')).toBe(false);
    for (const link of links) world.cut(link);
    world.tap = ({ bytes }) => bytes;
    world.connect(a, c);
    world.run(5_000);
    expect(isReady()).toBe(true);
    expect(c.data.register('cart').get()).toBe('tea');
  });

  it('[SESSION] continues at a member that was offline only once it has caught up', () => {
    const world = new World();
    const [a, , c] = mesh(world, 'a', 'b', 'c') as [WireNode, WireNode, WireNode];
    c.replica.admin.leave(world.now());
    world.run(2_000);
    cutAll(world, c);
    a.data.register('cart').set('tea');
    world.run(5_000);
    const back = world.node('back', { ...OPTIONS, store: c.store });
    const isReady = goOn(world, back, a.replica.seenHere());
    world.run(1_000);
    expect(isReady()).toBe(false);
    world.connect(back, a);
    world.run(5_000);
    expect(isReady()).toBe(true);
    expect(back.data.register('cart').get()).toBe('tea');
  });
});

describe('under constant writing', () => {
  it('[MEMBER] a member can leave, and the remaining members have the writes that leaves sent it meanwhile', () => {
    const world = new World();
    const [a, b, c] = mesh(world, 'a', 'b', 'c') as [WireNode, WireNode, WireNode];
    const leaf = world.node('leaf', { ...OPTIONS, role: 'leaf' });
    world.connect(leaf, a);
    world.run(1_000);
    a.replica.admin.leave(world.now());
    for (let i = 0; i < 50 && a.count('member: left') === 0; i++) {
      leaf.data.register('of the leaf').set(i);
      (i % 2 === 0 ? b : c).data.register(`k${i}`).set(i);
      world.run(20);
    }
    expect(a.count('member: left')).toBe(1);
    expect(leaf.closed).toEqual(['Closing']);
    const last = a.data.register('of the leaf').get();
    expect(last).toEqual(expect.any(Number));
    cutAll(world, a);
    world.run(1_000);
    expect([b, c].map(({ data }) => data.register('of the leaf').get())).toEqual([last, last]);
  });

  it('[SYNC] a sync finishes once both sides have all writes from before the request', () => {
    const world = new World();
    const [a, b] = [world.node('a', OPTIONS), world.node('b', OPTIONS)];
    const isMet = (node: WireNode): boolean => statusOf(world, node).links.every(({ state }) => state === 'equal');
    for (const { name, data } of [a, b]) for (let i = 0; i < 100; i++) data.register(`${name} ${i}`).set(i);
    const mark = a.replica.markSync();
    expect(mark.isReached()).toBe(false);
    world.connect(a, b);
    let wasEqual = false;
    for (let i = 0; i < 100 && !mark.isReached(); i++) {
      world.run(10);
      for (const { data } of [a, b]) data.register('busy').set(i);
      wasEqual ||= isMet(a);
    }
    expect([mark.isReached(), wasEqual]).toEqual([true, false]);
    expect([a.data.register('b 99').get(), b.data.register('a 99').get()]).toEqual([99, 99]);
  });
});

describe('a leaf that moves', () => {
  it('[SYNC] to a member that does not know another member is in sync once it has sent all that it may', () => {
    const world = new World();
    const [a, b, c] = ['a', 'b', 'c'].map((name) => world.node(name, OPTIONS)) as [WireNode, WireNode, WireNode];
    const leaf = world.node('leaf', { ...OPTIONS, role: 'leaf' });
    world.connect(a, c);
    const link = world.connect(a, leaf);
    a.data.register('x').set(1);
    leaf.data.set('s').add('new');
    world.run(2_000);
    world.cut(link);
    world.connect(b, leaf);
    const mark = leaf.replica.markSync();
    expect(mark.isReached()).toBe(false);
    world.run(2_000);
    expect([b.data.set('s').has('new'), b.data.register('x').get()]).toEqual([true, 1]);
    expect(b.replica.members().map(({ name }) => name)).not.toContain('c');
    expect(mark.isReached()).toBe(true);
    expect(statusOf(world, leaf)).toMatchObject({ sync: 'in sync', links: [{ state: 'equal', eventsToSend: 0 }] });
  });
});

describe('a read', () => {
  it('[QUORUM] learns of a delete that exists only as causal context', () => {
    const world = new World();
    const [a, b, c, d] = mesh(world, 'a', 'b', 'c', 'd') as [WireNode, WireNode, WireNode, WireNode];
    a.data.register('x').set(1);
    world.run(5_000);
    const stores = [copyOf(c.store), copyOf(d.store)] as const;
    b.data.delete('x');
    world.run(10_000);
    for (const node of [c, d]) cutAll(world, node);
    // Both are restored from their backups. One reads from a member that has forgotten the ghost, the other reads from that one.
    const [c2, d2] = stores.map((store, i) => world.node(`restored ${i}`, { ...OPTIONS, store })) as [
      WireNode,
      WireNode,
    ];
    // Who has met nobody since it started may lack what was acknowledged, and is no copy to reckon with.
    const met = world.connect(c2, d2);
    world.settle();
    world.cut(met);
    const start = keyPrefix('x');
    const read = (node: WireNode): void => {
      node.replica.read({ start, end: endOfPrefix(start) }, 2, Number.POSITIVE_INFINITY, world.now());
      world.settle();
    };
    const link = world.connect(a, c2);
    read(c2);
    expect(c2.data.has('x')).toBe(false);
    expect(statusOf(world, c2).hasResidue).toBe(true);
    world.cut(link);
    world.connect(c2, d2);
    expect(d2.data.has('x')).toBe(true);
    read(d2);
    expect(d2.count('round: begun') + c2.count('round: completed')).toBe(0);
    expect(d2.data.has('x')).toBe(false);
  });
});
