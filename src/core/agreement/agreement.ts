/**
 * A member's agreement state machine. It passes each event to the part that handles it, and collects their output.
 * contract.ts describes the interface, and docs/internals/AGREEMENT.md the protocol.
 *
 *     lane, messages           bytes on a link
 *     voter, election          promises, accepted tables, and who leads
 *     leader                   steps, with replication, expiries, waiters and voter-changes
 *     bootstrapper             `init` and `recover`
 *     router, calls            the way to the leader, and the calls that take it
 *     view, view-feed          decided rows on every member
 */
import { refuseUnless } from '../../../crdts/encoding/bytes.ts';
import { hasCode } from '../../../crdts/errors/error.ts';
import { VOTERS_MAX } from '../protocol/agreement.ts';
import type { AgreedRow, AgreementRequest, RowKind, RowRange } from '../protocol/agreement.ts';
import type { LinkId, Now } from '../protocol/terms.ts';
import { unreachable } from '../protocol/unreachable.ts';
import { Calls, kindOf } from './calls.ts';
import type { Pending } from './calls.ts';
import type {
  AgreementEffect,
  AgreementMachine,
  AgreementStatus,
  Command,
  MachineOptions,
  Ticket,
} from './contract.ts';
import { Election } from './election.ts';
import { Bootstrapper } from './bootstrapper.ts';
import { FRAME_BYTES_MAX, Lane } from './lane.ts';
import { Leader } from './leader.ts';
import { Member } from './member.ts';
import type { Peer } from './member.ts';
import { message } from './messages.ts';
import type { Call, Message, MessageOf, State } from './messages.ts';
import { Router } from './router.ts';
import { statusOf } from './status.ts';
import { ballotOf, compareBallots, MEMBERS_MAX } from './terms.ts';
import { ViewFeed } from './view-feed.ts';
import { decode } from './wire.ts';

const BEATS_PER_TIMEOUT = 5;
/** A whole table, a whole view, and the answers to all of a peer's open requests stay below this. */
const QUEUED_BYTES_MAX = 96 * 2 ** 20;
/** Votes that wait for the disk. A peer sends one at a time, so only a stuck disk gets here. */
const UNSYNCED_MAX = 256;
const UNSYNCED_BYTES_MAX = 64 * 2 ** 20;

const OFF = 'Agreement is off. Turn it on for the cluster with `hearsay agreement init`.';
const CONFLICT =
  'Two groups of members each have their own agreement table. ' +
  'Run `hearsay agreement recover` on a member with the table to keep.';

export class Agreement implements AgreementMachine {
  readonly #member: Member;
  readonly #election: Election;
  readonly #router: Router;
  readonly #calls: Calls;
  readonly #feed: ViewFeed;
  readonly #bootstrapper: Bootstrapper;
  #leader: Leader | null = null;
  #beatMs: number;
  #wasConflict = false;

