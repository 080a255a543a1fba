/**
 * The keeper of a replica's shares of stocks (crdts/stocks/stock-ledger.ts). It passes the replica's events on:
 *
 *     escrow-requests.ts      fetches shares for takes, and gives them to peers that ask
 *     refills.ts    fetches shares for the standing reserves of a leaf
 *     reviews.ts    evens out, returns and hands over shares in the background
 *
 * Only a member has the parts in `MemberStocks`. Its role (role.ts) creates them, so that a web page does not load them.
 *
 * A stock is identified by `map`, the path of the map that stores it. A *line* is one counter of its ledger, such as
 * "what A has given to B" (crdts/stocks/stock-path.ts). There, A is the line's `writer`, and B is its `other`.
 *
 * The keeper itself decides when all stocks must be reviewed, and when a stock is *fenced*.
 *
 * ⚑ stock-fence: a replica spends nothing while it may lack lines that it has written itself. Suppose that a leaf is
 * given one item, sells it, and evicts the stock. Later it fetches the stock again. If the gift arrives before the leaf's
 * own take, the leaf seems to have the item still. So the keeper fences:
 *
 * - every stock, when the replica has lost events, as after a repair or a rollback. A restore stores that fence too.
 * - one stock, when a leaf or a copy of a space sees it for the first time before it has caught up. The replica may have
 *   evicted or erased that stock.
 *
 * Fences are stored. They all end when the replica has caught up with a member, and lacks none of its own events.
 *
 * Known limit: a rolled-back or cloned disk cannot know that before it meets a peer.
 */
import { gapsIn } from '../../../../crdts/causality/clock.ts';
import { type Edit, isCorruptionError } from '../../../../crdts/engine/engine.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import type { StoredRecord } from '../../../../crdts/records/record.ts';
import type { Ledger } from '../../../../crdts/stocks/stock-ledger.ts';
import { stockRecordAt } from '../../../../crdts/stocks/stock-path.ts';
import type { Now } from '../../protocol/terms.ts';
import type { Core } from '../../sync/core.ts';
import type { Link } from '../../sync/link.ts';
import { EscrowRpcs } from './escrow-rpcs.ts';
import type { StockStatus } from './audits.ts';
import type { ShareholderRpcs } from './shareholder-rpcs.ts';
import { RequestRouter } from './request-router.ts';
import type { Reclaims } from './reclaims.ts';
import { Refills } from './refills.ts';
import { type MemberReviews, Reviews } from './reviews.ts';
import { nodeOf, poorestOf, type Shares } from './shares.ts';
import { EVERY_STOCK } from './stock-index.ts';
import type { Stopping } from './stopping.ts';
import { EscrowRequests } from './escrow-requests.ts';

/** The parts of the keeper that only a member has. */
export interface MemberStocks extends MemberReviews {
  /** Asks holders directly for the share that a want lacks. */
  readonly shareholderRpcs: ShareholderRpcs;
  /** Takes over the shares of a lost holder. */
  readonly reclaims: Reclaims;
  /** Finds members that take the shares when this member closes. */
  readonly stopping: Stopping;
}

export interface KeeperParts {
  readonly shares: Shares;
  /** Returns undefined on a leaf. The role is created after the keeper, so the constructor must not call this. */
  readonly ofMember: () => MemberStocks | undefined;
  readonly now: () => Now;
  /** Gives the replica the actor under which it writes, if it has none yet. */
  readonly ensureActor: () => void;
}

