/**
 * Fetches shares from other replicas, and gives shares to the replicas that ask. A *want* is one need for an amount of
 * one stock. An *own want* is that of a caller on this replica, such as a take. A *peer's want* has come in a message.
 * want-state.ts has the states of a want, and pursuit.ts decides which peers are asked for it.
 *
 *     leaf ──want──▶ member ──want──▶ a holder that it is linked to
 *                       └─────want──▶ another member ──want──▶ a holder that only this one is linked to
 *
 * Each replica gives what it has at once, passes on what arrives later, and then answers with `gave`. The gift itself is
 * a line of the ledger, and syncs like any record.
 *
 * ⚑ stock-oldest: all replicas order wants by their start, and do not give a peer what older wants need. Otherwise two
 * takes of the last items could swap their shares for ever.
 */
import { refuseUnless, toByteString } from '../../../../crdts/encoding/bytes.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import { isStockPlace } from '../../../../crdts/stocks/stock-path.ts';
import type { Gave, Want as WantMessage } from '../../protocol/messages.ts';
import { hex, type Now } from '../../protocol/terms.ts';
import type { Link } from '../../sync/link.ts';
import { HOPS_MAX } from './asks.ts';
import { type Pursuit, RETRY_MS } from './pursuit.ts';
import { refusalOf } from './refusal.ts';
import { amountOutside, clamped, nodeOf, type Shares } from './shares.ts';
import { type Asker, newWant, type Want } from './want-state.ts';

/** The most callers that may wait for shares on one replica. */
export const WAITING_MAX = 1_000;
/** The most wants that a member passes on, in all and for one link. It answers further wants from its own share. */
const RELAYED_MAX = 2_000;
const RELAYED_A_LINK_MAX = 200;
/** How long a peer's want is pursued, for each hop that it has left. Two hops are within a take's default timeout. */
const RELAY_MS_A_HOP = 1_500;
/** How long wants are kept for a caller that never says that it is done, such as a closed tab. */
const HOLD_MS = 2_000;

/** An amount that this replica's share of the stock in `map` must reach. */
export interface Need {
  readonly map: Path;
  readonly amount: number;
}

export interface WantOptions {
  /** When the caller began to wait, by the wall clock. */
  readonly sinceMs: number;
  /** How long the shares are pursued from now. */
  readonly timeoutMs: number;
  /** A reservation leaves the shares of other leaves alone. */
  readonly isReserving: boolean;
}

export class Wants {
  readonly #shares: Shares;
  readonly #pursuit: Pursuit;
  /** Called when a stock has no wants left. */
  readonly #ended: (map: Path) => void;
  /** The own wants and peers' wants of each stock, oldest first. A list is replaced, never changed, so a loop may remove wants. */
  readonly #byStock = new Map<Path, readonly Want[]>();
  /** The own wants, by the id of their caller. A failed want stays here until `end`. */
  readonly #byCaller = new Map<string, readonly Want[]>();
  /** The number of peers' wants that are not answered yet, by link and in all. */
  readonly #relayedCounts = new WeakMap<Link, number>();
  #relayedCount = 0;
  /** The monotonic time of the last `advance`. */
  #advancedMs = 0;

  constructor(shares: Shares, pursuit: Pursuit, ended: (map: Path) => void) {
    this.#shares = shares;
    this.#pursuit = pursuit;
    this.#ended = ended;
  }

  /** Whether there are no wants and no callers. */
  get isIdle(): boolean {
    return this.#byStock.size === 0 && this.#byCaller.size === 0;
  }

  /** Whether the stock has a want that has not failed. */
  has(map: Path): boolean {
    return this.#byStock.has(map);
  }

