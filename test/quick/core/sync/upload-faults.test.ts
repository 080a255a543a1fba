/** Uploads that meet a restored store, a lost right or an interrupted round. */
import { describe, expect, test } from 'vitest';
import { Clock } from '../../../../crdts/causality/clock.ts';
import { MemoryStore } from '../../../../crdts/ordered/memory.ts';
import { keyPrefix, typed } from '../../../../crdts/encoding/path.ts';
import { NO_BYTES } from '../../../../crdts/records/record.ts';
import { setRegister } from '../../../../crdts/types/register.ts';

import type { Grant } from '../../../../src/core/cluster/grants.ts';
import { decodeFrame, encodeMessage } from '../../../../src/core/protocol/codec.ts';
import { roleInNodeWith } from '../../../../src/core/replica/roles.ts';
import { encodeClock } from '../../../../src/core/sync/clocks/wire-clock.ts';
import { type WireNode, World } from '../../../support/replicas/wire.ts';

const makeRole = roleInNodeWith([({ newValue }) => newValue !== 'bad']);
const pathOf = (key: string) => typed(keyPrefix(key), 'register');
const valuesOf = (node: WireNode, key: string): unknown[] => node.data.register(key).conflicts();

function batch(world: World, leaf: WireNode, ...writes: [key: string, value: string][]): void {
  const edits = writes.map(([key, value]) => setRegister(pathOf(key), value, 0));
  leaf.replica.write(edits, world.now());
}

/** Connects the two for a while. */
function meet(world: World, leaf: WireNode, member: WireNode, ms = 3_000): void {
  const link = world.connect(leaf, member);
  world.run(ms);
  world.cut(link);
}

describe('a leaf that was restored from an older copy', () => {
  test.each([false, true])('overwrites a value of a run that it had lost (with a restart: %s)', (isRestarted) => {
    const world = new World();
    const member = world.node('member', { makeRole });
    const first = world.node('first', { role: 'leaf' });
    first.data.register('other').set(0);
    meet(world, first, member);
    const copy = new MemoryStore();
    for (const [key, value] of first.store.range('', '\u0100')) copy.put(key, value);
    const lost = world.node('lost', { role: 'leaf', store: first.store });
    lost.data.register('k').set('lost');
    meet(world, lost, member);
    let leaf = world.node('restored', { role: 'leaf', store: copy });
    leaf.data.register('other').set(1);
    meet(world, leaf, member);
    leaf.data.register('k').set('new');
    world.settle();
    if (isRestarted) leaf = world.node('again', { role: 'leaf', store: copy });
    meet(world, leaf, member);
    expect([valuesOf(leaf, 'k'), valuesOf(member, 'k')]).toEqual([['new'], ['new']]);
  });
});

describe('an overwritten value does not return after the member has refused the write that replaced it', () => {
  test('in an interrupted round', () => {
    const world = new World();
    const [member, leaf] = [world.node('member', { makeRole }), world.node('leaf', { role: 'leaf' })];
    leaf.data.register('other').set(0);
    meet(world, leaf, member);
    batch(world, leaf, ['k', 'first']);
    batch(world, leaf, ['k', 'bad']);
    const link = world.connect(leaf, member);
    // The leaf takes the member for one that takes no uploads. An empty question replaces its `complete`.
    world.tap = ({ from, bytes, message }) => {
      if (from === 'leaf' && message?.type === 'complete') {
        const question = {
          type: 'holds',
          dots: encodeClock(new Clock()),
          node: NO_BYTES,
        } as const;
        return encodeMessage(question, decodeFrame(bytes).number);
      }
      if (message?.type !== 'hello') return bytes;
      const { readsUploads: _, ...older } = message;
      return encodeMessage(older, decodeFrame(bytes).number);
    };
    while (member.count('rules: refused') === 0 && world.monoMs < 90_000) world.run(100);
    expect(member.count('rules: refused')).toBe(1);
    world.cut(link);
    world.tap = ({ bytes }) => bytes;
    meet(world, leaf, member, 10_000);
    expect([valuesOf(leaf, 'k'), valuesOf(member, 'k')]).toEqual([[], []]);
  });
});

describe('a batch that a lost right has split', () => {
  const onlyB: Grant = { id: '0'.repeat(16), mode: 'write', prefixes: [''], writable: ['b/'], expiresMs: null };

  test('is refused once, also if it wrote a key twice', () => {
    const world = new World();
    const [member, leaf] = [world.node('member'), world.node('leaf', { role: 'leaf' })];
    leaf.data.register('other').set(0);
    meet(world, leaf, member);
    batch(world, leaf, ['b/1', 'first'], ['b/1', 'second'], ['a/1', 'new']);
    leaf.replica.regrant({ ...onlyB, prefixes: ['b/'] }, world.now());
    for (let turn = 0; turn < 4; turn++) meet(world, leaf, member);
    expect([valuesOf(leaf, 'b/1'), valuesOf(member, 'b/1'), member.count('rules: refused')]).toEqual([[], [], 1]);
  });

  test('stays if another member had accepted it', () => {
    const world = new World();
    const [a, b, leaf] = [world.node('a'), world.node('b'), world.node('leaf', { role: 'leaf' })];
    const between = world.connect(a, b);
    leaf.data.register('other').set(0);
    meet(world, leaf, a);
    world.cut(between);
    batch(world, leaf, ['a/1', 'new'], ['b/1', 'new']);
    meet(world, leaf, a);
    leaf.replica.regrant(onlyB, world.now());
    meet(world, leaf, b);
    world.connect(a, b);
    for (let turn = 0; turn < 4; turn++) meet(world, leaf, b);
    for (const node of [a, b, leaf]) expect([valuesOf(node, 'a/1'), valuesOf(node, 'b/1')]).toEqual([['new'], ['new']]);
  });
});
