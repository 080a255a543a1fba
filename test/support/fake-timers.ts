/** A manual clock. Timers run in order at their due times, including those that they schedule. */
import type { Timers } from '../../src/platform/system/timers.ts';

export class FakeTimers implements Timers {
  #nowMs = 0;
  #count = 0;
  readonly #planned = new Map<number, { readonly atMs: number; readonly callback: () => void }>();

  now(): number {
    return this.#nowMs;
  }

  setTimeout(callback: () => void, delayMs: number): number {
    const timer = ++this.#count;
    this.#planned.set(timer, { atMs: this.#nowMs + Math.max(0, delayMs), callback });
    return timer;
  }

  clearTimeout(timer: unknown): void {
    this.#planned.delete(timer as number);
  }

  /** The number of pending timers. */
  get size(): number {
    return this.#planned.size;
  }

  /** Lets `ms` pass. */
  advance(ms: number): void {
    const endMs = this.#nowMs + ms;
    for (;;) {
      const [next] = [...this.#planned].sort(([one, a], [other, b]) => a.atMs - b.atMs || one - other);
      if (next === undefined || next[1].atMs > endMs) break;
      this.#planned.delete(next[0]);
      this.#nowMs = next[1].atMs;
      next[1].callback();
    }
    this.#nowMs = endMs;
  }
}