export class ShareKeeper {
  readonly rpcs: EscrowRpcs;
  readonly requests: EscrowRequests;
  readonly reviews: Reviews;
  readonly #parts: KeeperParts;
  readonly #core: Core;
  readonly #shares: Shares;
  readonly #router: RequestRouter;
  readonly #refills: Refills;
  /** The members with which this replica has caught up since it started or last lost events. See `#caughtUpFallCount`. */
  readonly #caughtUp = new Set<string>();
  /** `Engine.fallCount` when `#caughtUp` was last added to. If the clock has shrunk since then, that set is void. */
  #caughtUpFallCount = 0;
  /** Whether events were lost in this run. They may include whole stocks, which are fenced when they come back. */
  #hasLost = false;
  /** Counts the changes that have scheduled the review of a stock: of a record, of a reservation, or the end of its wants. */
  #changeCount = 0;
  /** By member: `#changeCount` when its link closed. `closed` decides whether a member gets an entry. */
  readonly #changeCountAtClose = new Map<string, number>();
  /** A fingerprint of the members for which all stocks were last reviewed. See `#reviewIfMembersChanged`. */
  #reviewedMembers = '';
  /** Whether the membership table may have changed since `#reviewedMembers` was computed. */
  #isTableChanged = true;

  constructor(parts: KeeperParts) {
    this.#parts = parts;
    this.#core = parts.shares.core;
    this.#shares = parts.shares;
    this.rpcs = new EscrowRpcs(this.#shares);
    this.#router = new RequestRouter(
      this.#shares,
      this.rpcs,
      () => parts.ofMember()?.shareholderRpcs,
      parts.now().monoMs,
    );
    this.#refills = new Refills(this.#shares, this.rpcs);
    this.requests = new EscrowRequests(this.#shares, this.#router, (map) => this.#schedule(map));
    this.reviews = new Reviews(this.#shares, this.requests, this.#refills, parts.ofMember);
  }

  /** Undefined on a leaf. */
  get reclaims(): Reclaims | undefined {
    return this.#parts.ofMember()?.reclaims;
  }

  /** Undefined on a leaf. */
  get stopping(): Stopping | undefined {
    return this.#parts.ofMember()?.stopping;
  }

  // ---------------------------------------------------------------- for handles

  /** The id under which this replica holds its shares. */
  get shareholder(): string {
    return this.#shares.self;
  }

  /** False while the first event of a leaf may still give it another id (own-writer-id.ts). */
  get hasWriter(): boolean {
    return this.#core.engine.actor !== null || this.#core.role === 'member' || this.#core.identity.isKnown;
  }

  /** Settles the id, so that `holder` can be written into the path of a line. */
  takeWriter(): void {
    this.#parts.ensureActor();
  }

  /** Returns the member whose share an addition raises. Undefined if this replica is resident, or no member can take it. */
  receiver(): string | undefined {
    return this.#shares.isResident ? undefined : this.#shares.receivers[0];
  }

  /** The result is valid until the next write. Throws `RecordDamaged`. */
  ledgerOf(map: Path): Ledger {
    return this.#shares.ledgerOf(map);
  }

  isFenced(map: Path): boolean {
    return this.#shares.isFenced(map);
  }

  /** False for a leaf, a member that is leaving, and a member that does not hold the space. */
  get isResident(): boolean {
    return this.#shares.isResident;
  }

  /** Undefined if no review has found a problem. */
  get status(): StockStatus | undefined {
    return this.#parts.ofMember()?.audits.status;
  }

  /** Sets the part of its share that this replica keeps until a take needs it. A leaf refills one that `isStanding`. */
  reserve(map: Path, amount: number, isStanding = false): void {
    const { index } = this.#shares;
    index.reserve(map, { amount, isStanding });
    if (isStanding && amount > 0) {
      // A leaf lists a stock when a line names the leaf. A stock that is sold out may have no such line, but the reserve
      // needs its reviews.
      const isNewlyListed = index.add(map);
      if (isNewlyListed && this.#mayHaveForgotten()) index.fence(map);
    }
    this.#schedule(map);
  }

  // ---------------------------------------------------------------- returning shares

  /** Returns the stocks in which this replica has a share that it could return, at once or when it has caught up. */
  held(): Path[] {
    return this.#listed().filter((map) => this.#hasShareToReturn(map));
  }

  /** A corrupt ledger counts as no share. */
  #hasShareToReturn(map: Path): boolean {
    const shares = this.#shares;
    try {
      return (shares.mayWrite(map) || shares.index.isFenced(map)) && shares.ledgerOf(map).isHeldBy(this.shareholder);
    } catch (error) {
      if (isCorruptionError(error)) return false;
      throw error;
    }
  }

  #listed(): Path[] {
    const { index } = this.#shares;
    return index.isUsed ? index.page('', Number.MAX_SAFE_INTEGER) : [];
  }

  /**
   * Returns the edits that give this replica's share to the poorest connected member, and applies none of them. There are
   * no edits if no member can take the share, or if this replica may not write the stock.
   */
  handOver(map: Path): Edit[] {
    const shares = this.#shares;
    const ledger = shares.ledgerOf(map);
    const receiver = shares.mayWrite(map) ? poorestOf(shares.receivers, ledger) : undefined;
    return receiver === undefined ? [] : ledger.handOver(this.shareholder, receiver);
  }

  /** Call before a leaf that ends returns its shares. Otherwise a standing reserve would fetch its share again. */
  pauseRefills(): void {
    this.#refills.isPaused = true;
  }

  /** Call if the leaf stays after all. Does nothing unless refills are paused. */
  resumeRefills(): void {
    if (!this.#refills.isPaused) return;
    this.#refills.isPaused = false;
    this.reviews.scheduleAll();
  }

  /** Whether a share for a standing reserve may be on its way here. */
  get isRefilling(): boolean {
    return this.#refills.isExpecting;
  }

  /** Gives back the shares of the stocks that a leaf is about to evict. Returns true if the eviction must wait. */
  returnUnless(isKept: (map: Path) => boolean): boolean {
    const shares = this.#shares;
    // A share that arrived after the eviction would never be returned. So no reserve may ask again, and the eviction
    // waits for the shares that are on their way.
    for (const map of this.#listed()) if (!isKept(map)) shares.index.reserve(map, { amount: 0, isStanding: false });
    this.#refills.forgetFinished();
    if (![...this.requests.awaited, ...this.#refills.awaited].every(isKept)) return true;

    // A fence may last as long as a member is away, so a fenced share is left to a reclaim.
    const returned = this.held().filter((map) => !isKept(map) && !this.isFenced(map));
    if (returned.length === 0) return false;
    const gifts = returned.map((map) => this.handOver(map));
    for (const edits of gifts) shares.write(edits, 'given');
    const hasGiven = gifts.some((edits) => edits.length > 0);
    // If no member could take the shares, the eviction waits only while a linked member knows stocks. Such a member will
    // soon take them, but a member of an earlier release never does.
    return hasGiven || shares.memberLinks.length > 0;
  }

  // ---------------------------------------------------------------- closing and leaving

  /** Handles a member's `stopping`. That member is given no more shares unasked, and is not asked for refills. */
  peerStops(link: Link): void {
    this.#shares.stoppingLinks.add(link);
    this.stopping?.answer(link);
  }

  /** Whether a review of all stocks is under way or may be due. A member that is leaving waits for that review. */
  get isHandingOver(): boolean {
    return this.#shares.index.isUsed && (this.#isTableChanged || this.reviews.isPassing);
  }

  /** Whether a copy of a space must stay loaded. A guest copy must not be erased with a share in it. */
  get isWaiting(): boolean {
    if (!this.requests.isIdle || this.reclaims?.isIdle === false) return true;
    if (this.isResident) return false;
    return this.isHandingOver || !this.reviews.isIdle || this.#isOwing;
  }

  get #isOwing(): boolean {
    return this.#parts.ofMember()?.balancer.isOwing === true;
  }

  // ---------------------------------------------------------------- events

  /** Call for every change to a record that is not a system record. */
  changed(path: Path, before: StoredRecord, after: StoredRecord): void {
    const record = stockRecordAt(path);
    if (record === null) return;
    const { map, line } = record;
    const shares = this.#shares;
    const { role, space } = this.#core;
    shares.changed(map, path);

    const isEvicted = role === 'leaf' && !this.#core.isHeldHere(path);
    if (isEvicted) return shares.index.delete(map);
    // The flag of a generation creates or deletes the stock, and names no holder.
    if (line === null) return this.#schedule(map);
    if (role === 'leaf' && line.writer !== this.shareholder && line.other !== this.shareholder) {
      // The line is between other holders. Unless it is a take, the members may now have what a standing reserve lacks.
      if (line.sign !== '-' && shares.index.reservationOf(map).isStanding) this.#schedule(map);
      return;
    }

    // Lines only grow, so a line that vanishes is a loss. For example, a leaf drops a record with a withheld write, and
    // fetches the record again.
    const hasVanished = after.entries.length === 0 && before.entries.some(({ kind }) => kind === 'live');
    if (hasVanished) this.lost();
    this.#schedule(map);
    // Until the review, this member may hold what a replaced one had sold or given away.
    const isOfReplaced =
      role === 'member' &&
      line.writer !== this.shareholder &&
      [line.writer, line.other].some((each) => shares.successorOf(each) !== undefined);
    if (isOfReplaced) this.reviews.hurry(this.#parts.now().monoMs);
    // A leaving member waits only for reviews of all stocks, so a late gift must schedule one of those.
    const isLateGift =
      role === 'member' && space === undefined && line.other === this.shareholder && !shares.isResident;
    if (isLateGift) this.reviews.scheduleAll();
    if (before.entries.length === 0) this.#lineAppeared(map, after);
  }

  /** Lists the stock. If the stock is new here and this run has not written the line, the stock may need a fence. */
  #lineAppeared(map: Path, { entries }: StoredRecord): void {
    const { index } = this.#shares;
    const isNewlyListed = index.add(map);
    if (!isNewlyListed) return;
    const isReceived = entries.some(({ actor }) => actor !== this.#core.engine.actor);
    if (isReceived && this.#mayHaveForgotten()) index.fence(map);
  }

  #schedule(map: Path): void {
    this.#changeCount++;
    this.reviews.schedule(map, this.#parts.now().monoMs);
  }

  /** Call when a link has become ready. A member on the other side may need shares, or can take those that are owed. */
  ready(link: Link): void {
    this.stopping?.ready(link);
    if (link.info?.role !== 'member') return;
    const isUnchanged = this.#changeCountAtClose.get(nodeOf(link)) === this.#changeCount;
    if (!isUnchanged || this.#isOwing) this.reviews.scheduleAll();
  }

  /**
   * Call when a link has closed. Links to members close and open again, for example in an idle space. If no review is due
   * now, and no stock changes until the member is back, `ready` does not review all stocks again.
   */
  closed(link: Link): void {
    if (link.info?.role !== 'member') return;
    this.#router.unlinked(this.#parts.now().monoMs);
    const isReviewed = link.isAsked && link.info.keepsStocks && this.reviews.isIdle;
    if (isReviewed) this.#changeCountAtClose.set(nodeOf(link), this.#changeCount);
    else this.#changeCountAtClose.delete(nodeOf(link));
  }

  /** Call when the membership table has changed. The next `tick` finds out whether that matters to stocks. */
  tableChanged(): void {
    this.#isTableChanged = true;
  }

  // ---------------------------------------------------------------- fences

  /** Call when this replica finds that it has lost events. Fences every stock. */
  lost(): void {
    this.#hasLost = true;
    this.#caughtUp.clear();
    this.#shares.forget();
    this.#shares.index.fence(EVERY_STOCK);
  }

  /** Call when this replica has everything that the link's peer has. */
  caughtUp(link: Link): void {
    const { engine, role, space } = this.#core;
    if (link.info?.role !== 'member') return;
    if (role === 'member' && space?.isTrusted(nodeOf(link)) === false) return;
    if (this.#hasClockShrunk) this.#caughtUp.clear();
    this.#caughtUpFallCount = engine.fallCount;
    this.#caughtUp.add(nodeOf(link));
  }

  /** Whether the clock has shrunk since `#caughtUp` was last added to. */
  get #hasClockShrunk(): boolean {
    return this.#caughtUpFallCount !== this.#core.engine.fallCount;
  }

  /** Whether a stock that seems new to this replica may have lines that the replica once wrote and no longer has. */
  #mayHaveForgotten(): boolean {
    const { holders, role, space } = this.#core;
    // A leaf evicts stocks, and a copy of a space may have been erased. Any other replica forgets only by losing events.
    const canForget = role === 'leaf' || this.#hasLost || (space !== undefined && holders.isBehind());
    return canForget && !this.#hasAllOwnEvents();
  }

  /** Whether this replica has all of its own events that any member has, as far as it can tell. */
  #hasAllOwnEvents(): boolean {
    const { engine, holders, identity, memberLinks, role, space } = this.#core;
    const otherMembers = [...holders.listed()].filter((node) => node !== identity.node);
    // The only member has nobody to catch up with. A guest copy without listed holders does not count as that member.
    if (role === 'member' && otherMembers.length === 0) return space?.isGuest() !== true;
    if (this.#caughtUp.size === 0 || this.#hasClockShrunk) return false;
    const hasMoreOwnEvents = ({ peer }: Link): boolean =>
      [...peer.ahead.actors()].some((actor) => identity.isOwn(actor));
    if ([...memberLinks].some(hasMoreOwnEvents)) return false;
    // A leaf may have sent a take to member A, evicted the stock, and caught up with member B, which lacks the take. That
    // leaves a gap in one of the leaf's ended runs. The leaf must then catch up with every member.
    const runs = identity.nodes().get(identity.node)?.runs ?? [];
    const hasGap = runs.some(({ actor, ended }) => ended > 0 && gapsIn(engine.clock, actor, 1, ended).length > 0);
    return !hasGap || otherMembers.every((node) => this.#caughtUp.has(node));
  }

  #liftFencesIfCaughtUp(): void {
    // The last events may have come by pushes, without a round that would have called `caughtUp`.
    for (const link of this.#core.memberLinks) if (link.isReady && link.peer.ahead.isEmpty) this.caughtUp(link);
    if (!this.#hasAllOwnEvents()) return;
    this.#shares.index.liftFences();
    // The reviews of fenced stocks have moved no shares.
    this.reviews.scheduleAll();
  }

  // ---------------------------------------------------------------- progress

  /** Does the work that callers and peers wait for. Fences come first, so that wants can use the shares behind them. */
  advance(now: Now): void {
    if (this.#shares.index.hasFences) this.#liftFencesIfCaughtUp();
    if (!this.requests.isIdle) this.requests.advance(now);
    if (this.reclaims?.isIdle === false) this.reclaims.advance(now);
  }

  /** Does a slice of the background work. */
  tick(now: Now): void {
    if (this.#isTableChanged && this.#shares.index.isUsed) this.#reviewIfMembersChanged();
    this.reviews.tick(now);
  }

  /** The table also changes for reasons that move no share, such as a new leaf. Those leave the fingerprint as it is. */
  #reviewIfMembersChanged(): void {
    const shares = this.#shares;
    const statuses = [...this.#core.holders.listed()].sort().map((node) => node + shares.entryOf(node)?.status);
    const fingerprint = [this.shareholder, shares.isResident, this.#core.identity.isReturning, ...statuses].join();
    if (fingerprint !== this.#reviewedMembers) this.reviews.scheduleAll();
    this.#reviewedMembers = fingerprint;
    this.#isTableChanged = false;
  }

  /** Returns the monotonic time at which `tick` or `advance` is due. */
  nextMs({ monoMs }: Now): number {
    if (this.#isTableChanged && this.#shares.index.isUsed) return monoMs;
    const reclaimsMs = this.reclaims?.nextMs() ?? Number.POSITIVE_INFINITY;
    return Math.min(this.reviews.nextMs(monoMs), this.requests.nextMs(), reclaimsMs);
  }
}
