/**
 * A store that has seen thousands of writer runs costs what a new one does, except in a replica's first sync.
 */
import { describe, expect, test } from 'vitest';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import { MemoryStore } from '../../../../crdts/ordered/memory.ts';
import type { Key, RangeOptions } from '../../../../crdts/ordered/store.ts';
import { decodeFrame, encodeMessage } from '../../../../src/core/protocol/codec.ts';
import type { Message } from '../../../../src/core/protocol/messages.ts';
import { age } from '../../../support/storage/ageing.ts';
import { type Sent, type WireNode, World } from '../../../support/replicas/wire.ts';

const OLD = 2_000;

class CountingStore extends MemoryStore {
  readCount = 0;
  contextBytes = 0;

  override get(key: Key): Uint8Array | undefined {
    this.readCount++;
    return super.get(key);
  }

  override put(key: Key, value: Uint8Array): void {
    if (key.startsWith('s') || key.startsWith('r')) this.contextBytes += value.length;
    super.put(key, value);
  }

  override *range(start: Key, end: Key, options?: RangeOptions): Generator<readonly [Key, Uint8Array], void> {
    for (const entry of super.range(start, end, options)) {
      this.readCount++;
      yield entry;
    }
  }
}

function aged(count: number) {
  const world = new World();
  const store = new CountingStore();
  const member = world.node('member', { store });
  member.replica.admin.standAlone(world.now());
  for (const key of ['mine/kept', 'mine/doomed']) member.data.register(key).set('tea');
  return { world, store, member, leaves: age(world, member, count) };
}

/** Connects for a second, and returns the bytes that this took. */
function visit(world: World, one: WireNode, other: WireNode): number {
  const before = world.bytes;
  const link = world.connect(one, other);
  world.run(1_000);
  world.cut(link);
  return world.bytes - before;
}

const rewritten = (change: (message: Message) => Message) => (sent: Sent) =>
  sent.message === null ? sent.bytes : encodeMessage(change(sent.message), decodeFrame(sent.bytes).number);

/** The registers under a prefix. */
const valuesOf = ({ data }: WireNode, prefix = '') =>
  Object.fromEntries(Array.from(data.keys(prefix), (key) => [key, data.register(key).get()]));

const isInSync = (one: WireNode, other: WireNode) => one.replica.engine.clock.equals(other.replica.engine.clock);

describe('a leaf of an old store', () => {
  function bytesOfVisits(count: number) {
    const { world, member } = aged(count);
    const leaf = world.node('leaf', { role: 'leaf', interests: ['mine/'] });
    leaf.data.register('mine/own').set(1);
    const first = visit(world, leaf, member);
    age(world, member, 3);
    leaf.data.register('mine/own').set(2);
    const afterWrites = visit(world, leaf, member);
    member.data.delete('mine/doomed');
    world.run(3_000);
    const afterDeletes = visit(world, leaf, member);
    expect(member.count('round: slow')).toBe(1);
    expect([valuesOf(leaf, 'mine/'), isInSync(leaf, member)]).toEqual([valuesOf(member, 'mine/'), true]);
    expect(valuesOf(leaf, 'mine/')).toEqual({ 'mine/kept': 'tea', 'mine/own': 2 });
    return { first, afterWrites, afterDeletes };
  }

  test('receives the clock once, and later only what changed, even if it missed a delete', () => {
    const [young, old] = [bytesOfVisits(5), bytesOfVisits(OLD)];
    expect(old.first - young.first).toBeLessThan(12 * OLD);
    // The two sketches take a few hundred bytes each, depending on the estimate.
    expect(old.afterWrites).toBeLessThan(young.afterWrites + 1_000);
    expect(old.afterDeletes).toBeLessThan(young.afterDeletes + 1_000);
  });

  test('that holds every key learns of a missed delete without receiving the clock again', () => {
    const { world, member, leaves } = aged(OLD);
    const leaf = world.node('leaf', { role: 'leaf' });
    visit(world, leaf, member);
    for (const { node } of leaves.slice(0, 5)) member.data.delete(`old/${node}`);
    world.run(3_000);
    expect(visit(world, leaf, member)).toBeLessThan(2_000);
    expect(valuesOf(leaf)).toEqual(valuesOf(member));
    expect(Object.keys(valuesOf(leaf, 'old/')).length).toBe(OLD - 5);
  });

  test('deletes nothing if the scope refers to another clock than it knows of', () => {
    const { world, member } = aged(100);
    const leaf = world.node('leaf', { role: 'leaf', interests: ['mine/'] });
    visit(world, leaf, member);
    member.data.delete('mine/doomed');
    world.run(3_000);
    world.tap = rewritten((message) =>
      message.type === 'alive' ? { ...message, clockHash: new Uint8Array(8) } : message,
    );
    visit(world, leaf, member);
    expect([leaf.closed, leaf.data.register('mine/doomed').get()]).toEqual([['ClocksDiffer'], 'tea']);
  });

  test('asks for longer sketches until one suffices', () => {
    const { world, member } = aged(OLD);
    const leaf = world.node('leaf', { role: 'leaf', interests: ['mine/'] });
    visit(world, leaf, member);
    age(world, member, 40);
    // Each side is given its own tally, so it estimates no difference.
    const tallies = new Map<string, Uint8Array | null>();
    world.tap = (sent) => {
      if (sent.message?.type === 'ask') tallies.set(sent.from, sent.message.clock);
      return rewritten((message) =>
        message.type === 'ask' ? { ...message, clock: tallies.get(sent.to) ?? message.clock } : message,
      )(sent);
    };
    let visits = 0;
    while (!isInSync(leaf, member) && visits++ < 10) expect(visit(world, leaf, member)).toBeLessThan(10_000);
    expect([isInSync(leaf, member), leaf.closed.includes('SketchTooShort')]).toEqual([true, true]);
  });
});

