/**
 * Moves shares in the background. A stock is reviewed shortly after it has changed, and all are reviewed after the
 * members have. So idle stocks cause no work.
 *
 * - A member that has less than half of an even share is filled up by the richest one, which keeps an even share. So
 *   each gift makes the shares more even, and none comes back.
 * - A leaf returns what it has not reserved, and so does a member that closes. A leaf asks for what its standing reserve
 *   lacks.
 * - A member that leaves, or does not hold the space, returns everything.
 * - The richest member pays an overdraft, or the debt of a take that had already happened, so that the shares add up to the amount again.
 */
import { isCorruptionError } from '../../../../crdts/engine/engine.ts';
import { endOfPrefix, type Path } from '../../../../crdts/encoding/path.ts';
import type { Ledger } from '../../../../crdts/stocks/stock-ledger.ts';
import { placeOfStock, stockPrefix } from '../../../../crdts/stocks/stock-path.ts';
import type { Now } from '../../protocol/terms.ts';
import { clamped, type Shares } from './shares.ts';
import type { Wants } from './wants.ts';

/** The changes of this long share one review. Longer: an empty share stays empty longer. Shorter: more gifts. */
const DELAY_MS = 200;
/** The pause before a review that had to wait for other members is repeated. */
const RETRY_MS = 1_000;
/** Stocks per tick: about 10 ms. */
const SLICE_STOCKS = 100;
/** With more changed stocks than this, all are reviewed. Each count of `StockStatus` stops here too. */
const REMEMBERED_MAX = 50_000;

/** The numbers of stocks that need an operator's attention. `inspect().stocks()` has the details. */
export interface StockStatus {
  /** A holder has taken more than its share, because its disk was cloned or rolled back, or its share was reclaimed. */
  readonly overdrawn: number;
  /** Those of them whose other shares have not covered that yet. */
  readonly unpaid: number;
  /** A share belongs to a node that was removed, has left, or does not hold the space. See `reclaimStock`. */
  readonly stranded: number;
  /** More was taken than added, in a stock that allows a shortfall. Absent if 0. */
  readonly short?: number;
}

