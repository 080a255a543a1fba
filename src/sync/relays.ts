/**
 * Detects the writers whose events reach a peer only through this replica. It covers the cases that second-hop.ts
 * cannot: nodes further from the writer, routes through a leaf, and older builds.
 *
 *     A ── B ── this ── C      A's events are pushed to C as soon as they arrive here, not a round later
 *
 * Detection starts once both sides of the link have been in sync. If a round has to deliver another node's events after
 * waiting for that node, its later events are pushed immediately. If the peer advertises a dot that is still in flight
 * from here, it has another route, and pushing stops.
 *
 * Without this, each intermediate member adds one round's delay to a write.
 * Limitation: the write that triggers detection still has that delay. So may all writes if two routes are equally fast.
 */
import type { Clock } from '../../crdts/clock.ts';
import type { Actor } from '../../crdts/dot.ts';

/** Detection is repeated after this long. Less: writes are late more often. More: a new route is noticed later. */
const NEEDED_MS = 60_000;
/** After the peer has shown another route, detection is suspended for this long. */
const SPARED_MS = 300_000;

interface Known {
  readonly isNeeded: boolean;
  readonly untilMs: number;
}

export class Relays {
  /** Both sides have been in sync, so anything that the peer lacks is new. */
  hasBegun = false;
  readonly #nodes = new Map<string, Known>();
  /** Dots in flight to the peer. */
  readonly #underWay: Clock;

  constructor(underWay: Clock) {
    this.#underWay = underWay;
  }

  /** Records that a round had to deliver an event of `node`. */
  missed(node: string | null, nowMs: number): void {
    if (!this.hasBegun || node === null || (this.#nodes.get(node)?.untilMs ?? 0) > nowMs) return;
    this.#nodes.set(node, { isNeeded: true, untilMs: nowMs + NEEDED_MS });
  }

  /** False in a full mesh. */
  get isAny(): boolean {
    return this.#nodes.size > 0;
  }

  /** Whether the peer gets the events of `node` only from this replica. */
  isNeeded(node: string | null, nowMs: number): boolean {
    const known = this.#nodes.get(node ?? '');
    return known !== undefined && known.isNeeded && known.untilMs > nowMs;
  }

  /** Records that the peer advertised these dots, which it received from another node. */
  told(dots: Clock, nodeOf: (actor: Actor) => string | null, nowMs: number): void {
    if (!this.isAny) return;
    for (const actor of dots.intersect(this.#underWay).actors()) {
      const node = nodeOf(actor);
      if (node !== null) this.#nodes.set(node, { isNeeded: false, untilMs: nowMs + SPARED_MS });
    }
  }
}
