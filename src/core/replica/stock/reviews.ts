/**
 * Moves shares in the background, so that they are in the right place before a take needs them. A *review* looks at one
 * stock, and gives away what this replica should not keep. A stock is reviewed shortly after it has changed. A *pass*
 * reviews all stocks in the index (stock-index.ts), for example after the membership has changed. Nothing is reviewed
 * periodically, so idle stocks cause no work.
 *
 * What a review does with the share depends on the replica:
 *
 * - A *resident* member, which holds the space and is not leaving, evens out the members' shares (balancer.ts). If it
 *   is closing while all other members stay, it gives away all that it has not reserved (stopping.ts).
 * - A *guest*, which is any other member, gives its whole share to a resident member (balancer.ts).
 * - A leaf gives back what it has not reserved, and asks for what its standing reserve lacks (refills.ts). For example,
 *   a leaf that has reserved 5 and has a share of 8 gives 3 to the poorest connected member.
 *
 * Before it moves a share, every member audits the stock (audits.ts).
 */
import { isCorruptionError } from '../../../../crdts/engine/engine.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import type { Now } from '../../protocol/terms.ts';
import type { StockAudits } from './audits.ts';
import type { Balancer } from './balancer.ts';
import type { Refills } from './refills.ts';
import { poorestOf, type Shares } from './shares.ts';
import type { EscrowRequests } from './escrow-requests.ts';

/**
 * All changes within this time are handled by one review. With a longer delay, an empty share stays empty for longer.
 * With a shorter one, replicas write more gifts.
 */
const DELAY_MS = 200;
/** The pause before a stock whose audit was postponed is scheduled again. */
const RETRY_MS = 1_000;
/** The most stocks that one tick reviews. That takes about 10 ms. */
const SLICE_STOCKS = 100;
/**
 * The most stocks that are remembered for a review of their own. If more have changed, a pass over all stocks begins
 * instead. The same limit applies to postponed audits, and further ones are not retried.
 */
const REMEMBERED_MAX = 50_000;

/** What the reviews of one tick have in common. */
interface Slice {
  /** The members that may be given a share. See `Shares.receivers`. */
  readonly receivers: readonly string[];
  readonly now: Now;
  /** Whether the stocks are reviewed as part of a pass. Otherwise each was scheduled on its own. */
  readonly isOfPass: boolean;
  /** See `Stopping.isGivingAll`. */
  readonly isGivingAll: boolean;
}

/** The parts of a review that only a member has. */
export interface MemberReviews {
  /** Finds overdrafts and stranded shares, and pays debts. */
  readonly audits: StockAudits;
  /** Evens out the shares of resident members, and gives away those of a guest. */
  readonly balancer: Balancer;
  /** Decides whether this member gives its shares away when it closes (stopping.ts). */
  readonly stopping: { readonly isGivingAll: boolean };
}

export class Reviews {
  readonly #shares: Shares;
  readonly #requests: EscrowRequests;
  readonly #refills: Refills;
  /** Returns undefined on a leaf. */
  readonly #ofMember: () => MemberReviews | undefined;
  /**
   * The stocks that wait for a review of their own, in the order in which they were scheduled. A pass that is under way
   * is finished first.
   */
  readonly #changed = new Set<Path>();
  /**
   * The monotonic time at which all stocks in `#changed` are due. It is set when the first stock enters the empty set.
   */
  #changedDueMs = Number.POSITIVE_INFINITY;
  /** The stocks whose audit waits for events that this member lacks. */
  readonly #postponed = new Set<Path>();
  /** The monotonic time at which all stocks in `#postponed` are scheduled again. */
  #postponedDueMs = Number.POSITIVE_INFINITY;
  /** The last stock that the current pass has taken. Empty at the start of a pass, and null if there is no pass. */
  #passPosition: Path | null = null;

  constructor(shares: Shares, requests: EscrowRequests, refills: Refills, ofMember: () => MemberReviews | undefined) {
    this.#shares = shares;
    this.#requests = requests;
    this.#refills = refills;
    this.#ofMember = ofMember;
  }

  /** Whether a pass over all stocks is under way. */
  get isPassing(): boolean {
    return this.#passPosition !== null;
  }

  /** Whether no review is scheduled. Postponed audits do not count. */
  get isIdle(): boolean {
    return !this.isPassing && this.#changed.size === 0;
  }

  // ---------------------------------------------------------------- scheduling

