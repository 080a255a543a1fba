/** The clocks of a simulated computer. They can drift, jump and stop, as leases must expect. */
import type { Now } from '../../core/protocol/terms.ts';
import type { Timeline } from '../kit/timeline.ts';

const WALL_START_MS = Date.UTC(2030, 0, 1);

/** A computer with its own clocks. It runs nothing while it is paused or asleep. */
export class Computer {
  /** The speed of its clocks. Set it before the computer is used. */
  rate: number;
  readonly #timeline: Timeline;
  #stoppedUntilMs = 0;
  #isAsleep = false;
  #sleptMs = 0;
  #jumpedMs = 0;

  constructor(timeline: Timeline, rate: number) {
    this.#timeline = timeline;
    this.rate = rate;
  }

  get isStopped(): boolean {
    return this.#timeline.nowMs < this.#stoppedUntilMs;
  }

  now(): Now {
    const { nowMs } = this.#timeline;
    const sleptMs = this.#sleptMs - (this.#isAsleep ? Math.max(0, this.#stoppedUntilMs - nowMs) : 0);
    return { monoMs: (nowMs - sleptMs) * this.rate, wallMs: WALL_START_MS + nowMs * this.rate + this.#jumpedMs };
  }

  /** Stops the computer for `ms`. Its monotonic clock stops too if it sleeps. Does nothing if it is stopped. */
  stop(ms: number, isAsleep: boolean): void {
    if (this.isStopped) return;
    this.#stoppedUntilMs = this.#timeline.nowMs + ms;
    this.#isAsleep = isAsleep;
    if (isAsleep) this.#sleptMs += ms;
  }

  /** Stops it for good. */
  halt(): void {
    [this.#stoppedUntilMs, this.#isAsleep] = [Infinity, false];
  }

  jump(wallMs: number): void {
    this.#jumpedMs += wallMs;
  }

  /** Runs `action` after `ms` of true time, or when the computer continues. */
  run(ms: number, action: () => void): void {
    this.#timeline.after(ms, () => {
      if (this.isStopped) this.run(this.#stoppedUntilMs - this.#timeline.nowMs + 1e-6, action);
      else action();
    });
  }

  /** Runs `action` when the monotonic clock has reached `monoMs`. */
  at(monoMs: number, action: () => void): void {
    this.run((monoMs - this.now().monoMs) / this.rate + 1e-3, () => {
      if (this.now().monoMs < monoMs) this.at(monoMs, action);
      else action();
    });
  }
}
