/**
 * Asks the holders of a stock directly for the share that a want lacks, for pursuit.ts. Only a member does that. A leaf asks
 * its members, and leaves it to them to find the holders.
 */
import type { Ledger } from '../../../../crdts/stocks/stock-ledger.ts';
import type { Link } from '../../sync/link.ts';
import { type Asks, HOPS_MAX, type LinkOrder, richestFirst } from './asks.ts';
import { clamped, nodeOf, type Shares } from './shares.ts';
import { hasComeFrom, type Want, wasAsked } from './want-state.ts';

export class HolderAsks {
  readonly #shares: Shares;
  readonly #asks: Asks;

  constructor(shares: Shares, asks: Asks) {
    this.#shares = shares;
    this.#asks = asks;
  }

  /**
   * Asks linked holders until their shares add up to `lacking`. These asks have no hops, so a holder gives only what it has.
   * Returns false if it asks nobody.
   */
  askLinked(want: Want, ledger: Ledger, lacking: number, nowMs: number): boolean {
    const links = this.#holdersFor(want, ledger).flatMap((holder) => this.#shares.linkTo(holder) ?? []);
    let uncovered = lacking;
    for (const link of links.sort(inAskingOrder(ledger))) {
      if (uncovered <= 0) break;
      if (wasAsked(want, link, 0) || (want.isReserving && isToLeaf(link))) continue;
      const ask = this.#asks.send(link, want, 0, uncovered, nowMs);
      want.asks.push(ask);
      uncovered -= clamped(ledger.shareOf(nodeOf(link)));
    }
    return uncovered < lacking;
  }

  /**
   * Whether to pass the want on to another member, which may be linked to a holder that this member cannot reach. Only the
   * first member of a want tries that.
   */
  needsRelay(want: Want, ledger: Ledger): boolean {
    const isFirstMember = want.hops >= HOPS_MAX;
    return isFirstMember && this.#holdersFor(want, ledger).some((holder) => !this.#shares.isLinked(holder));
  }

  /** Returns the other holders that have a share, without those from which the want has come. */
  #holdersFor(want: Want, ledger: Ledger): string[] {
    return ledger.holders.filter(
      (holder) => holder !== this.#shares.holder && !hasComeFrom(want, holder) && ledger.shareOf(holder) > 0n,
    );
  }
}

const isToLeaf = (link: Link): boolean => link.info?.role === 'leaf';

/** Members come before leaves, which may have reserved their shares. Within each role, the richest comes first. */
function inAskingOrder(ledger: Ledger): LinkOrder {
  const byShare = richestFirst(ledger);
  return (a, b) => Number(isToLeaf(a)) - Number(isToLeaf(b)) || byShare(a, b);
}
