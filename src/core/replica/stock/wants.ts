/**
 * Fetches shares from other replicas, and gives them to those that ask. A *want* is one need for an amount: that of a
 * take that waits here, or that of a peer.
 *
 *     leaf ──want──▶ member ──want──▶ a holder that it is linked to
 *                       └─────want──▶ another member ──want──▶ a holder that only this one is linked to
 *
 * Each replica gives what it has at once, passes on what arrives later, and then answers with `gave`. The gift itself is
 * a line of the ledger, and syncs like any record.
 *
 * ⚑ stock-total: a `want` names the total that the line from its receiver to its sender should reach. So a repeated or
 * late one moves nothing more.
 * ⚑ stock-oldest: all replicas order wants by their start, and keep from a want what older ones need. Otherwise two takes
 * of the last items could swap their shares for ever.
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

/** Writes that may wait for shares on one replica. */
export const WAITING_MAX = 1_000;
/** The wants that a member passes on, in all and for one peer. It answers further ones from its own share. */
const RELAYED_MAX = 2_000;
const RELAYED_A_LINK_MAX = 200;
/** From a leaf to its member, to another member, and to that one's leaf. */
const HOPS_MAX = 2;
/** How long a peer's want is pursued, for each hop that it has left. Both together are within a take's default timeout. */
const RELAY_MS_A_HOP = 1_500;
/** A peer that takes longer may be cut off, so the next one is asked too. */
const PATIENCE_MS = 500;
/** The pause before holders are asked again. */
const RETRY_MS = 50;
/** How long after its start or its last link a replica expects a connection. */
const CONNECT_MS = 2_000;
/** How long a fetched share is kept for a caller that never says that it is done, such as a closed tab. */
const HOLD_MS = 2_000;

/** An amount that this replica's share of the stock in `map` must reach. */
export interface Need {
  readonly map: Path;
  readonly amount: number;
}

export interface WantOptions {
  /** When the caller began to wait, by the wall clock. */
  readonly sinceMs: number;
  readonly timeoutMs: number;
  /** A reservation leaves the shares of other leaves alone. */
  readonly isReserving: boolean;
}

interface Ask {
  readonly link: Link;
  readonly hops: number;
  readonly request: number;
  readonly sentMs: number;
  answer?: Gave;
}

interface Want {
  readonly map: Path;
  readonly sinceMs: number;
  readonly origin: string;
  readonly hops: number;
  readonly isReserving: boolean;
  /** The peer that asks. `amount` is then the total of its `want`. */
  readonly asker: { readonly link: Link; readonly request: number } | null;
  readonly amount: number;
  /** `held`: the caller has been told that the share is here. */
  state: 'lacking' | 'ready' | 'held' | HearsayError;
  deadlineMs: number;
  /** The asks of the current attempt, when it may begin, and `Ledger.volume` at its start. */
  asks: Ask[];
  retryMs: number;
  volume: bigint;
}

const byAge = (a: Want, b: Want): number =>
  a.sinceMs - b.sinceMs || (a.origin < b.origin ? -1 : Number(a.origin > b.origin));

export class Wants {
  readonly #shares: Shares;
  /** Called when a stock has no wants left. */
  readonly #ended: (map: Path) => void;
  /** Oldest first. */
  readonly #byStock = new Map<Path, Want[]>();
  readonly #own = new Map<string, readonly Want[]>();
  readonly #asks = new Map<number, Ask>();
  /** The latest ask for each standing reserve. */
  readonly #refills = new Map<Path, Ask>();
  readonly #relayedCounts = new WeakMap<Link, number>();
  #relayedCount = 0;
  #lastRequest = 0;
  #unlinkedMs: number;
  #advancedMs = 0;

  constructor(shares: Shares, nowMs: number, ended: (map: Path) => void) {
    this.#shares = shares;
    this.#unlinkedMs = nowMs;
    this.#ended = ended;
  }

