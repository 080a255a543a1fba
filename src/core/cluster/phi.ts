/**
 * The phi-accrual failure detector. φ measures how suspicious a peer's silence is. It is −log10 of the probability that
 * a healthy peer would stay silent for even longer.
 *
 * A fixed timeout gives a yes-or-no answer and must suit the worst link. φ instead adapts to each peer, using the mean
 * and deviation of a *window* of that peer's recent heartbeat intervals. If the intervals are normally distributed,
 * suspecting a peer at φ = 1 is wrong once in 10 heartbeats, and at φ = 8 once in 10^8. A configured *acceptable pause*
 * is added to the mean, as extra silence that counts as normal.
 *
 *     heartbeats every 1.0 s, deviation 0.25 s, acceptable pause 2 s:
 *     silence  1.0 s   2.0 s    3.0 s   3.5 s   4.0 s   4.4 s   10 s
 *     φ        0.0     0.00001  0.3     1.6     4.5     8.0     172
 *
 * The window has four safeguards that differ from the original paper and from Akka's implementation (see Sources):
 * - The mean never drops below the configured interval, nor the deviation below its configured minimum. So whatever a
 *   peer sends, it is not suspected sooner than the options specify.
 * - A burst counts as one arrival. TCP holds heartbeats back while it retransmits a segment, then delivers them
 *   together. Counting those zero intervals would lower the mean and distort the deviation, so intervals below a
 *   quarter of the configured one are ignored.
 * - A long interval is capped at the configured interval plus the acceptable pause. If a one-minute silence counted in
 *   full, it would delay detection by about a minute for the next 200 heartbeats. If it were left out, the mean would
 *   be too low. With the cap, the time to suspicion is bounded, however bad the link has been.
 * - The window starts with two estimated intervals, the mean ± the minimum deviation.
 *
 * Intervals are whole milliseconds, so the running sums of the intervals and of their squares stay exact and never need
 * recomputing.
 *
 * Sources: Hayashibara, Défago, Yared, Katayama, *The φ accrual failure detector* (2004), §4. The acceptable pause and
 * the initial estimate come from Akka. The tail of the normal distribution is computed as in Marsaglia, *Evaluating the
 * normal distribution* (2004), near the centre, and with Laplace's continued fraction further out.
 *
 * Limitation: real intervals are not normally distributed, so φ ranks silences correctly but is not a true probability.
 * docs/internals/FAILURE-DETECTION.md covers the errors seen in practice.
 */

/**
 * Returns −log10 P(X > z) for a standard normal X. It increases for all z and never overflows, because the tail is
 * computed with logarithms. (P itself underflows to 0 at z = 38, which is 12.5 s of silence in the example.)
 */
export function phiOf(z: number): number {
  if (z < 0) return -Math.log1p(-upperTail(-z)) / Math.LN10;
  return z < SERIES_MAX ? -Math.log10(upperTail(z)) : -logTail(z) / Math.LN10;
}

/** The inverse of `phiOf`, for `phi` from 0.0001 to 1,000. */
export function zOf(phi: number): number {
  let low = -4;
  let high = 70;
  // 60 bisections exhaust the precision of a range of 74.
  for (let i = 0; i < 60; i++) {
    const middle = (low + high) / 2;
    if (phiOf(middle) < phi) low = middle;
    else high = middle;
  }
  return (low + high) / 2;
}

/**
 * The series is accurate to 13 digits below this z. Above it, the continued fraction is, with `FRACTION_TERMS` terms.
 */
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

export interface IntervalOptions {
  /** The configured heartbeat interval. */
  readonly intervalMs: number;
  /** How many intervals are remembered. */
  readonly window: number;
  readonly deviationMinMs: number;
  /** Extra silence that counts as normal, added to the mean. It allows for garbage collection or Wi-Fi power saving. */
  readonly pauseMs: number;
}

/**
 * Intervals below this fraction of the configured one are part of a burst. A lower value would count bursts; a higher
 * one would ignore a fast peer's heartbeats.
 */
const BURST = 1 / 4;

/** The latest heartbeat intervals of one peer, in a fixed buffer of 4 bytes per interval. */
export class HeartbeatWindow {
  readonly #options: IntervalOptions;
  readonly #intervals: Uint32Array;
  /** The number of elements in use, and the index of the next element. */
  #count = 0;
  #at = 0;
  #sum = 0;
  #sumOfSquares = 0;
  meanMs = 0;
  deviationMs = 0;

  constructor(options: IntervalOptions) {
    this.#options = options;
    this.#intervals = new Uint32Array(options.window);
    this.reset();
  }

  /** Clears the statistics, for a peer that has restarted and may be on another machine. */
  reset(): void {
    const { intervalMs, deviationMinMs } = this.#options;
    this.#count = this.#at = this.#sum = this.#sumOfSquares = 0;
    this.#put(intervalMs - deviationMinMs);
    this.#put(intervalMs + deviationMinMs);
    this.#measure();
  }

  /** Records the interval since the previous heartbeat. Only the first heartbeat of a burst counts. */
  add(intervalMs: number): void {
    const { intervalMs: agreedMs, pauseMs } = this.#options;
    if (!(intervalMs >= agreedMs * BURST)) return;
    this.#put(Math.min(intervalMs, agreedMs + pauseMs));
    this.#measure();
  }

  phiAfter(silenceMs: number): number {
    return phiOf((silenceMs - this.meanMs - this.#options.pauseMs) / this.deviationMs);
  }

  /** The silence whose φ is `phiOf(z)`. */
  silenceAt(z: number): number {
    return this.meanMs + this.#options.pauseMs + z * this.deviationMs;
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
    this.meanMs = Math.max(this.#sum / count, this.#options.intervalMs);
    this.deviationMs = Math.max(Math.sqrt(variance), this.#options.deviationMinMs);
  }
}
