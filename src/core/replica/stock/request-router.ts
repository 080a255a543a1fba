/**
 * Decides which peers are asked for the share that a want (escrow-requests.ts) lacks, and when to give up. A leaf asks its members. A
 * member asks the holders that it is linked to (shareholder-rpcs.ts), and then the other members.
 */
import type { Ledger } from '../../../../crdts/stocks/stock-ledger.ts';
import { type EscrowRpcs, HOPS_MAX, isComplete, richestFirst } from './escrow-rpcs.ts';
import type { ShareholderRpcs } from './shareholder-rpcs.ts';
import { nodeOf, type Shares } from './shares.ts';
import { hasComeFrom, type EscrowRequest, wasAsked } from './request-state.ts';

/** A peer that takes longer to answer may be cut off, so the next peer is asked too. */
const PATIENCE_MS = 500;
/** The pause before holders are asked again. While there are wants, `Wants.advance` is due this often too. */
export const RETRY_MS = 50;
/** How long a replica expects a connection, after it has started or a link to a member has closed. */
const CONNECT_MS = 2_000;

/** Whether a lacking want goes on waiting for its share. */
type NextStep = 'wait' | 'giveUp';

export class RequestRouter {
  readonly #shares: Shares;
  readonly #rpcs: EscrowRpcs;
  /** Returns undefined on a leaf. */
  readonly #shareholderRpcs: () => ShareholderRpcs | undefined;
  /** The monotonic time at which a link to a member last closed, or else at which the replica started. */
  #unlinkedMs: number;

  constructor(shares: Shares, rpcs: EscrowRpcs, shareholderRpcs: () => ShareholderRpcs | undefined, nowMs: number) {
    this.#shares = shares;
    this.#rpcs = rpcs;
    this.#shareholderRpcs = shareholderRpcs;
    this.#unlinkedMs = nowMs;
  }

  /** Call when a link to a member has closed. */
  unlinked(nowMs: number): void {
    this.#unlinkedMs = nowMs;
  }

  /** Forgets the asks of the want's current attempt, so that their answers are ignored. */
  forgetRpcs(request: EscrowRequest): void {
    for (const rpc of request.rpcs) this.#rpcs.forget(rpc);
    request.rpcs = [];
  }

  /**
   * Takes the next step for a lacking want, which may be to ask peers. `needed` is what the want itself needs. `lacking`
   * is what this replica must receive to cover the want and all older ones.
   */
  route(request: EscrowRequest, needed: number, lacking: number, nowMs: number): NextStep {
    const shares = this.#shares;
    const ledger = shares.ledgerOf(request.map);
    // The stock seems too small. But a replica that has just started or is catching up may lack the latest additions.
    if (ledger.amount < needed) return this.#waitForCatchUp(ledger, nowMs);
    // A fenced replica could not spend a gift. The fence ends when the replica has caught up with a member.
    if (shares.isFenced(request.map)) return shares.memberLinks.length > 0 ? 'wait' : this.#waitForLink(nowMs);
    if (nowMs < request.retryMs) return 'wait';

    const openRpcs = request.rpcs.filter((rpc) => rpc.link.state !== 'closed' && !isComplete(rpc, ledger));
    if (openRpcs.some(({ sentMs }) => nowMs < sentMs + PATIENCE_MS)) return 'wait';
    if (request.rpcs.length === 0) request.volumeBefore = ledger.volume;
    const hasAsked = this.#askNext(request, ledger, lacking, nowMs);
    if (hasAsked || openRpcs.length > 0) return 'wait';
    return this.#endAttempt(request, ledger, nowMs);
  }

  /** Call when nobody is left to ask and no ask is open. Schedules another attempt if that could end differently. */
  #endAttempt(request: EscrowRequest, ledger: Ledger, nowMs: number): NextStep {
    // A peer that was asked and has kept its share needs it for an older want, or does not know of the share yet.
    const isShareKept = request.rpcs.some(({ link }) => link.state !== 'closed' && ledger.shareOf(nodeOf(link)) > 0n);
    const hasLedgerChanged = ledger.volume !== request.volumeBefore;
    const step = isShareKept || hasLedgerChanged ? 'wait' : this.#waitForLink(nowMs);
    if (step === 'giveUp') return 'giveUp';
    this.forgetRpcs(request);
    request.retryMs = nowMs + RETRY_MS;
    return 'wait';
  }

  /** Sends the next asks of the current attempt. Returns false if nobody is left to ask. */
  #askNext(request: EscrowRequest, ledger: Ledger, lacking: number, nowMs: number): boolean {
    const shareholderRpcs = this.#shareholderRpcs();
    // A leaf asks its members one after another, and leaves it to them to find the holders.
    if (shareholderRpcs === undefined) return this.#askMember(request, ledger, HOPS_MAX, lacking, nowMs);
    const hasAsked = shareholderRpcs.askLinked(request, ledger, lacking, nowMs);
    if (hasAsked) return true;
    if (!shareholderRpcs.needsRelay(request, ledger)) return false;
    return this.#askMember(request, ledger, HOPS_MAX - 1, lacking, nowMs);
  }

  /** Asks the richest member that has not been asked with these `hops` yet. Returns false if there is none. */
  #askMember(request: EscrowRequest, ledger: Ledger, hops: number, lacking: number, nowMs: number): boolean {
    const [link] = this.#shares.memberLinks
      .filter((each) => !hasComeFrom(request, nodeOf(each)) && !wasAsked(request, each, hops))
      .sort(richestFirst(ledger));
    if (link === undefined) return false;
    const rpc = this.#rpcs.send(link, request, hops, lacking, nowMs);
    request.rpcs.push(rpc);
    return true;
  }

  /** Waits if this replica is behind, and a member may still deliver events. May demand links, like `#waitForLink`. */
  #waitForCatchUp(ledger: Ledger, nowMs: number): NextStep {
    const { holders, memberLinks, role, space } = this.#shares.core;
    if (!holders.isBehind()) return 'giveUp';
    const links = [...memberLinks];
    if (links.some((link) => link.isReady)) return links.some(({ toCome }) => !toCome.isEmpty) ? 'wait' : 'giveUp';
    // A link that is not ready has not compared clocks yet, so its member may have anything.
    if (links.length > 0) return 'wait';
    const mayBeStale = !ledger.exists || (space !== undefined && role === 'member');
    return mayBeStale ? this.#waitForLink(nowMs) : 'giveUp';
  }

  /**
   * Waits if a further link to a member is likely to come. A member's copy of a space closes its links while it is idle,
   * so this demands them, unless a link is being opened already.
   */
  #waitForLink(nowMs: number): NextStep {
    const shares = this.#shares;
    const { memberLinks, role, space } = shares.core;
    if ([...memberLinks].some((link) => !link.isReady)) return 'wait';
    if (space === undefined || role === 'leaf') {
      const isDialling = memberLinks.size === 0 && nowMs < this.#unlinkedMs + CONNECT_MS;
      return isDialling ? 'wait' : 'giveUp';
    }
    space.demand();
    const isExpected = (node: string): boolean =>
      node !== shares.self && !shares.isLinked(node) && space.isTrusted(node);
    return [...space.listed()].some(isExpected) ? 'wait' : 'giveUp';
  }
}
