/** Turns the measured times of the groups `distant` and `distant-crowd` into figures. */
import { ROUND_TRIP_MS } from '../../harness/distant-line.ts';
import { type Figures, inTurns } from '../../harness/harness.ts';

export const tripsOf = (ms: number): number => ms / ROUND_TRIP_MS;

export const percentile95 = (numbers: readonly number[]): number =>
  numbers.toSorted((a, b) => a - b)[Math.floor(0.95 * numbers.length)] ?? Number.NaN;

/** The ms from each keystroke until it showed. */
export const delaysOf = (typedMs: readonly number[], shownMs: readonly number[]): number[] =>
  typedMs.map((ms, i) => (shownMs[i] ?? Number.NaN) - ms);

/** Calls `measure` with 0, 1, 2 and so on, and returns the median of every figure. */
export async function mediansOf(count: number, measure: (sample: number) => Promise<Figures>): Promise<Figures> {
  let sample = 0;
  return (await inTurns(count, { all: () => measure(sample++) })).all;
}
