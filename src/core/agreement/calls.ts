/**
 * The requests, waits and commands that a member has not answered, whether they are its own or a peer's, and those that
 * it has forwarded.
 *
 * A call is forwarded once and never resent. So `unavailable` from any member on its way is true, and a call whose link
 * closes is `lost`.
 *
 * A *lane* is the message stream to one peer (lane.ts). A *relay* is a member through which this one reaches the leader
 * (router.ts). A *timeout* is `Member.timeoutMs`. docs/internals/AGREEMENT.md says how callers retry.
 */
import type { Answer } from '../protocol/agreement.ts';
import type { Ticket } from './contract.ts';
import type { Member, Peer } from './member.ts';
import type { Call, Result } from './messages.ts';

type Kind = 'request' | 'wait' | 'command';

/** Open calls, from this member or from one peer. The answers to this many requests fit in a lane's queue. */
export const OPEN_MAX: Readonly<Record<Kind, number>> = { request: 4096, wait: 65_536, command: 16 };
/** No call is forwarded over a lane that has this much queued. */
const QUEUED_BYTES_MAX = 2 ** 23;
/** In timeouts. Commands normally end earlier, with a more precise error. */
const COMMAND_TIMEOUTS = 60;

export const kindOf = ({ type }: Call): Kind => (type === 'request' || type === 'wait' ? type : 'command');

/** An open call. It ends once: later results are ignored. */
export class Pending {
  readonly kind: Kind;
  /** Set by whoever holds the call, in order to let go of it. */
  onEnd: (() => void) | null = null;
  #deliver: ((result: Result | null) => void) | null;

  constructor(kind: Kind, deliver: (result: Result | null) => void) {
    this.kind = kind;
    this.#deliver = deliver;
  }

  /** Null cancels it. */
  end(result: Result | null): void {
    const deliver = this.#deliver;
    if (deliver === null) return;
    this.#deliver = null;
    this.onEnd?.();
    deliver(result);
  }

  answer(answer: Answer): void {
    this.end({ type: 'answer', answer });
  }

  /** Ends a call that had no effect. A wait has no way to fail, so its caller tries again and learns the cause. */
  fail(code: string, message: string): void {
    if (this.kind === 'wait') this.end({ type: 'wake' });
    else if (this.kind === 'command') this.end({ type: 'commanded', error: { code, message } });
    else
      this.answer(
        code === 'NoMajority' ? { type: 'unavailable', reason: message } : { type: 'refused', code, message },
      );
  }

  /** Ends a call that may have had an effect. */
  lose(): void {
    if (this.kind === 'request') return this.answer({ type: 'lost' });
    this.fail(
      'OutcomeUnknown',
      'The member that ran the command stopped responding. Check `hearsay agreement status`.',
    );
  }
}

/** The open calls of one origin. */
interface Origin {
  readonly calls: Map<number, Pending>;
  readonly counts: Record<Kind, number>;
}

interface Forwarded {
  readonly pending: Pending;
  /** A recovery goes to a member that sends no heartbeats. */
  readonly isRouted: boolean;
}

const RESULT_TYPES: Readonly<Record<Kind, Result['type']>> = { request: 'answer', wait: 'wake', command: 'commanded' };

export class Calls {
  readonly #member: Member;
  /** The key null is this member. */
  readonly #origins = new Map<Peer | null, Origin>();
  readonly #forwarded = new Map<Peer, Map<number, Forwarded>>();
  /** The waits that have no leader to go to. */
  readonly #parked = new Set<Pending>();
  readonly #commandDeadlines = new Map<Pending, number>();
  #lastId = 0;

  constructor(member: Member) {
    this.#member = member;
  }

  get hasCommands(): boolean {
    return this.#commandDeadlines.size > 0;
  }

  /** Returns null if there are too many, and has then ended the call. */
  open(peer: Peer | null, ticket: Ticket, kind: Kind): Pending | null {
    const member = this.#member;
    const origin = this.#origins.get(peer) ?? { calls: new Map(), counts: { request: 0, wait: 0, command: 0 } };
    this.#origins.set(peer, origin);
    this.cancel(peer, ticket);
    const pending: Pending = new Pending(kind, (result) => {
      origin.calls.delete(ticket);
      origin.counts[kind]--;
      if (kind === 'command') this.#commandDeadlines.delete(pending);
      if (result === null) return;
      if (peer === null) member.effects.push({ ...result, ticket });
      else member.send(peer, { type: 'result', id: ticket, result });
    });
    origin.calls.set(ticket, pending);
    if (kind === 'command') this.#commandDeadlines.set(pending, member.nowMs + COMMAND_TIMEOUTS * member.timeoutMs);
    if (++origin.counts[kind] <= OPEN_MAX[kind]) return pending;
    pending.fail(
      'Overloaded',
      `More than ${OPEN_MAX[kind]} agreement ${kind}s of one member are waiting. Send fewer at once.`,
    );
    return null;
  }

  cancel(peer: Peer | null, ticket: Ticket): void {
    this.#origins.get(peer)?.calls.get(ticket)?.end(null);
  }

  forward(pending: Pending, via: Peer, call: Call, hops: number): void {
    if (via.lane.queuedBytes > QUEUED_BYTES_MAX) {
      return pending.fail('Overloaded', 'The link to the agreement leader is congested. Send fewer requests at once.');
    }
    const id = ++this.#lastId;
    const forwarded = this.#forwarded.get(via) ?? new Map<number, Forwarded>();
    this.#forwarded.set(via, forwarded.set(id, { pending, isRouted: call.type !== 'recover' }));
    this.#member.send(via, { type: 'call', id, hops: hops + 1, call });
    pending.onEnd = () => {
      if (forwarded.delete(id)) this.#member.send(via, { type: 'cancel', id });
    };
  }

  /** Returns false if the result does not fit its call. */
  onResult(via: Peer, id: number, result: Result): boolean {
    const forwarded = this.#forwarded.get(via);
    const pending = forwarded?.get(id)?.pending;
    if (pending === undefined) return true;
    if (result.type !== RESULT_TYPES[pending.kind]) return false;
    forwarded!.delete(id);
    pending.end(result);
    return true;
  }

  park(pending: Pending): void {
    this.#parked.add(pending);
    pending.onEnd = () => this.#parked.delete(pending);
  }

  /** Wakes the waits, so that their callers register with the new leader. */
  rerouted(via: Peer | null): void {
    for (const pending of this.#parked) pending.lose();
    for (const forwarded of this.#forwarded.values()) {
      for (const { pending } of forwarded.values()) if (pending.kind === 'wait') pending.lose();
    }
    this.expire(via);
  }

  /** Ends the calls that went to a former leader or relay which has fallen silent, and the overdue commands. */
  expire(via: Peer | null): void {
    for (const [peer, forwarded] of this.#forwarded) {
      if (peer === via || this.#member.isResponsive(peer, 1)) continue;
      for (const { pending, isRouted } of forwarded.values()) if (isRouted) pending.lose();
    }
    for (const [pending, deadlineMs] of this.#commandDeadlines) {
      if (this.#member.nowMs < deadlineMs) continue;
      pending.fail('OutcomeUnknown', 'The command did not finish in time. Check `hearsay agreement status`.');
    }
  }

  disconnect(peer: Peer): void {
    for (const { pending } of this.#forwarded.get(peer)?.values() ?? []) pending.lose();
    for (const pending of this.#origins.get(peer)?.calls.values() ?? []) pending.end(null);
    this.#forwarded.delete(peer);
    this.#origins.delete(peer);
  }
}
