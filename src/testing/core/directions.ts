/**
 * Injects faults into the traffic from one simulated node to another, whichever connection carries it.
 *
 * A *way* is all traffic from one node to another, in that direction only. While a way is *held*, its messages wait,
 * including those on new connections. A message can also be lost, duplicated or changed (tampering.ts), either in
 * flight or when it is sent. This file also assigns each connection its latency.
 */
import type { Connection, Direction, Network } from './network.ts';
import { Random } from '../kit/random.ts';
import { type Tampering, tampered } from './tampering.ts';

export interface DirectionsOptions {
  readonly seed: number;
  readonly latencyMs: number;
  readonly jitterMs: number;
  /** The maximum random extra latency of a connection, added to all its messages. */
  readonly spreadMs?: number;
}

interface Trap {
  readonly from: number;
  readonly to: number;
  readonly how: Tampering;
  index: number;
}

/** Encodes a pair of nodes as one number. It is unique for node numbers below 65,536. */
const directionId = (from: number, to: number): number => 2 ** 16 * from + to;

export class Directions {
  readonly #network: Network;
  readonly #options: DirectionsOptions;
  readonly #held = new Set<number>();
  /** When each way was last released. */
  readonly #releasedMs = new Map<number, number>();
  readonly #traps: Trap[] = [];
  readonly #spread: Random;
  #hasNoDelays = false;

  constructor(network: Network, options: DirectionsOptions) {
    this.#network = network;
    this.#options = options;
    this.#spread = Random.of(options.seed, 5);
  }

  connect(a: number, b: number): Connection {
    const { latencyMs, jitterMs, spreadMs = 0 } = this.#options;
    const connection = this.#hasNoDelays
      ? this.#network.connect(a, b, 0, 0)
      : this.#network.connect(a, b, latencyMs + spreadMs * this.#spread.next(), jitterMs);
    for (const { out } of connection.ends) out.isHeld = this.isHeld(out.from, out.to);
    return connection;
  }

  // ---------------------------------------------------------------- holding and releasing

  hold(from: number, to: number, isHeld: boolean, nowMs: number): void {
    if (isHeld) this.#held.add(directionId(from, to));
    else if (this.#held.delete(directionId(from, to))) this.#releasedMs.set(directionId(from, to), nowMs);
    for (const { ends } of this.#network.allBetween(from, to)) {
      for (const { out } of ends) if (out.from === from && out.to === to) out.isHeld = isHeld;
    }
  }

  isHeld(from: number, to: number): boolean {
    return this.#held.has(directionId(from, to));
  }

  /** Whether neither direction has been held since `sinceMs`. */
  isOpen(a: number, b: number, sinceMs: number): boolean {
    return [directionId(a, b), directionId(b, a)].every(
      (id) => !this.#held.has(id) && (this.#releasedMs.get(id) ?? 0) <= sinceMs,
    );
  }

  /** Releases all ways. */
  heal(nowMs: number): void {
    for (const id of this.#held) this.#releasedMs.set(id, nowMs);
    this.#held.clear();
    for (const { ends } of this.#network.connections) for (const { out } of ends) out.isHeld = false;
  }

  /** Removes all delay and cancels pending tampering. */
  removeDelays(nowMs: number): void {
    this.#hasNoDelays = true;
    this.#traps.length = 0;
    for (const { ends } of this.#network.connections) for (const { out } of ends) out.removeDelays(nowMs);
  }

  // ---------------------------------------------------------------- messages

  /** Returns the directions with messages in flight from one node to another, oldest connection first. */
  under(from: number, to: number): Direction[] {
    const found: Direction[] = [];
    for (const { ends } of this.#network.allBetween(from, to)) {
      for (const { out } of ends) if (out.from === from && out.to === to && out.length > 0) found.push(out);
    }
    return found;
  }

  send(direction: Direction, bytes: Uint8Array, nowMs: number): void {
    if (this.#traps.length === 0) direction.push(bytes, nowMs);
    else for (const each of this.#afterTraps(direction, bytes)) direction.push(each, nowMs);
  }

  /** Tampers with a future message from one node to another, after skipping `index` eligible messages. */
  tamperLater(from: number, to: number, how: Tampering, index: number): void {
    this.#traps.push({ from, to, how, index });
  }

  #afterTraps({ from, to }: Direction, bytes: Uint8Array): Uint8Array[] {
    const at = this.#traps.findIndex((trap) => trap.from === from && trap.to === to);
    const trap = this.#traps[at];
    const arriving = trap === undefined ? null : tampered(bytes, trap.how);
    if (trap === undefined || arriving === null || trap.index-- > 0) return [bytes];
    this.#traps.splice(at, 1);
    return arriving;
  }
}
