/**
 * An elected leader. It executes the waiting requests as one step, and answers them once a quorum has stored that step.
 *
 *     idle ── requests, a due timer or a voter change ──► step in flight ── a quorum accepted ──► idle
 *
 * The leader executes a step on its own voter's table, and sends it while its own copy is being synced. Its own vote
 * counts once that copy is durable. If it resigns, its table is like that of any voter that accepted an undecided step.
 *
 * terms.ts defines ballots, stamps, heads and sets of voters. docs/internals/AGREEMENT.md describes the protocol, and
 * docs/internals/RULES.md the marked rules.
 */
import type { AgreementRequest, Answer, RowChange } from '../protocol/agreement.ts';
import type { Pending } from './calls.ts';
import type { Proposal } from './election.ts';
import { Expiries } from './expiries.ts';
import { LeaseWaiters } from './lease-waiters.ts';
import type { Member, Peer } from './member.ts';
import type { Call, MessageOf } from './messages.ts';
import { isQuorum, isVoter } from './quorum.ts';
import { Replicator } from './replication.ts';
import { Rows } from './table-rows.ts';
import { Table } from './table.ts';
import { compareBallots, EPOCH_REVISIONS } from './terms.ts';
import type { Ballot, Head, VoterName, VoterSet } from './terms.ts';
import { VoterChanges } from './voter-changes.ts';
import { Waiters } from './waiters.ts';

/** A step takes at most this many requests, and stops after this many bytes of values. */
const STEP_ROWS_MAX = 1024;
const STEP_BYTES_MAX = 2 ** 19;
/** The leader's own disk may fall this many steps behind the other voters. */
const UNSYNCED_MAX = 32;
/** In timeouts: a leader that has been unable to finish a step for this long resigns, although its voters respond. */
const STUCK_TIMEOUTS = 20;

interface Step {
  readonly head: Head;
  readonly rows: readonly RowChange[];
  readonly answers: readonly (readonly [Pending, Answer])[];
  readonly votes: VoterName[];
}

export class Leader {
  readonly ballot: Ballot;
  /** Why it has resigned. The machine then drops it. */
  resignation: string | null = null;
  readonly #member: Member;
  readonly #publish: () => void;
  readonly #replication: Replicator;
  readonly #changes: VoterChanges;
  readonly #expiries: Expiries;
  readonly #waiters = new Waiters();
  readonly #leaseWaiters = new LeaseWaiters();
  readonly #inbox = new Map<Pending, AgreementRequest>();
  /** The requests for a lease that is kept for a waiter. They return to the inbox when its turn has ended. */
  readonly #deferred = new Map<Pending, AgreementRequest>();
  /** The head of its last step. */
  #head: Head;
  #step: Step | null = null;
  #isStepWanted = false;
  #progressMs: number;

  /** Begins the first step. `publish` sends the view to the members that follow it. */
  constructor(member: Member, ballot: Ballot, proposal: Proposal, publish: () => void) {
    this.#member = member;
    this.ballot = ballot;
    this.#publish = publish;
    this.#replication = new Replicator(member);
    this.#changes = new VoterChanges(member, this.#replication);
    this.#expiries = new Expiries(member);
    this.#progressMs = member.nowMs;
    this.#head = proposal;
    // ⚑ agreed-first
    const sets = proposal.sets;
    if (proposal.origin === undefined) this.#begin(sets);
    else this.#found(proposal.origin.source);
    this.#expiries.inherit();
  }

  get bootstrap(): string {
    return this.#head.bootstrap.id;
  }

  /** When the next lease, claim or delay ends, unless a step is in the way. */
  get dueMs(): number {
    return this.#isBusy ? Infinity : this.#expiries.dueMs;
  }

