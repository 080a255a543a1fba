/**
 * Fetches shares from other replicas, and gives shares to the replicas that ask. A *want* is one need for an amount of
 * one stock. An *own want* is that of a caller on this replica, such as a take. A *peer's want* has come in a message.
 * An *ask* is one `want` message that this replica has sent.
 *
 *     leaf ──want──▶ member ──want──▶ a holder that it is linked to
 *                       └─────want──▶ another member ──want──▶ a holder that only this one is linked to
 *
 * Each replica gives what it has at once, passes on what arrives later, and then answers with `gave`. The gift itself is
 * a line of the ledger, and syncs like any record.
 *
 * An own want goes through these states (see `WantState`). A peer's want is `lacking` until it is answered and removed.
 *
 *     begin ─▶ lacking ◀──▶ ready ──holdIfReady──▶ held ─▶ end
 *                 └─▶ failed
 *
 * ⚑ stock-total: a `want` names the total that the line from its receiver to its sender should reach. So a repeated or
 * late message moves nothing more.
 * ⚑ stock-oldest: all replicas order wants by their start, and do not give a peer what older wants need. Otherwise two
 * takes of the last items could swap their shares for ever.
 */
import { fromByteString, refuseUnless, toByteString } from '../../../../crdts/encoding/bytes.ts';
import { isCorruptionError } from '../../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import type { Ledger } from '../../../../crdts/stocks/stock-ledger.ts';
import { isStockPlace, placeOfStock } from '../../../../crdts/stocks/stock-path.ts';
import type { Gave, Want as WantMessage } from '../../protocol/messages.ts';
import { hex, type Now, unhex } from '../../protocol/terms.ts';
import type { Link } from '../../sync/link.ts';
import { clamped, nodeOf, type Shares } from './shares.ts';

/** The most callers that may wait for shares on one replica. */
export const WAITING_MAX = 1_000;
/** The most wants that a member passes on, in all and for one link. It answers further wants from its own share. */
const RELAYED_MAX = 2_000;
const RELAYED_A_LINK_MAX = 200;
/** How often a want is passed on: by a leaf's member to another member, and by that member to a holder. */
const HOPS_MAX = 2;
/** How long a peer's want is pursued, for each hop that it has left. Two hops are within a take's default timeout. */
const RELAY_MS_A_HOP = 1_500;
/** A peer that takes longer to answer may be cut off, so the next peer is asked too. */
const PATIENCE_MS = 500;
/** The pause before holders are asked again. While there are wants, `advance` is due this often too. */
const RETRY_MS = 50;
/** How long a replica expects a connection, after it has started or a link to a member has closed. */
const CONNECT_MS = 2_000;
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

/**
 * - `lacking`: this replica's share does not cover the want.
 * - `ready`: the share covers the want, but the caller does not know that yet. If the share shrinks, the want is
 *   `lacking` again.
 * - `held`: the caller has been told that the share is here. The want is not pursued again, even if the share shrinks.
 * - An error: the want has failed, and the error waits for the caller. The want no longer keeps a share from peers.
 *   A corrupt ledger fails a want in any state.
 */
type WantState = 'lacking' | 'ready' | 'held' | HearsayError;

/** Whether a lacking want goes on waiting for its share. */
type NextStep = 'wait' | 'giveUp';

/** What stays the same while a want is passed from replica to replica. */
interface Purpose {
  /** The path of the map that holds the stock. */
  readonly map: Path;
  /** When the first caller began to wait, by its wall clock. Older wants are served first. */
  readonly sinceMs: number;
  /** The id of the first caller's node. It orders wants of the same age, and that node is never asked. */
  readonly origin: string;
  /** Whether the share is for a reservation. Leaves are then not asked. */
  readonly isReserving: boolean;
}

/** Where the answer to a peer's want goes. */
interface Asker {
  readonly link: Link;
  /** The number that the peer has given to its message. */
  readonly request: number;
}

