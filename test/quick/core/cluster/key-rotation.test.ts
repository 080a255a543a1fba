/**
 * A seeded model of key rotation. Coordinators read the rings one at a time, so their views are stale or partial, and may
 * stop at any point. Their steps are delayed, lost and repeated. A ring is saved atomically, so a member's crash is a
 * lost step or a lost answer.
 */
import { expect, test } from 'vitest';
import {
  applyStep,
  firstStep,
  nextStep,
  phaseOf,
  RING_KEYS_MAX,
  type Ring,
  ringOf,
  type Step,
} from '../../../../src/core/cluster/key-rotation.ts';
import { Random } from '../../../../src/testing/kit/random.ts';
import { runs, SEED } from '../../../support/effort.ts';

const areConnected = (rings: readonly Ring[]): boolean =>
  rings.every(({ current }) => rings.every(({ keys }) => keys.some(({ id }) => id === current)));

/** Returns the rings after a random schedule, or undefined if two members could not connect at some point. */
function play(seed: number, plan: typeof nextStep): Ring[] | undefined {
  const random = Random.of(SEED, seed);
  const rings = Array.from({ length: random.between(2, 4) }, () => ringOf('first'));
  // The last member may have joined after an earlier rotation, and so not know the rank of its key.
  if (random.chance(0.5)) rings.fill({ keys: [{ id: 'first', rank: 5 }], current: 'first' }, 0, -1);
  const views = [new Map<number, Ring>(), new Map<number, Ring>()];
  const sent: [member: number, step: Step][] = [];
  let keyCount = 1;
  for (let turn = 0; turn < 400; turn++) {
    const view = views[random.int(2)] as Map<number, Ring>;
    const action = random.int(20);
    if (action < 9) {
      const member = random.int(rings.length);
      view.set(member, rings[member] as Ring);
    } else if (action < 11 && view.size > 0) {
      const seen = [...view.values()];
      const isStart = phaseOf(seen) === 'single' && keyCount < RING_KEYS_MAX;
      const step = isStart
        ? firstStep(seen, `${random.int(100)}.${keyCount++}`, random.int(10))
        : plan(seen, view.size === rings.length);
      if (step !== undefined) for (const member of rings.keys()) sent.push([member, step]);
      if (random.chance(0.5)) view.clear();
    } else if (sent.length > 0) {
      const recent = Math.max(0, sent.length - 1 - random.int(5));
      const [member, step] = sent[random.chance(0.8) ? recent : random.int(sent.length)] as [number, Step];
      rings[member] = applyStep(rings[member] as Ring, step);
      if (!areConnected(rings)) return undefined;
    }
  }
  return rings;
}

const seeds = Array.from({ length: runs(200) }, (_, seed) => seed);

test('members can always connect, and three more steps leave them with one key', () => {
  let rotatedCount = 0;
  for (const seed of seeds) {
    let rings = play(seed, nextStep) as Ring[];
    expect(rings, `seed ${seed}`).toBeDefined();
    if (rings.every(({ keys }) => keys.every(({ id }) => id !== 'first'))) rotatedCount++;
    for (let count = 0; count < 3; count++) {
      const step = nextStep(rings, true);
      if (step !== undefined) rings = rings.map((ring) => applyStep(ring, step));
    }
    expect(phaseOf(rings), `seed ${seed}`).toBe('single');
  }
  expect(rotatedCount).toBeGreaterThan(seeds.length / 4);
});

test.each(['use', 'retire'])('the model notices a step %s that does not wait for every member', (type) => {
  const hasty: typeof nextStep = (rings, isComplete) =>
    nextStep(rings, isComplete || nextStep(rings, true)?.type === type);
  expect(seeds.some((seed) => play(seed, hasty) === undefined)).toBe(true);
});

test('more concurrent starts than a ring holds still end with one key', () => {
  const starts = Array.from({ length: 2 * RING_KEYS_MAX }, (_, i) => firstStep([ringOf('first')], `key${i}`, i + 1));
  let rings = [starts, starts.toReversed()].map((steps) => steps.reduce(applyStep, ringOf('first')));
  for (const { keys } of rings) expect([keys.length, keys[0]?.id]).toEqual([RING_KEYS_MAX, 'first']);
  for (let count = 0; count < 3; count++) {
    const step = nextStep(rings, true);
    if (step !== undefined) rings = rings.map((ring) => applyStep(ring, step));
  }
  expect(phaseOf(rings)).toBe('single');
});
