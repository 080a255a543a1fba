/** How measured delays change the pushes that a link keeps in flight. */
import { expect, test } from 'vitest';
import { RoundTrip } from '../../../../src/core/sync/flow/round-trip.ts';

function gapAfter(...delaysMs: number[]): number {
  const roundTrip = new RoundTrip();
  for (const [index, delayMs] of delaysMs.entries()) {
    roundTrip.sent(index + 1, 0);
    roundTrip.confirmed(index + 1, delayMs);
  }
  return roundTrip.pushGapMs;
}

test.each([
  ['nothing is measured', [], Number.POSITIVE_INFINITY],
  ['a LAN', [2, 30], Number.POSITIVE_INFINITY],
  ['a distant link', [200, 210], 25],
  ['a queue', [200, 310], Number.POSITIVE_INFINITY],
  ['a queue that has not drained', [200, 310, 280], Number.POSITIVE_INFINITY],
  ['a queue that has drained', [200, 310, 210], 100],
  ['one slow commit, where each takes a quarter of the round trip', [32, 60, 40, 40, 40, 40, 40, 40, 40, 40], 4],
])('the gap between pushes: %s', (_, delaysMs, gapMs) => {
  expect(gapAfter(...delaysMs)).toBe(gapMs);
});
