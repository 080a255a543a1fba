/**
 * φ, how much a silence says: −log10 of the probability that the next heartbeat of a healthy peer is even later.
 *
 * A fixed timeout says "dead" or "not dead" and must be chosen for the worst link. φ is measured in the rhythm of this
 * peer's heartbeats: φ = 1 is wrong once in 10 heartbeats, φ = 8 once in 10^8, if intervals are normally distributed.
 *
 *     heartbeats every 1.0 s, deviation 0.25 s, acceptable pause 2 s:
 *     silence  1.0 s   2.0 s    3.0 s   3.5 s   4.0 s   4.4 s   10 s
 *     φ        0.0     0.00001  0.3     1.6     4.5     8.0     172
 *
 * The window differs from the paper's (and from Akka's) in four ways, all of them guards:
 * - It can only make us more patient than the options say, never less: the mean is not taken below the interval that was
 *   agreed, nor the deviation below its minimum. Nothing that a peer sends brings its own suspicion forward.
 * - A burst is one arrival. TCP holds heartbeats back while it repeats a lost segment, and then hands over all of them at
 *   once. Counted one by one they would be zeros: a low mean, and a deviation that means nothing. An interval below a
 *   quarter of the agreed one is not counted.
 * - A long interval counts at most as the agreed one plus the acceptable pause. Without that, one silence of a minute would
 *   make us blind for as long for the next 200 heartbeats; leaving it out would shorten the mean instead. So suspicion
 *   comes after a bounded silence, however bad the link was.
 * - It begins with a guess, two intervals of mean ± minimum deviation, until there are measured ones.
 *
 * Intervals are whole milliseconds, so their sums and squares are exact for ever: nothing drifts, nothing is summed anew.
 *
 * Sources: Hayashibara, Défago, Yared, Katayama, *The φ accrual failure detector* (2004), §4; the acceptable pause and the
 * first guess are Akka's. The tail of the normal distribution: Marsaglia, *Evaluating the normal distribution* (2004) near
 * the middle, Laplace's continued fraction beyond. Known weakness: intervals are not normally distributed, so φ orders
 * silences rightly and is no probability. What errs in practice was measured: docs/internals/FAILURE-DETECTION.md.
 */

/**
 * −log10 P(X > z) for a standard normal X: grows with z, for all z, and never overflows: in the tail it is computed from
 * logarithms alone. (P itself is 0 in floating point from z = 38 on, that is after 12.5 s of silence in the example.)
 */
export function phiOf(z: number): number {
  if (z < 0) return -Math.log1p(-upperTail(-z)) / Math.LN10;
  return z < SERIES_MAX ? -Math.log10(upperTail(z)) : -logTail(z) / Math.LN10;
}

/** The z at which `phiOf` is `phi`, 0.0001 … 1,000. */
export function zOf(phi: number): number {
  let low = -4;
  let high = 70;
  // Halving 74 so often leaves nothing between them.
  for (let i = 0; i < 60; i++) {
    const middle = (low + high) / 2;
    if (phiOf(middle) < phi) low = middle;
    else high = middle;
  }
  return (low + high) / 2;
}

/** Up to here the series is exact to 13 digits; from here on the fraction is, with the terms it has. */
const SERIES_MAX = 3;
const FRACTION_TERMS = 100;
const LOG_SQRT_2_PI = Math.log(2 * Math.PI) / 2;

/** P(X > z), z >= 0. */
function upperTail(z: number): number {
  if (z >= SERIES_MAX) return Math.exp(logTail(z));
  // 1/2 − density(z) · (z + z³/3 + z⁵/(3·5) + …)
  let term = z;
  let sum = z;
  for (let k = 3; term > sum * 1e-17; k += 2) {
    term *= (z * z) / k;
    sum += term;
  }
  return 0.5 - sum * Math.exp((-z * z) / 2 - LOG_SQRT_2_PI);
}

/** ln P(X > z), z >= SERIES_MAX: ln density(z) − ln (z + 1/(z + 2/(z + 3/(z + …)))) */
function logTail(z: number): number {
  let fraction = z;
  for (let k = FRACTION_TERMS; k > 0; k--) fraction = z + k / fraction;
  return (-z * z) / 2 - LOG_SQRT_2_PI - Math.log(fraction);
}

export interface Rhythm {
  /** What was agreed: the usual interval between heartbeats. */
  readonly intervalMs: number;
  /** How many intervals are remembered. */
  readonly window: number;
  readonly deviationMinMs: number;
  /** Added to the mean: a silence that is nothing unusual (a collection of garbage, a laptop's radio). */
  readonly pauseMs: number;
}

/** Shorter than this part of the agreed interval: the rest of a burst. Less: bursts count; more: an impatient peer's heartbeats do not. */
const BURST = 1 / 4;

/** The newest intervals between the heartbeats of one peer. 4 bytes each, whatever the peer does. */
export class HeartbeatWindow {
  readonly #rhythm: Rhythm;
  readonly #intervals: Uint32Array;
  /** Of those in use, and where the next one goes. */
  #count = 0;
  #at = 0;
  #sum = 0;
  #sumOfSquares = 0;
  meanMs = 0;
  deviationMs = 0;

  constructor(rhythm: Rhythm) {
    this.#rhythm = rhythm;
    this.#intervals = new Uint32Array(rhythm.window);
    this.reset();
  }

  /** As new: for a peer that has started again, which may be on another machine by now. */
  reset(): void {
    const { intervalMs, deviationMinMs } = this.#rhythm;
    this.#count = this.#at = this.#sum = this.#sumOfSquares = 0;
    this.#put(intervalMs - deviationMinMs);
    this.#put(intervalMs + deviationMinMs);
    this.#measure();
  }

  /** A heartbeat came `intervalMs` after the one before. Of a burst only the first counts. */
  add(intervalMs: number): void {
    const { intervalMs: agreedMs, pauseMs } = this.#rhythm;
    if (!(intervalMs >= agreedMs * BURST)) return;
    this.#put(Math.min(intervalMs, agreedMs + pauseMs));
    this.#measure();
  }

  phiAfter(silenceMs: number): number {
    return phiOf((silenceMs - this.meanMs - this.#rhythm.pauseMs) / this.deviationMs);
  }

  /** The silence whose φ is `phiOf(z)`. */
  silenceAt(z: number): number {
    return this.meanMs + this.#rhythm.pauseMs + z * this.deviationMs;
  }

  #put(ms: number): void {
    const intervals = this.#intervals;
    const newest = Math.round(ms);
    const oldest = this.#count === intervals.length ? (intervals[this.#at] as number) : 0;
    intervals[this.#at] = newest;
    this.#at = (this.#at + 1) % intervals.length;
    this.#count = Math.min(this.#count + 1, intervals.length);
    this.#sum += newest - oldest;
    this.#sumOfSquares += newest * newest - oldest * oldest;
  }

  #measure(): void {
    const count = this.#count;
    const variance = (count * this.#sumOfSquares - this.#sum * this.#sum) / (count * count);
    this.meanMs = Math.max(this.#sum / count, this.#rhythm.intervalMs);
    this.deviationMs = Math.max(Math.sqrt(variance), this.#rhythm.deviationMinMs);
  }
}