  get isIdle(): boolean {
    return this.#byStock.size === 0 && this.#own.size === 0;
  }

  has(map: Path): boolean {
    return this.#byStock.has(map);
  }

  /** The stocks of which a share may be on its way here. */
  get awaited(): Path[] {
    for (const [map, ask] of this.#refills) if (!this.#isOpen(ask, map)) this.#forgetRefill(map);
    return [...this.#byStock.keys(), ...this.#refills.keys()];
  }

  #isOpen(ask: Ask, map: Path): boolean {
    try {
      return ask.link.state !== 'closed' && !isComplete(ask, this.#shares.ledgerOf(map));
    } catch (error) {
      if (isCorruptionError(error)) return false;
      throw error;
    }
  }

  #forgetRefill(map: Path): void {
    this.#asks.delete(this.#refills.get(map)?.request ?? 0);
    this.#refills.delete(map);
  }

  nextMs(): number {
    return this.isIdle ? Number.POSITIVE_INFINITY : this.#advancedMs + RETRY_MS;
  }

  // ---------------------------------------------------------------- this replica's wants

  /** Replaces the needs of the caller `id`. Throws `Overloaded`. */
  begin(id: string, needs: readonly Need[], { sinceMs, timeoutMs, isReserving }: WantOptions, now: Now): void {
    this.end(id);
    if (this.#own.size >= WAITING_MAX) {
      const text = `${WAITING_MAX} writes are waiting for shares of stock. Await some before taking more.`;
      throw new HearsayError('Overloaded', text, { limit: WAITING_MAX });
    }
    const common = { sinceMs, origin: this.#shares.holder, hops: HOPS_MAX, isReserving, asker: null };
    this.#own.set(
      id,
      needs.map((need) => this.#add({ ...common, ...need }, now.monoMs + timeoutMs)),
    );
  }

  /** Returns true once all shares are here, and keeps them until `end`. Returns the error if one cannot be had. */
  outcomeOf(id: string, { monoMs }: Now): boolean | HearsayError {
    const wants = this.#own.get(id);
    if (wants === undefined) return new HearsayError('Timeout', 'The wait for a share of stock has timed out. Retry.');
    for (const { state } of wants) if (typeof state !== 'string') return state;
    if (wants.some(({ state }) => state === 'lacking')) return false;
    for (const want of wants) Object.assign(want, { state: 'held', deadlineMs: monoMs + HOLD_MS });
    return true;
  }

  /**
   * Asks the richest linked member for what a standing reserve lacks. Nothing waits for the answer, and a take is not held up.
   * A gift brings the next review, which asks for the rest.
   */
  refill(map: Path, lacking: number, { wallMs, monoMs }: Now): void {
    const shares = this.#shares;
    const ledger = shares.ledgerOf(map);
    const amount = Math.min(lacking, clamped(ledger.amount - ledger.shareOf(shares.holder)));
    const [link] = shares.runningLinks.sort((a, b) => Number(ledger.shareOf(nodeOf(b)) - ledger.shareOf(nodeOf(a))));
    if (link === undefined || amount === 0) return;
    const request = this.#send(
      link,
      { map, sinceMs: wallMs, origin: shares.holder, isReserving: true },
      HOPS_MAX,
      amount,
    );
    const ask = { link, hops: HOPS_MAX, request, sentMs: monoMs };
    this.#forgetRefill(map);
    this.#asks.set(request, ask);
    this.#refills.set(map, ask);
  }

  end(id: string): void {
    for (const want of this.#own.get(id) ?? []) this.#remove(want);
    this.#own.delete(id);
  }

  #add(fields: Omit<Want, 'state' | 'deadlineMs' | 'asks' | 'retryMs' | 'volume'>, deadlineMs: number): Want {
    const want: Want = { ...fields, state: 'lacking', deadlineMs, asks: [], retryMs: 0, volume: 0n };
    this.#byStock.set(want.map, [...(this.#byStock.get(want.map) ?? []), want].sort(byAge));
    return want;
  }

  #remove(want: Want): void {
    this.#forgetAsks(want);
    const rest = this.#byStock.get(want.map)?.filter((each) => each !== want) ?? [];
    if (rest.length > 0) this.#byStock.set(want.map, rest);
    else if (this.#byStock.delete(want.map)) this.#ended(want.map);
  }

  #forgetAsks(want: Want): void {
    for (const { request } of want.asks.splice(0)) this.#asks.delete(request);
  }