test('a new member stores the clock of an old store once, not with every message, during constant writes', () => {
  const { world, member } = aged(OLD);
  const store = new CountingStore();
  const joiner = world.node('joiner', { store });
  let frames = 0;
  world.tap = ({ from, message, bytes }) => {
    if (from === 'member' && message?.type === 'records' && message.records.length > 10_000)
      member.data.register('hot').set(frames++);
    return bytes;
  };
  visit(world, joiner, member);
  expect([frames > 3, isInSync(joiner, member)]).toEqual([true, true]);
  expect(valuesOf(joiner)).toEqual(valuesOf(member));
  const rows = Array.from(store.range('r', 't'), ([, value]) => value.length).reduce((sum, length) => sum + length);
  expect(store.contextBytes - rows).toBeLessThan(2 * 12 * OLD);
});

describe('the membership table of an old store', () => {
  test('is not read when the store opens, and still tells who wrote what', () => {
    const { world, store, member, leaves } = aged(OLD);
    const other = world.node('other');
    visit(world, other, member);
    store.readCount = 0;
    const { identity } = world.node('again', { store }).replica;
    expect([...identity.members()].sort()).toEqual([member.replica.node, other.replica.node].sort());
    for (const { node, actor } of leaves.slice(0, 3)) expect(identity.nodeOf(actor)).toBe(node);
    expect(identity.nodeOf('\0'.repeat(8) as Actor)).toBeNull();
    expect(store.readCount).toBeLessThan(100);
  });

  test('is indexed again after a build without the index has written to the store', () => {
    const { world, store, member } = aged(300);
    const index = [...store.range('a', 'b')];
    const [late] = age(world, member, 1);
    const other = world.node('other');
    visit(world, other, member);
    for (const [key] of [...store.range('a', 'b')]) store.delete(key);
    for (const [key, value] of index) store.put(key, value);
    for (const name of ['rebuilds', 'reads the new index']) {
      const again = world.node(name, { store });
      const { identity } = again.replica;
      expect([identity.nodeOf(late!.actor), identity.members().has(other.replica.node)]).toEqual([late!.node, true]);
      again.data.register('k').set(name);
      world.settle();
    }
  });

  test('finds a member again that a corrupt index has lost', () => {
    const { world, store, member } = aged(300);
    store.delete(`a\0\0\x01${member.replica.node}`);
    expect([...world.node('again', { store }).replica.identity.members()]).toEqual([member.replica.node]);
  });
});
