/** The first sync of a store that has been used. Each overwritten write is a gap in the clocks until the round completes. */
import { expect, test, vi } from 'vitest';
import { Clock } from '../../../../crdts/causality/clock.ts';
import { type WireNode, World } from '../../../support/replicas/wire.ts';

const KEY_COUNT = 20_000;
const OPTIONS = { cluster: '11'.repeat(16) };

/** Every second event of the member is overwritten. */
function usedMember(world: World): WireNode {
  const member = world.node('used', OPTIONS);
  for (let i = 0; i < KEY_COUNT; i++)
    for (const value of ['draft', 'x'.repeat(200)]) member.data.register(`k${i}`).set(value);
  world.run(1_000);
  return member;
}

/** Syncs a new member, and calls `onFrame` before each message of records that it gets. */
function join(onFrame: (joiner: WireNode) => void): WireNode {
  const world = new World();
  const used = usedMember(world);
  const joiner = world.node('joiner', OPTIONS);
  world.tap = ({ bytes, message, to }) => {
    if (message?.type === 'records' && to === joiner.name) onFrame(joiner);
    return bytes;
  };
  world.connect(used, joiner);
  world.run(5_000);
  expect(joiner.replica.engine.clock.equals(used.replica.engine.clock)).toBe(true);
  return joiner;
}

test('a joining member creates a base only when its gaps have doubled, and ends with a small position', () => {
  let frameCount = 0;
  const joiner = join(() => frameCount++);
  expect(frameCount).toBeGreaterThan(50);
  expect(joiner.count('base: created')).toBeLessThan(15);
  const { bases } = joiner.replica;
  expect(bases.position().intervalCount).toBeLessThan(10);
  expect(bases.missing(bases.position()).isEmpty).toBe(true);
});

test('a watch on a joining member keeps up with the clock', () => {
  const repeatCounts: number[] = [];
  join(({ replica: { bases } }) => repeatCounts.push(bases.missing(bases.position()).dotCount));
  expect(repeatCounts.length).toBeGreaterThan(50);
  // A window of frames has about 750 dots. Without a new base, it would be half of all.
  expect(Math.max(...repeatCounts)).toBeLessThan(2_000);
});

test('an acknowledgement of many messages does not shift the dots in flight once for each', () => {
  const world = new World();
  const used = usedMember(world);
  const leaf = world.node('leaf', { ...OPTIONS, role: 'leaf' });
  let shiftedCount = 0;
  const removeAll = Reflect.get(Clock.prototype, 'removeAll');
  const spy = vi.spyOn(Clock.prototype, 'removeAll').mockImplementation(function (this: Clock, other) {
    const [actor] = other.actors();
    if (actor !== undefined) shiftedCount += this.boundsOf(actor).filter((n) => n > other.max(actor)).length / 2;
    removeAll.call(this, other);
  });
  world.connect(used, leaf);
  for (let i = 0; i < 40; i++) {
    world.isDiskStalled = i % 2 === 0;
    world.run(100);
  }
  spy.mockRestore();
  expect(leaf.replica.engine.clock.equals(used.replica.engine.clock)).toBe(true);
  expect(shiftedCount).toBeLessThan(2 * KEY_COUNT);
});