  // ---------------------------------------------------------------- messages

  /** Throws `Malformed`. */
  asked(link: Link, message: WantMessage, { monoMs }: Now): void {
    const { core } = this.#shares;
    const map = toByteString(message.path);
    refuseUnless(isStockPlace(map), 'the path of a stock');
    const { request, sinceMs, isReserving, total } = message;
    if (!core.isHeldHere(map) || link.rights?.isTrustedFor(map) === false) {
      core.count('stock: want refused');
      return this.#shares.send(link, { type: 'gave', shard: core.engine.shard, request, written: 0, taken: 0 });
    }
    const count = this.#relayedCounts.get(link) ?? 0;
    const mayRelay = core.role === 'member' && count < RELAYED_A_LINK_MAX && this.#relayedCount < RELAYED_MAX;
    const hops = mayRelay ? Math.min(message.hops, HOPS_MAX) : 0;
    this.#countRelayed(link, 1);
    const fields = { map, sinceMs, origin: hex(message.origin), hops, isReserving, amount: total };
    this.#add({ ...fields, asker: { link, request } }, monoMs + hops * RELAY_MS_A_HOP);
  }

  #countRelayed(link: Link, change: number): void {
    this.#relayedCounts.set(link, (this.#relayedCounts.get(link) ?? 0) + change);
    this.#relayedCount += change;
  }

  answered(link: Link, message: Gave): void {
    const ask = this.#asks.get(message.request);
    if (ask?.link === link) ask.answer = message;
  }

  /** Call when a link to a member has closed. */
  unlinked(nowMs: number): void {
    this.#unlinkedMs = nowMs;
  }

  // ---------------------------------------------------------------- progress

  advance({ monoMs }: Now): void {
    this.#advancedMs = monoMs;
    for (const [id, wants] of this.#own)
      if (wants.some(({ state, deadlineMs }) => monoMs >= deadlineMs + (state === 'held' ? 0 : HOLD_MS))) this.end(id);
    for (const [map, wants] of this.#byStock) {
      try {
        this.#advance(map, wants, monoMs);
      } catch (error) {
        if (!(error instanceof HearsayError) || error.code !== 'RecordDamaged') throw error;
        for (const want of this.#byStock.get(map) ?? []) this.#fail(want, error);
      }
    }
  }

  #advance(map: Path, wants: readonly Want[], nowMs: number): void {
    const shares = this.#shares;
    let left = shares.spendableOf(map);
    // What older wants need and do not have yet.
    let claimed = 0;
    for (const want of wants) {
      let { amount } = want;
      if (want.asker !== null) {
        const owed = this.#owedFor(want, want.asker.link);
        const gift = Math.min(owed, Math.max(0, left - claimed));
        if (gift > 0) shares.give(map, nodeOf(want.asker.link), gift);
        left -= gift;
        amount = owed - gift;
        if (amount === 0) {
          this.#answer(want);
          continue;
        }
      } else if (left >= amount) {
        left -= amount;
        if (want.state === 'lacking') want.state = 'ready';
        continue;
      }
      if (want.state !== 'held') {
        want.state = 'lacking';
        if (nowMs >= want.deadlineMs || !this.#pursue(want, amount, claimed + amount - left, nowMs)) {
          this.#fail(want);
          continue;
        }
      }
      claimed += amount;
    }
  }

  #owedFor({ map, amount: total }: Want, link: Link): number {
    if (link.state === 'closed') return 0;
    const ledger = this.#shares.ledgerOf(map);
    const owed = total - clamped(ledger.givenBy(this.#shares.holder, nodeOf(link)));
    return Math.max(0, Math.min(owed, clamped(ledger.amount - ledger.shareOf(nodeOf(link)))));
  }

  #answer(want: Want, ledger: Ledger | null = this.#shares.ledgerOf(want.map)): void {
    const { core, holder } = this.#shares;
    const { link, request } = want.asker as NonNullable<Want['asker']>;
    this.#remove(want);
    this.#countRelayed(link, -1);
    const [written, taken] = ledger === null ? [0, 0] : [clamped(ledger.writtenBy(holder)), clamped(ledger.taken)];
    if (link.state !== 'closed')
      this.#shares.send(link, { type: 'gave', shard: core.engine.shard, request, written, taken });
  }

  #fail(want: Want, corruption?: HearsayError): void {
    if (want.asker !== null) return this.#answer(want, corruption && null);
    want.state = corruption ?? this.#errorOf(want);
    this.#remove(want);
  }

  #errorOf({ map, amount, isReserving }: Want): HearsayError {
    const shares = this.#shares;
    const shortage = shares.ledgerOf(map).shortage(shares.holder, amount, shares.isFenced(map));
    if (shortage.code === 'SoldOut') return shortage;
    const { left, share, holders } = shortage.facts as { left: number; share: number; holders: string[] };
    const { key, fields } = placeOfStock(map);
    const names = holders.map((holder) => shares.entryOf(holder)?.name ?? holder.slice(0, 8)).join(', ');
    const why = shares.isFenced(map)
      ? 'this replica must catch up with a member before it uses its share'
      : `the other ${left - share} are held by replicas that cannot be reached${isReserving ? ' or have reserved them' : ''}: ${names}`;
    const text = `Cannot ${isReserving ? 'reserve' : 'take'} ${amount} of ${JSON.stringify([key, ...fields].join('.'))}: this replica has ${share}, and ${why}.`;
    return new HearsayError('ShareUnreachable', text, shortage.facts);
  }

  /** Asks for what is `lacking`, or waits. Returns false if there is no hope. */
  #pursue(want: Want, amount: number, lacking: number, nowMs: number): boolean {
    const shares = this.#shares;
    const ledger = shares.ledgerOf(want.map);
    // A replica that has just started or is catching up may not know the latest additions.
    if (ledger.amount < amount) return this.#isCatchingUp(ledger, nowMs);
    if (shares.isFenced(want.map)) return shares.memberLinks.length > 0 || this.#isConnecting(nowMs);
    if (nowMs < want.retryMs) return true;
    const open = want.asks.filter((ask) => ask.link.state !== 'closed' && !isComplete(ask, ledger));
    if (open.some(({ sentMs }) => nowMs < sentMs + PATIENCE_MS)) return true;
    if (want.asks.length === 0) want.volume = ledger.volume;
    if (this.#askNext(want, ledger, lacking, nowMs) || open.length > 0) return true;
    // A holder that has kept its share needs it for an older want, or does not know of it yet.
    const isKept = want.asks.some(({ link }) => link.state !== 'closed' && ledger.shareOf(nodeOf(link)) > 0n);
    if (!isKept && ledger.volume === want.volume && !this.#isConnecting(nowMs)) return false;
    this.#forgetAsks(want);
    want.retryMs = nowMs + RETRY_MS;
    return true;
  }

  /** Returns false if everybody has been asked. */
  #askNext(want: Want, ledger: Ledger, lacking: number, nowMs: number): boolean {
    const shares = this.#shares;
    const isOther = (node: string): boolean => node !== want.origin && node !== want.asker?.link.info?.node;
    const isNew = (link: Link, hops: number): boolean =>
      !want.asks.some((ask) => ask.link === link && ask.hops === hops);
    const byShare = (a: Link, b: Link): number =>
      Number(a.info?.role === 'leaf') - Number(b.info?.role === 'leaf') ||
      Number(ledger.shareOf(nodeOf(b)) - ledger.shareOf(nodeOf(a)));
    const holders = ledger.holders.filter(
      (each) => each !== shares.holder && isOther(each) && ledger.shareOf(each) > 0n,
    );
    const ask = (link: Link, hops: number, amount: number): void => this.#ask(want, link, hops, amount, nowMs);
    const isLeaf = shares.core.role === 'leaf';
    let rest = lacking;
    for (const link of isLeaf ? [] : holders.flatMap((each) => shares.linkTo(each) ?? []).sort(byShare)) {
      if (rest <= 0 || !isNew(link, 0) || (want.isReserving && link.info?.role === 'leaf')) continue;
      ask(link, 0, rest);
      rest -= clamped(ledger.shareOf(nodeOf(link)));
    }
    if (rest < lacking) return true;
    if (!isLeaf && (want.hops < HOPS_MAX || holders.every((each) => shares.isLinked(each)))) return false;
    const hops = isLeaf ? HOPS_MAX : HOPS_MAX - 1;
    const [relay] = shares.memberLinks.filter((link) => isOther(nodeOf(link)) && isNew(link, hops)).sort(byShare);
    if (relay !== undefined) ask(relay, hops, lacking);
    return relay !== undefined;
  }

  #ask(want: Want, link: Link, hops: number, amount: number, sentMs: number): void {
    const ask = { link, hops, request: this.#send(link, want, hops, amount), sentMs };
    want.asks.push(ask);
    this.#asks.set(ask.request, ask);
  }

  /** Returns the number of the request. */
  #send(
    link: Link,
    want: Pick<Want, 'map' | 'sinceMs' | 'origin' | 'isReserving'>,
    hops: number,
    amount: number,
  ): number {
    const { core, holder } = this.#shares;
    const { sinceMs, isReserving } = want;
    const request = ++this.#lastRequest;
    const total = clamped(this.#shares.ledgerOf(want.map).givenBy(nodeOf(link), holder) + BigInt(amount));
    const [path, origin] = [fromByteString(want.map), unhex(want.origin)];
    const fields = { request, path, total, sinceMs, origin, hops, isReserving };
    this.#shares.send(link, { type: 'want', shard: core.engine.shard, ...fields });
    core.count('stock: want sent');
    return request;
  }

  #isCatchingUp(ledger: Ledger, nowMs: number): boolean {
    const { holders, memberLinks, role, space } = this.#shares.core;
    if (!holders.isBehind()) return false;
    if ([...memberLinks].some((link) => link.isReady)) return [...memberLinks].some(({ toCome }) => !toCome.isEmpty);
    const mayBeStale = !ledger.exists || (space !== undefined && role === 'member');
    return memberLinks.size > 0 || (mayBeStale && this.#isConnecting(nowMs));
  }

  /** Whether a further link to a member is likely to come. An idle space opens its channels on demand. */
  #isConnecting(nowMs: number): boolean {
    const shares = this.#shares;
    const { memberLinks, role, space } = shares.core;
    if ([...memberLinks].some((link) => !link.isReady)) return true;
    if (space === undefined || role === 'leaf') return memberLinks.size === 0 && nowMs < this.#unlinkedMs + CONNECT_MS;
    space.demand();
    return [...space.listed()].some(
      (node) => node !== shares.holder && !shares.isLinked(node) && space.isTrusted(node),
    );
  }
}

/** Whether the peer has answered, and this ledger shows the gifts and takes that the peer's had. */
const isComplete = ({ link, answer }: Ask, ledger: Ledger): boolean =>
  answer !== undefined && ledger.writtenBy(nodeOf(link)) >= answer.written && ledger.taken >= answer.taken;
