/**
 * Checks a stock for problems, and settles its debts. A member *audits* a stock at each review (reviews.ts), and
 * records the problems that `StockStatus` counts.
 *
 * A shareholder is in *debt* if it has spent more than its share. That is either an overdraft, as after a disk was
 * rolled back, or the result of a take that had already happened and so needed no share. While a debt is unpaid, the
 * other balances add up to more than is left. The richest member therefore pays the debt from its own share. For
 * example, the balances of A, B and C are 5, 1 and −2, and 4 items are left. A pays 2, which leaves 3, 1 and 0.
 *
 * Before that, the audit settles the balances of the members that a restore has replaced (succession.ts).
 */
import { endOfPrefix, type Path } from '../../../../crdts/encoding/path.ts';
import type { Ledger } from '../../../../crdts/stocks/stock-ledger.ts';
import { placeOfStock, stockPrefix } from '../../../../crdts/stocks/stock-path.ts';
import { richestOf, type Shares } from './shares.ts';
import { awaitsRefund, settleReplaced } from './succession.ts';

/** Each count of `StockStatus` stops here. */
const FOUND_MAX = 50_000;

/** The numbers of stocks that need an operator's attention. `inspect().stocks()` has the details. */
export interface StockStatus {
  /**
   * A replica has taken more than its share, because its disk was cloned or rolled back, or its share was reclaimed.
   */
  readonly overdrawn: number;
  /** The overdrawn stocks in which the other shares have not paid for the overdraft yet. */
  readonly unpaid: number;
  /** A share belongs to a node that was removed, has left, or does not hold the space. See `reclaimStock`. */
  readonly stranded: number;
  /** More was taken than added, in a stock that allows a shortfall. Absent if 0. */
  readonly short?: number;
}

export class StockAudits {
  readonly #shares: Shares;
  /** The stocks in which the last audit has found each problem of `StockStatus`. */
  readonly #found = {
    overdrawn: new Set<Path>(),
    unpaid: new Set<Path>(),
    stranded: new Set<Path>(),
    short: new Set<Path>(),
  };

  constructor(shares: Shares) {
    this.#shares = shares;
  }

  /** Undefined if no stock has a problem. */
  get status(): StockStatus | undefined {
    const { overdrawn, unpaid, stranded, short } = this.#found;
    if (overdrawn.size + stranded.size + short.size === 0) return undefined;
    return {
      overdrawn: overdrawn.size,
      unpaid: unpaid.size,
      stranded: stranded.size,
      ...(short.size > 0 && { short: short.size }),
    };
  }

  /**
   * Records the problems of the stock and pays its debts. If a debt may be only apparent, this does neither and returns
   * `postponed`. The caller must then try again later.
   */
  audit(map: Path): 'done' | 'postponed' {
    const shares = this.#shares;
    settleReplaced(shares, map);
    const ledger = shares.ledgerOf(map);
    const shareholders = ledger.holders.filter((shareholder) => !awaitsRefund(shares, ledger, shareholder));
    const debtors = shareholders.filter((shareholder) => ledger.debtOf(shareholder) > 0n);
    // A take may have arrived before the gift that allowed it. The taker then seems to be in debt meanwhile.
    if (debtors.length > 0 && !this.#hasAllCauses(map)) return 'postponed';
    const listed = shares.core.holders.listed();
    const isStranded = shareholders.some(
      (shareholder) => ledger.shareOf(shareholder) > 0n && this.#isGone(shareholder, listed),
    );
    this.#recordShortfall(map, ledger);
    this.#recordOverdrafts(map, ledger, shareholders);
    setFound(this.#found.stranded, map, isStranded);
    if (debtors.length > 0) this.#payIfRichest(map, ledger, debtors, listed);
    return 'done';
  }

  /** Logs a shortfall that the last audit had not found. */
  #recordShortfall(map: Path, ledger: Ledger): void {
    const { core } = this.#shares;
    const shortfall = Number(ledger.shortfall);
    if (shortfall > 0 && !this.#found.short.has(map))
      core.log('warn', 'a stock is short: more was taken than there was', { ...placeOfStock(map), shortfall });
    setFound(this.#found.short, map, shortfall > 0);
  }

  /** Logs unpaid overdrafts, unless the last audit had found the stock overdrawn already. */
  #recordOverdrafts(map: Path, ledger: Ledger, shareholders: readonly string[]): void {
    const { core } = this.#shares;
    const overdrawn = shareholders.filter((shareholder) => ledger.overdraftOf(shareholder).total > 0n);
    const unpaid = shareholders.filter((shareholder) => ledger.overdraftOf(shareholder).unpaid > 0n);
    if (unpaid.length > 0 && !this.#found.overdrawn.has(map))
      core.log('warn', 'a stock is overdrawn: more was taken than a share held', {
        ...placeOfStock(map),
        holders: unpaid,
      });
    setFound(this.#found.overdrawn, map, overdrawn.length > 0);
    setFound(this.#found.unpaid, map, unpaid.length > 0);
  }

  /**
   * Pays the debts if this member is the richest of those that hold the space (`listed`), whether or not they are
   * connected. Otherwise several members would pay the same debt.
   */
  #payIfRichest(map: Path, ledger: Ledger, debtors: readonly string[], listed: ReadonlySet<string>): void {
    const shares = this.#shares;
    if (!shares.isResident || !shares.mayWrite(map)) return;
    if (richestOf([...listed], ledger) !== shares.self) return;
    // Each payment lowers this member's share, so the ledger is read again for each debtor.
    for (const debtor of debtors) shares.write(shares.ledgerOf(map).pay(shares.self, debtor), 'paid');
  }

  /**
   * Whether nobody can be expected to sell this shareholder's share. That is so for a member that no longer holds the
   * space, and for a removed leaf, unless they are still connected. A leaf that is merely offline may come back.
   */
  #isGone(shareholder: string, listed: ReadonlySet<string>): boolean {
    const shares = this.#shares;
    if (listed.has(shareholder)) return false;
    const entry = shares.entryOf(shareholder);
    if (entry === undefined || shareholder === shares.self || shares.isLinked(shareholder)) return false;
    return entry.role === 'member' || entry.status === 'removed';
  }

  /**
   * Whether this replica has every event that the senders of the stock's records had seen. A record keeps the events
   * that this replica lacks as its causal context, so it is enough to compare that context with the replica's clock.
   */
  #hasAllCauses(map: Path): boolean {
    const { engine } = this.#shares.core;
    const start = stockPrefix(map);
    for (const [path, row] of engine.records(start, endOfPrefix(start))) {
      const context = engine.causalContextOf(row, path);
      if (context !== null && !context.minus(engine.clock).isEmpty) return false;
    }
    return true;
  }
}

/** Adds the stock to `found` if it has the problem and the set has room. Removes it if it does not have the problem. */
function setFound(found: Set<Path>, map: Path, isFound: boolean): void {
  if (!isFound) found.delete(map);
  else if (found.size < FOUND_MAX) found.add(map);
}