interface NewWant extends Purpose {
  /** The peer that asks. Null for an own want. */
  readonly asker: Asker | null;
  /** For an own want, the share that the caller needs. For a peer's want, the total that all gifts to it should reach. */
  readonly amount: number;
  /** How many more times the want may be passed on. */
  readonly hops: number;
}

/** A want is pursued in *attempts*. In one attempt, no link is asked twice with the same number of hops. */
interface Want extends NewWant {
  state: WantState;
  /** The monotonic time at which a `lacking` want fails, or a `held` want is dropped. */
  deadlineMs: number;
  /** The asks of the current attempt. */
  asks: Ask[];
  /** The monotonic time before which the next attempt does not begin. */
  retryMs: number;
  /** `Ledger.volume` when the current attempt began. If the volume differs later, the ledger has changed meanwhile. */
  volumeBefore: bigint;
}

interface Ask {
  /** The link on which the message was sent. An answer on any other link is ignored. */
  readonly link: Link;
  /** How many times the peer may pass the want on. */
  readonly hops: number;
  /** The number of the message, which the answer repeats. */
  readonly request: number;
  /** The monotonic time at which the message was sent. */
  readonly sentMs: number;
  /** The peer's answer, once it has arrived. The peer's gifts may arrive after it. */
  answer?: Gave;
}

export class Wants {
  readonly #shares: Shares;
  /** Called when a stock has no wants left. */
  readonly #ended: (map: Path) => void;
  /** The own wants and peers' wants of each stock, oldest first. A list is replaced, never changed, so a loop may remove wants. */
  readonly #byStock = new Map<Path, readonly Want[]>();
  /** The own wants, by the id of their caller. A failed want stays here until `end`. */
  readonly #byCaller = new Map<string, readonly Want[]>();
  /** The asks of all current attempts and refills, by their request number. */
  readonly #asks = new Map<number, Ask>();
  /** The latest ask for each standing reserve, by stock. A refill has no want, because nobody waits for it. */
  readonly #refills = new Map<Path, Ask>();
  /** The number of peers' wants that are not answered yet, by link and in all. */
  readonly #relayedCounts = new WeakMap<Link, number>();
  #relayedCount = 0;
  /** The request number of the latest ask. */
  #lastRequest = 0;
  /** The monotonic time at which a link to a member last closed, or else at which the replica started. */
  #unlinkedMs: number;
  /** The monotonic time of the last `advance`. */
  #advancedMs = 0;

  constructor(shares: Shares, nowMs: number, ended: (map: Path) => void) {
    this.#shares = shares;
    this.#unlinkedMs = nowMs;
    this.#ended = ended;
  }

  /** Whether there are no wants and no callers. Refills do not count. */
  get isIdle(): boolean {
    return this.#byStock.size === 0 && this.#byCaller.size === 0;
  }

  /** Whether the stock has a want that has not failed. */
  has(map: Path): boolean {
    return this.#byStock.has(map);
  }

