/**
 * Validates the sync stream from a leaf.
 *
 * A leaf is untrusted, and its clock is valid only for its prefixes. cluster/grants.ts decides what a leaf may do, and
 * leaf-clocks.ts limits how much it may claim to have seen. This module applies those rules to each message.
 *
 * ⚑ leaf-ahead: a leaf may already have dropped the tombstones of deletes that this member has not seen. Its
 * anti-entropy round then completes only if the local clock contains everything that the leaf had seen from other
 * writers, or if no other member can deliver more.
 *
 * The reason: the leaf dropped the tombstones because some member reported that all members had them. So that member
 * did not know of this one. It may have been unaware of other members too, and those may still send the deleted values
 * here. Completing the round would add the deletes to the local clock without any tombstone, so a deleted value that
 * arrived afterwards would never be removed.
 *
 * *Operation records* make a leaf's retries idempotent (src/core/cluster/grants.ts). *Notices* lie under the same
 * prefix, and tell a leaf of its refused writes (src/core/cluster/notices.ts).
 */
import { Clock, type DotSet } from '../../../../crdts/causality/clock.ts';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import type { HeldDot } from '../../../../crdts/engine/engine.ts';
import { PARSED_BYTES_A_DOT, SplitRecord } from '../../../../crdts/engine/large-counters.ts';
import { type Entry, ofKind, type StoredRecord, type SentRecord, TOMBSTONE } from '../../../../crdts/records/record.ts';
import { type Path, SYSTEM } from '../../../../crdts/encoding/path.ts';
import { WideContext } from '../../../../crdts/engine/wide-context.ts';
import type { Authors } from '../../cluster/authors.ts';
import { type LeafRights, notPermitted, OPERATIONS } from '../../cluster/grants.ts';
import { isEstablished } from '../../cluster/membership.ts';
import { NOTICES, noticesOf } from '../../cluster/notices.ts';
import { MESSAGE_BYTES_MAX } from '../../protocol/messages.ts';
import type { Core } from '../core.ts';
import { isBelow } from '../tombstones/watermarks.ts';
import { checkCausalContext, checkNewGaps, checkScopes, leafClockBytesMax } from '../clocks/leaf-clocks.ts';
import type { Link } from '../link.ts';
import { type Accounts, payloadBytesOf, RewriteBudget, VALUE_BYTES_A_DOT } from './rewrite-budget.ts';
import type { Seen, Trust } from './trust.ts';

/** Dots per record up to which a leaf may add more. For a counter, it limits the dots of one actor and of one message. */
const LEAF_RECORD_DOTS_MAX = 20_000;
/**
 * The limit for a counter, which has one dot for each process run that added to it. The whole record must fit one
 * message (decoded-size.ts), with room for the additions of members.
 */
const LEAF_COUNTER_DOTS_MAX = 400_000;
/** Tombstones per record up to which a leaf may add more. The record must still fit one message. */
const LEAF_TOMBSTONES_MAX = 400_000;
/** Total payload of a record. A reader holds all of it in memory. */
const LEAF_RECORD_BYTES_MAX = MESSAGE_BYTES_MAX / 2;
/** Total payload of a counter. A reset tombstone takes 11 bytes or more per chain, and each chain gets a stored key. */
const LEAF_COUNTER_BYTES_MAX = 8 * 2 ** 20;
/** Dots read from the index at a time. */
const WALK_DOTS = 2_000;

/**
 * Returns the work of changing a whole row, in dots. Of its values, only those that are `kept` are stored again. Reset
 * tombstones and system records are parsed at every change.
 */
function costOf(path: Path, { entries }: StoredRecord, kept: readonly Entry[]): number {
  const parsed = path.startsWith(SYSTEM) ? entries : ofKind(entries, TOMBSTONE);
  return entries.length + payloadBytesOf(parsed) / PARSED_BYTES_A_DOT + payloadBytesOf(kept) / VALUE_BYTES_A_DOT;
}

export class LeafTrust implements Trust {
  readonly #core: Core;
  readonly #link: Link;
  readonly #rights: LeafRights;
  readonly #rewrites: RewriteBudget;
  readonly #authors: Authors;
  /** Events of other writers that the leaf had seen and this node had not when the leaf's round began. */
  #offered = new Clock();

  constructor(core: Core, link: Link, rights: LeafRights, accounts: Accounts, authors: Authors) {
    this.#authors = authors;
    this.#core = core;
    this.#link = link;
    this.#rights = rights;
    link.rewrites = this.#rewrites = new RewriteBudget(accounts, link.info?.node ?? '', () => link.lastReceivedMs);
  }

