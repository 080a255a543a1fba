/**
 * The first sync of a store with many overwrites. Until it completes, the clock has a gap for each overwritten event,
 * and nothing else may grow with their number.
 */
import { describe, expect, test } from 'vitest';
import { Clock } from '../../../../crdts/causality/clock.ts';
import { PATHS_END } from '../../../../crdts/engine/engine.ts';
import { FRAME_BYTES_MAX } from '../../../../src/core/protocol/messages.ts';
import { Random } from '../../../../src/testing/kit/random.ts';
import { actorOf } from '../../../support/arbitraries.ts';
import { runs } from '../../../support/effort.ts';
import { type WireNode, World } from '../../../support/replicas/wire.ts';

const FILLER = 'x'.repeat(100);

/** `stale` has each key as it was first, `full` has about half of them replaced. `fresh` has been sent all of `full`, and not that this was all. */
function almostFetched(count: number, seed = 1): { world: World } & Record<'full' | 'stale' | 'fresh', WireNode> {
  const random = new Random(seed);
  const world = new World();
  const [full, stale, fresh] = [world.node('full'), world.node('stale'), world.node('fresh')];
  const replaceSome = (times: number): void => {
    for (let i = 0; i < times; i++) full.data.register(`key${random.int(count)}`).set(`new ${FILLER}`);
  };
  for (let i = 0; i < count; i++) full.data.register(`key${i}`).set(`old ${FILLER}`);
  const early = world.connect(full, stale);
  world.run(1_000);
  world.cut(early);
  replaceSome(0.7 * count);
  let isOver = false;
  let frameCount = 0;
  world.tap = ({ from, message, bytes }) => {
    if (from !== 'full') return bytes;
    isOver ||= message?.type === 'complete';
    if (!isOver && message?.type === 'records' && ++frameCount % 3 === 0) replaceSome(random.between(1, 6));
    return isOver ? null : bytes;
  };
  const link = world.connect(full, fresh);
  world.run(500);
  world.cut(link);
  world.tap = ({ bytes }) => bytes;
  expect(fresh.replica.engine.clock.intervalCount).toBeGreaterThan(count / 10);
  return { world, full, stale, fresh };
}

const valuesOf = ({ data }: WireNode, count: number): unknown[] =>
  Array.from({ length: count }, (_, i) => data.register(`key${i}`).get());

describe('a first sync with many gaps in the clock', () => {
  test('stores and forwards causal context whose size per record does not grow with the number of records', () => {
    const costOf = (count: number): { keptBytes: number; intervalsMax: number } => {
      const { store, replica } = almostFetched(count).fresh;
      let bytes = 0;
      for (const [, value] of store.range('s', 't')) bytes += value.length;
      const some = [...replica.engine.records('', PATHS_END)].filter((_, i) => i % 50 === 0);
      const intervals = some.map(([path, row]) => replica.engine.causalContextOf(row, path)?.intervalCount ?? 0);
      return { keptBytes: bytes / count, intervalsMax: Math.max(...intervals) };
    };
    const [few, many] = [costOf(4_000), costOf(16_000)];
    expect(many.keptBytes).toBeLessThan(2 * few.keptBytes);
    expect(many.intervalsMax).toBeLessThan(2 * few.intervalsMax);
  });

  test('[residue] that is interrupted restores no replaced value, accepts new ones, and leaves no causal context in the end', () => {
    const count = 2_000;
    for (let seed = 1; seed <= runs(1); seed++) {
      const { world, full, stale, fresh: before } = almostFetched(count, seed);
      const fresh = world.node('fresh', { store: before.store });
      const fetched = valuesOf(fresh, count);
      stale.data.register('key0').set('apart');
      world.connect(stale, fresh);
      world.run(1_000);
      for (const node of [fresh, stale]) {
        expect(valuesOf(node, count), `seed ${seed}`).toEqual(['apart', ...fetched.slice(1)]);
        const twice = [...node.replica.engine.records('', PATHS_END)].filter(([, { entries }]) => entries.length > 1);
        expect(twice.filter(([path]) => !path.includes('key0'))).toEqual([]);
      }
      world.connect(full, fresh);
      world.run(3_000);
      const { fingerprint, clock } = full.replica.status(world.now());
      for (const { replica } of [fresh, stale])
        expect(replica.status(world.now())).toMatchObject({ fingerprint, clock, hasResidue: false });
      expect([...fresh.store.range('s', 't')]).toEqual([]);
    }
  });
});

test.each([
  ['gaps', (i: number) => [actorOf(1), 2 * i + 1] as const],
  ['actors', (i: number) => [actorOf(i + 1), 1] as const],
])('a replica that has just learned of very many %s acknowledges within the frame limit', (_, dotAt) => {
  const world = new World();
  const [a, b] = [world.node('a'), world.node('b')];
  world.connect(a, b);
  world.run(1_000);
  const learned = new Clock();
  for (let i = 0; i < 40_000; i++) {
    const [actor, n] = dotAt(i);
    learned.add(actor, n);
  }
  a.replica.engine.complete(learned);
  b.data.register('key').set(1);
  world.run(1_000);
  expect(Math.max(...world.sent.map(({ bytes }) => bytes.length))).toBeLessThanOrEqual(FRAME_BYTES_MAX);
  expect([a.data.register('key').get(), b.replica.engine.clock.contains(learned), a.closed]).toEqual([1, true, []]);
});

test('[omitted] forwarded causal context names no dot of its own record, however many gaps the clock has', () => {
  const { data, replica } = new World().node('a');
  const { engine } = replica;
  for (let i = 0; i < 200; i++) data.register(`key${i >> 1}`).set(i);
  engine.widen([''], () => false);
  const covered = [...engine.records('', PATHS_END)].flatMap(([path, row]) =>
    row.entries.map(({ actor, n }) => engine.causalContextOf(row, path)?.has(actor, n)),
  );
  expect(new Set(covered)).toEqual(new Set([false]));
});
