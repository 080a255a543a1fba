/**
 * A leaf that changes its prefixes while it runs. It fetches new keys, keeps deletes, evicts nothing that no member
 * has, and transfers only the difference. Rules and states: src/core/replica/leaves/holding.ts.
 */
import { describe, expect, it } from 'vitest';
import { MemoryStore } from '../../../../crdts/ordered/memory.ts';
import { withheldIn } from '../../../../src/api/store/space/withheld-items.ts';
import type { Grant } from '../../../../src/core/cluster/grants.ts';
import { World, type WireNode } from '../../../support/replicas/wire.ts';

const keysOf = (node: WireNode): string[] => [...node.data.keys()];
const rowsOf = ({ replica }: WireNode): number => [...replica.engine.records('0', '1')].length;

/** A member with `count` keys under each of these letters, and a leaf that holds those under `held`, in sync. */
function pair(letters: string, held: string[], count = 3) {
  const world = new World();
  const member = world.node('m');
  const store = new MemoryStore();
  const leaf = world.node('l', { role: 'leaf', interests: held, store });
  for (const letter of letters) for (let i = 0; i < count; i++) member.data.register(`${letter}${i}`).set(i);
  const meet = (): ReturnType<World['connect']> => world.connect(leaf, member);
  const link = meet();
  world.run(2_000);
  return { world, member, leaf, store, meet, link };
}

describe('a leaf that adds prefixes', () => {
  it('fetches the new keys, and keeps the old ones', () => {
    const { world, member, leaf, meet } = pair('abc', ['a']);
    expect(keysOf(leaf)).toEqual(['a0', 'a1', 'a2']);
    leaf.replica.hold(['a', 'b'], world.now());
    world.settle();
    expect(leaf.closed.concat(member.closed)).toContain('PrefixesChanged');
    meet();
    world.run(1_000);
    expect(keysOf(leaf)).toEqual(['a0', 'a1', 'a2', 'b0', 'b1', 'b2']);
    member.data.register('b3').set(3);
    leaf.data.register('b4').set(4);
    world.run(1_000);
    expect(leaf.data.register('b3').get()).toBe(3);
    expect(member.data.register('b4').get()).toBe(4);
    expect(leaf.replica.status(world.now()).hasResidue).toBe(false);
  });

  it('does not receive its existing records again', () => {
    const { world, leaf, meet } = pair('ab', ['a'], 1_000);
    leaf.replica.hold(['a', 'b0'], world.now());
    const before = world.bytes;
    meet();
    world.run(1_000);
    expect(keysOf(leaf)).toHaveLength(1_001);
    expect(world.bytes - before).toBeLessThan(8_000);
  });

  it('⚑ earlier-clock: values that it removed or replaced meanwhile do not return', () => {
    const { world, member, leaf, meet, link } = pair('ab', ['a']);
    world.cut(link);
    leaf.data.delete('a0');
    leaf.data.register('a1').set('new');
    leaf.replica.hold(['a', 'b'], world.now());
    meet();
    for (let i = 0; i < 100; i++) {
      world.run(10);
      expect(leaf.data.register('a0').get()).toBeUndefined();
      expect(leaf.data.register('a1').conflicts()).toEqual(['new']);
    }
    expect(keysOf(member)).toEqual(['a1', 'a2', 'b0', 'b1', 'b2']);
    expect(member.data.register('a1').conflicts()).toEqual(['new']);
    expect(keysOf(leaf)).toEqual(keysOf(member));
  });

  it('⚑ forget-lost: refetches a record that its disk lost meanwhile, and removes it on no replica', () => {
    const world = new World();
    const member = world.node('m');
    const store = new MemoryStore();
    const leaf = world.node('l', { role: 'leaf', interests: ['a'], store });
    for (const key of ['a0', 'b0', 'b1']) member.data.register(key).set(key);
    member.data.counter('a9').add(10);
    const link = world.connect(leaf, member);
    world.run(2_000);
    world.cut(link);
    leaf.replica.hold(['a', 'b'], world.now());
    world.settle();
    const [lost] = [...store.range('r', 's')].find(([key]) => key.includes('a9')) ?? [''];
    store.delete(lost);
    world.run(10_000);
    for (let i = 0; i < 3; i++) {
      if (leaf.links.size === 0) world.connect(leaf, member);
      world.run(2_000);
    }
    leaf.data.counter('a9').add(1);
    world.run(1_000);
    expect(leaf.data.counter('a9').get()).toBe(11);
    expect(member.data.counter('a9').get()).toBe(11);
  });

  it('resumes after a restart', () => {
    const { world, leaf, store, link } = pair('ab', ['a']);
    const member = world.nodes[0] as WireNode;
    world.cut(link);
    leaf.data.delete('a0');
    leaf.replica.hold(['a', 'b'], world.now());
    world.settle();
    world.nodes.splice(world.nodes.indexOf(leaf), 1);
    const again = world.node('l', { role: 'leaf', store });
    expect(again.replica.interests).toEqual(['a', 'b']);
    world.connect(again, member);
    world.run(1_000);
    expect(keysOf(again)).toEqual(['a1', 'a2', 'b0', 'b1', 'b2']);
    expect(keysOf(member)).toEqual(keysOf(again));
  });
});

