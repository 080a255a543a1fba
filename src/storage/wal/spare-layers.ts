/**
 * Layers that have done their work, kept to be used again: to get new memory from the system takes longer than to fill it, and much of it
 * sets the garbage collector going.
 */
import { idle, type Timer } from '../../system/timers.ts';
import { Pending } from './pending.ts';

/** At most: a store at rest has none. */
const KEPT_MS = 2_000;

export class SpareLayers {
  readonly #countMax: number;
  readonly #layers: Pending[] = [];
  #timer: Timer | undefined;

  constructor(countMax: number) {
    this.#countMax = countMax;
  }

  /** An empty one. */
  take(): Pending {
    return this.#layers.pop() ?? new Pending();
  }

  /** The caller is done with it. One that others still read is left to them. */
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
