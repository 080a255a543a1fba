/** Short names for large clocks (src/core/sync/clocks/clock-bases.ts), between replicas over real messages. */
import { describe, expect, it } from 'vitest';
import { Clock } from '../../../../crdts/causality/clock.ts';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import { Engine } from '../../../../crdts/engine/engine.ts';
import { MemoryStore } from '../../../../crdts/ordered/memory.ts';
import { decodeSession, encodeSession, encodeWholeSession } from '../../../../src/core/quorum/session.ts';
import type { ReplicaOptions } from '../../../../src/core/replica/contract.ts';
import { ClockBases } from '../../../../src/core/sync/clocks/clock-bases.ts';
import { Random } from '../../../../src/testing/kit/random.ts';
import { type WireNode, World } from '../../../support/replicas/wire.ts';

const CLUSTER = '11'.repeat(16);
const OPTIONS: Partial<ReplicaOptions> = { cluster: CLUSTER };

const actorOf = (i: number): Actor => `r${String(i).padStart(7, '0')}` as Actor;

function runs(from: number, count: number): Clock {
  const clock = new Clock();
  for (let i = from; i < from + count; i++) clock.add(actorOf(i), 1, 3);
  return clock;
}

/** Gives a member the events of further runs, all overwritten since, and one write. */
function age(world: World, node: WireNode, from: number, count: number): void {
  node.replica.engine.complete(runs(from, count));
  node.data.register('k').set(from);
  world.run(2_000);
}

function cluster(): { world: World; a: WireNode; b: WireNode; leaf: WireNode } {
  const world = new World();
  const [a, b] = [world.node('a', OPTIONS), world.node('b', OPTIONS)];
  const leaf = world.node('leaf', { ...OPTIONS, role: 'leaf' });
  world.connect(a, b);
  world.run(2_000);
  age(world, a, 0, 500);
  world.connect(leaf, b);
  world.run(2_000);
  return { world, a, b, leaf };
}

/** An engine with a log, without a replica. */
function logged(store = new MemoryStore()): { engine: Engine; bases: ClockBases; store: MemoryStore } {
  const engine: Engine = new Engine(store, { completed: (news) => bases.learnedAll(news) });
  const bases = new ClockBases(engine);
  return { engine, bases, store };
}

function mark({ engine, bases }: ReturnType<typeof logged>, n: number): void {
  const marker = new Clock();
  marker.add('member00' as Actor, n);
  engine.complete(marker);
  bases.mark({ actor: 'member00' as Actor, n });
  engine.closeBatch();
  bases.save();
}

describe('a position in a store with hundreds of actors', () => {
  it('is small, and stands for exactly the same clock on every member and leaf', () => {
    const { world, a, b, leaf } = cluster();
    const nodes = [a, b, leaf];
    const taken = nodes.map(({ replica }) => [replica.bases.position(), replica.engine.clock.clone()] as const);
    for (let i = 0; i < 5; i++) age(world, i % 2 === 0 ? a : b, 2_000 + 20 * i, 20);
    const restarted = world.node('again', { ...OPTIONS, store: a.store });
    for (const [position, clock] of taken) {
      expect(position.intervalCount).toBeLessThan(10);
      for (const { replica } of [restarted, b, leaf])
        expect(replica.bases.missing(position).equals(replica.engine.clock.minus(clock))).toBe(true);
    }
    expect(nodes.map((node) => node.count('base: ignored'))).toEqual([0, 0, 0]);
  });

  it('costs a leaf a few bytes beside the clock', () => {
    const { world } = cluster();
    const sizes = world.sent.flatMap(({ to, message }) =>
      to === 'leaf' && message?.type === 'complete' ? [message.bases?.length ?? 0] : [],
    );
    const total = sizes.reduce((sum, size) => sum + size, 0);
    expect(total).toBeGreaterThan(0);
    expect(total).toBeLessThan(200);
  });

  it('stays small while many writers come and go, and members stop creating bases afterwards', () => {
    const { world, a, b, leaf } = cluster();
    for (let i = 0; i < 36; i++) {
      const visitor = world.node(`v${i}`, { ...OPTIONS, role: 'leaf', interests: [`u${i}/`] });
      visitor.data.register(`u${i}/note`).set(i);
      const link = world.connect(visitor, i % 2 === 0 ? a : b);
      world.run(400);
      world.cut(link);
      world.nodes.pop();
      for (const { replica } of [a, b, leaf]) expect(replica.bases.position().intervalCount).toBeLessThan(30);
    }
    world.run(3_000);
    const created = [a, b].map((node) => node.count('base: created'));
    world.run(10_000);
    expect([a, b].map((node) => node.count('base: created'))).toEqual(created);
  });

  it('never stands for more than its clock after the log was thinned out', () => {
    const log = logged();
    const random = Random.of(1, 0);
    const taken: (readonly [Clock, Clock])[] = [];
    for (let n = 1; n <= 3_000; n++) {
      log.engine.complete(runs(random.between(0, n), 1));
      mark(log, n);
      if (n % 97 === 0) taken.push([log.bases.position(), log.engine.clock.clone()]);
    }
    expect([...log.store.range('c\0\0\x02', 'c\0\0\x03')].length).toBeLessThan(800);
    const { engine, bases } = logged(log.store);
    for (const [position, clock] of taken) {
      const [missing, exact] = [bases.missing(position), engine.clock.minus(clock)];
      expect(missing.contains(exact)).toBe(true);
      expect(missing.minus(exact).actorCount).toBeLessThan(20);
    }
  });

  it('is not trusted after a build without the log has changed the clock', () => {
    const log = logged();
    log.engine.complete(runs(0, 100));
    mark(log, 1);
    const position = log.bases.position();
    const older = new Engine(log.store);
    older.complete(runs(100, 1));
    older.closeBatch();
    const { bases } = logged(log.store);
    expect(bases.missing(position).contains(runs(100, 1))).toBe(true);
    expect(bases.witness().equals(older.clock)).toBe(true);
  });
});

describe('bases from a peer', () => {
  it('are ignored if they do not match the local clock, and refused if they are malformed', () => {
    const { world } = cluster();
    const [bytes] = world.sent.flatMap(({ message }) => (message?.type === 'complete' && message.bases) || []);
    const { engine, bases } = logged();
    engine.complete((world.nodes[0] as WireNode).replica.engine.clock);
    engine.complete(runs(5_000, 1));
    expect(bases.adopt(bytes as Uint8Array, new Clock())).toBe(false);
    expect(bases.beyondCount).toBeNull();
    expect(() => bases.adopt(Uint8Array.of(1, 2, 3), new Clock())).toThrow(
      expect.objectContaining({ code: 'Malformed' }),
    );
  });
});

describe('a session token', () => {
  it.each([0, 1, 127, 128, 150])('with %i actors keeps its clock and its kind', (count) => {
    const clock = runs(0, count);
    const whole = decodeSession(encodeWholeSession(clock, CLUSTER) as Uint8Array);
    const partial = decodeSession(encodeSession(clock, CLUSTER));
    expect([whole.isWhole, partial.isWhole]).toEqual([true, false]);
    expect([whole.clock.equals(clock), partial.clock.equals(clock)]).toEqual([true, true]);
  });
});
