/**
 * Looks for whoever is missing, again and again: on ways where one has to ask to hear, as in hyperswarm's table and on the LAN.
 * (Addresses that are known are dialled by the mesh, which has pauses of its own.)
 *
 * One look is not enough. Of two nodes that start together each may look before the other has announced itself; then neither
 * knows of the other until somebody looks again. The same after both were away.
 *
 *     somebody is missing:       look, after 1 s, 2 s, 4 s … up to `PAUSE_MAX_MS`, each pause shortened by up to a half at random
 *     one more than before:      look within `PAUSE_IDLE_MS`, if all were here, and begin with the short pauses
 *     nobody is:                 do not look
 *     the network is another:    look now (`again`), and begin with the short pauses; not more often than every `PAUSE_NEWS_MS`
 */
import { processTimers, type Timers } from '../system/timers.ts';

const PAUSE_MIN_MS = 1_000;

/**
 * Longer: two that were both out of reach meet later. Shorter: more packets to a public table for a peer that may be gone for good;
 * a look there is some 50 of them.
 */
export const PAUSE_MAX_MS = 2 * 60_000;

/** While all are here. Asking whether they are costs nothing to speak of. */
const PAUSE_IDLE_MS = 5_000;

/** An interface that comes and goes is news each time. */
export const PAUSE_NEWS_MS = 10_000;

export interface SeekerOptions {
  /** Looks on all these ways. */
  readonly look: () => void;
  /** How many should be connected that are not. */
  readonly missingCount: () => number;
  /** 0 <= random() < 1. Default `Math.random`. */
  readonly random?: (() => number) | undefined;
  readonly timers?: Timers | undefined;
}

export class Seeker {
  readonly #options: SeekerOptions;
  readonly #timers: Timers;
  #timer: unknown;
  #pauseMs = PAUSE_MIN_MS;
  /** When it was last asked; whoever begins has met nobody. */
  #missingCount = 1;
  #newsMs = Number.NEGATIVE_INFINITY;
  #isStopped = false;

  /** Begins with a pause: whoever has just begun to use a way has looked there. */
  constructor(options: SeekerOptions) {
    this.#options = options;
    this.#timers = options.timers ?? processTimers;
    this.#wait();
  }

  /** Something has changed: a peer was lost, this machine has woken up or is in another network. */
  again(): void {
    const nowMs = this.#timers.now();
    if (this.#isStopped || nowMs - this.#newsMs < PAUSE_NEWS_MS) return;
    this.#newsMs = nowMs;
    this.#timers.clearTimeout(this.#timer);
    this.#pauseMs = PAUSE_MIN_MS;
    this.#seek();
  }

  #seek(): void {
    const missingCount = this.#options.missingCount();
    if (missingCount > this.#missingCount) this.#pauseMs = PAUSE_MIN_MS;
    this.#missingCount = missingCount;
    if (missingCount > 0) this.#options.look();
    this.#wait();
  }

  #wait(): void {
    const { random = Math.random } = this.#options;
    const pauseMs = this.#missingCount > 0 ? this.#pauseMs : PAUSE_IDLE_MS;
    this.#timer = this.#timers.setTimeout(() => this.#seek(), pauseMs * (0.5 + random() / 2));
    this.#pauseMs = Math.min(PAUSE_MAX_MS, 2 * pauseMs);
  }

  /** Idempotent. */
  stop(): void {
    this.#isStopped = true;
    this.#timers.clearTimeout(this.#timer);
  }
}
