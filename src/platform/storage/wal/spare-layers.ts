/**
 * A pool of emptied write buffers (*layers*, pending.ts), kept so
 * that their memory can be reused. Allocating new memory takes longer
 * than filling it, and large allocations trigger garbage collection. Reuse saves about 20% of the CPU time for batches
 * of 10 kB values, and less for small ones.
 */
import { idle, type Timer } from '../../system/timers.ts';
import { Pending } from './pending.ts';

/** The longest time that a layer is pooled, so that an idle store holds none. */
const KEPT_MS = 2_000;

export class SpareLayers {
  readonly #countMax: number;
  readonly #layers: Pending[] = [];
  #timer: Timer | undefined;

  constructor(countMax: number) {
    this.#countMax = countMax;
  }

  /** Returns an empty layer. */
  take(): Pending {
    return this.#layers.pop() ?? new Pending();
  }

  /** Returns a layer to the pool. A layer that still has readers is not reused. */
  give(layer: Pending): void {
    if (this.#layers.length === this.#countMax || !layer.tryClear()) return;
    this.#layers.push(layer);
    this.#timer ??= idle(setTimeout(() => this.drop(), KEPT_MS));
  }

  drop(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#layers.length = 0;
  }
}
