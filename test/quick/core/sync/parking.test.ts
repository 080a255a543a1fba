/** A member parks its links to idle leaves. They cost nothing per write, and still get everything that they hold. */
import { describe, expect, test, vi } from 'vitest';
import { Clock } from '../../../../crdts/causality/clock.ts';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import { ClockLog } from '../../../../src/core/sync/clocks/clock-log.ts';
import { PeerClock } from '../../../../src/core/sync/clocks/peer-clock.ts';
import { Random } from '../../../../src/testing/kit/random.ts';
import { type WireNode, World } from '../../../support/replicas/wire.ts';

function audience(prefixes: readonly string[]): { world: World; member: WireNode; leaves: WireNode[] } {
  const world = new World();
  const member = world.node('member');
  member.replica.admin.standAlone(world.now());
  const leaves = prefixes.map((prefix, i) => world.node(`leaf${i}`, { role: 'leaf', interests: [prefix] }));
  for (const leaf of leaves) world.connect(leaf, member);
  world.run(3_000);
  world.sent.length = 0;
  return { world, member, leaves };
}

/** The types of the messages to and from a node, apart from heartbeats and checks. */
const traffic = ({ sent }: World, { name }: WireNode): string[] =>
  sent
    .filter(({ from, to }) => from === name || to === name)
    .map(({ message }) => message?.type ?? '')
    .filter((type) => type !== 'beat' && type !== 'check');

const statesOf = (world: World, { replica }: WireNode): string[] =>
  replica.status(world.now()).links.map(({ state }) => state);

describe('a parked link', () => {
  test('costs no work and no bytes for writes to other keys, and both sides report it as in sync', () => {
    const { world, member, leaves } = audience(Array.from({ length: 30 }, (_, i) => `${i}/`));
    const [writer, ...others] = leaves as [WireNode, ...WireNode[]];
    const learned = vi.spyOn(PeerClock.prototype, 'learned');
    member.data.register('elsewhere').set(1);
    expect(learned).not.toHaveBeenCalled();
    learned.mockRestore();
    writer.data.register('0/x').set(1);
    world.run(1_000);
    expect(member.data.register('0/x').get()).toBe(1);
    expect(others.flatMap((leaf) => traffic(world, leaf))).toEqual([]);
    expect(new Set([member, ...leaves].flatMap((node) => statesOf(world, node)))).toEqual(new Set(['equal']));
    expect(member.replica.markSync().isReached()).toBe(true);
  });

  test("acknowledges its leaf's write without a round", () => {
    const { world, member, leaves } = audience(['a/']);
    const leaf = leaves[0] as WireNode;
    member.data.register('b/x').set(1);
    leaf.data.register('a/x').set(1);
    world.run(1_000);
    expect(traffic(world, leaf)).toEqual(['upload', 'ack']);
    expect(leaf.replica.markSync().isReached()).toBe(true);
  });

  test('pushes a write under its prefix at once, and leaves no causal context despite constant other writes', () => {
    const { world, member, leaves } = audience(['a/']);
    const leaf = leaves[0] as WireNode;
    member.data.register('b/x').set(0);
    member.data.register('a/x').set(1);
    expect(member.replica.markSync().isReached()).toBe(false);
    world.settle();
    expect(leaf.data.register('a/x').get()).toBe(1);
    for (let i = 0; i < 100; i++) {
      if (i === 50) world.sent.length = 0;
      member.data.register('b/x').set(i);
      world.run(20);
    }
    expect([traffic(world, leaf), leaf.replica.engine.hasCausalContext]).toEqual([[], false]);
  });

  test('needs no full round for tombstones of other keys that were dropped meanwhile', () => {
    const { world, member, leaves } = audience(['a/']);
    member.data.register('b/x').set(1);
    member.data.register('b/x').delete();
    world.run(3_000);
    member.data.register('a/x').set(1);
    world.run(1_000);
    expect([member.count('ghost: dropped'), member.count('round: slow')]).toEqual([1, 0]);
    expect(leaves[0]?.replica.engine.clock.equals(member.replica.engine.clock)).toBe(true);
  });

  test('wakes for a new member, and a thousand other writers reach its clock then', () => {
    const { world, member, leaves } = audience(['a/']);
    const dots = new Clock();
    for (let i = 0; i < 1_000; i++) dots.add(String(i).padStart(8, '0') as Actor, 1);
    member.replica.engine.complete(dots);
    const other = world.node('other');
    world.connect(other, member);
    world.run(2_000);
    expect(leaves[0]?.replica.memberIds().has(other.replica.node)).toBe(true);
    expect(leaves[0]?.replica.engine.clock.contains(dots)).toBe(true);
  });

  test('wakes when the shared log is over its limit', () => {
    const { world, member, leaves } = audience(['a/']);
    const dots = new Clock();
    for (let i = 0; i <= 100_000; i++) dots.add('fragment' as Actor, 2 * i + 1);
    member.replica.engine.complete(dots);
    world.run(1_000);
    expect(leaves[0]?.replica.engine.clock.equals(member.replica.engine.clock)).toBe(true);
  });

  test('serves a session whose writes reach the member 20 s later', () => {
    const world = new World();
    const [member, other] = [world.node('member'), world.node('other')];
    const leaf = world.node('leaf', { role: 'leaf', interests: ['a/'] });
    const link = world.connect(member, other);
    world.connect(leaf, member);
    world.run(3_000);
    world.cut(link);
    other.data.register('b/x').set(1);
    leaf.replica.awaitClock(other.replica.engine.clock.clone(), false, Number.POSITIVE_INFINITY, world.now());
    world.run(20_000);
    expect(leaf.outcomes).toEqual([]);
    world.connect(member, other);
    world.run(1_000);
    expect(leaf.outcomes).toMatchObject([{ isReached: true }]);
  });

  test('to each of two members stays parked under constant writing', () => {
    const { world, member, leaves } = audience(['a/']);
    const [leaf, other] = [leaves[0] as WireNode, world.node('other')];
    world.connect(other, member);
    world.connect(leaf, other);
    world.run(2_000);
    member.data.register('a/x').set(1);
    for (let i = 0; i < 100; i++) {
      if (i === 50) world.sent.length = 0;
      (i % 2 === 0 ? member : other).data.register('b/x').set(i);
      world.run(30);
    }
    expect([traffic(world, leaf), statesOf(world, leaf)]).toEqual([[], ['equal', 'equal']]);
  });
});