  /** Schedules the review of one stock. A member that is closing skips the usual delay, because it has little time. */
  schedule(map: Path, nowMs: number): void {
    if (this.#changed.size === 0) this.#changedDueMs = nowMs + (this.#shares.isStopping ? 0 : DELAY_MS);
    if (this.#changed.size < REMEMBERED_MAX) this.#changed.add(map);
    else this.scheduleAll();
  }

  /** Makes the scheduled reviews due at once. */
  hurry(nowMs: number): void {
    this.#changedDueMs = nowMs;
  }

  /** Begins a pass, which replaces the reviews of single stocks. A pass that is under way starts again. */
  scheduleAll(): void {
    if (!this.#shares.index.isUsed) return;
    this.#passPosition = '';
    this.#changed.clear();
  }

  /** Returns the monotonic time at which `tick` is due. */
  nextMs(nowMs: number): number {
    if (this.isPassing) return nowMs;
    return Math.min(this.#changed.size > 0 ? this.#changedDueMs : Number.POSITIVE_INFINITY, this.#postponedDueMs);
  }

  /** Reviews up to `SLICE_STOCKS` of the stocks that are due. */
  tick(now: Now): void {
    if (now.monoMs >= this.#postponedDueMs) this.#schedulePostponed(now.monoMs);
    const position = this.#passPosition;
    const maps = position === null ? this.#takeChanged(now.monoMs) : this.#takePage(position);
    if (maps.length === 0) return;
    const isGivingAll = this.#ofMember()?.stopping.isGivingAll === true;
    const slice = { receivers: this.#shares.receivers, now, isOfPass: position !== null, isGivingAll };
    for (const map of maps) {
      try {
        this.#review(map, slice);
      } catch (error) {
        // A corrupt stock is skipped. The repair of its record counts as a change, and so schedules another review.
        if (!isCorruptionError(error)) throw error;
      }
    }
  }

  /** Advances the pass by one slice, and returns the stocks of that slice. A slice that is not full ends the pass. */
  #takePage(after: Path): Path[] {
    const page = this.#shares.index.page(after, SLICE_STOCKS);
    this.#passPosition = page.length < SLICE_STOCKS ? null : (page.at(-1) as Path);
    return page;
  }

  /** Removes one slice from the changed stocks and returns it, if they are due. */
  #takeChanged(nowMs: number): Path[] {
    if (nowMs < this.#changedDueMs) return [];
    const maps: Path[] = [];
    for (const map of this.#changed) {
      this.#changed.delete(map);
      maps.push(map);
      if (maps.length === SLICE_STOCKS) break;
    }
    return maps;
  }

  #postpone(map: Path, nowMs: number): void {
    if (this.#postponed.size >= REMEMBERED_MAX) return;
    this.#postponed.add(map);
    this.#postponedDueMs = Math.min(this.#postponedDueMs, nowMs + RETRY_MS);
  }

  #schedulePostponed(nowMs: number): void {
    for (const map of this.#postponed) this.schedule(map, nowMs);
    this.#postponed.clear();
    this.#postponedDueMs = Number.POSITIVE_INFINITY;
  }

  // ---------------------------------------------------------------- moving shares

  #review(map: Path, { receivers, now, isOfPass, isGivingAll }: Slice): void {
    const shares = this.#shares;
    const member = this.#ofMember();
    shares.core.count('stock: reviewed');
    member?.balancer.beginReview(map);
    if (member?.audits.audit(map) === 'postponed') this.#postpone(map, now.monoMs);

    if (!shares.mayWrite(map)) return;
    // Requests for escrow need the share, so it stays here. The stock is scheduled again when the last request ends.
    if (this.#requests.has(map)) return;
    if (shares.isResident && !isGivingAll) return member?.balancer.evenOut(map, receivers);

    const ledger = shares.ledgerOf(map);
    if (member === undefined) return this.#keepOnlyReserved(map, poorestOf(receivers, ledger), now);
    if (!shares.isResident) return member.balancer.returnEverything(map, ledger, poorestOf(receivers, ledger));
    // This member is closing, and may run out of time before it has handed over all stocks. A stock that allows a
    // shortfall is the least urgent, because the other members can record its sales without this member's share. So
    // such a stock is scheduled on its own, which puts it after the pass.
    const goesLast = isOfPass && ledger.allowsShortfall;
    if (goesLast && this.#changed.size < REMEMBERED_MAX) return this.schedule(map, now.monoMs);
    member.balancer.giveAll(map, receivers);
  }

  /** On a leaf, gives back the share that exceeds the reservation, or asks for what a standing reserve lacks. */
  #keepOnlyReserved(map: Path, receiver: string | undefined, now: Now): void {
    const shares = this.#shares;
    const reservation = shares.index.reservationOf(map);
    const surplus = shares.spendableOf(map) - reservation.amount;
    if (surplus > 0 && receiver !== undefined) shares.give(map, receiver, surplus);
    if (surplus < 0 && reservation.isStanding) this.#refills.refill(map, -surplus, now);
  }
}
