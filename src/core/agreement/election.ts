/**
 * Elects a leader, as a candidate and as a voter.
 *
 *     idle ── no leader heard ──► polling ── a quorum is willing ──► campaigning ── a quorum promised ──► leader
 *       └───────────────────────── `init` or `recover` ─────────────────┘
 *
 * Polling is Raft's pre-vote (Ongaro's thesis, section 9.6). It changes no state, and a voter that hears a leader
 * ignores it. So a member that returns from a partition cannot depose a healthy leader.
 *
 * terms.ts defines ballots, stamps, heads and bootstraps, and quorum.ts what a quorum is. docs/internals/AGREEMENT.md
 * lists the messages. The arguments of `randomMs` and `isResponsive` count timeouts (member.ts).
 */
import type { Member, Peer } from './member.ts';
import type { Message, MessageOf } from './messages.ts';
import { isQuorum, isVoter } from './quorum.ts';
import { compareBallots, compareStamps, NO_STAMP, TERM_MAX } from './terms.ts';
import type { Ballot, Head, Stamp, VoterName } from './terms.ts';

/** What a candidate proposes. In an ordinary election it is the head of its table. */
export interface Proposal extends Head {
  /** Present for an `init` or a recovery. */
  readonly origin?: {
    /** Where the first table's rows come from. `stamp` is the stamp of that. */
    readonly source: 'table' | 'view' | 'nothing';
    readonly abandons: readonly string[];
  };
}

type Candidacy = { readonly proposal: Proposal; readonly votes: Map<string, VoterName> } & (
  | { readonly type: 'polling'; readonly serial: number }
  | { readonly type: 'campaigning'; readonly ballot: Ballot }
);

export class Election {
  readonly #member: Member;
  readonly #onElected: (ballot: Ballot, proposal: Proposal) => void;
  #candidacy: Candidacy | null = null;
  #serial = 0;
  /** The highest term seen. */
  #term = 0;
  /** Campaigns since the last leader. Each one waits longer, in case the disks are slower than the timeout. */
  #campaigns = 0;
  #followed: Peer | null = null;
  #electionTimeoutMs: number;
  #promisedMs = -Infinity;
  #pollMs: number;

  constructor(member: Member, onElected: (ballot: Ballot, proposal: Proposal) => void) {
    this.#member = member;
    this.#onElected = onElected;
    this.#electionTimeoutMs = member.randomMs(1, 2);
    this.#pollMs = member.nowMs + member.randomMs(0.2, 1);
  }

