/**
 * Asks the shareholders of a stock directly for the amount that a request for escrow lacks. It is the part of the
 * router (request-router.ts) that only a member has. A leaf asks its members, and leaves it to them to find the
 * shareholders.
 *
 * A *stock* is a bounded counter. Its amount is divided into *shares* (escrow), and a *shareholder* is a replica that
 * has one (crdts/stocks/stock-ledger.ts). escrow-rpcs.ts defines the messages, and the *hops* that they carry.
 *
 * For example, a request lacks 8. The members B and C have 5 and 4, and a linked leaf has 6. This member asks B for 8
 * and, at the same time, C for the 3 that B cannot cover. It does not ask the leaf, because the members have enough.
 */
import type { Ledger } from '../../../../crdts/stocks/stock-ledger.ts';
import type { Link } from '../../sync/link.ts';
import { type EscrowRpcs, HOPS_MAX, type LinkOrder, richestFirst } from './escrow-rpcs.ts';
import { clamped, nodeOf, type Shares } from './shares.ts';
import { hasComeFrom, type EscrowRequest, wasAsked } from './request-state.ts';

export class ShareholderRpcs {
  readonly #shares: Shares;
  readonly #rpcs: EscrowRpcs;

  constructor(shares: Shares, rpcs: EscrowRpcs) {
    this.#shares = shares;
    this.#rpcs = rpcs;
  }

  /**
   * Asks linked shareholders until their shares add up to `lacking`. These RPCs have no hops, so each shareholder gives
   * only from its own share. Returns false if nobody was asked.
   */
  askLinked(request: EscrowRequest, ledger: Ledger, lacking: number, nowMs: number): boolean {
    const links = this.#shareholdersFor(request, ledger).flatMap(
      (shareholder) => this.#shares.linkTo(shareholder) ?? [],
    );
    let uncovered = lacking;
    for (const link of links.sort(inAskingOrder(ledger))) {
      if (uncovered <= 0) break;
      if (wasAsked(request, link, 0) || (request.isReserving && isToLeaf(link))) continue;
      const rpc = this.#rpcs.send(link, request, 0, uncovered, nowMs);
      request.rpcs.push(rpc);
      uncovered -= clamped(ledger.shareOf(nodeOf(link)));
    }
    return uncovered < lacking;
  }

  /**
   * Whether to pass the request on to another member, which may be linked to a shareholder that this member cannot
   * reach. Only the first member that handles a request does so, which limits the number of hops.
   */
  needsRelay(request: EscrowRequest, ledger: Ledger): boolean {
    // A local request and a leaf's request begin with `HOPS_MAX` hops. A request that a member has relayed has fewer.
    const isFirstMember = request.hops >= HOPS_MAX;
    return (
      isFirstMember && this.#shareholdersFor(request, ledger).some((shareholder) => !this.#shares.isLinked(shareholder))
    );
  }

  /** Returns the other replicas that have a share, except those from which the request has come. */
  #shareholdersFor(request: EscrowRequest, ledger: Ledger): string[] {
    return ledger.holders.filter(
      (shareholder) =>
        shareholder !== this.#shares.self && !hasComeFrom(request, shareholder) && ledger.shareOf(shareholder) > 0n,
    );
  }
}

const isToLeaf = (link: Link): boolean => link.info?.role === 'leaf';

/** Members come before leaves, which may have reserved their shares. Within each role, the richest comes first. */
function inAskingOrder(ledger: Ledger): LinkOrder {
  const byShare = richestFirst(ledger);
  return (a, b) => Number(isToLeaf(a)) - Number(isToLeaf(b)) || byShare(a, b);
}
