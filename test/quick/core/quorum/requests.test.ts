/**
 * Requests that wait for members (src/core/quorum/requests.ts), between replicas over real messages. The simulator
 * covers interleavings.
 */
import type { LinkId, Outcome, RequestId } from '../../../../src/core/protocol/terms.ts';
import { describe, expect, it } from 'vitest';
import type { Dot } from '../../../../crdts/causality/dot.ts';
import { endOfPrefix, keyPrefix, typed } from '../../../../crdts/encoding/path.ts';
import { addToCounter } from '../../../../crdts/types/counter.ts';
import { decodeFrame } from '../../../../src/core/protocol/codec.ts';
import { OPERATION_TTL_MS, OPERATIONS_MAX, Operations } from '../../../../src/core/quorum/operations.ts';
import { World, type WireNode } from '../../../support/replicas/wire.ts';

const RANGE = { start: keyPrefix('x'), end: endOfPrefix(keyPrefix('x')) };

function mesh(count: number): { world: World; nodes: WireNode[] } {
  const world = new World();
  const nodes = Array.from({ length: count }, (_, i) => world.node(`n${i}`));
  for (const [i, a] of nodes.entries()) for (const b of nodes.slice(i + 1)) world.connect(a, b);
  world.run(1_000);
  return { world, nodes };
}

const outcomeOf = ({ outcomes }: WireNode, request: RequestId): Outcome | undefined =>
  outcomes.find((outcome) => outcome.request === request);

describe('an operation', () => {
  it('[ONCE] that arrived with a later event of the same record counts as done, even before a round', () => {
    const { world, nodes } = mesh(2);
    const [a, b] = nodes as [WireNode, WireNode];
    const add = addToCounter(typed(keyPrefix('orders'), 'counter'), 1);
    const isHereAt = ({ replica }: WireNode, id: string): boolean | undefined =>
      new Operations(replica.engine, replica.identity).earlier(id, [add], world.now().wallMs)?.isHere;
    const operations = new Operations(a.replica.engine, a.replica.identity);
    // Both are in one push, and the first event of the counter has been replaced by then.
    const [first] = ['1', '2'].map((id) =>
      a.replica.write(operations.remembered(id, [add], world.now().wallMs), world.now()),
    ) as [Dot[], Dot[]];
    world.tap = ({ bytes, message }) => (message?.type === 'begin' || message?.type === 'complete' ? null : bytes);
    world.settle();
    expect(b.data.counter('orders').get()).toBe(2);
    expect(first.every(({ actor, n }) => b.replica.engine.clock.has(actor, n))).toBe(false);
    expect([isHereAt(b, '1'), isHereAt(b, '2'), isHereAt(b, '3')]).toEqual([true, true, undefined]);
  });

  it('is refused at the limit of operation ids, until the oldest id expires', () => {
    const { replica } = new World().node('a');
    const operations = new Operations(replica.engine, replica.identity);
    for (let i = 0; i < OPERATIONS_MAX; i++) operations.remembered(`${i}`, [], i);
    const facts = { limit: OPERATIONS_MAX, retryMs: 1_000 };
    expect(() => operations.remembered('one more', [], OPERATION_TTL_MS - 1_000)).toThrow(
      expect.objectContaining({ code: 'Overloaded', facts }),
    );
    expect(operations.remembered('one more', [], OPERATION_TTL_MS)).toHaveLength(2);
  });
});

