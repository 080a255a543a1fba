/**
 * Manages one replica's shares of all stocks. Read this file first in this folder.
 *
 * A *stock* is a counter that never falls below zero: a bounded counter with escrow (Balegas et al., 2015). Its amount
 * is divided into *shares*. Each share is held in escrow by one replica, its *shareholder*, which may spend it without
 * asking anybody. The stock's *ledger* (crdts/stocks/stock-ledger.ts) is a set of grow-only counters, called *lines*,
 * such as "what A has given to B". In that line, A is the `writer` and B is the `other`. Throughout this folder, a
 * stock is identified by `map`, the path of the map that stores its ledger.
 *
 * Nothing is sold twice as long as each replica spends only its own share. This folder moves the shares to the replicas
 * that need them, so that a take succeeds when items are left. For example, with the members A, B and C, and a leaf L:
 *
 *                                                                    A    B    C    L
 *     A adds 30 teapots.                                            30    0    0    0
 *     200 ms later, A reviews the stock and evens out the shares.   10   10   10    0
 *     L needs 12 and asks A, which gives all that it has.            0   10   10   10
 *     A asks B for the other 2, and passes them on.                  0    8   10   12
 *     L takes 12.                                                    0    8   10    0
 *     C, now the richest member, reviews the stock.                  4    8    6    0
 *
 * The manager passes the replica's events on to three parts:
 *
 *     escrow-requests.ts   fetches shares for takes that wait, and gives shares to peers that request them
 *     refills.ts           refills a leaf's standing reserves: the shares that it keeps in order to sell offline
 *     reviews.ts           evens out, returns and hands over shares in the background
 *
 * Only a member has the further parts in `MemberStocks`. Its role (../member-role.ts) creates them, so that a web page
 * does not load their code.
 *
 * The manager itself decides when all stocks must be reviewed, and when a stock is *fenced*, which means that this
 * replica must not use its share of it.
 *
 * ⚑ stock-fence: a replica spends nothing while it may lack lines that it has written itself. Suppose that a leaf is
 * given one item, sells it, and evicts the stock. Later it fetches the stock again. If the gift arrives before the
 * leaf's own take, the leaf seems to have the item still, and could sell it a second time. So the manager fences:
 *
 * - every stock, when the replica has lost events, as after a repair or a rollback. A restore from a backup stores the
 *   same fence.
 * - one stock, when a leaf or a member's copy of a named space sees it for the first time before it has caught up. The
 *   replica may have held that stock before, and evicted or erased it.
 *
 * Fences are stored, so they survive a restart. They all end when the replica has caught up with a member, and lacks
 * none of its own events.
 *
 * Known limit: a replica whose disk was rolled back or cloned cannot know that before it meets a peer. Until then, it
 * can spend its share a second time.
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

/** The parts of the share manager that only a member has. */
export interface MemberStocks extends MemberReviews {
  /** Asks shareholders directly for the amount that a request for escrow lacks. */
  readonly shareholderRpcs: ShareholderRpcs;
  /** Takes over the shares of a replica that is lost. */
  readonly reclaims: Reclaims;
  /** Finds members that take the shares when this member closes. */
  readonly stopping: Stopping;
}

export interface ShareManagerParts {
  readonly shares: Shares;
  /** Returns undefined on a leaf. The role is created after the manager, so the constructor must not call this. */
  readonly ofMember: () => MemberStocks | undefined;
  readonly now: () => Now;
  /** Gives the replica the actor under which it writes, if it has none yet. */
  readonly ensureActor: () => void;
}

export class ShareManager {
  readonly rpcs: EscrowRpcs;
  readonly requests: EscrowRequests;
  readonly reviews: Reviews;
  readonly #parts: ShareManagerParts;
  readonly #core: Core;
  readonly #shares: Shares;
  readonly #router: RequestRouter;
  readonly #refills: Refills;
  /**
   * The members with which this replica has caught up since it started, or since it last lost events. The set is valid
   * only as long as `#caughtUpFallCount` is current.
   */
  readonly #caughtUp = new Set<string>();
  /**
   * The value of `Engine.fallCount` when a member was last added to `#caughtUp`. The engine counts how often its clock
   * has shrunk. If the count has risen since, this replica has lost events and must catch up again.
   */
  #caughtUpFallCount = 0;
  /**
   * Whether this replica has lost events in this run. It may have lost whole stocks, which need a fence when they come
   * back.
   */
  #hasLost = false;
  /**
   * Counts the changes that have scheduled the review of a stock: a changed record, a changed reservation, or the end
   * of the stock's last request for escrow.
   */
  #changeCount = 0;
  /**
   * For each member, the value of `#changeCount` when its link closed. `closed` explains which members get an entry.
   */
  readonly #changeCountAtClose = new Map<string, number>();
  /** A fingerprint of the membership at the last review of all stocks. See `#reviewIfMembersChanged`. */
  #reviewedMembers = '';
  /** Whether the membership table may have changed since `#reviewedMembers` was computed. */
  #isTableChanged = true;