describe('a leaf that drops prefixes', () => {
  it('evicts the other keys once a member has them, and the member keeps them', () => {
    const { world, member, leaf, meet, link } = pair('ab', ['a', 'b']);
    world.cut(link);
    leaf.data.register('b3').set('only here');
    leaf.replica.hold(['a'], world.now());
    world.run(1_000);
    // ⚑ narrow-safe
    expect(keysOf(leaf)).toContain('b3');
    expect(() => leaf.data.register('b4').set(1)).toThrow(expect.objectContaining({ code: 'OutsideInterests' }));
    meet();
    world.run(1_000);
    expect(member.data.register('b3').get()).toBe('only here');
    expect(keysOf(leaf)).toEqual(['a0', 'a1', 'a2']);
    expect(rowsOf(leaf)).toBe(3);
    meet();
    world.run(2_000);
    expect(keysOf(member)).toEqual(['a0', 'a1', 'a2', 'b0', 'b1', 'b2', 'b3']);
  });

  it('⚑ narrow-actor: makes no member believe that it has the records that the leaf evicted', () => {
    const { world, member, leaf, meet } = pair('ab', ['a', 'b']);
    leaf.data.register('b3').set('by the leaf');
    world.run(1_000);
    leaf.replica.hold(['a'], world.now());
    world.run(1_000);
    expect(keysOf(leaf)).toEqual(['a0', 'a1', 'a2']);
    // One that has not heard of it meets the leaf first.
    const other = world.node('o');
    other.replica.admin.standAlone(world.now());
    leaf.data.register('a3').set('by the leaf');
    world.connect(leaf, other);
    world.run(2_000);
    expect(other.data.register('a3').get()).toBe('by the leaf');
    world.connect(other, member);
    meet();
    world.run(2_000);
    expect(other.data.register('b3').get()).toBe('by the leaf');
    expect(member.data.register('a3').get()).toBe('by the leaf');
  });

  it('⚑ narrow-safe: keeps for the app the writes that it may not send', () => {
    const world = new World();
    const member = world.node('m');
    const store = new MemoryStore();
    const granted = (mode: 'read' | 'write'): Grant => ({ id: 'aa'.repeat(8), mode, prefixes: [''], expiresMs: null });
    const open = (mode: 'read' | 'write'): WireNode => world.node('l', { role: 'leaf', store, grant: granted(mode) });
    const writer = open('write');
    writer.data.register('b0').set('only here');
    world.settle();
    world.nodes.pop();
    const reader = open('read');
    reader.replica.hold(['a'], world.now());
    world.connect(reader, member, granted('read'));
    world.run(5_000);
    expect([keysOf(reader), keysOf(member)]).toEqual([[], []]);
    expect([...withheldIn(store)]).toMatchObject([{ key: 'b0', value: 'only here' }]);
  });

  it('keeps all keys of a prefix that extends another prefix, whether or not that one is listed', () => {
    const { world, leaf, meet } = pair('ab', ['']);
    leaf.replica.hold(['a', 'a1'], world.now());
    world.run(1_000);
    meet();
    world.run(1_000);
    expect(keysOf(leaf)).toEqual(['a0', 'a1', 'a2']);
  });

  it('refetches everything when it adds the prefix again', () => {
    const { world, member, leaf, meet } = pair('ab', ['a', 'b']);
    leaf.data.register('b3').set('by the leaf');
    world.run(1_000);
    leaf.replica.hold(['a'], world.now());
    world.run(1_000);
    meet();
    member.data.delete('b0');
    world.run(1_000);
    leaf.replica.hold(['b'], world.now());
    meet();
    world.run(2_000);
    expect(keysOf(leaf)).toEqual(['b1', 'b2', 'b3']);
    meet();
    world.run(2_000);
    expect(keysOf(member)).toEqual(['a0', 'a1', 'a2', 'b1', 'b2', 'b3']);
  });
});

describe('a leaf that holds a large part of a large store', () => {
  it('receives all its records, including those that change during the sync', () => {
    const world = new World();
    const member = world.node('m');
    const keyOf = (i: number): string => `${'ab'[i % 2]}${(i * 7919) % 100_003}`;
    for (let i = 0; i < 24_000; i++) member.data.register(keyOf(i)).set(i);
    world.settle();
    let frames = 0;
    world.tap = ({ from, bytes, message }) => {
      if (from === 'm' && message?.type === 'records' && ++frames % 4 === 0)
        for (let i = frames; i < 24_000; i += 997) {
          if (i % 3 === 0) member.data.delete(keyOf(i));
          else member.data.register(keyOf(i)).set(-i);
        }
      return bytes;
    };
    const leaf = world.node('l', { role: 'leaf', interests: ['a'] });
    world.connect(leaf, member);
    world.run(3_000);
    expect(frames).toBeGreaterThan(8);
    expect(member.count('round: by paths')).toBe(1);
    const wanted = keysOf(member).filter((key) => key.startsWith('a'));
    expect(keysOf(leaf)).toEqual(wanted);
    expect(wanted.filter((key) => leaf.data.register(key).get() !== member.data.register(key).get())).toEqual([]);
    expect(leaf.replica.engine.clock.equals(member.replica.engine.clock)).toBe(true);
  });
});
