/**
 * Measures how long a lease has been in use. It may run fast, but never slow: monotonic clocks can stop while a machine
 * sleeps, and wall clocks can be set back, so between two readings it counts whichever advanced more.
 */
import type { Now } from '../../core/protocol/terms.ts';
import type { Environment } from './gateway.ts';

/** The wall clock ticks in whole milliseconds. Adding up shorter intervals than this would count much time twice. */
const INTERVAL_MS_MIN = 50;

export class Stopwatch {
  readonly #environment: Environment;
  #last: Now;
  #totalMs = 0;

  constructor(environment: Environment) {
    this.#environment = environment;
    this.#last = environment.now();
  }

  elapsedMs(): number {
    const now = this.#environment.now();
    const monoMs = now.monoMs - this.#last.monoMs;
    const wallMs = now.wallMs - this.#last.wallMs;
    // ⚑ agreed-sleep: time in which the monotonic clock stood still counts too.
    const passedMs = Math.max(monoMs, wallMs);
    if (passedMs < INTERVAL_MS_MIN) return this.#totalMs + passedMs;
    this.#last = now;
    return (this.#totalMs += passedMs);
  }
}
