/** The compact encoding of removed dots. It round-trips, and is safe on arbitrary input. */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { Reader, Writer } from '../../../../crdts/encoding/bytes.ts';
import { Clock, dotCountOf } from '../../../../crdts/causality/clock.ts';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import { GONE_RANGES_MAX, packGone, readGone } from '../../../../src/core/sync/tombstones/removed-dots.ts';
import { Random } from '../../../../src/testing/kit/random.ts';
import { runs as runsOf } from '../../../support/effort.ts';

const [A, B, C] = ['aaaaaaaa', 'bbbbbbbb', 'cccccccc'] as Actor[] as [Actor, Actor, Actor];

/** Of events in a row, by lengths: some that are not there, then some that are. */
function clockOf(actors: readonly (readonly [Actor, readonly (readonly [number, number])[]])[]): Clock {
  const clock = new Clock();
  for (const [actor, runs] of actors) {
    let at = 0;
    for (const [gap, length] of runs) {
      clock.add(actor, at + gap + 1, at + gap + length);
      at += gap + length;
    }
  }
  return clock;
}

const length = fc.oneof(
  { weight: 8, arbitrary: fc.integer({ min: 1, max: 20 }) },
  fc.integer({ min: 1, max: 100_000 }),
  fc.integer({ min: 1, max: 2 ** 45 }),
);
const runs = fc.array(fc.tuple(length, length), { maxLength: 30 });
const clocks = fc
  .tuple(runs, runs, runs)
  .map(([a, b, c]) => clockOf([[A, a] as const, [B, b] as const, [C, c] as const]));

describe('the encoding of removed dots', () => {
  test('round-trips', () => {
    fc.assert(
      fc.property(clocks, clocks, (seen, held) => {
        const packed = packGone(seen, held) as Uint8Array;
        // Who reads it has the clock from a message, in the same order.
        const writer = new Writer();
        seen.write(writer);
        const there = Clock.read(new Reader(writer.finish()));
        expect(readGone(there, new Reader(packed)).equals(seen.minus(held))).toBe(true);
      }),
      { numRuns: runsOf(200) },
    );
  });

  test.each([
    [101_000, 2_000, 0.91],
    [55_000, 5_500, 0.6],
    [1_000_000, 1_000, 1.45],
  ])('of %d events, %d scattered ones take at most %d bytes each', (all, count, bytesEach) => {
    const random = new Random(1);
    const seen = clockOf([[A, [[0, all]]]]);
    const held = seen.clone();
    while (dotCountOf(held) > all - count) held.remove(A, random.between(1, all));
    expect((packGone(seen, held) as Uint8Array).length / count).toBeLessThan(bytesEach);
  });

  test('is tiny for all dots, no dots or a regular pattern', () => {
    const seen = clockOf([[A, [[0, 100_000]]]]);
    const everySecond = clockOf([[A, Array.from({ length: 50_000 }, () => [1, 1] as const)]]);
    for (const held of [seen, new Clock(), everySecond])
      expect((packGone(seen, held) as Uint8Array).length).toBeLessThan(300);
  });

  test('is not produced if it is too large for one message', () => {
    const count = GONE_RANGES_MAX + 1;
    const everySecond = clockOf([[A, Array.from({ length: count }, () => [1, 1] as const)]]);
    expect(packGone(clockOf([[A, [[0, 2 * count]]]]), everySecond)).toBeNull();
  });

  test('decodes arbitrary bytes to a subset of the seen dots, or throws Malformed', () => {
    fc.assert(
      fc.property(clocks, fc.uint8Array({ maxLength: 40 }), (seen, bytes) => {
        try {
          expect(seen.contains(readGone(seen, new Reader(bytes)))).toBe(true);
        } catch (error) {
          expect(error).toMatchObject({ code: 'Malformed' });
        }
      }),
      { numRuns: runsOf(200) },
    );
  });
});
