/**
 * Repeatedly searches for missing peers by querying LAN discovery and hyperswarm's distributed hash table (DHT).
 * Redialling known addresses is separate: src/runtime/mesh/mesh.ts does that, with its own backoff.
 *
 * One search is not enough. If two nodes start or come back together, each may search before the other has announced
 * itself. They then stay unaware of each other until one searches again.
 *
 *     a peer is missing:        search after 1 s, 2 s, 4 s … up to `PAUSE_MAX_MS`; jitter cuts each delay by up to half
 *     no peer is missing:       do not search, but check again within `PAUSE_IDLE_MS`
 *     one more goes missing:    search at the next check and restart the backoff
 *     the network has changed:  search now (`again`) and restart the backoff, at most once per `RESTART_INTERVAL_MS`
 */
import { backoffMs, withJitter } from '../../core/cluster/backoff.ts';
import { processTimers, type Timers } from '../system/timers.ts';

const PAUSE_MIN_MS = 1_000;

/**
 * The longest delay. A longer one slows the reunion of two nodes that were both unreachable. A shorter one sends more
 * packets to the public DHT, about 50 per search, for a peer that may never return.
 */
export const PAUSE_MAX_MS = 2 * 60_000;

/** The interval between checks while no peer is missing. The check is cheap. */
const PAUSE_IDLE_MS = 5_000;

/** Rate-limits `again`, because a flapping interface triggers it repeatedly. */
export const RESTART_INTERVAL_MS = 10_000;

export interface SeekerOptions {
  /** Searches through all mechanisms. */
  readonly search: () => void;
  /** Returns the number of peers that should be connected but are not. */
  readonly missingCount: () => number;
  /** 0 <= random() < 1. Default `Math.random`. */
  readonly random?: (() => number) | undefined;
  readonly timers?: Timers | undefined;
}

export class Seeker {
  readonly #options: SeekerOptions;
  readonly #timers: Timers;
  #timer: unknown;
  #retries = 0;
  /** The count at the last check. It starts at 1, because a new node has not met any peer. */
  #missingCount = 1;
  #restartedMs = Number.NEGATIVE_INFINITY;
  #isStopped = false;

  /** Starts with a delay, because each mechanism already searches once when it starts. */
  constructor(options: SeekerOptions) {
    this.#options = options;
    this.#timers = options.timers ?? processTimers;
    this.#wait();
  }

  /** Call this when a peer is lost, or when this machine wakes up or changes networks. */
  again(): void {
    const nowMs = this.#timers.now();
    if (this.#isStopped || nowMs - this.#restartedMs < RESTART_INTERVAL_MS) return;
    this.#restartedMs = nowMs;
    this.#timers.clearTimeout(this.#timer);
    this.#retries = 0;
    this.#seek();
  }

  #seek(): void {
    const missingCount = this.#options.missingCount();
    if (missingCount > this.#missingCount) this.#retries = 0;
    this.#missingCount = missingCount;
    if (missingCount > 0) this.#options.search();
    this.#wait();
  }

  #wait(): void {
    const { random = Math.random } = this.#options;
    const pauseMs = this.#missingCount > 0 ? backoffMs(this.#retries++, PAUSE_MIN_MS, PAUSE_MAX_MS) : PAUSE_IDLE_MS;
    this.#timer = this.#timers.setTimeout(() => this.#seek(), withJitter(pauseMs, random()));
  }

  /** Idempotent. */
  stop(): void {
    this.#isStopped = true;
    this.#timers.clearTimeout(this.#timer);
  }
}
