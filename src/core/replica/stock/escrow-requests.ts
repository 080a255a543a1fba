/**
 * Serves the requests for escrow on one replica: it fetches shares from other replicas, and gives shares to the
 * replicas that need them. share-manager.ts introduces stocks, shares and ledgers.
 *
 * A *request for escrow* is one need for an amount of one stock. It exists only in memory (request-state.ts). A *local
 * request* comes from a caller on this replica, such as a take that exceeds the replica's share. A *peer's request* has
 * arrived in the message `want`. If this replica's share cannot cover a request, request-router.ts chooses the peers to
 * ask, and escrow-rpcs.ts sends them a `want` in turn:
 *
 *     leaf ──want──▶ member ──want──▶ a shareholder that the member is linked to
 *                       └─────want──▶ another member ──want──▶ a shareholder that only this one is linked to
 *
 * Each replica gives what it can spare at once, passes on what it receives later, and then answers with the message
 * `gave`. The answer carries no share. A gift is a line of the ledger, and is replicated like any other record.
 *
 * ⚑ stock-oldest: all replicas sort requests by the time at which they began, and do not give a peer what older
 * requests need. Otherwise two takes of the last items could swap their shares for ever.
 *
 * For example, A and B each have a share of 3. A begins a take of 5, B begins another a moment later, and each asks the
 * other for 2. A gives nothing, because its own request is older. B gives 2, because A's request comes before its own.
 * So A's take succeeds, and B's fails with `SoldOut` when B learns that only 1 is left.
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
/**
 * A member passes a peer's request on only while it has fewer unanswered ones than these limits, in all and from that
 * link. Beyond them, it answers from its own share.
 */
const RELAYED_MAX = 2_000;
const RELAYED_A_LINK_MAX = 200;
/**
 * How long this replica works on a peer's request, for each hop that the request has left. Two hops take 3 s, which is
 * within the default timeout of a take.
 */
const RELAY_MS_A_HOP = 1_500;
/** How long requests are kept for a caller that never calls `end`, such as a tab that was closed. */
const HOLD_MS = 2_000;

/** An amount that this replica's share of the stock in `map` must reach. */
export interface Need {
  readonly map: Path;
  readonly amount: number;
}

export interface RequestOptions {
  /** The wall clock time at which the caller began to wait. Older requests are served first. */
  readonly sinceMs: number;
  /** How long this replica tries to get the shares, counted from now. */
  readonly timeoutMs: number;
  /** Whether the shares are for a reservation instead of a take. Other leaves are then not asked for their shares. */
  readonly isReserving: boolean;
}

export class EscrowRequests {
  readonly #shares: Shares;
  readonly #router: RequestRouter;
  /** Called when the last request of a stock has ended. */
  readonly #ended: (map: Path) => void;
  /**
   * The local requests and the peers' requests of each stock, oldest first. A list is replaced instead of changed, so a
   * loop over it may remove requests.
   */
  readonly #byStock = new Map<Path, readonly EscrowRequest[]>();
  /**
   * The local requests, by the id of their caller. A failed request stays here until `end`, so that the caller can read
   * its error.
   */
  readonly #byCaller = new Map<string, readonly EscrowRequest[]>();
  /** The number of peers' requests that are not answered yet, for each link and in all. */
  readonly #relayedCounts = new WeakMap<Link, number>();
  #relayedCount = 0;
  /** The monotonic time of the last `advance`. */
  #advancedMs = 0;

  constructor(shares: Shares, router: RequestRouter, ended: (map: Path) => void) {
    this.#shares = shares;
    this.#router = router;
    this.#ended = ended;
  }

  /** Whether there are no requests and no callers. */
  get isIdle(): boolean {
    return this.#byStock.size === 0 && this.#byCaller.size === 0;
  }

  /** Whether the stock has a request that has not failed. */
  has(map: Path): boolean {
    return this.#byStock.has(map);
  }

