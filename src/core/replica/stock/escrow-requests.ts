/**
 * Fetches shares from other replicas, and gives shares to the replicas that ask. A *want* is one need for an amount of
 * one stock. An *own want* is that of a caller on this replica, such as a take. A *peer's want* has come in a message.
 * request-state.ts has the states of a want, and request-router.ts decides which peers are asked for it.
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
import type { Gave, Want } from '../../protocol/messages.ts';
import { hex, type Now } from '../../protocol/terms.ts';
import type { Link } from '../../sync/link.ts';
import { HOPS_MAX } from './escrow-rpcs.ts';
import { type RequestRouter, RETRY_MS } from './request-router.ts';
import { refusalOf } from './refusal.ts';
import { amountOutside, clamped, nodeOf, type Shares } from './shares.ts';
import { type Requester, newRequest, type EscrowRequest } from './request-state.ts';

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

export interface RequestOptions {
  /** When the caller began to wait, by the wall clock. */
  readonly sinceMs: number;
  /** How long the shares are pursued from now. */
  readonly timeoutMs: number;
  /** A reservation leaves the shares of other leaves alone. */
  readonly isReserving: boolean;
}

export class EscrowRequests {
  readonly #shares: Shares;
  readonly #router: RequestRouter;
  /** Called when a stock has no wants left. */
  readonly #ended: (map: Path) => void;
  /** The own wants and peers' wants of each stock, oldest first. A list is replaced, never changed, so a loop may remove wants. */
  readonly #byStock = new Map<Path, readonly EscrowRequest[]>();
  /** The own wants, by the id of their caller. A failed want stays here until `end`. */
  readonly #byCaller = new Map<string, readonly EscrowRequest[]>();
  /** The number of peers' wants that are not answered yet, by link and in all. */
  readonly #relayedCounts = new WeakMap<Link, number>();
  #relayedCount = 0;
  /** The monotonic time of the last `advance`. */
  #advancedMs = 0;

  constructor(shares: Shares, router: RequestRouter, ended: (map: Path) => void) {
    this.#shares = shares;
    this.#router = router;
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
  begin(id: string, needs: readonly Need[], { sinceMs, timeoutMs, isReserving }: RequestOptions, now: Now): void {
    this.end(id);
    if (this.#byCaller.size >= WAITING_MAX) {
      const text = `${WAITING_MAX} writes are waiting for shares of stock. Await some before taking more.`;
      throw new HearsayError('Overloaded', text, { limit: WAITING_MAX });
    }
    const common = { sinceMs, origin: this.#shares.self, hops: HOPS_MAX, isReserving, requester: null };
    const requests = needs.map((need) => newRequest({ ...common, ...need }, now.monoMs + timeoutMs));
    for (const request of requests) this.#add(request);
    this.#byCaller.set(id, requests);
  }

  /**
   * If all shares of the caller `id` are here, holds them until `end` or for `HOLD_MS`, and returns true. Returns false
   * while a share is lacking, and the error if a share cannot be had.
   */
  holdIfReady(id: string, { monoMs }: Now): boolean | HearsayError {
    const requests = this.#byCaller.get(id);
    if (requests === undefined)
      return new HearsayError('Timeout', 'The wait for a share of stock has timed out. Retry.');
    for (const { state } of requests) if (typeof state !== 'string') return state;
    if (requests.some(({ state }) => state === 'lacking')) return false;
    for (const request of requests) {
      request.state = 'held';
      request.deadlineMs = monoMs + HOLD_MS;
    }
    return true;
  }

  /** Drops the wants of the caller `id`, in whatever state they are. Does nothing for an unknown caller. */
  end(id: string): void {
    for (const request of this.#byCaller.get(id) ?? []) this.#remove(request);
    this.#byCaller.delete(id);
  }

  #add(request: EscrowRequest): void {
    const others = this.#byStock.get(request.map) ?? [];
    this.#byStock.set(request.map, [...others, request].sort(byAge));
  }

  /** It is safe to call twice. A failed own want is removed when it fails, and again at `end`. */
  #remove(request: EscrowRequest): void {
    this.#router.forgetRpcs(request);
    const requests = this.#byStock.get(request.map);
    if (requests === undefined) return;
    const others = requests.filter((each) => each !== request);
    if (others.length > 0) {
      this.#byStock.set(request.map, others);
      return;
    }
    this.#byStock.delete(request.map);
    this.#ended(request.map);
  }

  // ---------------------------------------------------------------- messages

  /** Handles a peer's `want`. Nothing is given until `advance`. Throws `Malformed`. */
  received(link: Link, message: Want, { monoMs }: Now): void {
    const { core } = this.#shares;
    const map = toByteString(message.path);
    refuseUnless(isStockPlace(map), 'the path of a stock');
    const { request: rpcNumber, sinceMs, isReserving, total } = message;
    const requester = { link, rpcNumber };
    if (!core.isHeldHere(map) || link.rights?.isTrustedFor(map) === false) {
      core.count('stock: want refused');
      return this.#sendGave(requester, NO_SUMS);
    }
    const countOfLink = this.#relayedCounts.get(link) ?? 0;
    const mayRelay = core.role === 'member' && countOfLink < RELAYED_A_LINK_MAX && this.#relayedCount < RELAYED_MAX;
    const hops = mayRelay ? Math.min(message.hops, HOPS_MAX) : 0;
    this.#countRelayed(link, 1);
    // A want without hops is overdue at once. So it gets what this replica can spare, and nobody else is asked.
    const deadlineMs = monoMs + hops * RELAY_MS_A_HOP;
    const origin = hex(message.origin);
    this.#add(newRequest({ map, sinceMs, origin, isReserving, requester, amount: total, hops }, deadlineMs));
  }

  #countRelayed(link: Link, change: number): void {
    this.#relayedCounts.set(link, (this.#relayedCounts.get(link) ?? 0) + change);
    this.#relayedCount += change;
  }