  /** The stocks of which a share may be on its way here. Call `forgetFinishedRefills` first, or those count too. */
  get awaited(): Path[] {
    return [...this.#byStock.keys(), ...this.#refills.keys()];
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
    this.#forgetAsks(want);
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

  #forgetAsks(want: Want): void {
    for (const { request } of want.asks) this.#asks.delete(request);
    want.asks = [];
  }

  // ---------------------------------------------------------------- standing reserves

  /**
   * Asks the richest running member for what a standing reserve lacks. Nothing waits for the answer, so no take is held
   * up. If a gift arrives, it schedules the next review, which asks for the rest.
   */
  refill(map: Path, lacking: number, { wallMs, monoMs }: Now): void {
    const shares = this.#shares;
    const ledger = shares.ledgerOf(map);
    const amount = Math.min(lacking, amountOutside(shares.holder, ledger));
    const [link] = shares.runningLinks.sort(richestFirst(ledger));
    if (link === undefined || amount === 0) return;
    const purpose = { map, sinceMs: wallMs, origin: shares.holder, isReserving: true };
    const ask = this.#sendAsk(link, purpose, HOPS_MAX, amount, monoMs);
    this.#forgetRefill(map);
    this.#refills.set(map, ask);
  }

  /** Forgets the refills for which no further gift is expected. */
  forgetFinishedRefills(): void {
    for (const [map, ask] of this.#refills) if (!this.#isRefillOpen(map, ask)) this.#forgetRefill(map);
  }

  /** The refill of a corrupt ledger counts as finished. */
  #isRefillOpen(map: Path, ask: Ask): boolean {
    try {
      return ask.link.state !== 'closed' && !isComplete(ask, this.#shares.ledgerOf(map));
    } catch (error) {
      if (isCorruptionError(error)) return false;
      throw error;
    }
  }

  #forgetRefill(map: Path): void {
    const ask = this.#refills.get(map);
    if (ask === undefined) return;
    this.#asks.delete(ask.request);
    this.#refills.delete(map);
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

  /** Handles a peer's `gave`. The answer to an ask that was forgotten is ignored. */
  answered(link: Link, message: Gave): void {
    const ask = this.#asks.get(message.request);
    if (ask?.link === link) ask.answer = message;
  }

  /** Call when a link to a member has closed. */
  unlinked(nowMs: number): void {
    this.#unlinkedMs = nowMs;
  }

  /** Asks the peer for `amount` more than it has given so far, and registers the ask for its answer. */
  #sendAsk(link: Link, purpose: Purpose, hops: number, amount: number, nowMs: number): Ask {
    const shares = this.#shares;
    const { map, sinceMs, isReserving } = purpose;
    this.#lastRequest++;
    const request = this.#lastRequest;
    const givenSoFar = shares.ledgerOf(map).givenBy(nodeOf(link), shares.holder);
    const total = clamped(givenSoFar + BigInt(amount));
    const path = fromByteString(map);
    const origin = unhex(purpose.origin);
    const { shard } = shares.core.engine;
    shares.send(link, { type: 'want', shard, request, path, total, sinceMs, origin, hops, isReserving });
    shares.core.count('stock: want sent');
    const ask = { link, hops, request, sentMs: nowMs };
    this.#asks.set(request, ask);
    return ask;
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
        const step = isOverdue ? 'giveUp' : this.#pursue(want, needed, claimed + needed - left, nowMs);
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
    if (want.asker === null) this.#fail(want, this.#errorOf(want));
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

  /** Returns `SoldOut` if the whole stock is too small for an own want, and otherwise `ShareUnreachable`. */
  #errorOf({ map, amount, isReserving }: Want): HearsayError {
    const shares = this.#shares;
    const isFenced = shares.isFenced(map);
    const shortage = shares.ledgerOf(map).shortage(shares.holder, amount, isFenced);
    if (shortage.code === 'SoldOut') return shortage;
    const { left, share, holders } = shortage.facts as { left: number; share: number; holders: string[] };
    const { key, fields } = placeOfStock(map);
    const names = holders.map((holder) => shares.entryOf(holder)?.name ?? holder.slice(0, 8)).join(', ');
    const why = isFenced
      ? 'this replica must catch up with a member before it uses its share'
      : `the other ${left - share} are held by replicas that cannot be reached${isReserving ? ' or have reserved them' : ''}: ${names}`;
    const text = `Cannot ${isReserving ? 'reserve' : 'take'} ${amount} of ${JSON.stringify([key, ...fields].join('.'))}: this replica has ${share}, and ${why}.`;
    return new HearsayError('ShareUnreachable', text, shortage.facts);
  }

  // ---------------------------------------------------------------- asking peers

  /**
   * Takes the next step for a lacking want, which may be to ask peers. `needed` is what the want itself needs. `lacking`
   * is what this replica must receive to cover the want and all older ones.
   */
  #pursue(want: Want, needed: number, lacking: number, nowMs: number): NextStep {
    const shares = this.#shares;
    const ledger = shares.ledgerOf(want.map);
    // The stock seems too small. But a replica that has just started or is catching up may lack the latest additions.
    if (ledger.amount < needed) return this.#waitForCatchUp(ledger, nowMs);
    // A fenced replica could not spend a gift. The fence ends when the replica has caught up with a member.
    if (shares.isFenced(want.map)) return shares.memberLinks.length > 0 ? 'wait' : this.#waitForLink(nowMs);
    if (nowMs < want.retryMs) return 'wait';

    const openAsks = want.asks.filter((ask) => ask.link.state !== 'closed' && !isComplete(ask, ledger));
    if (openAsks.some(({ sentMs }) => nowMs < sentMs + PATIENCE_MS)) return 'wait';
    if (want.asks.length === 0) want.volumeBefore = ledger.volume;
    const hasAsked = this.#askNext(want, ledger, lacking, nowMs);
    if (hasAsked || openAsks.length > 0) return 'wait';
    return this.#endAttempt(want, ledger, nowMs);
  }

