/**
 * The gifts that only a member makes in a review (reviews.ts).
 *
 * - A resident member evens out the shares, and may hand its own over when it closes. fair-shares.ts has the amounts.
 * - A *guest*, which is a member that leaves or does not hold the space, returns everything. It *owes* a share that it
 *   cannot return yet, so that its copy is not erased with the share in it.
 */
import type { Path } from '../../../../crdts/encoding/path.ts';
import type { Ledger } from '../../../../crdts/stocks/stock-ledger.ts';
import { type Amounts, giftsToEvenOut, spread } from './fair-shares.ts';
import { richestOf, type Shares } from './shares.ts';

export class Balancer {
  readonly #shares: Shares;
  /** The stocks whose share a guest could not return at the last review, for lack of a member or because of a fence. */
  readonly #owed = new Set<Path>();

  constructor(shares: Shares) {
    this.#shares = shares;
  }

  // ---------------------------------------------------------------- on a resident member

  /** On the richest of the connected members: fills up the others, if the shares are too uneven. */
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

  /** On a member that closes: divides what it has not reserved among the members that stay. */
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

  /** Whether this guest still has a share that it could not return. */
  get isOwing(): boolean {
    return this.#owed.size > 0;
  }

  /** Call at the start of every review. A fenced guest owes its share, because the review cannot return it. */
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
