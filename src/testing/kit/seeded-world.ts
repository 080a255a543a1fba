/**
 * The base of the simulated worlds of agreement and of spaces: virtual time, and randomness from one seed.
 *
 * Each part of a world draws from a generator of its own. Generators are numbered in order of creation, so changing
 * that order changes every run, including those by which mutants are caught.
 */
import { Random } from './random.ts';
import { Timeline } from './timeline.ts';

export class SeededWorld {
  readonly timeline = new Timeline();
  /** The first generator, for the scenario itself. */
  readonly random: Random;
  readonly #seed: number;
  readonly #pollMs: number;
  #generatorCount = 0;

  /** `pollMs` is how often `until` checks its condition by default. */
  constructor(seed: number, pollMs: number) {
    this.#seed = seed;
    this.#pollMs = pollMs;
    this.random = this.newRandom();
  }

  newRandom(): Random {
    return Random.of(this.#seed, this.#generatorCount++);
  }

  sleep(ms: number): Promise<void> {
    return this.timeline.sleep(ms);
  }

  /** Resolves with true as soon as the condition holds, or with false after `limitMs`. */
  until(holds: () => boolean, limitMs: number, everyMs = this.#pollMs): Promise<boolean> {
    const { timeline } = this;
    const endMs = timeline.nowMs + limitMs;
    return new Promise((resolve) => {
      const poll = (): void => {
        const isHolding = holds();
        if (!isHolding && timeline.nowMs < endMs) return timeline.after(everyMs, poll);
        timeline.woke();
        resolve(isHolding);
      };
      poll();
    });
  }
}