  /** The stocks that have a want. A share of them may be on its way here. */
  get awaited(): Path[] {
    return [...this.#byStock.keys()];
  }

  /** Returns the monotonic time at which `advance` is due. */
  nextMs(): number {
    return this.isIdle ? Number.POSITIVE_INFINITY : this.#advancedMs + RETRY_MS;
  }

  // ---------------------------------------------------------------- own wants

  /** Replaces the needs of the caller `id`. Nobody is asked until `advance`. Throws `Overloaded`. */
  begin(id: string, needs: readonly Need[], { sinceMs, timeoutMs, isReserving }: WantOptions, now: Now): void {
    this.end(id);
    if (this.#byCaller.size >= WAITING_MAX) {
      const text = `${WAITING_MAX} writes are waiting for shares of stock. Await some before taking more.`;
      throw new HearsayError('Overloaded', text, { limit: WAITING_MAX });
    }
    const common = { sinceMs, origin: this.#shares.holder, hops: HOPS_MAX, isReserving, asker: null };
    const wants = needs.map((need) => newWant({ ...common, ...need }, now.monoMs + timeoutMs));
    for (const want of wants) this.#add(want);
    this.#byCaller.set(id, wants);
  }

  /**
   * If all shares of the caller `id` are here, holds them until `end` or for `HOLD_MS`, and returns true. Returns false
   * while a share is lacking, and the error if a share cannot be had.
   */
  holdIfReady(id: string, { monoMs }: Now): boolean | HearsayError {
    const wants = this.#byCaller.get(id);
    if (wants === undefined) return new HearsayError('Timeout', 'The wait for a share of stock has timed out. Retry.');
    for (const { state } of wants) if (typeof state !== 'string') return state;
    if (wants.some(({ state }) => state === 'lacking')) return false;
    for (const want of wants) {
      want.state = 'held';
      want.deadlineMs = monoMs + HOLD_MS;
    }
    return true;
  }

  /** Drops the wants of the caller `id`, in whatever state they are. Does nothing for an unknown caller. */
  end(id: string): void {
    for (const want of this.#byCaller.get(id) ?? []) this.#remove(want);
    this.#byCaller.delete(id);
  }

  #add(want: Want): void {
    const others = this.#byStock.get(want.map) ?? [];
    this.#byStock.set(want.map, [...others, want].sort(byAge));
  }

  /** It is safe to call twice. A failed own want is removed when it fails, and again at `end`. */
  #remove(want: Want): void {
    this.#pursuit.forgetAsks(want);
    const wants = this.#byStock.get(want.map);
    if (wants === undefined) return;
    const others = wants.filter((each) => each !== want);
    if (others.length > 0) {
      this.#byStock.set(want.map, others);
      return;
    }
    this.#byStock.delete(want.map);
    this.#ended(want.map);
  }

  // ---------------------------------------------------------------- messages

  /** Handles a peer's `want`. Nothing is given until `advance`. Throws `Malformed`. */
  asked(link: Link, message: WantMessage, { monoMs }: Now): void {
    const { core } = this.#shares;
    const map = toByteString(message.path);
    refuseUnless(isStockPlace(map), 'the path of a stock');
    const { request, sinceMs, isReserving, total } = message;
    const asker = { link, request };
    if (!core.isHeldHere(map) || link.rights?.isTrustedFor(map) === false) {
      core.count('stock: want refused');
      return this.#sendGave(asker, NO_SUMS);
    }
    const countOfLink = this.#relayedCounts.get(link) ?? 0;
    const mayRelay = core.role === 'member' && countOfLink < RELAYED_A_LINK_MAX && this.#relayedCount < RELAYED_MAX;
    const hops = mayRelay ? Math.min(message.hops, HOPS_MAX) : 0;
    this.#countRelayed(link, 1);
    // A want without hops is overdue at once. So it gets what this replica can spare, and nobody else is asked.
    const deadlineMs = monoMs + hops * RELAY_MS_A_HOP;
    const origin = hex(message.origin);
    this.#add(newWant({ map, sinceMs, origin, isReserving, asker, amount: total, hops }, deadlineMs));
  }

  #countRelayed(link: Link, change: number): void {
    this.#relayedCounts.set(link, (this.#relayedCounts.get(link) ?? 0) + change);
    this.#relayedCount += change;
  }

