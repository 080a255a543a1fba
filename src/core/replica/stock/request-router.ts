/**
 * Decides which peers are asked for the amount that a request for escrow lacks (escrow-requests.ts), and when to give
 * up. A leaf asks its members, one after another. A member first asks the shareholders that it is linked to
 * (shareholder-rpcs.ts). If it cannot reach some shareholder, it then asks the other members to relay the request.
 *
 * The router works in *attempts*. An attempt ends when nobody is left to ask and no RPC is open. Another attempt
 * follows only if it could end differently, so a hopeless take fails without waiting for its timeout.
 *
 * For example, a leaf lacks 2, and is linked to the members A and B, which have 9 and 4. It asks A, the richer one. If
 * A is silent for 500 ms, the leaf also asks B. If both give 2 in the end, the leaf's next review returns the surplus.
 */
import type { Ledger } from '../../../../crdts/stocks/stock-ledger.ts';
import { type EscrowRpcs, HOPS_MAX, isComplete, richestFirst } from './escrow-rpcs.ts';
import type { ShareholderRpcs } from './shareholder-rpcs.ts';
import { nodeOf, type Shares } from './shares.ts';
import { hasComeFrom, type EscrowRequest, wasAsked } from './request-state.ts';

/** If a peer takes longer than this to answer, it may be cut off, so the next peer is asked too. */
const PATIENCE_MS = 500;
/** The pause between two attempts. While there are requests, `EscrowRequests.advance` is also due this often. */
export const RETRY_MS = 50;
/** How long a replica without a link to a member waits for one, after it has started or such a link has closed. */
const CONNECT_MS = 2_000;

/** Whether a request that lacks its share goes on waiting. */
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

  /** Forgets the RPCs of the request's current attempt, so that their answers are ignored. */
  forgetRpcs(request: EscrowRequest): void {
    for (const rpc of request.rpcs) this.#rpcs.forget(rpc);
    request.rpcs = [];
  }

  /**
   * Takes the next step for a request that lacks its share, which may be to send RPCs. `needed` is the amount that the
   * request itself needs. `lacking` is the amount that this replica must receive to cover both this request and all
   * older ones.
   */
  route(request: EscrowRequest, needed: number, lacking: number, nowMs: number): NextStep {
    const shares = this.#shares;
    const ledger = shares.ledgerOf(request.map);
    // The whole stock seems too small. But a replica that has just started or is catching up may lack the latest
    // additions.
    if (ledger.amount < needed) return this.#waitForCatchUp(ledger, nowMs);
    // A fenced replica (share-manager.ts) could not spend a gift, so it asks nobody. It waits, because the fence
    // ends when it has caught up with a member.
    if (shares.isFenced(request.map)) return shares.memberLinks.length > 0 ? 'wait' : this.#waitForLink(nowMs);
    if (nowMs < request.retryMs) return 'wait';

    const openRpcs = request.rpcs.filter((rpc) => rpc.link.state !== 'closed' && !isComplete(rpc, ledger));
    if (openRpcs.some(({ sentMs }) => nowMs < sentMs + PATIENCE_MS)) return 'wait';
    if (request.rpcs.length === 0) request.volumeBefore = ledger.volume;
    const hasAsked = this.#askNext(request, ledger, lacking, nowMs);
    if (hasAsked || openRpcs.length > 0) return 'wait';
    return this.#endAttempt(request, ledger, nowMs);
  }

  /** Call when nobody is left to ask and no RPC is open. Schedules another attempt if that could end differently. */
  #endAttempt(request: EscrowRequest, ledger: Ledger, nowMs: number): NextStep {
    // If a peer was asked and still has a share, then it needs that share for an older request, or does not know of the
    // share yet. Both can change soon.
    const isShareKept = request.rpcs.some(({ link }) => link.state !== 'closed' && ledger.shareOf(nodeOf(link)) > 0n);
    const hasLedgerChanged = ledger.volume !== request.volumeBefore;
    const step = isShareKept || hasLedgerChanged ? 'wait' : this.#waitForLink(nowMs);
    if (step === 'giveUp') return 'giveUp';
    this.forgetRpcs(request);
    request.retryMs = nowMs + RETRY_MS;
    return 'wait';
  }

  /** Sends the next RPCs of the current attempt. Returns false if nobody is left to ask. */
  #askNext(request: EscrowRequest, ledger: Ledger, lacking: number, nowMs: number): boolean {
    const shareholderRpcs = this.#shareholderRpcs();
    // A leaf asks its members one after another, and leaves it to them to find the shareholders.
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

  /**
   * Decides for a stock that seems too small. The request waits if this replica may lack writes and a member may still
   * deliver them. Like `#waitForLink`, this may open the links of an idle space.
   */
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
   * Lets the request wait if another link to a member is likely to come. A member's copy of a named space closes its
   * links while it is idle. So this asks the space to open them, unless a link is being opened already.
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