  /** Call when nobody is left to ask and no ask is open. Schedules another attempt if that could end differently. */
  #endAttempt(want: Want, ledger: Ledger, nowMs: number): NextStep {
    // A peer that was asked and has kept its share needs it for an older want, or does not know of the share yet.
    const isShareKept = want.asks.some(({ link }) => link.state !== 'closed' && ledger.shareOf(nodeOf(link)) > 0n);
    const hasLedgerChanged = ledger.volume !== want.volumeBefore;
    const step = isShareKept || hasLedgerChanged ? 'wait' : this.#waitForLink(nowMs);
    if (step === 'giveUp') return 'giveUp';
    this.#forgetAsks(want);
    want.retryMs = nowMs + RETRY_MS;
    return 'wait';
  }

  /** Sends the next asks of the current attempt. Returns false if nobody is left to ask. */
  #askNext(want: Want, ledger: Ledger, lacking: number, nowMs: number): boolean {
    const shares = this.#shares;
    // A leaf asks its members one after another, and leaves it to them to find the holders.
    if (shares.core.role === 'leaf') return this.#askMember(want, ledger, HOPS_MAX, lacking, nowMs);
    const holders = ledger.holders.filter(
      (holder) => holder !== shares.holder && !hasComeFrom(want, holder) && ledger.shareOf(holder) > 0n,
    );
    const hasAsked = this.#askLinkedHolders(want, ledger, holders, lacking, nowMs);
    if (hasAsked) return true;
    // Another member may be linked to a holder that this member cannot reach. Only the first member of a want tries that.
    const isFirstMember = want.hops >= HOPS_MAX;
    if (!isFirstMember || holders.every((holder) => shares.isLinked(holder))) return false;
    return this.#askMember(want, ledger, HOPS_MAX - 1, lacking, nowMs);
  }

  /**
   * Asks `holders` until their shares add up to `lacking`. These asks have no hops, so a holder gives only what it has.
   * Returns false if it asks nobody.
   */
  #askLinkedHolders(want: Want, ledger: Ledger, holders: readonly string[], lacking: number, nowMs: number): boolean {
    const links = holders.flatMap((holder) => this.#shares.linkTo(holder) ?? []).sort(inAskingOrder(ledger));
    let uncovered = lacking;
    for (const link of links) {
      if (uncovered <= 0) break;
      if (wasAsked(want, link, 0) || (want.isReserving && isToLeaf(link))) continue;
      const ask = this.#sendAsk(link, want, 0, uncovered, nowMs);
      want.asks.push(ask);
      uncovered -= clamped(ledger.shareOf(nodeOf(link)));
    }
    return uncovered < lacking;
  }

  /** Asks the richest member that has not been asked with these `hops` yet. Returns false if there is none. */
  #askMember(want: Want, ledger: Ledger, hops: number, lacking: number, nowMs: number): boolean {
    const [link] = this.#shares.memberLinks
      .filter((each) => !hasComeFrom(want, nodeOf(each)) && !wasAsked(want, each, hops))
      .sort(inAskingOrder(ledger));
    if (link === undefined) return false;
    const ask = this.#sendAsk(link, want, hops, lacking, nowMs);
    want.asks.push(ask);
    return true;
  }

  /** Waits if this replica is behind, and a member may still deliver events. May demand links, like `#waitForLink`. */
  #waitForCatchUp(ledger: Ledger, nowMs: number): NextStep {
    const { holders, memberLinks, role, space } = this.#shares.core;
    if (!holders.isBehind()) return 'giveUp';
    const links = [...memberLinks];
    if (links.some((link) => link.isReady)) return links.some(({ toCome }) => !toCome.isEmpty) ? 'wait' : 'giveUp';
    // A link that is not ready has not compared clocks yet, so its member may have anything.
    if (links.length > 0) return 'wait';
    const mayBeStale = !ledger.exists || (space !== undefined && role === 'member');
    return mayBeStale ? this.#waitForLink(nowMs) : 'giveUp';
  }

  /**
   * Waits if a further link to a member is likely to come. A member's copy of a space closes its links while it is idle,
   * so this demands them, unless a link is being opened already.
   */
  #waitForLink(nowMs: number): NextStep {
    const shares = this.#shares;
    const { memberLinks, role, space } = shares.core;
    if ([...memberLinks].some((link) => !link.isReady)) return 'wait';
    if (space === undefined || role === 'leaf') {
      const isDialling = memberLinks.size === 0 && nowMs < this.#unlinkedMs + CONNECT_MS;
      return isDialling ? 'wait' : 'giveUp';
    }
    space.demand();
    const isExpected = (node: string): boolean =>
      node !== shares.holder && !shares.isLinked(node) && space.isTrusted(node);
    return [...space.listed()].some(isExpected) ? 'wait' : 'giveUp';
  }
}