  /** When `tick` must be called. */
  get dueMs(): number {
    if (this.#candidacy === null && !this.#isEligible()) return Infinity;
    const lastReceivedMs = Math.max(this.#followed?.lastReceivedMs ?? -Infinity, this.#promisedMs);
    return Math.max(this.#pollMs, lastReceivedMs + this.#electionTimeoutMs);
  }

  isCampaigningFor(bootstrap: string): boolean {
    return this.#candidacy?.type === 'campaigning' && this.#candidacy.proposal.bootstrap.id === bootstrap;
  }

  noteTerm(term: number): void {
    this.#term = Math.max(this.#term, term);
  }

  /** Call it after a peer's state, the links or the promise have changed. */
  review(): void {
    const { peers, voter, bootstraps } = this.#member;
    const before = this.#followed;
    this.#followed = null;
    for (const peer of peers.values()) {
      const leader = peer.state?.isLeader === true ? peer.state.leader : null;
      if (leader === null || compareBallots(leader.ballot, voter.promised) < 0) continue;
      if (this.#followed === null || peer.lastReceivedMs > this.#followed.lastReceivedMs) this.#followed = peer;
    }
    if (this.#followed === null && before !== null) this.pollSoon();
    if (this.#followed !== null && this.#followed !== before) this.#settle();

    const candidacy = this.#candidacy;
    if (candidacy === null) return;
    const isOutbid =
      candidacy.type === 'polling'
        ? candidacy.proposal !== voter.head
        : compareBallots(candidacy.ballot, voter.promised) !== 0;
    if (isOutbid || !bootstraps.admits(candidacy.proposal.bootstrap)) this.#candidacy = null;
  }

  /** The leader is certainly gone, so there is no need to wait for its timeout. */
  pollSoon(): void {
    if (this.#candidacy?.type === 'campaigning') return;
    this.#pollMs = this.#member.nowMs + this.#member.randomMs(0.02, 0.3);
  }

  /** Not called on a leader. */
  tick(): void {
    const member = this.#member;
    if (member.nowMs < this.dueMs) return;
    this.#candidacy = null;
    this.#pollMs = member.nowMs + member.randomMs(0.3, 0.8);
    // A member whose disk is stuck would only have to resign.
    if (!this.#isEligible() || member.voter.backlog > 0) return;
    const proposal = member.voter.head!;
    const serial = ++this.#serial;
    this.#candidacy = { type: 'polling', serial, proposal, votes: new Map() };
    this.#toVoters(proposal, { type: 'poll', serial, stamp: proposal.stamp, bootstrap: proposal.bootstrap });
    this.#count(member.voter.name);
  }

  campaign(proposal: Proposal): void {
    const member = this.#member;
    const { voter } = member;
    const { stamp, bootstrap, origin } = proposal;
    this.#term = Math.max(this.#term, voter.promised.term) + 1;
    // ⚑ agreed-ballot
    const ballot = { epoch: bootstrap.epoch, term: this.#term, run: voter.name.run };
    this.#candidacy = null;
    if (ballot.term > TERM_MAX || !voter.promise(ballot)) return;
    const candidacy: Candidacy = { type: 'campaigning', ballot, proposal, votes: new Map() };
    this.#candidacy = candidacy;
    this.#promisedMs = member.nowMs;
    this.#pollMs = member.nowMs + member.randomMs(1, 2) * Math.min(++this.#campaigns + (origin ? 3 : 0), 8);
    member.counts.elections++;
    this.#toVoters(proposal, { type: 'prepare', ballot, stamp, bootstrap, abandons: origin?.abandons ?? [] });
    voter.afterSync(() => this.#candidacy === candidacy && this.#count(voter.name));
  }

  /** Not called on a leader. */
  onPoll(peer: Peer, { serial, stamp, bootstrap }: MessageOf<'poll'>): void {
    const member = this.#member;
    const { voter } = member;
    if (this.#followed !== null && member.isResponsive(this.#followed, 1)) return;
    // The candidate that it has promised needs time to win.
    if (member.nowMs - this.#promisedMs < member.timeoutMs) return;
    if (!member.bootstraps.admits(bootstrap) || stamp.epoch < voter.promised.epoch || this.#isNewerThan(stamp)) return;
    member.offer(peer, { type: 'willing', serial, voter: voter.name, term: voter.promised.term });
  }

  onWilling({ serial, voter, term }: MessageOf<'willing'>): void {
    this.noteTerm(term);
    if (this.#candidacy?.type === 'polling' && this.#candidacy.serial === serial) this.#count(voter);
  }

  onPrepare(peer: Peer, { ballot, stamp, bootstrap, abandons }: MessageOf<'prepare'>): void {
    const member = this.#member;
    const { voter } = member;
    this.noteTerm(ballot.term);
    const isAbandoned = voter.head !== null && abandons.includes(voter.head.bootstrap.id);
    const isFit = member.bootstraps.admits(bootstrap) && (isAbandoned || !this.#isNewerThan(stamp));
    if (!isFit || !voter.promise(ballot)) return this.refuse(peer, ballot);
    this.#promisedMs = member.nowMs;
    voter.afterSync(() => member.send(peer, { type: 'promised', ballot, voter: voter.name }));
  }

  onPromised({ ballot, voter }: MessageOf<'promised'>): void {
    if (this.#campaignWith(ballot) !== null) this.#count(voter);
  }

  onRefuse({ ballot, promised }: MessageOf<'refuse'>): void {
    this.noteTerm(promised.term);
    // A bootstrap needs every vote. An ordinary election may still find its quorum.
    if (this.#campaignWith(ballot)?.proposal.origin !== undefined) this.#candidacy = null;
  }

  refuse(peer: Peer, ballot: Ballot): void {
    this.#member.counts.refusals++;
    this.#member.send(peer, { type: 'refuse', ballot, promised: this.#member.voter.promised });
  }

  #isNewerThan(stamp: Stamp): boolean {
    // ⚑ agreed-newest
    return compareStamps(this.#member.voter.stamp, stamp) > 0;
  }

  #isEligible(): boolean {
    const { voter, view, bootstraps } = this.#member;
    const { head } = voter;
    if (head === null || voter.promised.epoch > head.stamp.epoch || !bootstraps.admits(head.bootstrap)) return false;
    const lead = compareStamps(head.stamp, view.head?.stamp ?? NO_STAMP);
    // A table that is older than a decided one cannot win. A member whose table removes it still campaigns until that
    // table is decided: the others may need its vote, which it gives to no older table.
    return lead > 0 || (lead === 0 && isVoter(head.sets, voter.name));
  }

  #campaignWith(ballot: Ballot): Candidacy | null {
    const candidacy = this.#candidacy;
    return candidacy?.type === 'campaigning' && compareBallots(candidacy.ballot, ballot) === 0 ? candidacy : null;
  }

  #toVoters({ sets }: Proposal, body: Message): void {
    for (const peer of this.#member.peers.values()) {
      const isNamed = sets.some(({ voters }) => voters.some(({ node }) => node === peer.node));
      if (isNamed || isVoter(sets, peer.state?.voter ?? null)) this.#member.offer(peer, body);
    }
  }

  #count(vote: VoterName): void {
    const candidacy = this.#candidacy!;
    const { proposal, votes } = candidacy;
    if (!isVoter(proposal.sets, vote) || votes.size > 2 * this.#member.peers.size + 1) return;
    votes.set(vote.run, vote);
    if (!isQuorum(proposal, [...votes.values()])) return;
    if (candidacy.type === 'polling') return this.campaign(proposal);
    this.#candidacy = null;
    this.#settle();
    this.#onElected(candidacy.ballot, proposal);
  }

  /** There is a new leader. */
  #settle(): void {
    if (this.#candidacy?.type === 'polling') this.#candidacy = null;
    this.#campaigns = 0;
    this.#promisedMs = -Infinity;
    this.#electionTimeoutMs = this.#member.randomMs(1, 2);
    if (this.#candidacy === null) this.#pollMs = this.#member.nowMs;
  }
}
