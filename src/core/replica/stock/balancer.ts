/**
 * The gifts that only a member makes in a review (reviews.ts).
 *
 * - A resident member evens out the shares. If a member has less than half of an even share, the richest member fills
 *   it up, and keeps an even share itself. So each gift makes the shares more even, and no gift comes back.
 * - A *guest*, which is a member that leaves or does not hold the space, returns everything. It *owes* a share that it
 *   cannot return yet, so that its copy is not erased with the share in it.
 */
import type { Path } from '../../../../crdts/encoding/path.ts';
import type { Ledger } from '../../../../crdts/stocks/stock-ledger.ts';
import { clamped, richestOf, type Shares } from './shares.ts';

export class Balancer {
  readonly #shares: Shares;
  /** The stocks whose share a guest could not return at the last review, for lack of a member or because of a fence. */
  readonly #owed = new Set<Path>();

  constructor(shares: Shares) {
    this.#shares = shares;
  }

  // ---------------------------------------------------------------- on a resident member

  /**
   * On the richest of the connected members: fills up those that have less than half of an even share. With the shares
   * 10, 4 and 1, an even share is 5. The first member gives 4 to the third, and nothing to the second.
   */
  evenOut(map: Path, receivers: readonly string[]): void {
    const shares = this.#shares;
    const ledger = shares.ledgerOf(map);
    const members = [shares.holder, ...receivers];
    if (receivers.length === 0 || richestOf(members, ledger) !== shares.holder) return;
    // Each gift changes the ledger, so the shares are read before the first gift.
    const sharesBefore = new Map(members.map((member) => [member, clamped(ledger.shareOf(member))]));
    const shareBefore = (member: string): number => sharesBefore.get(member) ?? 0;
    const total = [...sharesBefore.values()].reduce((sum, share) => sum + share);
    const evenShare = Math.floor(total / members.length);
    const needy = receivers.filter((member) => 2 * shareBefore(member) < evenShare);
    if (needy.length === 0) return;
    const kept = Math.max(evenShare, shares.index.reservationOf(map).amount);
    for (const member of needy) {
      const gift = Math.min(evenShare - shareBefore(member), shares.spendableOf(map) - kept);
      if (gift > 0) shares.give(map, member, gift);
    }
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
    if (isFencedGuest && shares.ledgerOf(map).isHeldBy(shares.holder)) this.#owed.add(map);
  }

  /** Gives the whole share to `receiver`, or owes the share if no member can take it. */
  returnEverything(map: Path, ledger: Ledger, receiver: string | undefined): void {
    const shares = this.#shares;
    if (receiver !== undefined) shares.write(ledger.handOver(shares.holder, receiver), 'given');
    else if (ledger.isHeldBy(shares.holder)) this.#owed.add(map);
  }
}