  /** The stocks that have a request. A share of each may be on its way here. */
  get awaited(): Path[] {
    return [...this.#byStock.keys()];
  }

  /** Returns the monotonic time at which `advance` is due. */
  nextMs(): number {
    return this.isIdle ? Number.POSITIVE_INFINITY : this.#advancedMs + RETRY_MS;
  }

  // ---------------------------------------------------------------- local requests

  /**
   * Begins one local request for each need, and drops any earlier requests of the caller `id`. No peer is asked until
   * `advance`. The caller then polls `holdIfReady`, and finally calls `end`. Throws `Overloaded`.
   */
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
   * Returns true if this replica's shares cover all needs of the caller `id`. Those shares are then held for the
   * caller, until `end` or for `HOLD_MS`. Returns false while a share is still lacking, and an error if a share cannot
   * be had.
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

  /** Drops the requests of the caller `id`, in whatever state they are. Does nothing for an unknown caller. */
  end(id: string): void {
    for (const request of this.#byCaller.get(id) ?? []) this.#remove(request);
    this.#byCaller.delete(id);
  }

  #add(request: EscrowRequest): void {
    const others = this.#byStock.get(request.map) ?? [];
    this.#byStock.set(request.map, [...others, request].sort(byAge));
  }

  /** It is safe to call this twice. A local request that fails is removed at that moment, and again at `end`. */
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

  /**
   * Handles a peer's `want` by adding a request. Nothing is given until `advance`. If this replica does not hold the
   * stock, or the peer has no right to it, the peer is answered at once and gets nothing. Throws `Malformed`.
   */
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
    // A request without hops is overdue at once. So it gets what this replica can spare, and nobody else is asked.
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
      request: rpcNumber,
      written,
      taken,
    });
  }

  // ---------------------------------------------------------------- dividing this replica's share

  /** Drops the callers that seem to have gone, and then serves the requests of every stock. */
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
   * Divides this replica's share among the requests of one stock, oldest first, and asks peers for what they lack.
   *
   * Suppose that the share is 3, and the oldest request is for a take of 5. That request is lacking, and claims 5. A
   * younger request of a peer then gets nothing, so that the take needs only 2 more. Such a claim restricts only gifts
   * to peers: a younger take of 1 on this replica is ready at once.
   */
  #serve(map: Path, requests: readonly EscrowRequest[], nowMs: number): void {
    const shares = this.#shares;
    // The part of the share that is neither given away nor set aside for a local request that it covers.
    let left = shares.spendableOf(map);
    // The sum that the older requests need, not counting those that are covered. It may exceed `left`.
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

  /**
   * Returns how much this replica must still give to reach the total that a peer's request names. The result is limited
   * to what exists outside the peer's own share, because nobody could supply more.
   */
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

  /** Ends a peer's request and answers it, whether or not the peer has got all that it asked for. */
  #answer(request: EscrowRequest, requester: Requester, sums: Sums): void {
    this.#remove(request);
    this.#countRelayed(requester.link, -1);
    if (requester.link.state !== 'closed') this.#sendGave(requester, sums);
  }

  /** Ends a request whose share cannot be had. A local request fails, and a peer's request is answered. */
  #giveUp(request: EscrowRequest): void {
    if (request.requester === null)
      this.#fail(request, refusalOf(this.#shares, request.map, request.amount, request.isReserving));
    else this.#answer(request, request.requester, this.#sumsOf(request.map));
  }

  /** Like `#giveUp`, but does not read the ledger, which is corrupt. */
  #failAsCorrupt(request: EscrowRequest, corruption: HearsayError): void {
    if (request.requester === null) this.#fail(request, corruption);
    else this.#answer(request, request.requester, NO_SUMS);
  }

  #fail(request: EscrowRequest, error: HearsayError): void {
    request.state = error;
    this.#remove(request);
  }
}

/**
 * What a `gave` reports of its sender's ledger: the sum of the sender's own lines, and the sum of all takes. The
 * receiver waits until its own ledger has reached both, because the answer may overtake those records.
 */
type Sums = Pick<Gave, 'written' | 'taken'>;

/** With these sums, the peer waits for no records. */
const NO_SUMS: Sums = { written: 0, taken: 0 };

/**
 * Whether the caller of a local request seems to have gone. The deadline of a `held` request already includes
 * `HOLD_MS`. Any other request stays that long after its deadline, so that the caller can collect the outcome.
 */
const isAbandoned = ({ state, deadlineMs }: EscrowRequest, nowMs: number): boolean =>
  nowMs >= deadlineMs + (state === 'held' ? 0 : HOLD_MS);

/** Sorts the oldest request first. The id of the origin breaks ties, so that all replicas use the same order. */
const byAge = (a: EscrowRequest, b: EscrowRequest): number =>
  a.sinceMs - b.sinceMs || (a.origin < b.origin ? -1 : Number(a.origin > b.origin));