describe('heartbeats on a link with a leaf', () => {
  const beatsOf = ({ sent }: World): number => sent.filter(({ message }) => message?.type === 'beat').length;

  test('are sent every 20 to 25 s while it is idle', () => {
    const { world, member } = audience(['a/']);
    world.run(100_000);
    expect([beatsOf(world), member.closed]).toEqual([8, []]);
  });

  test.each([
    ['an unsent write', (leaf: WireNode) => leaf.data.register('a/x').set(1)],
    [
      'a waiting read',
      (leaf: WireNode, world: World) => leaf.replica.read({ start: 'a', end: 'b' }, 'one', 1e9, world.now()),
    ],
  ])('show a dead link within 16 s to a leaf with %s', (_, act) => {
    const { world, leaves } = audience(['a/']);
    const leaf = leaves[0] as WireNode;
    world.tap = () => null;
    act(leaf, world);
    world.run(16_100);
    expect(leaf.closed).toEqual(['Silence']);
  });

  test('keep the link open while the leaf waits for a stalled disk', () => {
    const { world, member, leaves } = audience(['a/']);
    world.isDiskStalled = true;
    leaves[0]?.data.register('a/x').set(1);
    world.run(60_000);
    expect([member.closed, leaves[0]?.closed]).toEqual([[], []]);
  });
});

test('the clock log gives each reader exactly what was added since it opened', () => {
  const random = new Random(7);
  const log = new ClockLog();
  const readers: { position: ReturnType<ClockLog['open']>; missed: Clock }[] = [];
  for (let n = 1; n <= 2_000; n++) {
    const choice = random.int(4);
    if (choice === 0) readers.push({ position: log.open(), missed: new Clock() });
    else if (choice === 1) {
      for (const { position, missed } of readers.splice(random.int(readers.length + 1), 1)) {
        expect(log.since(position).dots.equals(missed)).toBe(true);
        expect(log.isAtEnd(position)).toBe(missed.isEmpty);
        log.release(position);
      }
    } else {
      const actor = `actor--${random.int(3)}` as Actor;
      log.learned(actor, n, n);
      for (const { missed } of readers) missed.add(actor, n);
    }
  }
  for (const { position } of readers) log.release(position);
  expect(log.isLargerThan(0)).toBe(false);
});
