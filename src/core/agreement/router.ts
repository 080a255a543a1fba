/**
 * Finds the way to the leader, and tells the other members what this one knows.
 *
 * A member uses its own link to the leader if it hears the leader there. Otherwise it goes through one member that does,
 * the relay. A wrong route costs only time: a deposed leader cannot decide anything.
 *
 * terms.ts defines ballots and bootstraps. `State` in messages.ts is what the members tell each other.
 */
import type { Member, Peer } from './member.ts';
import type { State } from './messages.ts';
import { compareBallots } from './terms.ts';

type LeaderName = NonNullable<State['leader']>;

export interface Route {
  readonly leader: LeaderName;
  /** Null if this member is the leader. */
  readonly via: Peer | null;
  readonly isRelayed: boolean;
}

export class Router {
  route: Route | null = null;
  readonly #member: Member;
  #routedMs = 0;
  /** The relays that stopped responding, with the time of their last frame. */
  readonly #silent = new WeakMap<Peer, number>();
  #lastLeader: LeaderName | null = null;
  #state: State | null = null;

  constructor(member: Member) {
    this.#member = member;
  }

  /** `own` is this member's leadership, if any. Returns whether the route has changed. */
  update(own: LeaderName | null): boolean {
    const member = this.#member;
    const before = this.route;
    const after = this.#choose(own);
    if (before?.via === after?.via && isSameLeader(before?.leader ?? null, after?.leader ?? null)) return false;
    this.route = after;
    this.#routedMs = member.nowMs;
    if (after !== null && !isSameLeader(after.leader, this.#lastLeader)) {
      this.#lastLeader = after.leader;
      member.counts.leaders++;
      member.log('info', 'Agreement has a new leader.', { leader: after.leader.node, term: after.leader.ballot.term });
    }
    return true;
  }

  /** Sends this member's state to the peers that lack it. */
  advertise(own: LeaderName | null): void {
    const member = this.#member;
    const state = this.#currentState(own);
    for (const peer of member.peers.values()) {
      if (peer.advertised === state || !(member.isOn || peer.hasSentFrame)) continue;
      if (peer.lane.isCongested && !member.isResponsive(peer, 2)) continue;
      member.send(peer, { type: 'state', state: { ...state, view: member.view.position } });
      peer.advertised = state;
    }
  }

  #currentState(own: LeaderName | null): State {
    const { voter, bootstraps, view, isLeaving } = this.#member;
    const { epoch } = voter.promised;
    const leader = own ?? (this.route?.isRelayed === false ? this.route.leader : null);
    const last = this.#state;
    // With a leader, the view moves at every step, and every member follows it anyway.
    const isSameView =
      last?.view?.bootstrap === view.head?.bootstrap.id &&
      (this.route !== null || (last?.view?.revision ?? 0) === view.revision);
    const isSame =
      last?.voter === voter.name && last.bootstraps === bootstraps.known && isSameLeader(last.leader, leader);
    if (isSame && isSameView && last.epoch === epoch && last.isLeaving === isLeaving) return last;
    this.#state = {
      voter: voter.name,
      bootstraps: bootstraps.known,
      leader,
      isLeader: own !== null,
      view: view.position,
      epoch,
      isLeaving,
    };
    return this.#state;
  }

  #choose(own: LeaderName | null): Route | null {
    const member = this.#member;
    if (own !== null)
      return member.bootstraps.isCurrent(own.bootstrap) ? { leader: own, via: null, isRelayed: false } : null;
    const relay = this.route?.isRelayed === true ? this.route.via : null;
    if (relay !== null && !member.isResponsive(relay, 2) && member.nowMs - this.#routedMs >= 2 * member.timeoutMs) {
      this.#silent.set(relay, relay.lastReceivedMs);
    }
    let best: Route | null = null;
    for (const peer of member.peers.values()) {
      const { leader = null, isLeader = false } = peer.state ?? {};
      if (leader === null || !member.bootstraps.isCurrent(leader.bootstrap)) continue;
      if (isLeader ? !member.isResponsive(peer, 2) : !this.#canRelay(peer, leader)) continue;
      const order = best === null ? 1 : compareBallots(leader.ballot, best.leader.ballot);
      if (order > 0 || (order === 0 && best!.isRelayed && (isLeader || peer === relay))) {
        best = { leader, via: peer, isRelayed: !isLeader };
      }
    }
    return best;
  }

  #canRelay(peer: Peer, leader: LeaderName): boolean {
    // The peer has not heard yet that this member resigned or restarted.
    return leader.node !== this.#member.options.node && this.#silent.get(peer) !== peer.lastReceivedMs;
  }
}

const isSameLeader = (a: LeaderName | null, b: LeaderName | null): boolean =>
  a === null || b === null ? a === b : a.node === b.node && compareBallots(a.ballot, b.ballot) === 0;