  #sendGave({ link, rpcNumber }: Requester, { written, taken }: Sums): void {
    this.#shares.send(link, {
      type: 'gave',
      shard: this.#shares.core.engine.shard,
      request: rpcNumber,
      written,
      taken,
    });
  }

  // ---------------------------------------------------------------- dividing this replica's share

  /** Drops the callers that seem to have gone, and then serves the wants of every stock. */
  advance({ monoMs }: Now): void {
    this.#advancedMs = monoMs;
    for (const [id, requests] of this.#byCaller)
      if (requests.some((request) => isAbandoned(request, monoMs))) this.end(id);
    for (const [map, requests] of this.#byStock) {
      try {
        this.#serve(map, requests, monoMs);
      } catch (error) {
        if (!(error instanceof HearsayError) || error.code !== 'RecordDamaged') throw error;
        for (const request of this.#byStock.get(map) ?? []) this.#failAsCorrupt(request, error);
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
  #serve(map: Path, requests: readonly EscrowRequest[], nowMs: number): void {
    const shares = this.#shares;
    // The part of the share that is neither given away nor set aside for an own want that it covers.
    let left = shares.spendableOf(map);
    // The sum that the older wants need, without those that are covered. It may exceed `left`.
    let claimed = 0;
    for (const request of requests) {
      const { requester } = request;
      let needed = request.amount;
      if (requester !== null) {
        const owed = this.#owedTo(requester, request);
        const gift = Math.min(owed, Math.max(0, left - claimed));
        if (gift > 0) shares.give(map, nodeOf(requester.link), gift);
        left -= gift;
        needed = owed - gift;
        if (needed === 0) {
          this.#answer(request, requester, this.#sumsOf(map));
          continue;
        }
      } else if (left >= needed) {
        left -= needed;
        if (request.state === 'lacking') request.state = 'ready';
        continue;
      }

      if (request.state !== 'held') {
        request.state = 'lacking';
        const isOverdue = nowMs >= request.deadlineMs;
        const step = isOverdue ? 'giveUp' : this.#router.route(request, needed, claimed + needed - left, nowMs);
        if (step === 'giveUp') {
          this.#giveUp(request);
          continue;
        }
      }
      claimed += needed;
    }
  }

  /** Returns what is missing from the total of a peer's want, but no more than the other holders have together. */
  #owedTo({ link }: Requester, { map, amount: total }: EscrowRequest): number {
    if (link.state === 'closed') return 0;
    const ledger = this.#shares.ledgerOf(map);
    const givenSoFar = clamped(ledger.givenBy(this.#shares.self, nodeOf(link)));
    return Math.max(0, Math.min(total - givenSoFar, amountOutside(nodeOf(link), ledger)));
  }

  #sumsOf(map: Path): Sums {
    const ledger = this.#shares.ledgerOf(map);
    return { written: clamped(ledger.writtenBy(this.#shares.self)), taken: clamped(ledger.taken) };
  }

  /** Ends a peer's want, whether or not the peer has got all that it asked for. */
  #answer(request: EscrowRequest, requester: Requester, sums: Sums): void {
    this.#remove(request);
    this.#countRelayed(requester.link, -1);
    if (requester.link.state !== 'closed') this.#sendGave(requester, sums);
  }

  /** Ends a want whose share cannot be had. */
  #giveUp(request: EscrowRequest): void {
    if (request.requester === null)
      this.#fail(request, refusalOf(this.#shares, request.map, request.amount, request.isReserving));
    else this.#answer(request, request.requester, this.#sumsOf(request.map));
  }

  /** Ends a want without reading its ledger, which is corrupt. */
  #failAsCorrupt(request: EscrowRequest, corruption: HearsayError): void {
    if (request.requester === null) this.#fail(request, corruption);
    else this.#answer(request, request.requester, NO_SUMS);
  }

  #fail(request: EscrowRequest, error: HearsayError): void {
    request.state = error;
    this.#remove(request);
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
const isAbandoned = ({ state, deadlineMs }: EscrowRequest, nowMs: number): boolean =>
  nowMs >= deadlineMs + (state === 'held' ? 0 : HOLD_MS);

const byAge = (a: EscrowRequest, b: EscrowRequest): number =>
  a.sinceMs - b.sinceMs || (a.origin < b.origin ? -1 : Number(a.origin > b.origin));