  #sendGave({ link, request }: Asker, { written, taken }: Sums): void {
    this.#shares.send(link, { type: 'gave', shard: this.#shares.core.engine.shard, request, written, taken });
  }

  // ---------------------------------------------------------------- dividing this replica's share

  /** Drops the callers that seem to have gone, and then serves the wants of every stock. */
  advance({ monoMs }: Now): void {
    this.#advancedMs = monoMs;
    for (const [id, wants] of this.#byCaller) if (wants.some((want) => isAbandoned(want, monoMs))) this.end(id);
    for (const [map, wants] of this.#byStock) {
      try {
        this.#serve(map, wants, monoMs);
      } catch (error) {
        if (!(error instanceof HearsayError) || error.code !== 'RecordDamaged') throw error;
        for (const want of this.#byStock.get(map) ?? []) this.#failAsCorrupt(want, error);
      }
    }
  }

  /**
   * Divides this replica's share among the wants of one stock, oldest first, and pursues what they lack.
   *
   * Suppose that the share is 3, and the oldest want is a take of 5. The take is lacking, and claims 5. A younger want
   * of a peer then gets nothing, so that the take needs only 2 more. Claims do not bind own wants: a younger take of 1
   * on this replica is ready.
   */
  #serve(map: Path, wants: readonly Want[], nowMs: number): void {
    const shares = this.#shares;
    // The part of the share that is neither given away nor set aside for an own want that it covers.
    let left = shares.spendableOf(map);
    // The sum that the older wants need, without those that are covered. It may exceed `left`.
    let claimed = 0;
    for (const want of wants) {
      const { asker } = want;
      let needed = want.amount;
      if (asker !== null) {
        const owed = this.#owedTo(asker, want);
        const gift = Math.min(owed, Math.max(0, left - claimed));
        if (gift > 0) shares.give(map, nodeOf(asker.link), gift);
        left -= gift;
        needed = owed - gift;
        if (needed === 0) {
          this.#answer(want, asker, this.#sumsOf(map));
          continue;
        }
      } else if (left >= needed) {
        left -= needed;
        if (want.state === 'lacking') want.state = 'ready';
        continue;
      }

      if (want.state !== 'held') {
        want.state = 'lacking';
        const isOverdue = nowMs >= want.deadlineMs;
        const step = isOverdue ? 'giveUp' : this.#pursuit.pursue(want, needed, claimed + needed - left, nowMs);
        if (step === 'giveUp') {
          this.#giveUp(want);
          continue;
        }
      }
      claimed += needed;
    }
  }

  /** Returns what is missing from the total of a peer's want, but no more than the other holders have together. */
  #owedTo({ link }: Asker, { map, amount: total }: Want): number {
    if (link.state === 'closed') return 0;
    const ledger = this.#shares.ledgerOf(map);
    const givenSoFar = clamped(ledger.givenBy(this.#shares.holder, nodeOf(link)));
    return Math.max(0, Math.min(total - givenSoFar, amountOutside(nodeOf(link), ledger)));
  }

  #sumsOf(map: Path): Sums {
    const ledger = this.#shares.ledgerOf(map);
    return { written: clamped(ledger.writtenBy(this.#shares.holder)), taken: clamped(ledger.taken) };
  }

  /** Ends a peer's want, whether or not the peer has got all that it asked for. */
  #answer(want: Want, asker: Asker, sums: Sums): void {
    this.#remove(want);
    this.#countRelayed(asker.link, -1);
    if (asker.link.state !== 'closed') this.#sendGave(asker, sums);
  }

  /** Ends a want whose share cannot be had. */
  #giveUp(want: Want): void {
    if (want.asker === null) this.#fail(want, refusalOf(this.#shares, want.map, want.amount, want.isReserving));
    else this.#answer(want, want.asker, this.#sumsOf(want.map));
  }

  /** Ends a want without reading its ledger, which is corrupt. */
  #failAsCorrupt(want: Want, corruption: HearsayError): void {
    if (want.asker === null) this.#fail(want, corruption);
    else this.#answer(want, want.asker, NO_SUMS);
  }

  #fail(want: Want, error: HearsayError): void {
    want.state = error;
    this.#remove(want);
  }
}

/** What a `gave` reports of its sender's ledger: the sum of the sender's own lines, and the sum of all takes. */
type Sums = Pick<Gave, 'written' | 'taken'>;

/** With these sums, the peer waits for no records. */
const NO_SUMS: Sums = { written: 0, taken: 0 };

/**
 * Whether the caller of an own want seems to have gone. The deadline of a `held` want includes `HOLD_MS`. Any other want
 * stays that long after its deadline, so that the caller can collect the outcome.
 */
const isAbandoned = ({ state, deadlineMs }: Want, nowMs: number): boolean =>
  nowMs >= deadlineMs + (state === 'held' ? 0 : HOLD_MS);

const byAge = (a: Want, b: Want): number =>
  a.sinceMs - b.sinceMs || (a.origin < b.origin ? -1 : Number(a.origin > b.origin));