  constructor(parts: ShareManagerParts) {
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

  /**
   * Whether `shareholder` is final. A leaf's first event may still give it another node id
   * (../leaves/own-writer-id.ts).
   */
  get hasWriter(): boolean {
    return this.#core.engine.actor !== null || this.#core.role === 'member' || this.#core.identity.isKnown;
  }

  /** Makes this replica's id final, so that `shareholder` can be written into the path of a line. */
  takeWriter(): void {
    this.#parts.ensureActor();
  }

  /**
   * Returns the member that gets the amount of an addition, because only resident members are meant to accumulate
   * shares. Returns undefined if this replica keeps the amount: it is resident itself, or no member can take it.
   */
  receiver(): string | undefined {
    return this.#shares.isResident ? undefined : this.#shares.receivers[0];
  }

  /** Returns the stock's cached ledger, which is valid until the next write. Throws `RecordDamaged`. */
  ledgerOf(map: Path): Ledger {
    return this.#shares.ledgerOf(map);
  }

  /** Whether this replica must not use its share of the stock. See `Shares.isFenced`. */
  isFenced(map: Path): boolean {
    return this.#shares.isFenced(map);
  }

  /** Whether this replica is a member that holds the space and is not leaving. See `Shares.isResident`. */
  get isResident(): boolean {
    return this.#shares.isResident;
  }

  /**
   * The numbers of stocks that need an operator's attention. Undefined on a leaf, and if no review has found a problem.
   */
  get status(): StockStatus | undefined {
    return this.#parts.ofMember()?.audits.status;
  }

  /**
   * Sets this replica's *reservation*: the part of its share that reviews do not give away. An amount of 0 ends it.
   * This call does not fetch the amount. If the reservation `isStanding`, a leaf's reviews refill it as it is used up.
   */
  reserve(map: Path, amount: number, isStanding = false): void {
    const { index } = this.#shares;
    index.reserve(map, { amount, isStanding });
    if (isStanding && amount > 0) {
      // A leaf normally adds a stock to its index when a line names the leaf. A stock that is sold out may have no such
      // line. It must be in the index all the same, because the reviews of the indexed stocks refill the reserve.
      const isNewlyListed = index.add(map);
      if (isNewlyListed && this.#mayHaveForgotten()) index.fence(map);
    }
    this.#schedule(map);
  }

  // ---------------------------------------------------------------- returning shares

  /**
   * Returns the stocks in which this replica has a share that it could give back, either now or once its fence has
   * ended.
   */
  held(): Path[] {
    return this.#listed().filter((map) => this.#hasShareToReturn(map));
  }

  /** Returns false for a corrupt ledger, because the share cannot be computed. */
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
   * Returns the edits that give this replica's share to the poorest connected member, without applying them. There are
   * no edits if no member can take the share, or if this replica may not write the stock.
   */
  handOver(map: Path): Edit[] {
    const shares = this.#shares;
    const ledger = shares.ledgerOf(map);
    const receiver = shares.mayWrite(map) ? poorestOf(shares.receivers, ledger) : undefined;
    return receiver === undefined ? [] : ledger.handOver(this.shareholder, receiver);
  }

  /**
   * Call before a leaf gives its shares back for good, as at `destroy`. Otherwise its standing reserves would fetch the
   * shares again.
   */
  pauseRefills(): void {
    this.#refills.isPaused = true;
  }

  /** Call if the leaf keeps running after `pauseRefills`. Does nothing unless refills are paused. */
  resumeRefills(): void {
    if (!this.#refills.isPaused) return;
    this.#refills.isPaused = false;
    this.reviews.scheduleAll();
  }

  /** Whether a share for a standing reserve may be on its way here. */
  get isRefilling(): boolean {
    return this.#refills.isExpecting;
  }

  /**
   * Gives back the shares of the stocks that a leaf is about to evict, which are those for which `isKept` is false. It
   * also ends their reservations. Returns true if the eviction must wait. The caller then tries again later.
   */
  returnUnless(isKept: (map: Path) => boolean): boolean {
    const shares = this.#shares;
    // A share that arrived after the eviction would never be given back. So the reservations end first, which stops
    // further refills, and the eviction waits for the shares that are already on their way.
    for (const map of this.#listed()) if (!isKept(map)) shares.index.reserve(map, { amount: 0, isStanding: false });
    this.#refills.forgetFinished();
    if (![...this.requests.awaited, ...this.#refills.awaited].every(isKept)) return true;

    // The eviction does not wait for a fenced share, because a fence may last as long as a member is away. An operator
    // has to reclaim that share.
    const returned = this.held().filter((map) => !isKept(map) && !this.isFenced(map));
    if (returned.length === 0) return false;
    const gifts = returned.map((map) => this.handOver(map));
    for (const edits of gifts) shares.write(edits, 'given');
    const hasGiven = gifts.some((edits) => edits.length > 0);
    // If no member could take the shares, the eviction waits only while a member is linked, which will soon take them.
    return hasGiven || shares.memberLinks.length > 0;
  }

  // ---------------------------------------------------------------- closing and leaving

  /**
   * Handles the message `stopping`, by which a member says that it is about to close. From now on, that member gets
   * only the shares that it requests, and is not asked for refills.
   */
  peerStops(link: Link): void {
    this.#shares.stoppingLinks.add(link);
    this.stopping?.answer(link);
  }

  /**
   * Whether a review of all stocks is under way or may be due. A member that is leaving the cluster waits for that
   * review, because the review gives its shares away.
   */
  get isHandingOver(): boolean {
    return this.#shares.index.isUsed && (this.#isTableChanged || this.reviews.isPassing);
  }

  /**
   * Whether this copy of a named space must stay loaded, because work on its stocks is unfinished. A guest copy also
   * stays until it has given its shares back, because they would be stranded if it were erased.
   */
  get isWaiting(): boolean {
    if (!this.requests.isIdle || this.reclaims?.isIdle === false) return true;
    if (this.isResident) return false;
    return this.isHandingOver || !this.reviews.isIdle || this.#isOwing;
  }

  get #isOwing(): boolean {
    return this.#parts.ofMember()?.balancer.isOwing === true;
  }

  // ---------------------------------------------------------------- events

  /** Call for each record of a row that was deleted or restored. That closes or opens its stocks. */
  coverChanged(path: Path): void {
    const record = stockRecordAt(path);
    if (record?.line !== null) return;
    this.#shares.changed(record.map, path);
    if (this.#core.role === 'member' || this.#core.isHeldHere(path)) this.#schedule(record.map);
  }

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
    // A record that is not a line is the flag of a generation, which creates or deletes the stock. It names no
    // shareholder, so the checks below do not apply.
    if (line === null) return this.#schedule(map);
    if (role === 'leaf' && line.writer !== this.shareholder && line.other !== this.shareholder) {
      // The line concerns only other shareholders, so this leaf's share is unchanged. But unless the line is a take,
      // the members may now have the amount that a standing reserve lacks.
      if (line.sign !== '-' && shares.index.reservationOf(map).isStanding) this.#schedule(map);
      return;
    }

    // Lines only grow, so if a line vanishes, this replica has lost events. For example, a leaf drops a record that has
    // a withheld write (one that is blocked by a lost permission), and fetches the record again.
    const hasVanished = after.entries.length === 0 && before.entries.some(({ kind }) => kind === 'live');
    if (hasVanished) this.lost();
    this.#schedule(map);
    // The line concerns a member that a restore has replaced (succession.ts). This member's share may include items
    // that the replaced one had already sold or given away. The review corrects that, so it must not be delayed.
    const isOfReplaced =
      role === 'member' &&
      line.writer !== this.shareholder &&
      [line.writer, line.other].some((each) => shares.successorOf(each) !== undefined);
    if (isOfReplaced) this.reviews.hurry(this.#parts.now().monoMs);
    // A member that is leaving waits only for reviews of all stocks (`isHandingOver`). So a gift that arrives late must
    // schedule such a review, or the member could leave with the gift.
    const isLateGift =
      role === 'member' && space === undefined && line.other === this.shareholder && !shares.isResident;
    if (isLateGift) this.reviews.scheduleAll();
    if (before.entries.length === 0) this.#lineAppeared(map, after);
  }

  /**
   * Adds the stock to the index. If the stock is new here and the line was not written in this run, the replica may be
   * fetching a stock that it has held before. The stock then needs a fence.
   */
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

  /**
   * Call when a link has become ready. If the peer is a member, all stocks are reviewed, because that member may need
   * shares, or can take the shares that this replica could not give back.
   */
  ready(link: Link): void {
    this.stopping?.ready(link);
    if (link.info?.role !== 'member') return;
    const isUnchanged = this.#changeCountAtClose.get(nodeOf(link)) === this.#changeCount;
    if (!isUnchanged || this.#isOwing) this.reviews.scheduleAll();
  }

  /**
   * Call when a link has closed. Links to members often close and open again, for example in an idle space, and
   * reviewing all stocks each time would be wasteful. So if no review is due now, this remembers `#changeCount`. If no
   * stock changes until the member is back, `ready` skips the review.
   */
  closed(link: Link): void {
    if (link.info?.role !== 'member') return;
    this.#router.unlinked(this.#parts.now().monoMs);
    const isReviewed = link.isAsked && this.reviews.isIdle;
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

  /**
   * Call when this replica has all events that the link's peer has. Only a member counts, and between the members of a
   * named space only a trusted one.
   */
  caughtUp(link: Link): void {
    const { engine, role, space } = this.#core;
    if (link.info?.role !== 'member') return;
    if (role === 'member' && space?.isTrusted(nodeOf(link)) === false) return;
    if (this.#hasClockShrunk) this.#caughtUp.clear();
    this.#caughtUpFallCount = engine.fallCount;
    this.#caughtUp.add(nodeOf(link));
  }

  /** Whether this replica's clock has lost events since a member was last added to `#caughtUp`. */
  get #hasClockShrunk(): boolean {
    return this.#caughtUpFallCount !== this.#core.engine.fallCount;
  }

  /** Whether a stock that seems new to this replica may have lines that the replica once wrote and no longer has. */
  #mayHaveForgotten(): boolean {
    const { holders, role, space } = this.#core;
    // A leaf evicts stocks, and a member's copy of a named space may have been erased and created again. Any other
    // replica forgets a stock only by losing events.
    const canForget = role === 'leaf' || this.#hasLost || (space !== undefined && holders.isBehind());
    return canForget && !this.#hasAllOwnEvents();
  }

  /** Whether this replica has all of its own events that any member has, as far as it can tell. */
  #hasAllOwnEvents(): boolean {
    const { engine, holders, identity, memberLinks, role, space } = this.#core;
    const otherMembers = [...holders.listed()].filter((node) => node !== identity.node);
    // A member that is alone has nobody to catch up with. A guest copy that knows of no holder is not alone, because
    // the data of its space is on other members.
    if (role === 'member' && otherMembers.length === 0) return space?.isGuest() !== true;
    if (this.#caughtUp.size === 0 || this.#hasClockShrunk) return false;
    const hasMoreOwnEvents = ({ peer }: Link): boolean =>
      [...peer.ahead.actors()].some((actor) => identity.isOwn(actor));
    if ([...memberLinks].some(hasMoreOwnEvents)) return false;
    // One member is not always enough. A leaf may have sent a take to member A, evicted the stock, and caught up with
    // member B, which lacks the take. The leaf's clock then has a gap among the events of one of its earlier runs. With
    // such a gap, the leaf must catch up with every member.
    const runs = identity.nodes().get(identity.node)?.runs ?? [];
    const hasGap = runs.some(({ actor, ended }) => ended > 0 && gapsIn(engine.clock, actor, 1, ended).length > 0);
    return !hasGap || otherMembers.every((node) => this.#caughtUp.has(node));
  }

  #liftFencesIfCaughtUp(): void {
    // The last missing events may have arrived by pushes. No anti-entropy round has then called `caughtUp`.
    for (const link of this.#core.memberLinks) if (link.isReady && link.peer.ahead.isEmpty) this.caughtUp(link);
    if (!this.#hasAllOwnEvents()) return;
    this.#shares.index.liftFences();
    // Reviews could not move the shares of fenced stocks, so they must be repeated.
    this.reviews.scheduleAll();
  }

  // ---------------------------------------------------------------- progress

  /**
   * Does the work that callers and peers are waiting for. Fences are lifted first, so that the requests for escrow can
   * use the shares that were fenced.
   */
  advance(now: Now): void {
    if (this.#shares.index.hasFences) this.#liftFencesIfCaughtUp();
    if (!this.requests.isIdle) this.requests.advance(now);
    if (this.reclaims?.isIdle === false) this.reclaims.advance(now);
  }

  /** Does one slice of the background work, which is the reviews. */
  tick(now: Now): void {
    if (this.#isTableChanged && this.#shares.index.isUsed) this.#reviewIfMembersChanged();
    this.reviews.tick(now);
  }

  /**
   * Reviews all stocks if the membership has changed in a way that can move shares. The table also changes for other
   * reasons, such as a new leaf. Those leave the fingerprint as it is.
   */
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