describe('a read', () => {
  it('between replicas in sync costs one small message each way, whatever the data size', () => {
    const { world, nodes } = mesh(2);
    const [a] = nodes as [WireNode, WireNode];
    for (let i = 0; i < 200; i++) a.data.set('x').add(i);
    world.run(1_000);
    const before = world.bytes;
    const request = a.replica.read(RANGE, 2, Infinity, world.now());
    world.settle();
    expect(outcomeOf(a, request)).toMatchObject({ isReached: true, required: 2 });
    expect(world.bytes - before).toBeLessThan(40);
  });

  it('asks no more members than it needs, and another when one is silent', () => {
    const { world, nodes } = mesh(4);
    const [a] = nodes as [WireNode, ...WireNode[]];
    const asked: string[] = [];
    let silent: string | null = null;
    world.tap = ({ to, bytes }) => {
      if (decodeFrame(bytes).message?.type === 'fetch') {
        asked.push(to);
        silent ??= to;
      }
      return to === silent ? null : bytes;
    };
    const request = a.replica.read(RANGE, 2, Infinity, world.now());
    world.settle();
    expect(asked).toHaveLength(1);
    expect(outcomeOf(a, request)).toBeUndefined();
    world.run(200);
    expect(outcomeOf(a, request)).toMatchObject({ isReached: true });
    expect(asked.length).toBeLessThanOrEqual(3);
  });

  it('opens the circuit breaker of members that do not answer', () => {
    const { world, nodes } = mesh(3);
    const [a] = nodes as [WireNode, ...WireNode[]];
    const asked: string[] = [];
    world.tap = ({ to, bytes }) => {
      if (decodeFrame(bytes).message?.type === 'fetch') asked.push(to);
      return null;
    };
    // Nobody answers until every breaker is open.
    for (let i = 0; i < 6; i++) {
      a.replica.read(RANGE, 3, world.now().monoMs + 10, world.now());
      world.run(20);
    }
    expect(a.replica.status(world.now()).counts['read: breaker opened']).toBe(2);
    expect(a.replica.status(world.now()).counts['quorum: not reached in time']).toBe(6);
  });

  it('is refused when thousands are in progress', () => {
    const { world, nodes } = mesh(1);
    const [a] = nodes as [WireNode];
    for (let i = 0; i < 10_000; i++) a.replica.awaitCopies([], 2, Infinity, world.now());
    expect(() => a.replica.awaitCopies([], 2, Infinity, world.now())).toThrow(
      expect.objectContaining({ code: 'Overloaded' }),
    );
    expect(() => a.replica.read(RANGE, 2, Infinity, world.now())).toThrow(
      expect.objectContaining({ code: 'Overloaded' }),
    );
  });
});

describe('a member that reaches others only through relays', () => {
  const add = addToCounter(typed(keyPrefix('x'), 'counter'), 1);
  const questionsIn = ({ sent }: World): number => sent.filter(({ message }) => message?.type === 'holds').length;

  /** Five members that know each other, with only the links between these pairs. */
  function linked(...pairs: string[]): { world: World; nodes: WireNode[] } {
    const { world, nodes } = mesh(5);
    for (const each of nodes) for (const link of [...each.links.keys()]) world.cut(link);
    for (const [a, b] of pairs) world.connect(nodes[Number(a)] as WireNode, nodes[Number(b)] as WireNode);
    world.run(2_000);
    return { world, nodes };
  }

  it.each([
    ['a star', ['01', '12', '13', '14']],
    ['a chain', ['01', '12', '23', '34']],
    ['a ring', ['01', '12', '23', '34', '40']],
  ])('counts their copies in %s', (_, pairs) => {
    const { world, nodes } = linked(...pairs);
    const [first] = nodes as [WireNode];
    const all = first.replica.awaitCopies(first.replica.write([add], world.now()), 'all', Infinity, world.now());
    world.run(3_000);
    expect(outcomeOf(first, all)).toMatchObject({ isReached: true, missing: [] });
  });

  it('counts no member that lacks the write, and its questions end with its wait', () => {
    const { world, nodes } = linked('01', '12', '23', '31');
    const [first, , , , away] = nodes as [WireNode, WireNode, WireNode, WireNode, WireNode];
    const dots = first.replica.write([add], world.now());
    const all = first.replica.awaitCopies(dots, 'all', world.now().monoMs + 3_000, world.now());
    world.run(4_000);
    expect(outcomeOf(first, all)).toMatchObject({ isReached: false, missing: [away.replica.node] });
    const count = questionsIn(world);
    world.run(10_000);
    expect(questionsIn(world)).toBe(count);
  });

  it('asks nobody if the missing member is down for everyone', () => {
    const { world, nodes } = linked('01', '02', '03', '12', '13', '23');
    const [first] = nodes as [WireNode];
    first.replica.awaitCopies(first.replica.write([add], world.now()), 'all', Infinity, world.now());
    world.run(3_000);
    expect(questionsIn(world)).toBe(0);
  });
});