/** What a `gave` reports of its sender's ledger: the sum of the sender's own lines, and the sum of all takes. */
type Sums = Pick<Gave, 'written' | 'taken'>;

/** With these sums, the peer waits for no records. */
const NO_SUMS: Sums = { written: 0, taken: 0 };

function newWant(fields: NewWant, deadlineMs: number): Want {
  return { ...fields, state: 'lacking', deadlineMs, asks: [], retryMs: 0, volumeBefore: 0n };
}

/**
 * Whether the caller of an own want seems to have gone. The deadline of a `held` want includes `HOLD_MS`. Any other want
 * stays that long after its deadline, so that the caller can collect the outcome.
 */
const isAbandoned = ({ state, deadlineMs }: Want, nowMs: number): boolean =>
  nowMs >= deadlineMs + (state === 'held' ? 0 : HOLD_MS);

/** Whether the node has started the want, or has passed it to this replica. */
const hasComeFrom = ({ origin, asker }: Want, node: string): boolean =>
  node === origin || node === asker?.link.info?.node;

/** Whether the current attempt has asked on this link, with this number of hops. */
const wasAsked = ({ asks }: Want, link: Link, hops: number): boolean =>
  asks.some((ask) => ask.link === link && ask.hops === hops);

/** Whether the peer has answered, and this ledger shows the gifts and takes that the peer's ledger had then. */
const isComplete = ({ link, answer }: Ask, ledger: Ledger): boolean =>
  answer !== undefined && ledger.writtenBy(nodeOf(link)) >= answer.written && ledger.taken >= answer.taken;

/** Returns the part of the stock that is not in this holder's share. */
const amountOutside = (holder: string, ledger: Ledger): number => clamped(ledger.amount - ledger.shareOf(holder));

const isToLeaf = (link: Link): boolean => link.info?.role === 'leaf';

const byAge = (a: Want, b: Want): number =>
  a.sinceMs - b.sinceMs || (a.origin < b.origin ? -1 : Number(a.origin > b.origin));

type LinkOrder = (a: Link, b: Link) => number;

function richestFirst(ledger: Ledger): LinkOrder {
  return (a, b) => Number(ledger.shareOf(nodeOf(b)) - ledger.shareOf(nodeOf(a)));
}

/** Members come before leaves, which may have reserved their shares. Within each role, the richest comes first. */
function inAskingOrder(ledger: Ledger): LinkOrder {
  const byShare = richestFirst(ledger);
  return (a, b) => Number(isToLeaf(a)) - Number(isToLeaf(b)) || byShare(a, b);
}