export class Reviews {
  readonly #shares: Shares;
  readonly #wants: Wants;
  readonly #changed = new Set<Path>();
  #changedDueMs = Number.POSITIVE_INFINITY;
  readonly #postponed = new Set<Path>();
  #postponedDueMs = Number.POSITIVE_INFINITY;
  /** The last stock that the pass over all of them has reviewed. Null if there is no pass. */
  #position: Path | null = null;
  readonly #found = {
    overdrawn: new Set<Path>(),
    unpaid: new Set<Path>(),
    stranded: new Set<Path>(),
    short: new Set<Path>(),
  };
  /** The stocks whose shares could not be returned for lack of a member, or because of a fence. */
  readonly #owed = new Set<Path>();

  constructor(shares: Shares, wants: Wants) {
    this.#shares = shares;
    this.#wants = wants;
  }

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

  get isPassing(): boolean {
    return this.#position !== null;
  }

  get isIdle(): boolean {
    return !this.isPassing && this.#changed.size === 0;
  }

  get isOwing(): boolean {
    return this.#owed.size > 0;
  }

  schedule(map: Path, nowMs: number): void {
    if (this.#changed.size === 0) this.#changedDueMs = nowMs + (this.#shares.isStopping ? 0 : DELAY_MS);
    if (this.#changed.size < REMEMBERED_MAX) this.#changed.add(map);
    else this.scheduleAll();
  }

  scheduleAll(): void {
    if (!this.#shares.index.isUsed) return;
    this.#position = '';
    this.#changed.clear();
  }

  nextMs(nowMs: number): number {
    if (this.isPassing) return nowMs;
    return Math.min(this.#changed.size > 0 ? this.#changedDueMs : Number.POSITIVE_INFINITY, this.#postponedDueMs);
  }

  tick(now: Now): void {
    if (now.monoMs >= this.#postponedDueMs) {
      for (const map of this.#postponed) this.schedule(map, now.monoMs);
      this.#postponed.clear();
      this.#postponedDueMs = Number.POSITIVE_INFINITY;
    }
    const isOfPass = this.isPassing;
    const maps = this.#takeSlice(now.monoMs);
    const receivers = maps.length === 0 ? [] : this.#shares.receivers;
    for (const map of maps) {
      try {
        this.#review(map, receivers, now, isOfPass);
      } catch (error) {
        // The repair of the record is a change, which brings the next review.
        if (!isCorruptionError(error)) throw error;
      }
    }
  }

  #takeSlice(nowMs: number): Path[] {
    if (this.#position !== null) {
      const page = this.#shares.index.page(this.#position, SLICE_STOCKS);
      this.#position = page.length < SLICE_STOCKS ? null : (page.at(-1) as Path);
      return page;
    }
    const maps: Path[] = [];
    for (const map of nowMs < this.#changedDueMs ? [] : this.#changed) {
      this.#changed.delete(map);
      if (maps.push(map) === SLICE_STOCKS) break;
    }
    return maps;
  }

  #review(map: Path, receivers: readonly string[], now: Now, isOfPass: boolean): void {
    const shares = this.#shares;
    this.#owed.delete(map);
    shares.core.count('stock: reviewed');
    if (shares.core.role === 'member' && !this.#settle(map) && this.#postponed.size < REMEMBERED_MAX) {
      this.#postponed.add(map);
      this.#postponedDueMs = Math.min(this.#postponedDueMs, now.monoMs + RETRY_MS);
    }
    const isGuest = shares.core.role === 'member' && !shares.isResident;
    if (isGuest && shares.index.isFenced(map) && shares.ledgerOf(map).isHeldBy(shares.holder)) this.#owed.add(map);
    if (!shares.mayWrite(map) || this.#wants.has(map)) return;
    if (shares.isResident && !shares.isStopping) return this.#evenOut(map, receivers);
    const ledger = shares.ledgerOf(map);
    // A closing member has little time, and a take that has happened needs no share. So such stocks go last.
    if (shares.isStopping && isOfPass && ledger.allowsShortfall && this.#changed.size < REMEMBERED_MAX)
      return this.schedule(map, now.monoMs);
    const receiver = poorestOf(receivers, ledger);
    if (!isGuest) {
      const { amount, isStanding } = shares.index.reservationOf(map);
      const surplus = shares.spendableOf(map) - amount;
      if (surplus > 0 && receiver !== undefined) shares.give(map, receiver, surplus);
      if (surplus < 0 && isStanding) this.#wants.refill(map, -surplus, now);
    } else if (receiver !== undefined) shares.write(ledger.handOver(shares.holder, receiver), 'given');
    else if (ledger.isHeldBy(shares.holder)) this.#owed.add(map);
  }

  #evenOut(map: Path, receivers: readonly string[]): void {
    const shares = this.#shares;
    const ledger = shares.ledgerOf(map);
    const members = [shares.holder, ...receivers];
    if (receivers.length === 0 || richestOf(members, ledger) !== shares.holder) return;
    const held = new Map(members.map((member) => [member, clamped(ledger.shareOf(member))]));
    const even = Math.floor([...held.values()].reduce((sum, share) => sum + share) / members.length);
    const needy = receivers.filter((member) => 2 * (held.get(member) ?? 0) < even);
    const kept = needy.length === 0 ? 0 : Math.max(even, shares.index.reservationOf(map).amount);
    for (const member of needy) {
      const gift = Math.min(even - (held.get(member) ?? 0), shares.spendableOf(map) - kept);
      if (gift > 0) shares.give(map, member, gift);
    }
  }

  /** Reports overdrafts, shortfalls and stranded shares, and pays debts. Returns false if that has to wait for other members. */
  #settle(map: Path): boolean {
    const shares = this.#shares;
    const ledger = shares.ledgerOf(map);
    const { holders } = ledger;
    const debtors = holders.filter((holder) => ledger.debtOf(holder) > 0n);
    // A take may have arrived before the gift that allowed it.
    if (debtors.length > 0 && !this.#hasAllCauses(map)) return false;
    const listed = shares.core.holders.listed();
    const isStranded = holders.some((holder) => ledger.shareOf(holder) > 0n && this.#isGone(holder, listed));
    const isOverdrawn = holders.some((holder) => ledger.overdraftOf(holder).total > 0n);
    const unpaid = debtors.filter((holder) => ledger.overdraftOf(holder).unpaid > 0n);
    const shortfall = Number(ledger.shortfall);
    if (shortfall > 0 && !this.#found.short.has(map))
      shares.core.log('warn', 'a stock is short: more was taken than there was', { ...placeOfStock(map), shortfall });
    note(this.#found.short, map, shortfall > 0);
    if (unpaid.length > 0 && !this.#found.overdrawn.has(map))
      shares.core.log('warn', 'a stock is overdrawn: more was taken than a share held', {
        ...placeOfStock(map),
        holders: unpaid,
      });
    note(this.#found.overdrawn, map, isOverdrawn);
    note(this.#found.unpaid, map, unpaid.length > 0);
    note(this.#found.stranded, map, isStranded);
    if (debtors.length === 0 || !shares.isResident || !shares.mayWrite(map)) return true;
    if (richestOf([...listed], ledger) === shares.holder)
      for (const debtor of debtors) shares.write(shares.ledgerOf(map).pay(shares.holder, debtor), 'paid');
    return true;
  }

  #isGone(holder: string, listed: ReadonlySet<string>): boolean {
    const entry = listed.has(holder) ? undefined : this.#shares.entryOf(holder);
    if (entry === undefined || holder === this.#shares.holder || this.#shares.isLinked(holder)) return false;
    return entry.role === 'member' || entry.status === 'removed';
  }

  /** A record keeps as causal context what its sender had seen and this replica has not. */
  #hasAllCauses(map: Path): boolean {
    const { engine } = this.#shares.core;
    const start = stockPrefix(map);
    for (const [path, row] of engine.records(start, endOfPrefix(start)))
      if (engine.causalContextOf(row, path)?.minus(engine.clock).isEmpty === false) return false;
    return true;
  }
}

function note(found: Set<Path>, map: Path, isFound: boolean): void {
  if (!isFound) found.delete(map);
  else if (found.size < REMEMBERED_MAX) found.add(map);
}

/** Among equal shares, the lowest id counts as the richest. */
const byWealth = (members: readonly string[], ledger: Ledger): string[] =>
  members.toSorted((a, b) => Number(ledger.shareOf(b) - ledger.shareOf(a)) || (a < b ? -1 : 1));

const richestOf = (members: readonly string[], ledger: Ledger): string | undefined => byWealth(members, ledger)[0];

export const poorestOf = (members: readonly string[], ledger: Ledger): string | undefined =>
  byWealth(members, ledger).at(-1);
