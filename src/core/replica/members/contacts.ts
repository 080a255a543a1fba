/**
 * Follows what this run of a member has received over each link to another member, for freshness.ts.
 *
 * The goal for a link is fixed when it becomes ready. Waiting for equal clocks might never end under constant writing.
 */
import type { Clock } from '../../../../crdts/causality/clock.ts';
import type { Now, PeerReport } from '../../protocol/terms.ts';
import type { Core } from '../../sync/core.ts';
import type { Link } from '../../sync/link.ts';
import { type Freshness, type FreshnessFacts, freshnessOf, isSwitchedOff, type Other } from './freshness.ts';

/**
 * How long a member's link is expected after this node's start, or after it broke during the catch-up. One side of a pair
 * waits 2 s before it dials. A failed dial ends the first wait at once.
 */
const LINK_WAIT_MS = 5_000;
/** A link that is silent for this many heartbeats vouches for nothing. */
const SILENT_HEARTBEATS = 5;
/** A longer time between two sweeps means that the machine has slept. */
const SLEEP_MS = 60_000;

type Contact = ReturnType<FreshnessFacts['contactWith']>;

export class Contacts {
  readonly #core: Core;
  readonly #startMs: number;
  /** Per link: what the peer had and this node lacked when it became ready. */
  readonly #goals = new WeakMap<Link, Clock>();
  /** Per member: when its link broke before the goal was met. Entries last for `LINK_WAIT_MS`. */
  readonly #brokenMs = new Map<string, number>();
  #awakeSinceMs: number;
  #sweptMs: number;

  constructor(core: Core, now: Now) {
    this.#core = core;
    this.#startMs = now.monoMs;
    this.#awakeSinceMs = this.#sweptMs = now.wallMs;
  }

  ready(link: Link): void {
    if (link.info?.role === 'member' && !this.#goals.has(link)) this.#goals.set(link, link.toCome.clone());
  }

  closed(link: Link, { monoMs }: Now): void {
    if (link.info !== null && this.#goals.has(link) && !this.#hasMetGoal(link))
      this.#brokenMs.set(link.info.node, monoMs);
  }

  sweep({ monoMs, wallMs }: Now): void {
    if (wallMs - this.#sweptMs > SLEEP_MS || wallMs < this.#awakeSinceMs) this.#awakeSinceMs = wallMs;
    this.#sweptMs = wallMs;
    for (const [node, atMs] of this.#brokenMs) if (monoMs - atMs >= LINK_WAIT_MS) this.#brokenMs.delete(node);
  }

  /** `isAbsent` tells whether a member has never connected in this run, and dialling it has failed. */
  freshness(members: readonly Other[], isAbsent: (node: string) => boolean, now: Now): Freshness {
    const linked = new Map<string, Contact>();
    const others = new Map(members.map((member) => [member.node, member]));
    for (const link of this.#core.memberLinks) {
      if (link.info === null || linked.get(link.info.node) === 'received') continue;
      const { node, name } = link.info;
      // In a first sync, the peer's entry in the membership table has yet to arrive.
      if (link.isReady && !others.has(node))
        others.set(node, { node, name, peer: { link: 'syncing', eventsToReceive: null } });
      if (!this.#hasMetGoal(link)) linked.set(node, 'receiving');
      else if (!this.#isSilent(link, now)) linked.set(node, 'received');
    }
    const isExpected = (node: string): boolean =>
      !isAbsent(node) && now.monoMs - (this.#brokenMs.get(node) ?? this.#startMs) < LINK_WAIT_MS;
    return freshnessOf([...others.values()], {
      nowMs: now.wallMs,
      awakeSinceMs: this.#awakeSinceMs,
      knowsMembers: this.#core.holders.copies() !== null,
      contactWith: (node) => linked.get(node) ?? (isExpected(node) ? 'expected' : 'none'),
    });
  }

  /** For a member that is not connected. */
  isSwitchedOff(seen: Pick<PeerReport, 'seenAs' | 'seenMs'>, { wallMs }: Now): boolean {
    return isSwitchedOff(seen, { nowMs: wallMs, awakeSinceMs: this.#awakeSinceMs });
  }

  #hasMetGoal(link: Link): boolean {
    const goal = this.#goals.get(link);
    return goal !== undefined && !link.toCome.overlaps(goal);
  }

  #isSilent({ heartbeat, lastReceivedMs }: Link, { monoMs }: Now): boolean {
    return (
      monoMs - heartbeat.expectedMs(lastReceivedMs) >
      SILENT_HEARTBEATS * 1_000 * Math.max(1, this.#core.detector.heartbeatS)
    );
  }
}
