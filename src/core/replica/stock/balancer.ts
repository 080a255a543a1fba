/**
 * Makes the gifts of a member's reviews (reviews.ts).
 *
 * - A *resident* member holds the space and is not leaving. It evens out the members' shares, so that each can sell
 *   during a partition, and it may hand its own share over when it closes. fair-shares.ts calculates the amounts.
 * - A *guest* is a member that is leaving or does not hold the space. It gives its whole share to a resident member. If
 *   it cannot do so yet, it *owes* the share. That keeps its copy of the space from being erased with the share in it.
 */
import type { Path } from '../../../../crdts/encoding/path.ts';
import type { Ledger } from '../../../../crdts/stocks/stock-ledger.ts';
import { type Amounts, giftsToEvenOut, spread } from './fair-shares.ts';
import { richestOf, type Shares } from './shares.ts';

export class Balancer {
  readonly #shares: Shares;
  /**
   * The stocks whose share this guest could not give back at the last review, because no member could take it or
   * because the stock was fenced.
   */
  readonly #owed = new Set<Path>();

  constructor(shares: Shares) {
    this.#shares = shares;
  }

  // ---------------------------------------------------------------- on a resident member

  /**
   * Gives part of this member's share to the `receivers`, if the shares are too uneven. Only the richest of the
   * connected members acts, so that two members do not fill up the same share.
   */
  evenOut(map: Path, receivers: readonly string[]): void {
    const shares = this.#shares;
    const ledger = shares.ledgerOf(map);
    const members = [shares.self, ...receivers];
    if (receivers.length === 0 || richestOf(members, ledger) !== shares.self) return;
    const absent = [...shares.core.holders.listed()].filter((member) => !members.includes(member));
    const division = {
      own: ledger.shareOf(shares.self),
      connected: sharesOf(receivers, ledger),
      absent: absent.map((member) => ledger.shareOf(member)),
    };
    this.#give(map, giftsToEvenOut(division, this.#unreservedOf(map)));
  }

  /** Divides all that this member has not reserved among the members that stay. Call it when this member closes. */
  giveAll(map: Path, receivers: readonly string[]): void {
    this.#give(map, spread(this.#unreservedOf(map), sharesOf(receivers, this.#shares.ledgerOf(map))));
  }

  #unreservedOf(map: Path): bigint {
    const shares = this.#shares;
    return BigInt(shares.spendableOf(map) - shares.index.reservationOf(map).amount);
  }

  #give(map: Path, gifts: Amounts): void {
    for (const [member, gift] of gifts) this.#shares.give(map, member, Number(gift));
  }

  // ---------------------------------------------------------------- on a guest

  /** Whether this guest still has a share that it could not give back. */
  get isOwing(): boolean {
    return this.#owed.size > 0;
  }

  /**
   * Call at the start of every review. If the stock is fenced, the review ends before `returnEverything`, so a guest's
   * share is recorded as owed here.
   */
  beginReview(map: Path): void {
    const shares = this.#shares;
    this.#owed.delete(map);
    const isFencedGuest = !shares.isResident && shares.index.isFenced(map);
    if (isFencedGuest && shares.ledgerOf(map).isHeldBy(shares.self)) this.#owed.add(map);
  }

  /** Gives the whole share to `receiver`, or owes the share if no member can take it. */
  returnEverything(map: Path, ledger: Ledger, receiver: string | undefined): void {
    const shares = this.#shares;
    if (receiver !== undefined) shares.write(ledger.handOver(shares.self, receiver), 'given');
    else if (ledger.isHeldBy(shares.self)) this.#owed.add(map);
  }
}

const sharesOf = (members: readonly string[], ledger: Ledger): Amounts =>
  new Map(members.map((member) => [member, ledger.shareOf(member)]));
