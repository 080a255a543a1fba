/**
 * Decides whether a member's data is current, and if not, as of when it is complete. Readiness, the status, backups and
 * the commands all use this one answer.
 *
 * A member accepts writes while it is alone, so only that member can vouch for its own writes. Two members that have
 * missed the same writes agree with each other, and are both stale. Each other member is therefore assessed separately:
 *
 *     connected, and what it had is here                                  nothing is missing
 *     heard just now through another member                               nothing is missing
 *     stopped with all its data here, and this node has run ever since    nothing is missing
 *     the same, but this node has been off since                          unconfirmed: it may have run meanwhile
 *     connected and still sending, or about to connect                    catching up
 *     anything else                                                       stale
 *
 * A stopped member that starts again where no connected member can reach it looks the same as one that stays off. So
 * `current` covers such a member only up to its shutdown.
 * This describes the default space, and src/core/spaces/freshness.ts a named one. contacts.ts gathers the facts of the current run.
 */
import type { PeerReport } from '../../protocol/terms.ts';

export interface Freshness {
  /**
   * - `current`: this node has the writes of every member that it hears from, except those in transit. Of the members
   *   in `switchedOff`, it has the writes up to their shutdown.
   * - `unconfirmed`: it has what the absent members had when they were shut down, but was itself off for a time since.
   * - `catching up`: a member is still sending, or may connect within seconds. This ends by itself.
   * - `stale`: an absent member may have writes that this node lacks.
   */
  readonly state: 'current' | 'unconfirmed' | 'catching up' | 'stale';
  /** The wall-clock time up to which this node has every member's writes. Null if it is current, or the time is unknown. */
  readonly asOfMs: number | null;
  /** The members whose writes may be missing, the least recently heard first. Empty if the node is current. */
  readonly unheard: readonly UnheardMember[];
  /**
   * Ids of the absent members that need no attention: within the last 14 days they were shut down, or were still on when
   * the last witness stopped.
   */
  readonly switchedOff: readonly string[];
  /** Whether some members are switched off, and all others are connected. */
  readonly isRestSwitchedOff: boolean;
}

export interface UnheardMember {
  readonly node: string;
  readonly name: string;
  /** `stopped`: it was shut down, and all that it had then is here. */
  readonly reason: 'sending' | 'connecting' | 'stopped' | 'absent';
  /** The wall-clock time up to which this node has its writes. Null if that is unknown. */
  readonly heardMs: number | null;
}

export interface FreshnessFacts {
  readonly nowMs: number;
  /** The wall-clock time since which this node has run without a break, and would have noticed a member's start. */
  readonly awakeSinceMs: number;
  /** False for a node that has yet to meet the cluster that it is to join. */
  readonly knowsMembers: boolean;
  /** `received`: what the member had when it connected is here. `expected`: its link may be about to come up. */
  readonly contactWith: (node: string) => 'received' | 'receiving' | 'expected' | 'none';
}

type Heard = Pick<PeerReport, 'link' | 'eventsToReceive' | 'heardMs' | 'seenMs' | 'seenAs'>;

export interface Other {
  readonly node: string;
  readonly name: string;
  /** Null for this node, and for a former member. */
  readonly peer: Heard | null;
}

/** Writes younger than this count as in transit. Members renew what they have heard every 5 to 10 s, at each hop. */
const TRANSIT_MS = 30_000;

/** This covers a weekend or a holiday. A member that is absent for longer needs attention, however it stopped. */
const SWITCHED_OFF_MS_MAX = 14 * 86_400_000;

export function freshnessOf(members: readonly Other[], facts: FreshnessFacts): Freshness {
  const others = members.flatMap(({ node, name, peer }) => (peer === null ? [] : [{ node, name, peer }]));
  const hasRelay = others.some(({ node }) => facts.contactWith(node) === 'received');
  const unheard = others
    .flatMap(({ node, name, peer }) => {
      const reason = reasonOf(node, peer, hasRelay, facts);
      return reason === null ? [] : [{ node, name, reason, heardMs: peer.heardMs ?? null }];
    })
    .sort((a, b) => (a.heardMs ?? 0) - (b.heardMs ?? 0));
  const absent = others.filter(({ peer }) => peer.link === null);
  const switchedOff = absent.filter(({ peer }) => isSwitchedOff(peer, facts)).map(({ node }) => node);
  const isLost = others.length === 0 && !facts.knowsMembers;
  return {
    state: isLost ? 'stale' : stateOf(unheard),
    asOfMs: unheard[0]?.heardMs ?? null,
    unheard,
    switchedOff,
    isRestSwitchedOff: absent.length > 0 && switchedOff.length === absent.length,
  };
}

/** The freshness of a data directory, which has no links and notices nothing. */
export const storedFreshnessOf = (members: readonly Other[], nowMs: number): Freshness =>
  freshnessOf(members, {
    nowMs,
    awakeSinceMs: Number.POSITIVE_INFINITY,
    knowsMembers: true,
    contactWith: () => 'none',
  });

/** Returns null if nothing of the member is missing. */
function reasonOf(
  node: string,
  { heardMs = null, seenMs = null, seenAs, eventsToReceive }: Heard,
  hasRelay: boolean,
  { nowMs, awakeSinceMs, contactWith }: FreshnessFacts,
): UnheardMember['reason'] | null {
  const contact = contactWith(node);
  const isLate = heardMs !== null && nowMs - heardMs > TRANSIT_MS;
  if (contact === 'receiving') return 'sending';
  if (contact === 'received') return isLate && eventsToReceive !== 0 ? 'sending' : null;
  const isHeardInThisRun = heardMs !== null && heardMs >= awakeSinceMs;
  if (seenAs === 'running' && isHeardInThisRun && !isLate && hasRelay) return null;
  const hasAllUpToStop = seenAs === 'stopped' && heardMs !== null && seenMs !== null && heardMs >= seenMs;
  if (hasAllUpToStop && isHeardInThisRun) return null;
  if (contact === 'expected') return 'connecting';
  return hasAllUpToStop ? 'stopped' : 'absent';
}

export function stateOf(unheard: readonly UnheardMember[]): Freshness['state'] {
  const reasons = new Set(unheard.map(({ reason }) => reason));
  if (reasons.has('sending') || reasons.has('connecting')) return 'catching up';
  if (reasons.has('absent')) return 'stale';
  return reasons.has('stopped') ? 'unconfirmed' : 'current';
}

/**
 * Whether an absent member needs no attention. The last member to be shut down has no witness of its stop. So a member
 * also counts as switched off if it was last seen running before this node started or woke up.
 */
export function isSwitchedOff(
  { seenAs, seenMs = null }: Pick<PeerReport, 'seenAs' | 'seenMs'>,
  { nowMs, awakeSinceMs }: Pick<FreshnessFacts, 'nowMs' | 'awakeSinceMs'>,
): boolean {
  if (seenMs === null || nowMs - seenMs > SWITCHED_OFF_MS_MAX) return false;
  return seenAs === 'stopped' || (seenAs === 'running' && seenMs < awakeSinceMs);
}
