/**
 * Brings the other voters, and the members that are about to become voters, up to the leader's table.
 *
 * Each has at most one `accept` unanswered. The next one carries all the steps that it has missed meanwhile, or the whole
 * table. So a slow voter costs the leader no memory, and catches up with one fsync. Links do not lose messages, so
 * nothing is sent twice.
 *
 * A *replica* here is one of those peers, not a copy of a space. terms.ts defines stamps and voter names, and
 * docs/internals/AGREEMENT.md describes steps and messages.
 */
import type { Member, Peer } from './member.ts';
import { message } from './messages.ts';
import { compareStamps } from './terms.ts';
import type { Stamp, VoterName } from './terms.ts';
import { encode } from './wire.ts';

export interface Replica {
  readonly voter: VoterName;
  /** It has had no reason to send anything before this time. */
  readonly sinceMs: number;
  /** The stamp of its table, once it has answered. */
  stamp: Stamp | null;
  state: 'idle' | 'sending' | 'refusing';
  /** Whether it has accepted a table from this leader. */
  isCaughtUp: boolean;
}

export class Replicator {
  readonly #member: Member;
  readonly replicas = new Map<Peer, Replica>();

  constructor(member: Member) {
    this.#member = member;
  }

  /** Makes exactly the peers that `isWanted` selects the replicas. */
  select(isWanted: (voter: VoterName) => boolean): void {
    const { peers, nowMs } = this.#member;
    for (const [peer, { voter, state }] of this.replicas) {
      const isSame = peers.get(peer.link) === peer && peer.state?.voter.run === voter.run;
      // One that owes an answer stays, or it could be sent a second table before it has read the first.
      if (!isSame || (state !== 'sending' && !isWanted(voter))) this.replicas.delete(peer);
    }
    for (const peer of peers.values()) {
      const voter = peer.state?.voter;
      if (voter === undefined || this.replicas.has(peer) || !isWanted(voter)) continue;
      this.replicas.set(peer, { voter, sinceMs: nowMs, stamp: null, state: 'idle', isCaughtUp: false });
    }
  }

  /** This member, and the replicas that respond and have not refused. */
  live(): VoterName[] {
    const { voter: own, nowMs, timeoutMs } = this.#member;
    const voters = [own.name];
    for (const [peer, { voter, state, sinceMs }] of this.replicas) {
      if (state === 'refusing') continue;
      if (nowMs - Math.max(peer.lastReceivedMs, sinceMs) < 2 * timeoutMs) voters.push(voter);
    }
    return voters;
  }

  /** Whether the voter is this member, or has accepted a table from it. */
  isCaughtUp({ run }: VoterName): boolean {
    if (run === this.#member.voter.name.run) return true;
    return [...this.replicas.values()].some((replica) => replica.voter.run === run && replica.isCaughtUp);
  }

  /** Whether a table is on its way to a replica that responds. */
  get isTransferring(): boolean {
    return [...this.replicas.keys()].some((peer) => peer.lane.queuedBytes > 0 && this.#member.isResponsive(peer, 2));
  }

  /** Notes the table that a replica has. Returns the replica, or null if the answer is from an earlier voter. */
  answered(peer: Peer, voter: VoterName, stamp: Stamp): Replica | null {
    const replica = this.replicas.get(peer);
    if (replica?.voter.run !== voter.run) return null;
    replica.stamp = stamp;
    replica.state = 'idle';
    return replica;
  }

  send(): void {
    const { voter } = this.#member;
    const head = voter.head!;
    let last: { readonly base: Stamp; readonly bytes: Uint8Array } | null = null;
    for (const [peer, replica] of this.replicas) {
      if (replica.state !== 'idle' || (replica.stamp !== null && compareStamps(replica.stamp, head.stamp) === 0))
        continue;
      // An earlier leadership may have left a table in the lane.
      if (peer.lane.isCongested && !this.#member.isResponsive(peer, 2)) continue;
      // A new replica most likely has the previous table. If not, it answers `behind`.
      const base = replica.stamp ?? voter.previous;
      const bytes: Uint8Array =
        last !== null && base !== null && compareStamps(last.base, base) === 0
          ? last.bytes
          : encode(message, { type: 'accept', head, ...voter.stepsSince(base) });
      if (base !== null) last = { base, bytes };
      peer.lane.push(bytes);
      replica.state = 'sending';
    }
  }
}
