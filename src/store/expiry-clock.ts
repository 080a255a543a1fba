/**
 * Asks, again and again while somebody watches, which times to live have ended. Reads see such an end in the moment it comes,
 * since they compare with the wall clock; but nothing is written then, and a feed tells of what is written. The record is
 * removed a minute or more later (replica/expiry.ts), and by one member alone: too late for whoever shows who is online.
 */
import { idle, type Timer } from '../system/timers.ts';

/** Looking costs one read of a range that is mostly empty; and this is how late one is told at most, in ms. */
const LOOK_MS = 250;

export class ExpiryClock {
  readonly #look: (afterMs: number, nowMs: number) => void;
  #timer: Timer | undefined;
  /** What ended up to here has been looked at. */
  #seenMs = 0;

  /** `look`: at what ended after `afterMs` and not after `nowMs`, both wall time. */
  constructor(look: (afterMs: number, nowMs: number) => void) {
    this.#look = look;
  }

  /** From now on. Idempotent. */
  start(): void {
    if (this.#timer !== undefined) return;
    this.#seenMs = Date.now();
    this.#timer = idle(setInterval(() => this.#tick(), LOOK_MS));
  }

  /** Idempotent. */
  stop(): void {
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  #tick(): void {
    const afterMs = this.#seenMs;
    // A wall clock may be put back: then what has ended once will end again.
    this.#seenMs = Date.now();
    if (this.#seenMs > afterMs) this.#look(afterMs, this.#seenMs);
  }
}