  /** Throws `Malformed` if the stored voting state or the saved view cannot be read. */
  constructor(options: MachineOptions) {
    const member = new Member(options);
    this.#member = member;
    this.#beatMs = member.nowMs;
    this.#router = new Router(member);
    this.#calls = new Calls(member);
    this.#feed = new ViewFeed(member);
    this.#election = new Election(member, (ballot, proposal) => {
      this.#leader = new Leader(member, ballot, proposal, () => this.#feed.send());
    });
    this.#bootstrapper = new Bootstrapper(member, this.#election, this.#calls);
  }

  get revision(): number {
    return this.#member.view.revision;
  }

  rows(range: RowRange): AgreedRow[] {
    return this.#member.view.rows.range(range);
  }

  get spaceRows(): AgreementMachine['spaceRows'] {
    return this.#member.view.rows;
  }

  status(): AgreementStatus {
    return statusOf(this.#member, this.#router.route);
  }

  connect(link: LinkId, node: string, now: Now): void {
    this.disconnect(link, now);
    const lane = new Lane(Math.min(this.#member.options.limits?.messageBytes ?? Infinity, FRAME_BYTES_MAX));
    const peer = { link, node, lane, lastReceivedMs: now.monoMs, hasSentFrame: false, state: null, advertised: null };
    this.#member.peers.set(link, peer);
  }

  disconnect(link: LinkId, now: Now): void {
    this.#setTime(now);
    const peer = this.#member.peers.get(link);
    if (peer !== undefined) this.#drop(peer);
  }

  receive(link: LinkId, bytes: Uint8Array, now: Now): void {
    this.#setTime(now);
    const member = this.#member;
    const peer = member.peers.get(link);
    if (peer === undefined) return;
    const wasSilent = !member.isResponsive(peer, 2);
    peer.lastReceivedMs = member.nowMs;
    peer.hasSentFrame = true;
    try {
      for (const each of peer.lane.receive(bytes)) {
        const body = decode(message, each);
        const { voter } = member;
        if (voter.backlog > UNSYNCED_MAX || (body.type === 'accept' && voter.unsyncedBytes > UNSYNCED_BYTES_MAX))
          return this.#close(peer, 'Overloaded', 'The disk does not keep up.');
        this.#handle(peer, body);
        this.#dropResigned();
      }
    } catch (error) {
      if (!hasCode(error, ['Malformed'])) throw error;
      member.counts.malformed++;
      return this.#close(peer, error.code, error.message);
    }
    if (wasSilent) this.#review();
  }

  persisted(number: number, now: Now): void {
    this.#setTime(now);
    this.#member.voter.persisted(number);
    this.#review();
  }

  submit(ticket: Ticket, request: AgreementRequest, now: Now): void {
    this.#setTime(now);
    this.#open(null, ticket, { type: 'request', request }, 0);
  }

  wait(ticket: Ticket, kind: RowKind, name: string, after: number, now: Now): void {
    this.#setTime(now);
    this.#open(null, ticket, { type: 'wait', kind, name, after }, 0);
  }

  command(ticket: Ticket, command: Command, now: Now): void {
    this.#setTime(now);
    const pending = this.#calls.open(null, ticket, 'command');
    if (pending === null) return;
    const problem = problemOf(command);
    if (problem !== null) return pending.fail('AgreementRefused', problem);
    const voters = command.voters === undefined ? null : [...new Set(command.voters)];
    if (command.type === 'voters') this.#route(pending, { type: 'voters', voters: voters! }, 0);
    else if (command.type === 'init') this.#bootstrapper.start(pending, { ...command, voters }, 0);
    else this.#bootstrapper.start(pending, { ...command, voters, above: command.above ?? null, from: null }, 0);
  }

  cancel(ticket: Ticket): void {
    this.#calls.cancel(null, ticket);
  }

  setLeaving(isLeaving: boolean): void {
    if (this.#member.isLeaving === isLeaving) return;
    this.#member.isLeaving = isLeaving;
    this.#router.advertise(this.#leadership());
  }

  isPeerLeaving(node: string): boolean {
    return this.#member.isPeerLeaving(node);
  }

  setPeerClocks(offsetsMs: readonly number[]): void {
    this.#member.wallClocks.setPeers(offsetsMs);
  }

  tick(now: Now): void {
    this.#setTime(now);
    const member = this.#member;
    if (member.nowMs >= this.#beatMs) {
      this.#beatMs = member.nowMs + member.timeoutMs / BEATS_PER_TIMEOUT;
      this.#leader?.beat();
      this.#review();
      const via = this.#router.route?.via ?? null;
      this.#calls.expire(via);
      // A relay's followers need heartbeats too.
      if (via !== null) for (const peer of this.#feed.followers.keys()) member.offer(peer, { type: 'alive' });
    }
    if (this.#leader === null) this.#election.tick();
  }

  nextTickMs(): number {
    if (!this.#isTicking) return Infinity;
    return Math.min(this.#beatMs, this.#leader?.dueMs ?? this.#election.dueMs);
  }

  takeEffects(now: Now): AgreementEffect[] {
    this.#setTime(now);
    const member = this.#member;
    if (this.#bootstrapper.pump(this.#leader !== null, this.#router.route !== null)) this.#review();
    this.#leader?.pump();
    this.#reroute();
    this.#router.advertise(this.#leadership());
    this.#feed.send();
    for (const peer of member.peers.values()) {
      if (peer.lane.queuedBytes > QUEUED_BYTES_MAX)
        this.#close(peer, 'Overloaded', 'The peer does not read its messages.');
    }
    // Frames come first, so that the other voters sync a step at the same time as this one.
    const effects: AgreementEffect[] = [];
    for (const { link, lane } of member.peers.values()) {
      for (let bytes = lane.takeFrame(); bytes !== null; bytes = lane.takeFrame())
        effects.push({ type: 'send', link, bytes });
    }
    return effects.concat(member.voter.writes.splice(0), member.view.takeEffect() ?? [], member.effects.splice(0));
  }

  get #isTicking(): boolean {
    return this.#member.isOn || this.#calls.hasCommands;
  }

  #setTime(now: Now): void {
    const member = this.#member;
    member.nowMs = Math.max(member.nowMs, now.monoMs);
    member.wallClocks.setOwn(now);
    const lateMs = member.nowMs - this.#beatMs;
    if (lateMs <= member.timeoutMs / BEATS_PER_TIMEOUT) return;
    // This process was paused or busy, and has not read what arrived meanwhile. That time is not its peers' silence.
    for (const peer of member.peers.values())
      peer.lastReceivedMs = Math.min(member.nowMs, peer.lastReceivedMs + lateMs);
    this.#beatMs = member.nowMs;
  }

  #handle(peer: Peer, body: Message): void {
    const member = this.#member;
    switch (body.type) {
      case 'state':
        return this.#onState(peer, body.state);
      case 'beat':
        if (!body.wantsReply) return;
        if (compareBallots(body.ballot, member.voter.promised) >= 0) return member.offer(peer, { type: 'alive' });
        return this.#election.refuse(peer, body.ballot);
      case 'alive':
        return;
      case 'poll':
        return this.#leader === null ? this.#election.onPoll(peer, body) : undefined;
      case 'willing':
        return this.#election.onWilling(body);
      case 'prepare':
        this.#election.onPrepare(peer, body);
        return this.#review();
      case 'promised':
        this.#election.onPromised(body);
        return this.#review();
      case 'accept':
        return this.#onAccept(peer, body);
      case 'accepted':
        return this.#leader?.onAccepted(peer, body);
      case 'behind':
        return this.#leader?.onBehind(peer, body);
      case 'refuse':
        this.#election.onRefuse(body);
        return this.#leader?.onRefuse(peer, body);
      case 'discard':
        // A later leader may have named this run.
        if (body.run !== member.voter.name.run || compareBallots(body.ballot, member.voter.promised) < 0) return;
        member.discardVoter();
        return this.#review();
      default:
        return this.#handleService(peer, body);
    }
  }

  /** Handles the messages that have no part in voting. */
  #handleService(
    peer: Peer,
    body: MessageOf<'follow' | 'unfollow' | 'view' | 'call' | 'result' | 'cancel' | 'survey' | 'report'>,
  ): void {
    switch (body.type) {
      case 'follow':
        return void this.#feed.followers.set(peer, { serial: body.serial, position: body.from });
      case 'unfollow':
        return void this.#feed.followers.delete(peer);
      case 'view':
        this.#feed.onView(peer, body);
        // A relay passes the view on before the answers that follow it.
        return this.#feed.send();
      case 'call':
        return this.#open(peer, body.id, body.call, body.hops);
      case 'result':
        return refuseUnless(this.#calls.onResult(peer, body.id, body.result), 'the result of a call');
      case 'cancel':
        return this.#calls.cancel(peer, body.id);
      case 'survey':
        return this.#member.send(peer, {
          type: 'report',
          serial: body.serial,
          report: this.#bootstrapper.report(this.#leader !== null),
        });
      case 'report':
        return this.#bootstrapper.onReport(peer, body);
      default:
        return unreachable(body);
    }
  }

  #onState(peer: Peer, state: State): void {
    peer.state = state;
    for (const bootstrap of state.bootstraps) this.#member.bootstraps.learn(bootstrap);
    this.#review();
  }

  #onAccept(peer: Peer, body: MessageOf<'accept'>): void {
    const member = this.#member;
    const { voter } = member;
    const { stamp, bootstrap } = body.head;
    const ballot = ballotOf(stamp);
    refuseUnless(ballot.run !== voter.name.run, 'a step with the ballot of its receiver');
    const result = member.bootstraps.admits(bootstrap) ? voter.accept(body) : 'refused';
    if (result === 'refused') return this.#election.refuse(peer, ballot);
    if (result === 'behind')
      return member.send(peer, { type: 'behind', ballot, stamp: voter.stamp, voter: voter.name });
    member.learnFromTable();
    this.#review();
    voter.afterSync(() => member.send(peer, { type: 'accepted', stamp, voter: voter.name }));
  }

  #open(peer: Peer | null, ticket: Ticket, call: Call, hops: number): void {
    const pending = this.#calls.open(peer, ticket, kindOf(call));
    if (pending === null) return;
    if (call.type === 'recover') this.#bootstrapper.start(pending, call, hops);
    else this.#route(pending, call, hops);
  }

  #route(pending: Pending, call: Exclude<Call, { type: 'recover' }>, hops: number): void {
    const { isOn, bootstraps } = this.#member;
    const { route } = this.#router;
    if (route?.via === null && this.#leader !== null) {
      this.#leader.take(pending, call);
      return this.#dropResigned();
    }
    // A call passes through at most one relay, so it cannot circle.
    if (route?.via && hops < (route.isRelayed ? 1 : 2)) return this.#calls.forward(pending, route.via, call, hops);
    if (call.type === 'wait') return this.#calls.park(pending);
    if (!isOn) return pending.fail('AgreementOff', OFF);
    if (bootstraps.isConflict) return pending.fail('AgreementConflict', CONFLICT);
    pending.fail(
      'NoMajority',
      'No agreement leader is reachable. An election is running, or too few voters are connected.',
    );
  }

  /** Lets every part react to a change of the links, the peers' states, the bootstraps or the promise. */
  #review(): void {
    const member = this.#member;
    this.#leader?.review();
    this.#election.review();
    this.#dropResigned();
    this.#reroute();
    if (member.bootstraps.isConflict && !this.#wasConflict) member.log('error', CONFLICT);
    this.#wasConflict = member.bootstraps.isConflict;
  }

  #dropResigned(): void {
    const reason = this.#leader?.resignation ?? null;
    if (reason === null) return;
    this.#member.log('info', 'This member resigned as the agreement leader.', { reason });
    this.#leader = null;
    this.#election.pollSoon();
    this.#reroute();
  }

  #reroute(): void {
    if (this.#router.update(this.#leadership())) this.#calls.rerouted(this.#router.route?.via ?? null);
    this.#feed.update(this.#router.route, this.#leader !== null);
  }

  #leadership(): State['leader'] {
    const leader = this.#leader;
    return leader && { node: this.#member.options.node, ballot: leader.ballot, bootstrap: leader.bootstrap };
  }

  #close(peer: Peer, code: string, reason: string): void {
    this.#member.effects.push({ type: 'close', link: peer.link, code, reason });
    this.#drop(peer);
  }

  #drop(peer: Peer): void {
    this.#member.peers.delete(peer.link);
    this.#feed.followers.delete(peer);
    this.#calls.disconnect(peer);
    this.#review();
  }
}

function problemOf(command: Command): string | null {
  const voterCount = command.voters === undefined ? 1 : new Set(command.voters).size;
  if (voterCount < 1 || voterCount > VOTERS_MAX) return `Agreement needs 1 to ${VOTERS_MAX} voters.`;
  const nodes = [...(command.voters ?? []), ...(command.type === 'voters' ? [] : command.members)];
  if (!nodes.every((node) => /^[!-~]{1,64}$/.test(node))) return 'Members must be given by their node ids.';
  if (command.type === 'voters') return null;
  if (command.members.length >= MEMBERS_MAX) return `Fewer than ${MEMBERS_MAX} members can take part.`;
  const above = command.type === 'recover' ? (command.above ?? 0) : 0;
  return Number.isSafeInteger(above) && above >= 0 ? null : 'The token to stay above must be a whole number.';
}
