/**
 * Keeps the balances of *replaced* members at zero. When a lost cluster is restored from a backup, a new member, the
 * *successor*, replaces the old ones, and reclaims their shares as the backup has them. But devices may later return
 * lines of the old members that are newer than the backup. Each such line moves an old member's balance away from zero
 * again:
 *
 * 1. In the backup, the old member has 10. The successor reclaims 10, so the old member is at 0.
 * 2. A till returns lines that show that the old member had sold 2 and given 3 to the till. The old member is now at
 *    −5, so the richest member *refunds* 5.
 * 3. Another till returns a line that shows that the old member had added 4. The old member is now at 4, so the
 *    successor reclaims 4.
 *
 * A refund is written as a gift instead of the payment of an overdraft, because the old member had spent only what it
 * had. A debt that no member can refund is a real overdraft (audits.ts): the members have sold those items again before
 * the lines returned.
 *
 * A restore may be repeated from the same backup. The devices then also return the lines of the first restore's
 * successor. No backup knows that member. But it has reclaimed from a replaced member, and so it counts as replaced
 * too.
 *
 * Only one member, the *heir*, reclaims from a replaced member, so it needs no consent from the others (reclaims.ts).
 * The heir is the successor. If the successor does not hold the space, the heir is the holder with the lowest id.
 *
 * Known limit: while the holders of a space change, two members may both take themselves for the heir. What they
 * reclaim twice becomes a debt of the old member, and is refunded as soon as a member has both lines.
 */
import type { Path } from '../../../../crdts/encoding/path.ts';
import type { Ledger } from '../../../../crdts/stocks/stock-ledger.ts';
import type { Shares } from './shares.ts';

/**
 * Writes the reclaims and refunds that are due from this member in one stock. Unlike an audit, it does not wait for
 * events that this member lacks, because those may have been lost with the old cluster.
 */
export function settleReplaced(shares: Shares, map: Path): void {
  const before = shares.ledgerOf(map);
  const replaced = before.holders.flatMap((shareholder) => {
    const successor = successorIn(shares, before, shareholder);
    return successor === undefined ? [] : { shareholder, successor };
  });
  if (replaced.length === 0 || !shares.isResident || !shares.mayWrite(map)) return;
  const listed = [...shares.core.holders.listed()].sort();
  for (const { shareholder, successor } of replaced)
    if (isHeir(shares, successor, listed))
      shares.write(shares.ledgerOf(map).reclaim(shares.self, shareholder), 'inherited');
  for (const { shareholder } of replaced) {
    const ledger = shares.ledgerOf(map);
    // Only the members that are present compete for the refund. A richer member that is away may refund too, but that
    // does no harm, because the heir reclaims the excess.
    const present = listed.filter((member) => member === shares.self || isPresent(shares, member));
    // This compares balances instead of shares. All shares of a sold-out stock are zero, so they do not tell who can
    // refund.
    const [richest] = present.toSorted((a, b) => Number(ledger.creditOf(b) - ledger.creditOf(a)));
    if (richest === shares.self) shares.write(ledger.refund(shares.self, shareholder), 'given');
  }
}

/**
 * Whether the shareholder is a replaced member whose debt some member can still refund. That is not an overdraft yet.
 */
export function awaitsRefund(shares: Shares, ledger: Ledger, shareholder: string): boolean {
  if (ledger.debtOf(shareholder) === 0n || successorIn(shares, ledger, shareholder) === undefined) return false;
  return [...shares.core.holders.listed()].some((member) => ledger.creditOf(member) > 0n);
}

/**
 * Returns the successor of a replaced member, or undefined for any other shareholder. An unknown shareholder counts as
 * replaced if it has reclaimed from a replaced member, because it then comes from an earlier restore.
 */
function successorIn(shares: Shares, ledger: Ledger, shareholder: string): string | undefined {
  if (shares.entryOf(shareholder) !== undefined) return shares.successorOf(shareholder);
  if (
    ledger.writtenBy(shareholder) === 0n ||
    shares.core.holders.listed().has(shareholder) ||
    shares.isLinked(shareholder)
  )
    return undefined;
  return ledger.reclaimedBy(shareholder).flatMap((each) => shares.successorOf(each) ?? [])[0];
}

function isHeir(shares: Shares, successor: string, listed: readonly string[]): boolean {
  if (listed.includes(successor)) return successor === shares.self;
  // A member that is catching up may see the old member's share, but not yet the line by which another has reclaimed
  // it.
  return listed[0] === shares.self && !shares.core.holders.isBehind();
}

/** Whether the member seems to be running. An idle copy of a named space has no links, so the space is asked too. */
const isPresent = (shares: Shares, member: string): boolean =>
  shares.isLinked(member) || shares.core.space?.isTrusted(member) === true;
