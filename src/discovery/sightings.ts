/**
 * The nodes that were heard, and when: what is worth reporting, and when a node counts as gone.
 *
 * Anybody on the network can announce any number of nodes, so the table has a limit. When it is full, nodes of other
 * clusters make room for ours, those not heard for longest first; for another cluster's there is none.
 */
import type { Sighting } from './contract.ts';

/** Nodes to remember, about a kilobyte each. Members of larger clusters find each other through the member list. */
export const SIGHTINGS_MAX = 256;

/**
 * A node that was not heard for so long is gone. Nodes are asked every minute (mdns.ts), so four questions or answers in a
 * row were lost by then. Longer: addresses of nodes that are gone are dialled for longer.
 */
export const SIGHTING_LASTS_MS = 5 * 60_000;

/** A node that says the same again is not reported more often than this. */
export const SEEN_AGAIN_MS = 1_000;

interface Row {
  readonly sighting: Sighting;
  readonly heardMs: number;
  readonly reportedMs: number;
}

export class Sightings {
  /** Those heard last come last. */
  readonly #rows = new Map<string, Row>();

  *[Symbol.iterator](): Generator<Sighting> {
    for (const { sighting } of this.#rows.values()) yield sighting;
  }

  /** Notes that a node was heard. `report`: it is to be told; `refuse`: there is no room for it. `tag`: this node's. */
  hear(sighting: Sighting, tag: string | null, nowMs: number): 'report' | 'pass' | 'refuse' {
    const before = this.#rows.get(sighting.node);
    if (before === undefined && this.#rows.size >= SIGHTINGS_MAX && !this.#makeRoom(sighting, tag)) return 'refuse';
    const isDue =
      before === undefined ||
      nowMs - before.reportedMs >= SEEN_AGAIN_MS ||
      JSON.stringify(before.sighting) !== JSON.stringify(sighting);
    this.#rows.delete(sighting.node);
    this.#rows.set(sighting.node, { sighting, heardMs: nowMs, reportedMs: isDue ? nowMs : before.reportedMs });
    return isDue ? 'report' : 'pass';
  }

  #makeRoom(sighting: Sighting, tag: string | null): boolean {
    if (sighting.tag !== tag) return false;
    for (const [node, row] of this.#rows) if (row.sighting.tag !== tag) return this.#rows.delete(node);
    return false;
  }

  /** The node has said goodbye. Returns whether it was known. */
  goodbye(node: string): boolean {
    return this.#rows.delete(node);
  }

  /** Forgets those not heard for long, and returns them. */
  expire(nowMs: number): string[] {
    const gone: string[] = [];
    for (const [node, { heardMs }] of this.#rows) if (nowMs - heardMs >= SIGHTING_LASTS_MS) gone.push(node);
    for (const node of gone) this.#rows.delete(node);
    return gone;
  }
}
