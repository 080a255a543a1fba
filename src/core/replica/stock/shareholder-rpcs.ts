/**
 * Asks the holders of a stock directly for the share that a want lacks, for request-router.ts. Only a member does that. A leaf asks
 * its members, and leaves it to them to find the holders.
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
   * Asks linked holders until their shares add up to `lacking`. These asks have no hops, so a holder gives only what it has.
   * Returns false if it asks nobody.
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
   * Whether to pass the want on to another member, which may be linked to a holder that this member cannot reach. Only the
   * first member of a want tries that.
   */
  needsRelay(request: EscrowRequest, ledger: Ledger): boolean {
    const isFirstMember = request.hops >= HOPS_MAX;
    return (
      isFirstMember && this.#shareholdersFor(request, ledger).some((shareholder) => !this.#shares.isLinked(shareholder))
    );
  }

  /** Returns the other holders that have a share, without those from which the want has come. */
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
