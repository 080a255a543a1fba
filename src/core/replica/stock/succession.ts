/**
 * Keeps the balances of *replaced* members at zero. Those are the members of a lost cluster, whose shares the restored member
 * has reclaimed as the backup had them. Devices later return lines of theirs that the backup lacks:
 *
 *     the backup            old: 10                     the restore reclaims 10
 *     a till returns        old sold 2, and gave it 3   old is at −5, so the richest member refunds 5
 *     another one returns   old had added 4             old is at 4, so its successor reclaims 4
 *
 * A refund is a gift and no payment, because the old member has spent only what it had. A debt that no member can refund is a
 * real overdraft (audits.ts): the members have sold those items again before the lines returned.
 *
 * A restore may be repeated from the same backup. The devices then return the lines of the member that the first one made. No
 * backup knows that member, but it has reclaimed from a replaced one, so it counts as replaced too.
 *
 * Only one member reclaims, so no claim is needed (reclaims.ts). That is the successor, or if it does not hold the data, the
 * holder with the lowest id.
 *
 * Known limit: while the holders change, two members may both take themselves for that one. What they reclaim twice is a debt
 * of the old member, and is refunded as soon as their lines meet.
 */
import type { Path } from '../../../../crdts/encoding/path.ts';
import type { Ledger } from '../../../../crdts/stocks/stock-ledger.ts';
import type { Shares } from './shares.ts';

/** Writes this member's part of the settlement. It does not wait for missing causes, which may be lost for good. */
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
    // A refund that is made twice is reclaimed again, so it need not wait for a richer member that is away.
    const present = listed.filter((member) => member === shares.self || isPresent(shares, member));
    // All shares of a sold-out stock are zero, so they do not tell who can refund.
    const [richest] = present.toSorted((a, b) => Number(ledger.creditOf(b) - ledger.creditOf(a)));
    if (richest === shares.self) shares.write(ledger.refund(shares.self, shareholder), 'given');
  }
}

/** Whether the holder is a replaced member whose debt some member can still lower. */
export function awaitsRefund(shares: Shares, ledger: Ledger, shareholder: string): boolean {
  if (ledger.debtOf(shareholder) === 0n || successorIn(shares, ledger, shareholder) === undefined) return false;
  return [...shares.core.holders.listed()].some((member) => ledger.creditOf(member) > 0n);
}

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
  // A member that is catching up may have an old share without the line that has reclaimed it.
  return listed[0] === shares.self && !shares.core.holders.isBehind();
}

/** An idle copy of a space has no links. */
const isPresent = (shares: Shares, member: string): boolean =>
  shares.isLinked(member) || shares.core.space?.isTrusted(member) === true;
