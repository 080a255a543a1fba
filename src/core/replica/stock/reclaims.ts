/**
 * Lets one member take over the shares of a lost holder. Two members that did so at once would each get the whole share,
 * and a holder that is still connected may be spending it. So the member first makes a *claim*:
 *
 *     `reclaim` to every other member ─▶ `consent` from each ─▶ it has what they had ─▶ granted
 *
 * A member objects if it is linked to the holder, or has a claim on it too. Of two concurrent claims, at least one
 * therefore fails. A later claim sees the lines of an earlier one.
 *
 * A claim on `TURN`, which is no holder, lets the connected members take turns at writing an amount that they have computed
 * from the ledger. It asks only those, and at its deadline goes on without the ones that are silent.
 *
 * Only an operator starts a claim, even on a member that has left. That member may return behind a partition, and sell its share.
 * The members that a restore has replaced need no claim (succession.ts).
 */
import { Clock } from '../../../../crdts/causality/clock.ts';
import type { Edit } from '../../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import type { Consent, Reclaim } from '../../protocol/messages.ts';
import type { Now } from '../../protocol/terms.ts';
import type { Link } from '../../sync/link.ts';
import { nodeOf, type Shares } from './shares.ts';

const POLL_MS = 100;

/** Earlier releases answer a claim on it like any other. */
export const TURN = '0';

interface Claim {
  readonly request: number;
  /** The link on which each member was asked, or true once it has consented. */
  readonly asked: Map<string, Link | true>;
  /** What those members had. */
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

  /** Call `end` afterwards, unless this throws `MemberAlive`, `NotPermitted` or `QuorumNotReached`. */
  begin(shareholder: string, deadlineMs: number): void {
    this.check(shareholder);
    if (this.#claims.has(shareholder)) throw contested(shareholder);
    const request = ++this.#lastRequest;
    this.#claims.set(shareholder, { request, asked: new Map(), awaited: new Clock(), deadlineMs, state: 'pending' });
  }

  /** Throws if this member knows without asking that it must not reclaim. */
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

  /** Returns whether the claim is granted, or why it has failed. */
  outcomeOf(shareholder: string): boolean | HearsayError {
    const state = this.#claims.get(shareholder)?.state ?? 'pending';
    return typeof state === 'string' ? state === 'granted' : state;
  }

  end(shareholder: string): void {
    this.#claims.delete(shareholder);
  }

  /** Returns the edits that take over the holder's share, under a granted claim. Throws like `check`. */
  editsFor(map: Path, shareholder: string): Edit[] {
    this.check(shareholder);
    return this.#shares.ledgerOf(map).reclaim(this.#shares.self, shareholder);
  }

  // ---------------------------------------------------------------- messages

  asked(link: Link, { request, holder: shareholder }: Reclaim): void {
    const { core } = this.#shares;
    const { shard } = core.engine;
    const isClaiming = typeof this.#claims.get(shareholder)?.state === 'string';
    link.advertise(shard, core.batch());
    this.#shares.send(link, {
      type: 'consent',
      shard,
      request,
      isReachable: this.#isReachable(shareholder),
      isClaiming,
    });
  }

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
    const { engine, holders, memberLinks, space } = shares.core;
    const { asked, request } = claim;
    // A member of an earlier release cannot reclaim, and cannot be asked.
    const earlier = [...memberLinks].filter((link) => link.isReady && !link.info?.keepsStocks).map(nodeOf);
    const isAway = (node: string): boolean => !shares.isLinked(node) && space?.isTrusted(node) !== true;
    const missing = [...holders.listed()]
      .filter((node) => node !== shares.self && node !== shareholder && !(shareholder === TURN && isAway(node)))
      .filter((node) => asked.get(node) !== true && !earlier.includes(node));
    if (missing.length > 0) space?.demand();
    for (const node of missing) {
      const link = shares.linkTo(node);
      if (link === undefined || asked.get(node) === link) continue;
      asked.set(node, link);
      shares.send(link, { type: 'reclaim', shard: engine.shard, request, holder: shareholder });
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
