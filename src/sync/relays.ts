/**
 * Whose events come to a peer by way of this replica alone, where second-hop.ts cannot tell: further from the writer, by way of a leaf, among older builds.
 *
 *     A ── B ── me ── C      A's events are C's as soon as they are mine, and not a round later
 *
 * It is found out. Once the two sides of a link have been equal, a round that has to bring events of others,
 * after these have had their while, says that they do not get there. Then they are pushed at once. And when the peer tells that it has one which is
 * still under way from here, it got that from elsewhere: then they are left to others again, as in a full mesh.
 *
 * Without it a write takes a round's delay for each member between two others.
 * Weakness: the write by which it is found out does, and so may all where two ways are equally fast.
 */
import type { Clock } from '../../crdts/clock.ts';
import type { Actor } from '../../crdts/dot.ts';

/** After so long it is found out again. Less: a write is late more often; more: a way that has opened is noticed later. */
const NEEDED_MS = 60_000;
/** After so long a way may have closed, and may be looked for. */
const SPARED_MS = 300_000;

interface Known {
  readonly isNeeded: boolean;
  readonly untilMs: number;
}

export class Relays {
  /** Both sides were equal: what the peer lacks from now on is new. */
  hasBegun = false;
  readonly #nodes = new Map<string, Known>();
  /** Dots that are on their way to the peer. */
  readonly #underWay: Clock;

  constructor(underWay: Clock) {
    this.#underWay = underWay;
  }

  /** A round has to bring an event of that node. */
  missed(node: string | null, nowMs: number): void {
    if (!this.hasBegun || node === null || (this.#nodes.get(node)?.untilMs ?? 0) > nowMs) return;
    this.#nodes.set(node, { isNeeded: true, untilMs: nowMs + NEEDED_MS });
  }

  /** Of no node in a full mesh. */
  get isAny(): boolean {
    return this.#nodes.size > 0;
  }

  /** Whether the peer gets the events of that node from here alone. */
  isNeeded(node: string | null, nowMs: number): boolean {
    const known = this.#nodes.get(node ?? '');
    return known !== undefined && known.isNeeded && known.untilMs > nowMs;
  }

  /** The peer says that it has these, and not from here. */
  told(dots: Clock, nodeOf: (actor: Actor) => string | null, nowMs: number): void {
    if (!this.isAny) return;
    for (const actor of dots.intersect(this.#underWay).actors()) {
      const node = nodeOf(actor);
      if (node !== null) this.#nodes.set(node, { isNeeded: false, untilMs: nowMs + SPARED_MS });
    }
  }
}
