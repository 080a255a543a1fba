/** How replicas propagate trace contexts: before the records, only to members, and within limits. */
import { describe, expect, test } from 'vitest';
import { Clock } from '../../../../crdts/causality/clock.ts';
import { actorFrom, type Dot } from '../../../../crdts/causality/dot.ts';
import { keyPrefix, typed } from '../../../../crdts/encoding/path.ts';
import type { SentRecord } from '../../../../crdts/records/record.ts';
import { setRegister } from '../../../../crdts/types/register.ts';
import { Traces } from '../../../../src/core/sync/traces.ts';
import { World, type WireNode } from '../../../support/replicas/wire.ts';

const CONTEXT = Uint8Array.of(4, 2);

function write(world: World, node: WireNode, key: string, trace?: Uint8Array): Dot[] {
  const path = typed(keyPrefix(key), 'register');
  return node.replica.write([setRegister(path, 1, 0)], world.now(), trace);
}

function pair(): { world: World; a: WireNode; b: WireNode } {
  const world = new World();
  const [a, b] = [world.node('a'), world.node('b')];
  world.connect(a, b);
  world.run(1_000);
  world.sent.length = 0;
  return { world, a, b };
}

const typesFrom = (world: World, name: string): (string | undefined)[] =>
  world.sent
    .filter(({ from, message }) => from === name && message?.type !== 'beat')
    .map(({ message }) => message?.type);

describe('a traced write', () => {
  test('sends its trace context right before its records, once it is durable', () => {
    const { world, a, b } = pair();
    world.isDiskStalled = true;
    write(world, a, 'x', CONTEXT);
    world.settle();
    expect(world.sent).toEqual([]);
    world.isDiskStalled = false;
    world.settle();
    expect(typesFrom(world, 'a')).toEqual(['trace', 'records']);
    expect(b.traced.map(({ node, context }) => [node, [...context]])).toEqual([[a.replica.node, [...CONTEXT]]]);
  });

  test('an untraced write costs no extra bytes', () => {
    const { world, a, b } = pair();
    write(world, a, 'x');
    world.settle();
    expect(typesFrom(world, 'a')).toEqual(['records']);
    expect(b.traced).toEqual([]);
  });

  test('sends its trace context once, however often its record is sent', () => {
    const { world, a, b } = pair();
    write(world, a, 'x', CONTEXT);
    world.settle();
    write(world, a, 'x');
    world.run(1_000);
    expect(b.traced.length).toBe(1);
  });

  test('does not forward its trace context, and leaves neither send nor receive one', () => {
    const world = new World();
    const [a, b] = [world.node('a'), world.node('b')];
    const leaf = world.node('leaf', { role: 'leaf' });
    const far = world.node('far');
    world.connect(a, b);
    world.connect(b, far);
    const link = world.connect(b, leaf);
    world.run(2_000);
    write(world, a, 'x', CONTEXT);
    write(world, leaf, 'y', CONTEXT);
    world.run(2_000);
    expect([b.traced.length, far.traced.length, leaf.traced.length]).toEqual([1, 0, 0]);
    expect(far.data.register('y').get()).toBe(1);
    expect(b.links.has(link)).toBe(true);
  });

  test('sends at most 64 trace contexts while the peer acknowledges nothing', () => {
    const { world, a, b } = pair();
    world.tap = ({ bytes, to }) => (to === 'a' ? null : bytes);
    for (let i = 0; i < 1_000; i++) {
      write(world, a, `x${i}`, CONTEXT);
      world.settle();
    }
    expect(typesFrom(world, 'a').filter((type) => type === 'trace').length).toBe(64);
    expect(b.links.size).toBe(1);
  });

  test('is forgotten, oldest first, if its records never arrive', () => {
    const traces = new Traces();
    const actor = actorFrom(Uint8Array.from([1, 2, 3, 4, 5, 6, 7, 8]));
    const recordOf = (n: number): SentRecord => ({
      path: 'x',
      entries: [{ actor, n, time: 1, kind: 'live', expires: 0, body: CONTEXT }],
      causalContext: null,
    });
    const expectAll = (count: number): void => {
      for (let n = 1; n <= count; n++) {
        const dots = new Clock();
        dots.add(actor, n, n);
        traces.expect(dots, Uint8Array.of(n & 0xff));
      }
    };
    expectAll(1_000);
    const arrived = traces.arrived(Array.from({ length: 1_000 }, (_, i) => recordOf(i + 1)));
    expect(arrived.map(([byte]) => byte)).toEqual(Array.from({ length: 256 }, (_, i) => (1_000 - 256 + 1 + i) & 0xff));
    expect(traces.arrived([recordOf(1_000)])).toEqual([]);
    // Nor are they looked for in all that comes ever after.
    expectAll(2);
    expect(traces.arrived([recordOf(1)]).length).toBe(1);
    for (let frame = 0; frame < 64; frame++) expect(traces.arrived([recordOf(9)])).toEqual([]);
    expect(traces.arrived([recordOf(2)])).toEqual([]);
  });
});