describe('[leaf-counts] a leaf with one link', () => {
  function behindOne(): { world: World; entry: WireNode; far: WireNode; leaf: WireNode; link: LinkId } {
    const { world, nodes } = mesh(3);
    const [entry, , far] = nodes as [WireNode, WireNode, WireNode];
    const leaf = world.node('leaf', { role: 'leaf' });
    const link = world.connect(leaf, entry);
    world.run(1_000);
    return { world, entry, far, leaf, link };
  }
  const add = addToCounter(typed(keyPrefix('x'), 'counter'), 1);
  const separate = (world: World, one: WireNode): void => {
    for (const link of [...one.links.keys()]) world.cut(link);
  };

  it('waits for a member that is away, and across its own reconnection', () => {
    const { world, entry, far, leaf, link } = behindOne();
    separate(world, far);
    const dots = leaf.replica.write([add], world.now());
    const [quorum, all] = (['quorum', 'all'] as const).map((level) =>
      leaf.replica.awaitCopies(dots, level, Infinity, world.now()),
    ) as [RequestId, RequestId];
    const read = leaf.replica.read(RANGE, 'all', Infinity, world.now());
    world.settle();
    expect(outcomeOf(leaf, quorum)).toMatchObject({ isReached: true, missing: [far.replica.node] });
    world.cut(link);
    world.connect(leaf, entry);
    // Longer than a member remembers a question.
    world.run(12_000);
    expect([outcomeOf(leaf, all), outcomeOf(leaf, read)]).toEqual([undefined, undefined]);
    world.connect(far, entry);
    world.run(2_000);
    expect([outcomeOf(leaf, all)?.isReached, outcomeOf(leaf, read)?.isReached]).toEqual([true, true]);
  });

  it('reads a write that its own member had not received', () => {
    const { world, entry, far, leaf } = behindOne();
    separate(world, far);
    far.data.counter('x').add(7);
    world.settle();
    const request = leaf.replica.read(RANGE, 'all', Infinity, world.now());
    world.settle();
    expect([outcomeOf(leaf, request), leaf.data.counter('x').get()]).toEqual([undefined, 0]);
    world.connect(far, entry);
    world.settle();
    expect([outcomeOf(leaf, request)?.isReached, leaf.data.counter('x').get()]).toEqual([true, 7]);
  });

  it('counts a member once, although it answers itself and another one reports it', () => {
    const { world, nodes } = mesh(5);
    const [a, b, ...far] = nodes as [WireNode, WireNode, WireNode];
    const leaf = world.node('leaf', { role: 'leaf' });
    for (const entry of [a, b]) world.connect(leaf, entry);
    world.run(1_000);
    for (const each of far) separate(world, each);
    const deadlineMs = world.monoMs + 3_000;
    const requests = [
      leaf.replica.awaitCopies(leaf.replica.write([add], world.now()), 'quorum', deadlineMs, world.now()),
      leaf.replica.read(RANGE, 'quorum', deadlineMs, world.now()),
    ];
    world.run(4_000);
    expect(world.sent.some(({ to, message }) => to === 'leaf' && message?.type === 'holds')).toBe(true);
    for (const request of requests) {
      const { isReached, required, acknowledged } = outcomeOf(leaf, request) as Outcome;
      expect([isReached, required]).toEqual([false, 3]);
      expect(acknowledged.toSorted()).toEqual([a.replica.node, b.replica.node].toSorted());
    }
  });

  it('does not count a member that has the write only in memory', () => {
    const { world, entry, leaf } = behindOne();
    const [dot] = leaf.replica.write([add], world.now()) as [Dot];
    const request = leaf.replica.awaitCopies([dot], 'quorum', Infinity, world.now());
    const others = world.nodes.filter((node) => node !== entry && node !== leaf);
    world.tap = ({ to, bytes }) => {
      world.isDiskStalled ||=
        others.some(({ name }) => name === to) && entry.replica.engine.clock.has(dot.actor, dot.n);
      return bytes;
    };
    world.run(1_500);
    expect(others.map(({ data }) => data.counter('x').get())).toEqual([1, 1]);
    expect(outcomeOf(leaf, request)).toBeUndefined();
    world.tap = ({ bytes }) => bytes;
    world.isDiskStalled = false;
    world.run(1_500);
    expect(outcomeOf(leaf, request)?.isReached).toBe(true);
  });

  it('asks once per commit, however many writes wait', () => {
    const { world, leaf } = behindOne();
    const requests = Array.from({ length: 500 }, () =>
      leaf.replica.awaitCopies(leaf.replica.write([add], world.now()), 'quorum', Infinity, world.now()),
    );
    world.run(900);
    expect(requests.every((request) => outcomeOf(leaf, request)?.isReached)).toBe(true);
    expect(world.sent.filter(({ message }) => message?.type === 'holds').length).toBeLessThan(12);
  });
});