  get #isBusy(): boolean {
    return this.#step !== null || this.#member.voter.backlog >= UNSYNCED_MAX;
  }

  take(pending: Pending, call: Exclude<Call, { type: 'recover' }>): void {
    const { voter, nowMs } = this.#member;
    if (call.type === 'wait') {
      if (call.kind === 'lease') return this.#leaseWaiters.add(pending, call.name, call.after, voter.table, nowMs);
      return this.#waiters.add(pending, call, voter.table);
    }
    if (call.type === 'voters') {
      this.#changes.ask(pending, call.voters);
      this.#isStepWanted = true;
      return this.review();
    }
    // ⚑ agreed-alone: reads wait for a step too.
    this.#inbox.set(pending, call.request);
    pending.onEnd = () => this.#inbox.delete(pending) || this.#deferred.delete(pending);
  }

  /** Begins the next step if there is work, and sends the voters what they lack. */
  pump(): void {
    const hasWork = this.#inbox.size > 0 || this.#isStepWanted || this.#expiries.dueMs <= this.#member.nowMs;
    if (!this.#isBusy && (hasWork || this.#head.sets.length > 1 || this.#changes.ready !== null)) {
      this.#begin(this.#nextSets());
    }
    if (this.resignation === null) this.#replication.send();
  }

  /** Call it after a peer's state, the links or the promise have changed. */
  review(): void {
    const { voter, bootstraps } = this.#member;
    if (compareBallots(voter.promised, this.ballot) !== 0) return this.resign('another member began an election');
    if (!bootstraps.admits(this.#head.bootstrap)) return this.resign('another bootstrap exists');
    this.#selectReplicas();
    if (!isQuorum(this.#head, this.#replication.live())) return this.resign('no quorum of voters responds');
    this.#changes.review(this.#head);
  }

  /** Sends heartbeats, and checks the voters. */
  beat(): void {
    const member = this.#member;
    if (!this.#isBusy || this.#replication.isTransferring) this.#progressMs = member.nowMs;
    if (member.nowMs - this.#progressMs > STUCK_TIMEOUTS * member.timeoutMs)
      this.resign('a step was not stored in time');
    else this.review();
    if (this.resignation !== null) return;
    this.#waiters.beat(member.voter.table);
    this.#reviewLeases([]);
    this.#expiries.beat();
    for (const peer of member.peers.values()) {
      member.offer(peer, { type: 'beat', ballot: this.ballot, wantsReply: this.#replication.replicas.has(peer) });
    }
    for (const { run } of this.#changes.findClones(this.#head)) {
      if (run === member.voter.name.run) return this.#discardSelf();
      for (const [peer, { voter }] of this.#replication.replicas) {
        if (voter.run === run) member.offer(peer, { type: 'discard', ballot: this.ballot, run });
      }
    }
  }

  onAccepted(peer: Peer, { stamp, voter }: MessageOf<'accepted'>): void {
    const replica = compareBallots(stamp, this.ballot) === 0 ? this.#replication.answered(peer, voter, stamp) : null;
    if (replica === null) return;
    if (!replica.isCaughtUp) {
      replica.isCaughtUp = true;
      this.#changes.review(this.#head);
    }
    this.#count(stamp.revision, replica.voter);
  }

  onBehind(peer: Peer, { ballot, stamp, voter }: MessageOf<'behind'>): void {
    if (compareBallots(ballot, this.ballot) === 0) this.#replication.answered(peer, voter, stamp);
  }

  onRefuse(peer: Peer, { ballot, promised }: MessageOf<'refuse'>): void {
    const replica = this.#replication.replicas.get(peer);
    if (replica === undefined || compareBallots(ballot, this.ballot) !== 0) return;
    // An election with a higher term wins this voter back. One that has promised a later epoch stays lost.
    if (promised.epoch === ballot.epoch && compareBallots(promised, ballot) > 0) {
      return this.resign('a voter has promised a higher ballot');
    }
    replica.state = 'refusing';
    this.review();
  }

  resign(reason: string): void {
    if (this.resignation !== null) return;
    this.resignation = reason;
    for (const [pending] of this.#step?.answers ?? []) pending.answer({ type: 'lost' });
    this.#step = null;
    const answer: Answer = { type: 'unavailable', reason: `The leader resigned: ${reason}.` };
    for (const pending of [...this.#inbox.keys(), ...this.#deferred.keys()]) pending.answer(answer);
    this.#waiters.wakeAll();
    this.#leaseWaiters.wakeAll();
    this.#changes.resign();
  }

  #reviewLeases(changes: readonly RowChange[]): void {
    const { voter, nowMs } = this.#member;
    this.#leaseWaiters.review(changes, voter.table, nowMs);
    for (const [pending, request] of this.#deferred) {
      if (this.#leaseWaiters.defers(request, voter.table)) continue;
      this.#deferred.delete(pending);
      this.#inbox.set(pending, request);
    }
  }

  #discardSelf(): void {
    this.resign('it is a clone of a voter');
    this.#member.discardVoter();
  }

  #selectReplicas(): void {
    this.#replication.select((voter) => isVoter(this.#head.sets, voter) || this.#changes.isAskedFor(voter));
  }

  #nextSets(): readonly VoterSet[] {
    const { sets } = this.#head;
    const { ready } = this.#changes;
    if (sets.length > 1) return sets.slice(1);
    // ⚑ agreed-joint
    return ready === null ? sets : [sets[0]!, ready];
  }

  #found(source: 'table' | 'view' | 'nothing'): void {
    const { voter, view, options } = this.#member;
    const table =
      source === 'table'
        ? voter.table
        : Table.of(source === 'view' ? view.rows.all() : [], view.revision, options.limits);
    // ⚑ agreed-epoch
    table.renumber(this.ballot.epoch * EPOCH_REVISIONS);
    table.advance();
    table.takeChanges();
    const head = this.#headOf(table, this.#head.sets);
    voter.acceptFounded(head, table);
    this.#propose({ head, rows: [], answers: [], votes: [] });
  }

  #begin(sets: readonly VoterSet[]): void {
    const { voter, wallClocks, nowMs } = this.#member;
    const { table } = voter;
    // The latest plausible time, so that a doubt makes a delay longer and not shorter.
    table.advance(wallClocks.at(nowMs).latestMs);
    this.#expiries.run();
    const answers: [Pending, Answer][] = [];
    let bytes = 0;
    for (const [pending, request] of this.#inbox) {
      this.#inbox.delete(pending);
      if (this.#leaseWaiters.defers(request, table)) {
        this.#deferred.set(pending, request);
        continue;
      }
      const answer = table.execute(request);
      this.#leaseWaiters.executed(request, answer);
      answers.push([pending, answer]);
      if (answer.type === 'outcome' && answer.row !== null && answer.row.kind !== 'lease')
        bytes += answer.row.value.length;
      if (answers.length === STEP_ROWS_MAX || bytes > STEP_BYTES_MAX) break;
    }
    const changes = table.takeChanges();
    this.#expiries.changed(changes.rows);
    const head = this.#headOf(table, sets);
    voter.acceptOwn(head, changes);
    this.#propose({ head, rows: changes.rows, answers, votes: [] });
  }

  #headOf({ revision }: Table, sets: readonly VoterSet[]): Head {
    const { bootstrap, trustDisks } = this.#head;
    return { stamp: { ...this.ballot, revision }, bootstrap, sets, trustDisks };
  }

  #propose(step: Step): void {
    const { voter, nowMs } = this.#member;
    const hasNewVoters = step.head.sets !== this.#head.sets || this.#replication.replicas.size === 0;
    this.#head = step.head;
    this.#step = step;
    this.#isStepWanted = false;
    this.#progressMs = nowMs;
    if (hasNewVoters) {
      this.#changes.ready = null;
      this.#selectReplicas();
    }
    voter.afterSync(() => this.#count(step.head.stamp.revision, voter.name));
  }

  #count(revision: number, vote: VoterName): void {
    const step = this.#step;
    if (step?.head.stamp.revision !== revision || step.votes.some(({ run }) => run === vote.run)) return;
    step.votes.push(vote);
    if (!isQuorum(step.head, step.votes)) return;
    const { voter, counts } = this.#member;
    this.#step = null;
    counts.steps++;
    // ⚑ agreed-early: the view moves only here. It is sent before the answers, so that a caller finds its write in it.
    this.#moveView(step.head);
    for (const [pending, answer] of step.answers) pending.answer(answer);
    this.#waiters.wakeFor(step.rows, voter.table);
    this.#reviewLeases(step.rows);
    this.#changes.decided(step.head);
    if (!isVoter(step.head.sets, voter.name)) this.resign('it is not a voter');
  }

  #moveView(head: Head): void {
    const { voter, view, bootstraps } = this.#member;
    bootstraps.learn(head.bootstrap);
    const rows = view.head?.bootstrap.id === head.bootstrap.id ? voter.rowsSince(view.revision) : null;
    if (rows === null) view.replace(head, new Rows(voter.table.rows.all()));
    else view.advance(head, rows);
    this.#publish();
  }
}
