/**
 * Lets one member take over the shares of a replica that is lost. This is unsafe without coordination. Two members that
 * reclaimed at once would each get the whole share, and a shareholder that is still connected somewhere may be spending
 * it. So the member first makes a *claim* on the shareholder, which works like a lock that all other members must
 * grant:
 *
 * 1. It sends `reclaim` to every other member.
 * 2. Each answers with `consent`. The answer is an objection if that member can reach the shareholder, or has a claim
 *    on it too. Of two concurrent claims, at least one therefore fails.
 * 3. It waits until it has all events that those members had when they answered. A later claim therefore sees what an
 *    earlier one has reclaimed.
 *
 * For example, a till with a share of 5 is stolen. A claims the till, B and C consent, and A reclaims 5. If an operator
 * repeats that on B, then B first receives A's line, and finds nothing left to reclaim.
 *
 * The same protocol serves as a mutex for imports and stocktakes, which write an amount that they have computed from
 * the ledger. They claim `TURN`, which is not a real shareholder. Such a claim asks only the connected members, and at
 * its deadline it goes on without those that have not answered.
 *
 * Shares are never reclaimed automatically, even from a member that has left the cluster. That member may come back
 * behind a partition and sell its share, so an operator must decide. The exception is the members that a restore has
 * replaced, which need no claim (succession.ts).
 */
import { Clock } from '../../../../crdts/causality/clock.ts';
import type { Edit } from '../../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import type { Consent, Reclaim } from '../../protocol/messages.ts';
import type { Now } from '../../protocol/terms.ts';
import type { Link } from '../../sync/link.ts';
import { nodeOf, type Shares } from './shares.ts';

/** The interval at which `advance` is due while there are claims. */
const POLL_MS = 100;

/** The pseudo shareholder that members claim in order to take turns. */
export const TURN = '0';

interface Claim {
  /** The number of the claim's `reclaim` messages, which each `consent` repeats. */
  readonly request: number;
  /** For each member, the link on which it was asked, or true once it has answered. */
  readonly asked: Map<string, Link | true>;
  /** The events that those members had, and this one lacked, when they answered. The claim waits for them. */
  readonly awaited: Clock;
  readonly deadlineMs: number;
  state: 'pending' | 'granted' | HearsayError;
}

export class Reclaims {
  readonly #shares: Shares;
  readonly #claims = new Map<string, Claim>();
  #lastRequest = 0;
  #advancedMs = 0;

  constructor(shares: Shares) {
    this.#shares = shares;
  }

  get isIdle(): boolean {
    return this.#claims.size === 0;
  }

  nextMs(): number {
    return this.isIdle ? Number.POSITIVE_INFINITY : this.#advancedMs + POLL_MS;
  }

  /**
   * Begins a claim. Poll `outcomeOf`, and call `end` afterwards. If this throws `MemberAlive`, `NotPermitted` or
   * `QuorumNotReached`, no claim was begun.
   */
  begin(shareholder: string, deadlineMs: number): void {
    this.check(shareholder);
    if (this.#claims.has(shareholder)) throw contested(shareholder);
    const request = ++this.#lastRequest;
    this.#claims.set(shareholder, { request, asked: new Map(), awaited: new Clock(), deadlineMs, state: 'pending' });
  }

  /** Throws if this member can tell, without asking the others, that it must not reclaim from the shareholder. */
  check(shareholder: string): void {
    if (!this.#shares.isResident) throw notResident();
    if (this.#isReachable(shareholder)) throw alive(shareholder);
  }

  #isReachable(shareholder: string): boolean {
    const shares = this.#shares;
    return (
      shareholder === shares.self || shares.isLinked(shareholder) || shares.core.space?.isTrusted(shareholder) === true
    );
  }

  has(shareholder: string): boolean {
    return this.#claims.has(shareholder);
  }

  /** Returns true if the claim is granted, false while it is pending, and the error if it has failed. */
  outcomeOf(shareholder: string): boolean | HearsayError {
    const state = this.#claims.get(shareholder)?.state ?? 'pending';
    return typeof state === 'string' ? state === 'granted' : state;
  }

  end(shareholder: string): void {
    this.#claims.delete(shareholder);
  }

  /**
   * Returns the edits that take over the shareholder's share. Call it only under a granted claim. Throws like `check`.
   */
  editsFor(map: Path, shareholder: string): Edit[] {
    this.check(shareholder);
    return this.#shares.ledgerOf(map).reclaim(this.#shares.self, shareholder);
  }

  // ---------------------------------------------------------------- messages

  /**
   * Answers another member's `reclaim`. This member advertises its clock first, so that the other knows which events to
   * wait for.
   */
  asked(link: Link, { request, holder: shareholder }: Reclaim): void {
    const { core } = this.#shares;
    const isClaiming = typeof this.#claims.get(shareholder)?.state === 'string';
    link.advertise(core.batch());
    this.#shares.send(link, {
      type: 'consent',
      request,
      isReachable: this.#isReachable(shareholder),
      isClaiming,
    });
  }