  get causalContextBytesMax(): number {
    return leafClockBytesMax(this.#link);
  }

  isWithinBudget(records: readonly SentRecord[]): boolean {
    return this.#rewrites.allows(records);
  }

  hasBudgetForFullRound(): boolean {
    return !this.#rewrites.isSpent;
  }

  walk(remaining: Clock, limit: number): HeldDot[] {
    const held = this.#core.engine.walk(remaining, limit);
    this.#rewrites.chargeWalk(held.length);
    return held.filter(({ path }) => this.#link.isHeldThere(path) && this.#rights.isTrustedFor(path));
  }

  mayKeep(record: SentRecord, heldCount: number | null, covered: DotSet, asSent = record.entries): boolean {
    return !this.#isTooLarge(record, heldCount, covered, asSent) && this.#rights.mayKeep(record.path);
  }

  /**
   * Whether the joined record would exceed the limits for a leaf. Dots that the leaf has replaced do not count. Also
   * charges the leaf for the work on the stored record, which a refusal causes too.
   */
  #isTooLarge(
    { path, entries, isPartial }: SentRecord,
    heldCount: number | null,
    covered: DotSet,
    asSent: readonly Entry[],
  ): boolean {
    const isCounter = path.endsWith('\0c') && !path.startsWith(SYSTEM);
    const dotsMax = isCounter ? LEAF_COUNTER_DOTS_MAX : LEAF_RECORD_DOTS_MAX;
    const added = entries.filter(({ kind }) => kind !== 'omitted');
    if (entries.length > dotsMax || added.length > LEAF_RECORD_DOTS_MAX) return true;
    const row = this.#core.engine.read(path);
    const addedCount = added.length + (heldCount ?? 0);
    const actors = new Set(added.map((entry) => entry.actor));
    const isActorFull = (actor: Actor): boolean =>
      (row.liveOf?.(actor).length ?? 0) + added.length > LEAF_RECORD_DOTS_MAX;
    if (isPartial) {
      // Write rules see the value of the whole counter.
      const cost = row instanceof SplitRecord && heldCount === null ? row.costOf(actors) : costOf(path, row, []);
      this.#rewrites.charge(path, cost + (heldCount ?? 0), asSent);
      return [...actors].some(isActorFull) || (row.head?.liveCount ?? row.entries.length) + addedCount > dotsMax;
    }
    const sent = new Map(entries.map((entry) => [entry.actor + entry.n, entry.kind]));
    const kept = row.entries.filter(({ actor, n }) => {
      const kind = sent.get(actor + n);
      return kind === 'omitted' || (kind === undefined && !covered.has(actor, n));
    });
    // A join keeps the tombstones that the leaf has replaced. They pile up while a member is away, so their limit is high.
    const tombstones = ofKind(row.entries, TOMBSTONE);
    const isPiledUp =
      added.some(({ kind }) => kind === TOMBSTONE) && tombstones.length + addedCount > LEAF_TOMBSTONES_MAX;
    this.#rewrites.charge(path, costOf(path, row, kept) + (heldCount ?? 0), asSent);
    const bytes = payloadBytesOf(kept) + payloadBytesOf(entries);
    return (
      isPiledUp ||
      [...actors].some(isActorFull) ||
      addedCount + kept.length > dotsMax ||
      bytes > (isCounter ? LEAF_COUNTER_BYTES_MAX : LEAF_RECORD_BYTES_MAX)
    );
  }

  recordsWithinBudget(records: SentRecord[], ahead: Clock): SentRecord[] {
    const { engine } = this.#core;
    const wide = WideContext.of(records, ahead, engine.clock);
    if (wide === null) return records;
    const { intervalCount } = wide.dots;
    const paid = new Set(['']);
    const kept = records.filter((record) => {
      const name = engine.additionTo(wide, record);
      if (!paid.has(name) && this.#rewrites.chargeForCopy(intervalCount)) paid.add(name);
      return paid.has(name);
    });
    if (kept.length < records.length) this.#core.count('refused: too many causal contexts');
    return kept;
  }

  checkRecords(records: readonly SentRecord[], isReturn = false): void {
    for (const record of records) if (!record.path.startsWith(NOTICES)) this.#rights.check(record);
    if (!isReturn) checkCausalContext(this.#core.engine, this.#link, records);
    checkNewGaps(this.#core.engine.clock, records);
    const { grant } = this.#rights;
    if (grant !== null)
      this.#authors.arriving(records, { node: this.#link.info?.node ?? '', user: grant.user ?? null });
  }

  join(records: readonly SentRecord[], seen?: Seen): void {
    const { engine } = this.#core;
    const { covered, ahead } = seen ?? { covered: this.#link.peer, ahead: this.#link.peer.ahead };
    const isOperation = ({ path }: SentRecord): boolean => path.startsWith(OPERATIONS);
    const all = records.filter(isOperation);
    const operations = all.filter(({ path }) => !path.startsWith(NOTICES));
    const others = all.length === 0 ? records : records.filter((record) => !isOperation(record));
    engine.receive(others, covered, ahead, WideContext.of(others, ahead, engine.clock));
    if (operations.length < all.length) engine.receive(this.#dismissalsIn(all), covered, new Clock());
    if (operations.length === 0) return;
    // ⚑ leaf-names: a leaf is not sent other nodes' operation records. Joining with its whole clock or its causal
    // context would remove them from the members.
    const bare = operations.map(({ path, entries }) => ({ path, entries, causalContext: null }));
    engine.receive(bare, this.#rights.ownIn(covered), this.#rights.ownOf(ahead));
  }

  /** A leaf may delete its own notices. Anything else that it says about notices is ignored. */
  #dismissalsIn(records: readonly SentRecord[]): SentRecord[] {
    const node = this.#link.info?.node ?? '';
    const isOwnDelete = ({ kind, actor }: Entry): boolean =>
      kind === TOMBSTONE && this.#core.identity.nodeOf(actor) === node;
    return records
      .filter(({ path, entries }) => path.startsWith(noticesOf(node)) && entries.every(isOwnDelete))
      .map(({ path, entries }) => ({ path, entries, causalContext: null }));
  }

  checkRound(actors: ReadonlySet<Actor> | null): void {
    if (actors === null) throw notPermitted('a round for all nodes');
    const { ahead } = this.#link.peer;
    this.#offered = ahead.minus(this.#rights.ownOf(ahead));
  }

  /**
   * Ignores dots unknown here, which the leaf may have invented. If they arrive later, the leaf is asked about them.
   */
  scopeOf(scope: Clock): Clock {
    return scope.intersect(this.#core.engine.clock);
  }

  deadOf(dead: Clock): Clock {
    const trusted = new Clock();
    while (!dead.isEmpty) for (const { actor, n } of this.walk(dead, WALK_DOTS)) trusted.add(actor, n);
    return trusted;
  }

  checkScopes(scopes: Clock): void {
    checkScopes(this.#link, scopes);
  }

  /** ⚑ leaf-range: only members answer reads. A leaf knows only its own prefixes and is never asked. */
  checkAnswer(): void {
    throw notPermitted('an unrequested answer');
  }

  /**
   * Keeps only the watermarks of the leaf's own actors. Its node record, which lists them, has arrived by this point.
   */
  watermarksOf(watermarks: Clock): Clock {
    const { earlyWatermarks } = this.#link;
    if (earlyWatermarks !== null) watermarks.addAll(earlyWatermarks);
    this.#link.earlyWatermarks = null;
    return this.#rights.ownOf(watermarks);
  }

  mayComplete(target: Clock, isSlow: boolean): boolean {
    this.#rights.checkOwn(target);
    if (this.#isAhead(target, isSlow)) {
      this.#core.count('round: leaf ahead of members');
      return false;
    }
    this.#link.notToCome = this.#offered;
    return true;
  }

  /**
   * ⚑ leaf-ahead: true if the leaf dropped tombstones that this node lacks, and the dots they deleted may still arrive.
   */
  #isAhead(target: Clock, isSlow: boolean): boolean {
    if (!isBelow(target, this.#core.engine.watermarks)) return false;
    // If this is not a full round, the leaf assumes that an earlier round completed and does not list its live dots.
    return !isSlow || this.#canMoreCome(target);
  }

  /** Whether the leaf has seen events that this node lacks and another node may still deliver. */
  #canMoreCome(target: Clock): boolean {
    const { peer } = this.#link;
    if (peer.ahead.minus(this.#rights.ownOf(peer.ahead)).isEmpty) return false;
    const { holders, identity } = this.#core;
    if (!isEstablished(identity.self)) return true;
    // A member that has not connected does not block the round. If it had confirmed the leaf's tombstones, it will
    // deliver the deletes together with the dots that they removed.
    for (const node of holders.listed()) {
      const clock = node === identity.node ? undefined : this.#core.clockOf(node);
      if (clock !== undefined && clock.ahead.overlaps(target)) return true;
    }
    return false;
  }
}
