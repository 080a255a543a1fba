/**
 * The table of discovered nodes. It decides which announcements to report and when a node has expired.
 *
 * Anyone on the network can announce any number of nodes, so the table is bounded. When it is full, a node of this
 * cluster evicts the least recently heard node of another cluster. New nodes of other clusters are rejected.
 */
import type { Sighting } from './contract.ts';

/** The most nodes kept, at about 1 kB each. Members of larger clusters find each other through the membership table. */
export const SIGHTINGS_MAX = 256;

/**
 * A node expires after this much silence. Queries go out every minute (mdns.ts), so four in a row have then gone
 * unanswered. With a longer time, dead addresses are dialled for longer.
 */
export const SIGHTING_TTL_MS = 5 * 60_000;

/** An unchanged announcement is reported at most once in this interval. */
export const SEEN_AGAIN_MS = 1_000;

interface Row {
  readonly sighting: Sighting;
  readonly seenMs: number;
  readonly reportedMs: number;
}

export class Sightings {
  /** Ordered from least to most recently heard. */
  readonly #rows = new Map<string, Row>();

  *[Symbol.iterator](): Generator<Sighting> {
    for (const { sighting } of this.#rows.values()) yield sighting;
  }

  /** Returns the time since the node's last announcement. */
  silenceMs(node: string, nowMs: number): number {
    return nowMs - (this.#rows.get(node)?.seenMs ?? nowMs);
  }

  /**
   * Records a sighting. Returns `report` if it should be reported, or `refuse` if the table is full. `tag` is this
   * node's.
   */
  record(sighting: Sighting, tag: string | null, nowMs: number): 'report' | 'pass' | 'refuse' {
    const before = this.#rows.get(sighting.node);
    if (before === undefined && this.#rows.size >= SIGHTINGS_MAX && !this.#makeRoom(sighting, tag)) return 'refuse';
    const isDue =
      before === undefined ||
      nowMs - before.reportedMs >= SEEN_AGAIN_MS ||
      JSON.stringify(before.sighting) !== JSON.stringify(sighting);
    this.#rows.delete(sighting.node);
    this.#rows.set(sighting.node, { sighting, seenMs: nowMs, reportedMs: isDue ? nowMs : before.reportedMs });
    return isDue ? 'report' : 'pass';
  }

  #makeRoom(sighting: Sighting, tag: string | null): boolean {
    if (sighting.tag !== tag) return false;
    for (const [node, row] of this.#rows) if (row.sighting.tag !== tag) return this.#rows.delete(node);
    return false;
  }

  /** Removes a node that sent a goodbye. Returns true if it was known. */
  goodbye(node: string): boolean {
    return this.#rows.delete(node);
  }

  /** Removes expired nodes and returns their ids. */
  expire(nowMs: number): string[] {
    const gone: string[] = [];
    for (const [node, { seenMs }] of this.#rows) if (nowMs - seenMs >= SIGHTING_TTL_MS) gone.push(node);
    for (const node of gone) this.#rows.delete(node);
    return gone;
  }
}