  /** Handles a member's `consent`. */
  answered(link: Link, { request, isReachable, isClaiming }: Consent): void {
    for (const [shareholder, claim] of this.#claims) {
      if (claim.request !== request || claim.state !== 'pending') continue;
      if (isReachable || isClaiming) claim.state = isReachable ? alive(shareholder) : contested(shareholder);
      claim.asked.set(nodeOf(link), true);
      claim.awaited.addAll(link.peer.ahead);
    }
  }

  advance({ monoMs }: Now): void {
    this.#advancedMs = monoMs;
    for (const [shareholder, claim] of this.#claims)
      if (claim.state === 'pending') this.#advance(shareholder, claim, monoMs);
  }

  #advance(shareholder: string, claim: Claim, nowMs: number): void {
    const shares = this.#shares;
    const { engine, holders, space } = shares.core;
    const { asked, request } = claim;
    const isAway = (node: string): boolean => !shares.isLinked(node) && space?.isTrusted(node) !== true;
    const missing = [...holders.listed()]
      .filter((node) => node !== shares.self && node !== shareholder && !(shareholder === TURN && isAway(node)))
      .filter((node) => asked.get(node) !== true);
    if (missing.length > 0) space?.demand();
    for (const node of missing) {
      const link = shares.linkTo(node);
      if (link === undefined || asked.get(node) === link) continue;
      asked.set(node, link);
      shares.send(link, { type: 'reclaim', request, holder: shareholder });
    }
    const isOverdue = nowMs >= claim.deadlineMs;
    const isAnswered = missing.length === 0 || (shareholder === TURN && isOverdue);
    if (isAnswered && engine.clock.contains(claim.awaited)) claim.state = 'granted';
    else if (isOverdue) {
      const names = missing.map((node) => shares.entryOf(node)?.name ?? node).join(', ') || 'the other members';
      const text =
        shareholder === TURN
          ? 'Nothing was changed, because this member is still catching up with the others. Retry.'
          : `Nothing was reclaimed, because this member is not in sync with ${names}. Retry, or remove lost members first.`;
      claim.state = new HearsayError('QuorumNotReached', text, { holder: shareholder, missing });
    }
  }
}

export const notResident = (): HearsayError =>
  new HearsayError('NotPermitted', 'Only a member that holds the data can reclaim shares. Ask one of those.');

const alive = (shareholder: string): HearsayError =>
  new HearsayError(
    'MemberAlive',
    `The holder ${shareholder} is connected. Takes can get its shares without reclaiming.`,
    {
      node: shareholder,
    },
  );

const contested = (shareholder: string): HearsayError =>
  new HearsayError('QuorumNotReached', `The shares of ${shareholder} are being reclaimed already. Retry later.`, {
    holder: shareholder,
  });
