/**
 * The keeper of a replica's shares of stocks (crdts/stocks/stock-ledger.ts). It passes the replica's events on:
 *
 *     wants.ts      fetches shares for takes, and gives them to peers that ask
 *     reviews.ts    evens out, returns and hands over shares in the background
 *     reclaims.ts   takes over the shares of a lost holder
 *
 * ⚑ stock-fence: a replica spends nothing while it may lack lines that it has written itself. That is so after a repair,
 * a restore or a rollback, and for a stock that a leaf or a copy of a space sees for the first time, because it may have evicted or
 * erased it. The fence is stored, and ends when the replica has caught up with a member.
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
import { Reclaims } from './reclaims.ts';
import { poorestOf, Reviews, type StockStatus } from './reviews.ts';
import { nodeOf, Shares, type SharesParts } from './shares.ts';
import { EVERY_STOCK } from './stock-index.ts';
import { Wants } from './wants.ts';

export interface KeeperParts extends SharesParts {
  readonly now: () => Now;
  readonly ensureActor: () => void;
}

export class ShareKeeper {
  readonly wants: Wants;
  readonly reclaims: Reclaims;
  readonly #parts: KeeperParts;
  readonly #core: Core;
  readonly #shares: Shares;
  readonly #reviews: Reviews;
  /** The members with which this replica has caught up since it started or last forgot anything. */
  readonly #caughtUp = new Set<string>();
  #fallCount = 0;
  /** The lost events may include whole stocks, which are fenced when they come back. */
  #hasLost = false;
  #changeCount = 0;
  /** `#changeCount` when the link to each member closed. */
  readonly #unlinkedAt = new Map<string, number>();
  /** Describes the members for which all stocks were last reviewed. */
  #members = '';
  #isTableChanged = true;

  constructor(parts: KeeperParts) {
    this.#parts = parts;
    this.#core = parts.core;
    this.#shares = new Shares(parts);
    this.reclaims = new Reclaims(this.#shares);
    this.wants = new Wants(this.#shares, parts.now().monoMs, (map) => this.#schedule(map));
    this.#reviews = new Reviews(this.#shares, this.wants);
  }

  // ---------------------------------------------------------------- for handles

  get holder(): string {
    return this.#shares.holder;
  }

  /** False while the first event of a leaf may still give it another id (own-writer-id.ts). */
  get hasWriter(): boolean {
    return this.#core.engine.actor !== null || this.#core.role === 'member' || this.#core.identity.isKnown;
  }

  takeWriter(): void {
    this.#parts.ensureActor();
  }

  /** See `StockKeeper.receiver`. */
  receiver(): string | undefined {
    return this.#shares.isResident ? undefined : this.#shares.receivers[0];
  }

  ledgerOf(map: Path): Ledger {
    return this.#shares.ledgerOf(map);
  }

  isFenced(map: Path): boolean {
    return this.#shares.isFenced(map);
  }

  get isResident(): boolean {
    return this.#shares.isResident;
  }

  get status(): StockStatus | undefined {
    return this.#reviews.status;
  }

  /** Sets the part of its share that this replica keeps until a take needs it. A leaf refills one that `isStanding`. */
  reserve(map: Path, amount: number, isStanding = false): void {
    const { index } = this.#shares;
    index.reserve(map, { amount, isStanding });
    // A stock that is sold out has no line that names this leaf.
    if (isStanding && amount > 0 && index.add(map) && this.#mayHaveForgotten()) index.fence(map);
    this.#schedule(map);
  }

  // ---------------------------------------------------------------- returning shares

  /** The stocks in which this replica has a share that it could return, at once or when it has caught up. */
  held(): Path[] {
    const shares = this.#shares;
    return this.#listed().filter((map) => {
      try {
        return (shares.mayWrite(map) || shares.index.isFenced(map)) && shares.ledgerOf(map).isHeldBy(this.holder);
      } catch (error) {
        if (isCorruptionError(error)) return false;
        throw error;
      }
    });
  }

  #listed(): Path[] {
    const { index } = this.#shares;
    return index.isUsed ? index.page('', Number.MAX_SAFE_INTEGER) : [];
  }

  /** Returns the edits that give this replica's share to a connected member, or no edits if none is connected. */
  handOver(map: Path): Edit[] {
    const shares = this.#shares;
    const ledger = shares.ledgerOf(map);
    const receiver = shares.mayWrite(map) ? poorestOf(shares.receivers, ledger) : undefined;
    return receiver === undefined ? [] : ledger.handOver(this.holder, receiver);
  }

  /** Returns the shares of the stocks that a leaf is about to evict. Returns true if the eviction must wait. */
  returnUnless(isKept: (map: Path) => boolean): boolean {
    const { index } = this.#shares;
    // A share that is on its way, or that a reserve asks for again, would arrive after the eviction.
    for (const map of this.#listed()) if (!isKept(map)) index.reserve(map, { amount: 0, isStanding: false });
    this.wants.forgetFinishedRefills();
    if (!this.wants.awaited.every(isKept)) return true;
    // A fence may last as long as a member is away, so such a share is left to a reclaim.
    const returns = this.held().flatMap((map) => (isKept(map) || this.isFenced(map) ? [] : [this.handOver(map)]));
    for (const edits of returns) this.#shares.write(edits, 'given');
    // A member of an earlier release never takes a share. Any other one soon does.
    return returns.some((edits) => edits.length > 0 || this.#shares.memberLinks.length > 0);
  }

  /** Whether a member that closes now could give shares to another one. */
  get canHandOver(): boolean {
    const shares = this.#shares;
    return shares.index.isUsed && shares.isResident && shares.receivers.length > 0;
  }

  /** On a member that closes: asks who stays. Those then get what it has not reserved, including later gifts. */
  beginStop(): void {
    const shares = this.#shares;
    shares.isStopping = true;
    for (const link of shares.links) shares.send(link, { type: 'stopping', shard: this.#core.engine.shard });
  }

  /** Call if the time for the hand-over has run out. */
  abandonStop(): void {
    this.#core.log(
      'warn',
      'the hand-over of stocks has timed out; other members cannot sell the shares that stay here',
      {},
    );
  }

  peerStops(link: Link): void {
    const shares = this.#shares;
    shares.stoppingLinks.add(link);
    if (shares.isResident && !shares.isStopping) shares.send(link, { type: 'staying', shard: this.#core.engine.shard });
  }

  peerStays(link: Link): void {
    const shares = this.#shares;
    if (!shares.isStopping) return;
    const isFirst = shares.receivers.length === 0;
    shares.stayingLinks.add(link);
    if (isFirst) this.#reviews.scheduleAll();
  }

  /** How far a member that closes has got. With `alone`, no other member is linked and running. */
  get stopState(): 'alone' | 'asking' | 'giving' | 'given' {
    const shares = this.#shares;
    if (shares.runningLinks.length === 0) return 'alone';
    if (shares.receivers.length === 0) return 'asking';
    return this.#reviews.isIdle ? 'given' : 'giving';
  }

  /** Whether a member that is leaving has stocks left to review. */
  get isHandingOver(): boolean {
    return this.#shares.index.isUsed && (this.#isTableChanged || this.#reviews.isPassing);
  }

  /** Whether a copy of a space must stay loaded. A guest copy must not be erased with a share in it. */
  get isWaiting(): boolean {
    if (!this.wants.isIdle || !this.reclaims.isIdle) return true;
    return !this.isResident && (this.isHandingOver || !this.#reviews.isIdle || this.#reviews.isOwing);
  }

  // ---------------------------------------------------------------- events

  changed(path: Path, before: StoredRecord, after: StoredRecord): void {
    const record = stockRecordAt(path);
    if (record === null) return;
    const { map, line } = record;
    const shares = this.#shares;
    const { engine, role, space } = this.#core;
    shares.changed(map, path);
    if (role === 'leaf' && !this.#core.isHeldHere(path)) return shares.index.delete(map);
    if (role === 'leaf' && line !== null && line.writer !== this.holder && line.other !== this.holder) {
      // The members may now have what a standing reserve lacks.
      if (line.sign !== '-' && shares.index.reservationOf(map).isStanding) this.#schedule(map);
      return;
    }
    // A leaf drops a record with a withheld write, and fetches it again.
    if (line !== null && after.entries.length === 0 && before.entries.some(({ kind }) => kind === 'live')) this.lost();
    this.#schedule(map);
    // A leaving member waits only for reviews of all stocks, so a late gift must schedule one of those.
    if (role === 'member' && space === undefined && line?.other === this.holder && !shares.isResident)
      this.#reviews.scheduleAll();
    if (line === null || before.entries.length > 0 || !shares.index.add(map)) return;
    if (after.entries.some(({ actor }) => actor !== engine.actor) && this.#mayHaveForgotten()) shares.index.fence(map);
  }

  #schedule(map: Path): void {
    this.#changeCount++;
    this.#reviews.schedule(map, this.#parts.now().monoMs);
  }

  #mayHaveForgotten(): boolean {
    const { holders, role, space } = this.#core;
    return (role === 'leaf' || this.#hasLost || (space !== undefined && holders.isBehind())) && !this.#isWhole();
  }

  /** Whether this replica has all of its own events that any member has. */
  #isWhole(): boolean {
    const { engine, holders, identity, memberLinks, role, space } = this.#core;
    if (this.#fallCount !== engine.fallCount) this.#caughtUp.clear();
    this.#fallCount = engine.fallCount;
    const others = [...holders.listed()].filter((node) => node !== identity.node);
    if (role === 'member' && others.length === 0) return space?.isGuest() !== true;
    if (this.#caughtUp.size === 0) return false;
    if ([...memberLinks].some(({ peer }) => [...peer.ahead.actors()].some((actor) => identity.isOwn(actor))))
      return false;
    // One member may lack what a leaf had sent to another before it evicted it.
    const runs = identity.nodes().get(identity.node)?.runs ?? [];
    const hasGap = runs.some(({ actor, ended }) => ended > 0 && gapsIn(engine.clock, actor, 1, ended).length > 0);
    return !hasGap || others.every((node) => this.#caughtUp.has(node));
  }

  /** Call when this replica finds that it has lost events. */
  lost(): void {
    this.#hasLost = true;
    this.#caughtUp.clear();
    this.#shares.forget();
    this.#shares.index.fence(EVERY_STOCK);
  }

  /** Call when this replica has everything that the link's peer has. */
  caughtUp(link: Link): void {
    const { engine, role, space } = this.#core;
    if (link.info?.role !== 'member' || (role === 'member' && space?.isTrusted(nodeOf(link)) === false)) return;
    if (this.#fallCount !== engine.fallCount) this.#caughtUp.clear();
    this.#fallCount = engine.fallCount;
    this.#caughtUp.add(nodeOf(link));
  }

  ready(link: Link): void {
    if (link.info?.role === 'member' && this.#unlinkedAt.get(nodeOf(link)) !== this.#changeCount)
      this.#reviews.scheduleAll();
  }

  closed(link: Link): void {
    if (link.info?.role !== 'member') return;
    this.wants.unlinked(this.#parts.now().monoMs);
    if (link.isAsked && link.info.keepsStocks && this.#reviews.isIdle)
      this.#unlinkedAt.set(nodeOf(link), this.#changeCount);
    else this.#unlinkedAt.delete(nodeOf(link));
  }

  tableChanged(): void {
    this.#isTableChanged = true;
  }

  // ---------------------------------------------------------------- progress

  advance(now: Now): void {
    if (this.#shares.index.hasFences) this.#checkFences();
    if (!this.wants.isIdle) this.wants.advance(now);
    if (!this.reclaims.isIdle) this.reclaims.advance(now);
  }

  #checkFences(): void {
    // The last events may have come by pushes, without a round.
    for (const link of this.#core.memberLinks) if (link.isReady && link.peer.ahead.isEmpty) this.caughtUp(link);
    if (!this.#isWhole()) return;
    this.#shares.index.liftFences();
    this.#reviews.scheduleAll();
  }

  tick(now: Now): void {
    if (this.#isTableChanged && this.#shares.index.isUsed) this.#checkMembers();
    this.#reviews.tick(now);
  }

  #checkMembers(): void {
    const shares = this.#shares;
    const listed = [...this.#core.holders.listed()].sort().map((node) => node + shares.entryOf(node)?.status);
    const members = [this.holder, shares.isResident, this.#core.identity.isReturning, ...listed].join();
    if (members !== this.#members) this.#reviews.scheduleAll();
    this.#members = members;
    this.#isTableChanged = false;
  }

  nextMs({ monoMs }: Now): number {
    if (this.#isTableChanged && this.#shares.index.isUsed) return monoMs;
    return Math.min(this.#reviews.nextMs(monoMs), this.wants.nextMs(), this.reclaims.nextMs());
  }
}
